use super::*;

#[test]
fn wrong_properties_are_named() {
    let error = |properties: &[(&str, &str)]| {
        let owned = properties.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Security::from_properties(&owned.collect(), None).expect_err("an error")
    };
    assert!(error(&[("security.protocol", "TLS")]).contains("unknown security.protocol `tls`"));
    let missing = [("security.protocol", "SSL"), ("ssl.ca.location", "/nowhere.pem")];
    assert!(error(&missing).starts_with("ssl.ca.location /nowhere.pem: "));
    let sources = [("security.protocol", "SSL"), ("ssl.ca.location", env!("CARGO_MANIFEST_DIR"))];
    assert!(error(&sources).ends_with("has no PEM certificate"));
    for name in ["ssl.keystore.location", "ssl.truststore.location"] {
        let store = [("security.protocol", "SSL"), (name, "/nowhere.p12")];
        assert!(error(&store).starts_with(&format!("cannot use /nowhere.p12 ({name}): ")));
    }
}

#[test]
fn java_gets_a_password_with_quotes_unchanged() {
    let properties = [
        ("security.protocol", "sasl_plaintext"),
        ("sasl.mechanisms", "PLAIN"),
        ("sasl.username", "ann"),
        ("sasl.password", r#"a"b\c"#),
    ];
    let properties = properties.map(|(name, value)| (name.to_string(), value.to_string()));
    let security = Security::from_properties(&properties.into(), None).expect("valid");
    assert!(security.java_properties()["sasl.jaas.config"].ends_with(r#" password="a\"b\\c";"#));
    assert_eq!(security.librdkafka_properties()["sasl.password"], r#"a"b\c"#);
    assert_eq!(format!("{security:?}"), "PLAIN as ann");
}
