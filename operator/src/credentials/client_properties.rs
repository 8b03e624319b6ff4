//! Writes the entries of a properties file for Kafka's clients. Pure.

use std::fmt::Write;

pub(crate) const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
pub(crate) const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";

/// The value of `sasl.jaas.config`.
pub(crate) fn jaas(module: &str, name: &str, password: &str) -> String {
    // Java ends a quoted text at a line break.
    let [name, password] = [name, password].map(|text| {
        let text = text.replace('\\', "\\\\").replace('"', "\\\"");
        text.replace('\n', "\\n").replace('\r', "\\r")
    });
    format!("{module} required username=\"{name}\" password=\"{password}\";")
}

/// One entry of a properties file, in ASCII, because Java reads such files as ISO 8859-1.
pub(crate) fn property(key: &str, value: &str) -> String {
    let mut line = format!("{key}=");
    for character in value.trim().chars() {
        match character {
            '\\' => line.push_str("\\\\"),
            // Line breaks must stay: of several certificates on one line, Java reads only the last.
            '\n' => line.push_str("\\n\\\n  "),
            ' '..='~' => line.push(character),
            _ => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(line, "\\u{unit:04x}").expect("writing to a string does not fail");
                }
            }
        }
    }
    line + "\n"
}

#[cfg(test)]
mod tests {
    use odradek_security::jaas::JaasConfig;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_password_stays_text(password in "(?s)([\"\\\\\n\r;=#u ${}]|.){1,20}") {
            let file = property("sasl.jaas.config", &jaas(SCRAM_MODULE, "alice", &password));
            prop_assert!(file.is_ascii());
            let entries = odradek_text::properties::parse(&file).unwrap();
            prop_assert_eq!(entries.len(), 1);
            prop_assert!(!entries[0].value.contains(['\n', '\r']));
            let login: JaasConfig = entries[0].value.parse().unwrap();
            prop_assert_eq!(login.option("password").unwrap().reveal(), &password);
            prop_assert_eq!(login.option("username").unwrap().reveal(), "alice");
        }
    }
}
