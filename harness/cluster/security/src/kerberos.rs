//! Logs in with Kerberos (GSSAPI), using the ticket in the user's cache. If the user gives a
//! keytab, `kinit` puts the ticket there, and librdkafka renews it.

#[cfg(feature = "kerberos")]
mod cyrus;

use crate::stream::Exchange;
use crate::{Pairs, Properties};
use std::process::Command;

const NOT_BUILT: &str = "this build of highwater has no Kerberos (sasl.mechanism GSSAPI); \
                         build it with `--features kerberos`";

pub struct Kerberos {
    service: String,
    keytab: Option<Keytab>,
}

struct Keytab {
    path: String,
    principal: String,
}

impl Kerberos {
    pub(crate) fn from_properties(properties: &Properties) -> Result<Kerberos, String> {
        if !cfg!(feature = "kerberos") {
            return Err(NOT_BUILT.to_string());
        }
        let get = |name: &str| properties.get(&format!("sasl.kerberos.{name}")).cloned();
        let keytab = match (get("keytab"), get("principal")) {
            (Some(path), Some(principal)) => Some(Keytab { path, principal }),
            (Some(_), None) => return Err("sasl.kerberos.principal is missing".to_string()),
            (None, _) => None,
        };
        if let Some(keytab) = &keytab {
            keytab.obtain_ticket()?;
        }
        Ok(Kerberos { service: get("service.name").unwrap_or_else(|| "kafka".into()), keytab })
    }

    #[cfg(feature = "kerberos")]
    pub(crate) fn authenticate(&self, host: &str, exchange: Exchange<'_>) -> Result<(), String> {
        cyrus::authenticate(&self.service, host, exchange)
    }

    #[cfg(not(feature = "kerberos"))]
    pub(crate) fn authenticate(&self, _: &str, _: Exchange<'_>) -> Result<(), String> {
        Err(NOT_BUILT.to_string())
    }

    pub(crate) fn librdkafka_properties(&self) -> Pairs {
        let mut pairs = vec![("sasl.kerberos.service.name", self.service.clone())];
        match &self.keytab {
            Some(keytab) => pairs.extend([
                ("sasl.kerberos.keytab", keytab.path.clone()),
                ("sasl.kerberos.principal", keytab.principal.clone()),
                // The default first tries a renewal, whose errors go to the terminal.
                (
                    "sasl.kerberos.kinit.cmd",
                    "kinit -k -t '%{sasl.kerberos.keytab}' '%{sasl.kerberos.principal}'".into(),
                ),
            ]),
            // With 0, librdkafka does not run `kinit`.
            None => pairs.push(("sasl.kerberos.min.time.before.relogin", "0".into())),
        }
        pairs
    }

    /// The options of Java's `Krb5LoginModule`.
    pub(crate) fn java_options(&self) -> Vec<(&'static str, &str)> {
        let mut options = vec![("serviceName", self.service.as_str())];
        match &self.keytab {
            Some(Keytab { path, principal }) => {
                options.extend([("useKeyTab", "true"), ("keyTab", path), ("principal", principal)])
            }
            None => options.push(("useTicketCache", "true")),
        }
        options
    }
}

impl Keytab {
    /// Runs `kinit`, unless that would replace the cached ticket of another principal.
    fn obtain_ticket(&self) -> Result<(), String> {
        let Keytab { path, principal } = self;
        let run = |program: &str, arguments: &[&str]| {
            let output = Command::new(program).args(arguments).env("LC_ALL", "C").output();
            output.map_err(|error| {
                format!("cannot run {program}: {error}; install Kerberos' client programs")
            })
        };
        let cached = String::from_utf8_lossy(&run("klist", &[])?.stdout).into_owned();
        // MIT's klist prints "Default principal: ", and Heimdal's "Principal: ".
        let owner = cached.lines().find_map(|line| Some(line.split_once("rincipal: ")?.1));
        if let Some(owner) = owner
            && owner != principal
            && !owner.starts_with(&format!("{principal}@"))
        {
            return Err(format!(
                "the ticket of {principal} would replace that of another principal; \
                 set KRB5CCNAME to a new file"
            ));
        }
        let output = run("kinit", &["-k", "-t", path, principal])?;
        match output.status.success() {
            true => Ok(()),
            false => Err(format!(
                "{}; check sasl.kerberos.keytab and sasl.kerberos.principal",
                String::from_utf8_lossy(&output.stderr).trim()
            )),
        }
    }
}
