//! Translates the properties of Kafka's Java clients to librdkafka's names.

use super::{TOKEN, register_secrets};
use crate::properties_file;
use auth::sasl::LoginModule;
use plan::external::is_of_security;
use security::Properties;

const JAAS: &str = "sasl.jaas.config";
/// Java's names, and librdkafka's.
const RENAMED: [(&str, &str); 5] = [
    ("ssl.truststore.certificates", "ssl.ca.pem"),
    ("ssl.keystore.certificate.chain", "ssl.certificate.pem"),
    ("ssl.keystore.key", "ssl.key.pem"),
    ("sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.id"),
    ("sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.client.secret"),
];
/// Options of login modules, and librdkafka's properties. The names that begin with `oauth.` are
/// Strimzi's.
const OPTIONS: [(&str, &str); 12] = [
    ("username", "sasl.username"),
    ("password", "sasl.password"),
    ("clientId", "sasl.oauthbearer.client.id"),
    ("clientSecret", "sasl.oauthbearer.client.secret"),
    ("scope", "sasl.oauthbearer.scope"),
    ("oauth.client.id", "sasl.oauthbearer.client.id"),
    ("oauth.client.secret", "sasl.oauthbearer.client.secret"),
    ("oauth.scope", "sasl.oauthbearer.scope"),
    ("oauth.token.endpoint.uri", "sasl.oauthbearer.token.endpoint.url"),
    ("keyTab", "sasl.kerberos.keytab"),
    ("principal", "sasl.kerberos.principal"),
    ("serviceName", "sasl.kerberos.service.name"),
];

/// The properties of TLS and SASL in a file for `--command-config` of Kafka's tools.
pub fn read(path: &str) -> Result<Properties, String> {
    parse(&properties_file::read(path).map_err(|error| format!("{error}; check --command-config"))?)
}

fn parse(text: &str) -> Result<Properties, String> {
    let pairs = properties_file::pairs(text).filter(|(_, name, _)| is_of_security(name));
    let providers = properties_file::Providers::parse(text);
    let resolved = |(line, name, value): (usize, String, String)| match providers.resolve(&value) {
        Ok(value) => Ok((name, value)),
        Err(why) => Err(format!("line {line}: {why}")),
    };
    translate(pairs.map(resolved).collect::<Result<_, _>>()?)
}

/// Gives Java's properties librdkafka's names, and registers the secrets among them. Properties
/// with librdkafka's names stay as they are, and take precedence.
pub fn translate(mut properties: Properties) -> Result<Properties, String> {
    for (java, name) in RENAMED {
        if let Some(value) = properties.remove(java) {
            let value = if name.ends_with(".pem") { with_line_ends(&value) } else { value };
            properties.entry(name.to_string()).or_insert(value);
        }
    }
    if let Some(module) = properties.remove(JAAS) {
        for (name, value) in translate_login_module(&module)? {
            properties.entry(name.to_string()).or_insert(value);
        }
    }
    register_secrets(&properties);
    Ok(properties)
}

/// Refuses what only Java can do. `has_token`: the user provides the access token.
pub fn check(properties: &Properties, has_token: bool) -> Result<(), String> {
    let is_provided =
        |value: &str| value.starts_with("${") && value.contains(':') && value.ends_with('}');
    if let Some((name, _)) = properties.iter().find(|(_, value)| is_provided(value)) {
        return Err(format!(
            "{name} refers to a config provider of Java; set it in [target.client], \
             as {{ env = \"NAME\" }} or {{ file = \"PATH\" }}"
        ));
    }
    let has_login = has_token
        || ["sasl.password", "sasl.oauthbearer.token.endpoint.url"]
            .iter()
            .any(|name| properties.contains_key(*name));
    match properties.keys().find(|name| name.ends_with(".callback.handler.class")) {
        Some(name) if !has_login => Err(format!(
            "highwater cannot run the Java class in {name}; use sasl.mechanism OAUTHBEARER, \
             and \"{TOKEN}\" = {{ command = \"COMMAND\" }} in [target.client]"
        )),
        _ => Ok(()),
    }
}

fn translate_login_module(text: &str) -> Result<Vec<(&'static str, String)>, String> {
    // The parser's error may quote a part of a password that lacks its quotes.
    let module = LoginModule::parse(text).map_err(|_| {
        format!("{JAAS}: expected CLASS required KEY=\"VALUE\" …; with a semicolon at the end")
    })?;
    if module.option("tokenauth") == Some("true") {
        return Err(format!(
            "{JAAS}: librdkafka cannot log in with a delegation token; use a password"
        ));
    }
    let translate_option = |(option, name)| Some((name, module.option(option)?.to_string()));
    let mut pairs: Vec<_> = OPTIONS.into_iter().filter_map(translate_option).collect();
    let words = text.split(|c: char| c.is_whitespace() || c == '=');
    let extension =
        |word: &str| Some(format!("{}={}", word.strip_prefix("extension_")?, module.option(word)?));
    let extensions: Vec<String> = words.filter_map(extension).collect();
    if !extensions.is_empty() {
        pairs.push(("sasl.oauthbearer.extensions", extensions.join(",")));
    }
    if text.contains("Krb5LoginModule") {
        // Java's default.
        pairs.push(("sasl.mechanism", "GSSAPI".to_string()));
    }
    Ok(pairs)
}

/// Restores the line ends of PEM, which the continuation lines of a properties file remove.
fn with_line_ends(pem: &str) -> String {
    let lines = |part: &str| match part.starts_with("BEGIN ") || part.starts_with("END ") {
        true => format!("-----{part}-----\n"),
        false => part.split_whitespace().flat_map(|line| [line, "\n"]).collect(),
    };
    pem.split("-----").map(lines).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_modules_and_certificates_get_the_names_of_librdkafka() {
        let properties = parse(
            "acks=0\r\nsasl.jaas.config = a.Module required \\\n  clientId='ann' \
             clientSecret=\"open; sesame\" extension_pool=\"7\"; \n\
             ssl.truststore.certificates=-----BEGIN CERTIFICATE----- \\\n AAAA \\\n BBBB-----END \
             CERTIFICATE-----",
        );
        let expected = [
            ("sasl.oauthbearer.client.id", "ann"),
            ("sasl.oauthbearer.client.secret", "open; sesame"),
            ("sasl.oauthbearer.extensions", "pool=7"),
            ("ssl.ca.pem", "-----BEGIN CERTIFICATE-----\nAAAA\nBBBB\n-----END CERTIFICATE-----\n"),
        ];
        assert_eq!(
            properties,
            Ok(expected.map(|(name, value)| (name.into(), value.into())).into())
        );
        assert_eq!(secrets::mask("open; sesame"), "***");
    }

    #[test]
    fn what_only_java_can_do_is_refused_with_advice_and_without_the_password() {
        for (line, advice) in [
            ("sasl.jaas.config=a.Module required password=open sesame;", "KEY=\"VALUE\""),
            (
                "sasl.jaas.config=a.Module required password=sesame tokenauth=true;",
                "use a password",
            ),
            ("ssl.key.password=${vault:/sesame:key}", "[target.client]"),
            ("ssl.key.password=${env:HIGHWATER_UNSET}", "export it"),
            ("sasl.client.callback.handler.class=a.Handler", TOKEN),
        ] {
            let error =
                parse(line).and_then(|properties| check(&properties, false)).expect_err(line);
            assert!(error.contains(advice) && !error.contains("sesame"), "{error}");
        }
    }
}
