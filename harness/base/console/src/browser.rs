//! Shows a report in the user's browser.

use crate::note;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Reads the path of a page, and shows it.
const OPEN_PAGE: &str = r#"
read -r page || exit
command -v "${BROWSER:=xdg-open}" >/dev/null && exec "$BROWSER" "$page" 2>/dev/null
echo "highwater: --open needs $BROWSER; install it, or name your browser in BROWSER" >&2"#;

/// With `--open`, a process that waits for the path of the report.
pub struct Browser(Option<Child>);

impl Browser {
    /// Starts the process that will open the report. Must be called before highwater enters
    /// namespaces: in them, a browser would have no network, and would run as root.
    pub fn prepare(is_wanted: bool) -> Browser {
        if !is_wanted {
            return Browser(None);
        }
        let mut shell = Command::new("sh");
        shell.args(["-c", OPEN_PAGE]).stdin(Stdio::piped()).stdout(Stdio::null());
        // Ctrl-C ends a run, but not the display of its report.
        let child = shell.process_group(0).spawn();
        Browser(child.inspect_err(|error| note!("--open: cannot start sh: {error}")).ok())
    }

    /// Shows the page if that was wanted, without waiting for the browser.
    pub fn show(self, page: &Path) {
        let Some(mut input) = self.0.and_then(|child| child.stdin) else { return };
        // A relative path could be taken for an option or an address.
        let sent = std::path::absolute(page)
            .and_then(|page| input.write_all(&[page.as_os_str().as_bytes(), b"\n"].concat()));
        if let Err(error) = sent {
            note!("--open: cannot show {}: {error}", page.display());
        }
    }
}
