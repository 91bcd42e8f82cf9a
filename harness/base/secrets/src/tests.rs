use super::*;
use std::io::Write;

#[test]
fn a_secret_is_masked_in_every_spelling_and_if_it_is_written_in_pieces() {
    register("a\"b&c-17");
    for spelling in ["a\"b&c-17", "a\\\"b&c-17", "a&#34;b&#38;c-17", "a&quot;b&amp;c-17"] {
        let mut written = Vec::new();
        let mut out = Masked::new(&mut written);
        format!("ü{spelling}\n{spelling}").bytes().for_each(|byte| out.write_all(&[byte]).unwrap());
        drop(out);
        assert_eq!(written, "ü***\n***".as_bytes());
    }
}

#[test]
fn a_common_password_does_not_damage_a_stored_run() {
    ["highwater", "123456", ""].into_iter().for_each(register);
    let stored = r#"{"schema": "highwater/run/1", "seed": 123456}"#;
    assert_eq!(mask(stored), stored);
    assert_eq!(mask_foreign("+ login highwater /run/highwater"), "+ login *** /run/highwater");
}

#[test]
fn what_looks_like_a_secret_is_masked_and_the_rest_stays() {
    for form in [
        "ssl.key.password=@@ next",
        "\"sasl.password\" = \"@@\" # next",
        "\"sasl.password\" = \"@@",
        "c = \"Module required username=\\\"ann\\\" password=\\\"@@\\\";\"",
        "clientSecret='@@';",
        "{\"access_token\": \"@@\"}",
        "-H 'Authorization: Bearer @@' url",
        "https://ann:@@@example.org/a@b",
    ] {
        let [text, masked] = ["sésame1", MASK].map(|value| form.replacen("@@", value, 1));
        assert_eq!(mask_foreign(&text), masked);
        register_found(&text);
        assert_eq!(mask(&text), masked);
        // No part of it causes a panic.
        text.char_indices().for_each(|(at, _)| drop(mask_foreign(&text[..at])));
    }
    for harmless in [
        "password = { env = \"P\" }",
        "TOKEN=\"$(cat t)\"",
        "bad token: expired",
        "http://a:80/b@c",
    ] {
        assert_eq!(mask_foreign(harmless), harmless);
    }
}

#[test]
fn secrets_in_the_options_of_commands_are_found() {
    for command in [
        "agent --password 'X' kill",
        "agent --token X",
        "curl -u admin:X url",
        "curl -H 'X-Api-Key: X' url",
        "sshpass -p X ssh",
        "SSHPASS=X ssh",
    ] {
        let (before, after) = command.rsplit_once('X').expect("the secret");
        assert_eq!(
            mask_foreign(&format!("{before}Option-7391{after}")),
            format!("{before}***{after}")
        );
    }
}
