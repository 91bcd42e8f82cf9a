//! GSSAPI with MIT's KDC.

use super::{Node, STORES};
use crate::cluster::free_port;
use crate::tools::RunningTool;
use crate::{secured, tools};
use std::process::Command;
use tempfile::TempDir;

/// Of clients and of the KDC.
const CONFIGURATION: &str = "
[libdefaults]
default_realm = TEST
dns_canonicalize_hostname = false
qualify_shortname = \"\"
dns_lookup_kdc = false
[realms]
TEST = {
  kdc = 127.0.0.1:PORT
  kdc_listen = 127.0.0.1:PORT
  kdc_tcp_listen = 127.0.0.1:PORT
  database_name = ./principals
  key_stash_file = ./stash
}
";

const ENVIRONMENT: &str = "export KRB5_CONFIG=$PWD/krb5.conf KRB5_KDC_PROFILE=$PWD/krb5.conf";

const PRINCIPALS: &str = "
kdb5_util create -s -P master
for name in kafka/localhost highwater; do
  kadmin.local addprinc -randkey $name
  kadmin.local ktadd -k all.keytab $name
done";

/// The broker only accepts tickets, so it needs no KDC.
const SERVER: &str = r#"
sasl.enabled.mechanisms=GSSAPI
sasl.kerberos.service.name=kafka
sasl.kerberos.principal.to.local.rules=RULE:[1:$1]
listener.name.sasl_ssl.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required \
    isInitiator=false useKeyTab=true storeKey=true keyTab="all.keytab" principal="kafka/localhost@TEST";
"#;

const MODULE: &str = "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required ";
const KEYTAB: &str = r#"useKeyTab=true keyTab="all.keytab" principal="highwater@TEST";"#;
const CACHE: &str = "useTicketCache=true;";

#[test]
fn every_client_logs_in_to_apache_kafka() {
    let Some(home) = tools::home() else { return };
    if Command::new("kadmin.local").arg("-?").output().is_err() {
        return skipped::skip(
            "MIT Kerberos (krb5-kdc, krb5-admin-server, libsasl2-modules-gssapi-mit)",
        );
    }
    let dir = TempDir::new().expect("a directory");
    let configuration = CONFIGURATION.replace("PORT", &free_port().to_string());
    std::fs::write(dir.path().join("krb5.conf"), configuration).expect("written");
    secured::run("sh", &["-ec", &format!("{ENVIRONMENT}{PRINCIPALS}")], dir.path());
    let kdc = format!("{ENVIRONMENT}; exec krb5kdc -n");
    let kdc = Command::new("sh").args(["-c", &kdc]).current_dir(dir.path()).spawn();
    let _kdc = RunningTool(kdc.expect("a shell starts"));
    let node = Node::start(&home, dir, SERVER);
    node.assert_refused(&[STORES, MODULE, CACHE], "klist");
    node.assert_holds("streams", &[STORES, MODULE, KEYTAB]);
    node.assert_holds("transactions", &[STORES, MODULE, CACHE]);
    node.assert_refused(
        &[STORES, MODULE, &KEYTAB.replace("highwater", "kafka/localhost")],
        "KRB5CCNAME",
    );
}
