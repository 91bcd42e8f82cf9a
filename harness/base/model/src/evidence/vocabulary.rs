//! Compares `docs/reference/evidence.md` with the evidence that the code creates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Fields by kind.
type Vocabulary = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_reference_page_lists_every_kind_with_its_fields() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut used = Vocabulary::new();
    for crates in
        ["broker/sim", "faults", "harness/cluster", "harness/run", "harness/verdict", "workloads"]
    {
        for path in sources(&root.join(crates)) {
            collect(&std::fs::read_to_string(path).unwrap(), &mut used);
        }
    }
    let page = std::fs::read_to_string(root.join("docs/reference/evidence.md")).unwrap();
    assert_eq!(listed(&page), used, "left: docs/reference/evidence.md; right: the code");
}

/// Source files other than tests.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && name != "tests" {
            found.extend(sources(&path));
        } else if name.ends_with(".rs") && !name.ends_with("tests.rs") {
            found.push(path);
        }
    }
    found
}

/// Adds every `evidence!("kind", "text", field = …)` of a source file.
fn collect(source: &str, used: &mut Vocabulary) {
    for call in source.split("evidence!(").skip(1) {
        let arguments = arguments(call);
        let Some(kind) = arguments[0].strip_prefix('"').and_then(|kind| kind.strip_suffix('"'))
        else {
            continue;
        };
        let fields = arguments.iter().skip(2).filter_map(|field| field.split_once(" ="));
        let fields: Vec<String> = fields.map(|(name, _)| name.to_string()).collect();
        for reserved in ["node", "kind", "text"] {
            assert!(
                !fields.iter().any(|field| field == reserved),
                "{kind}: the field name `{reserved}` is reserved"
            );
        }
        used.entry(kind.to_string()).or_default().extend(fields);
    }
}

/// The arguments of a macro call, given the text after its opening parenthesis.
fn arguments(call: &str) -> Vec<String> {
    let (mut found, mut depth, mut is_text) = (vec![String::new()], 0, false);
    for letter in call.chars() {
        match letter {
            '"' => is_text = !is_text,
            '(' | '[' | '{' if !is_text => depth += 1,
            ')' if !is_text && depth == 0 => break,
            ')' | ']' | '}' if !is_text => depth -= 1,
            ',' if !is_text && depth == 0 => {
                found.push(String::new());
                continue;
            }
            _ => {}
        }
        found.last_mut().unwrap().push(letter);
    }
    found.iter().map(|argument| argument.trim().to_string()).collect()
}

/// The rows of the page's tables: `` | `kind` | `field`, `field` | … ``.
fn listed(page: &str) -> Vocabulary {
    let named = |cell: &str| -> Vec<String> {
        cell.split('`').skip(1).step_by(2).map(str::to_string).collect()
    };
    let mut kinds = Vocabulary::new();
    for row in page.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = row.split('|').collect();
        let kind = named(cells[1]).remove(0);
        let twice = kinds.insert(kind, named(cells[2]).into_iter().collect());
        assert_eq!(twice, None, "{row} is listed twice");
    }
    kinds
}
