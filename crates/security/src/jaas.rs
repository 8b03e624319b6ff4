//! `sasl.jaas.config`: Java's format for configuring users and passwords.
//!
//! ```text
//! org.apache.kafka.common.security.plain.PlainLoginModule required
//!     username="me" password="secret" user_me="secret" user_alice="another";
//! ```
//!
//! The class name of the login module only identifies the mechanism. The class is never loaded.

use std::str::FromStr;

use crate::{mechanism::Mechanism, secret::Secret};

/// One entry: a login module and its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JaasConfig {
    module: Module,
    options: Vec<(String, Secret)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Module {
    Plain,
    Scram,
    OAuthBearer,
}

/// Why the text cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    /// The text is malformed. The error does not quote the text, because it contains passwords.
    #[error("{0}: write CLASS required KEY=\"VALUE\" … ; with the semicolon at the end")]
    Malformed(&'static str),
    /// The class belongs to an unsupported mechanism.
    #[error(
        "the login module {0} is not supported: use Kafka's login module for PLAIN, SCRAM or \
         OAUTHBEARER"
    )]
    UnknownModule(String),
}

impl JaasConfig {
    /// Whether the login module is the one for that mechanism.
    pub fn is_for(&self, mechanism: Mechanism) -> bool {
        self.module
            == match mechanism {
                Mechanism::Plain => Module::Plain,
                Mechanism::Scram(_) => Module::Scram,
                Mechanism::OAuthBearer => Module::OAuthBearer,
            }
    }

    /// The value of an option.
    pub fn option(&self, wanted: &str) -> Option<&Secret> {
        let mut options = self.options.iter();
        options
            .find(|(key, _)| key == wanted)
            .map(|(_, value)| value)
    }

    /// The SASL extensions that a client sends with its token: the options `extension_NAME`
    /// (KIP-342).
    pub fn extensions(&self) -> impl Iterator<Item = (&str, &str)> {
        let options = self.options.iter();
        options.filter_map(|(key, value)| Some((key.strip_prefix("extension_")?, value.reveal())))
    }

    /// The users that a broker accepts with PLAIN, from the options `user_NAME`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        let options = self.options.iter();
        options.filter_map(|(key, value)| Some((key.strip_prefix("user_")?, value)))
    }
}

impl FromStr for JaasConfig {
    type Err = JaasError;

    fn from_str(text: &str) -> Result<Self, JaasError> {
        let mut tokens = Tokens(text);
        let class = tokens
            .next()?
            .ok_or(JaasError::Malformed("the text is empty"))?;
        let module = match class.rsplit('.').next() {
            Some("PlainLoginModule") => Module::Plain,
            Some("ScramLoginModule") => Module::Scram,
            Some("OAuthBearerLoginModule") => Module::OAuthBearer,
            _ => return Err(JaasError::UnknownModule(class)),
        };
        let flag = tokens.next()?.unwrap_or_default().to_ascii_lowercase();
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
            return Err(JaasError::Malformed(
                "\"required\" is missing after the class",
            ));
        }
        let mut options = Vec::new();
        loop {
            match tokens.next()?.as_deref() {
                Some(";") => break,
                None => return Err(JaasError::Malformed("the semicolon at the end is missing")),
                Some(key) => {
                    if tokens.next()?.as_deref() != Some("=") {
                        return Err(JaasError::Malformed("an option has no \"=\""));
                    }
                    let value = tokens.next()?;
                    let value = value.ok_or(JaasError::Malformed("an option has no value"))?;
                    options.push((key.to_owned(), value.into()));
                }
            }
        }
        match tokens.next()? {
            None => Ok(Self { module, options }),
            Some(_) => Err(JaasError::Malformed("there is text after the semicolon")),
        }
    }
}

/// Words, quoted texts, `=` and `;`. Comments between them are skipped.
struct Tokens<'a>(&'a str);

impl Tokens<'_> {
    fn next(&mut self) -> Result<Option<String>, JaasError> {
        self.skip_space_and_comments();
        let Some(first) = self.0.chars().next() else {
            return Ok(None);
        };
        match first {
            '=' | ';' => {
                self.0 = &self.0[1..];
                Ok(Some(first.to_string()))
            }
            '"' | '\'' => self.quoted(first).map(Some),
            _ => {
                let ends = |character: char| {
                    character.is_whitespace() || matches!(character, '=' | ';' | '"')
                };
                let (word, rest) = self.0.split_at(self.0.find(ends).unwrap_or(self.0.len()));
                self.0 = rest;
                Ok(Some(word.to_owned()))
            }
        }
    }

    fn skip_space_and_comments(&mut self) {
        loop {
            self.0 = self.0.trim_start();
            let end = match self.0.get(..2) {
                Some("//") => "\n",
                Some("/*") => "*/",
                _ => return,
            };
            self.0 = self.0[2..].split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, JaasError> {
        let mut text = String::new();
        let mut characters = self.0.char_indices().skip(1);
        while let Some((at, character)) = characters.next() {
            if character == quote {
                self.0 = &self.0[at + 1..];
                return Ok(text);
            }
            match character {
                '\\' => text.extend(characters.next().map(|(_, escaped)| match escaped {
                    'n' => '\n',
                    't' => '\t',
                    'r' => '\r',
                    other => other,
                })),
                _ => text.push(character),
            }
        }
        Err(JaasError::Malformed("a quotation mark is never closed"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;
    use crate::scram::Hash;

    #[test]
    fn users_and_passwords_are_read_as_java_reads_them() {
        let config: JaasConfig =
            "org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"me\"\n password = 'a b' user_me=\"a b\" user_a.b=\"q\\\"=;\\\\\" plain=x;"
                .parse()
                .unwrap();
        assert!(config.is_for(Mechanism::Plain));
        assert!(!config.is_for(Mechanism::Scram(Hash::Sha256)));
        assert!(config.option("password").unwrap().is("a b"));
        assert!(config.option("plain").unwrap().is("x"));
        assert_eq!(config.option("nothing"), None);
        let users: Vec<_> = config
            .users()
            .map(|(name, value)| (name, value.reveal()))
            .collect();
        assert_eq!(users, [("me", "a b"), ("a.b", "q\"=;\\")]);
    }

    #[test]
    fn a_user_in_a_comment_is_no_user() {
        let text = "a.PlainLoginModule required user_a=\"//\"\n//user_b=\"b\" user_c=\"c\"\n\
                    /* user_d=\"d\" */ user_e=e; // the end";
        let config: JaasConfig = text.parse().unwrap();
        assert!(config.users().map(|it| it.0).eq(["a", "e"]));
    }

    #[test]
    fn mistakes_are_told_without_the_passwords() {
        for text in [
            "",
            "a.PlainLoginModule username=\"hunter2\";",
            "a.PlainLoginModule required username=\"hunter2\"",
            "a.PlainLoginModule required username=\"hunter2;",
            "a.PlainLoginModule required hunter2;",
            "a.PlainLoginModule required password=hunter2; more",
            "a.Krb5LoginModule required password=hunter2;",
        ] {
            let error = text.parse::<JaasConfig>().unwrap_err();
            assert!(!error.to_string().contains("hunter2"), "{error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_is_too_strange(
            text in r#"(a\.ScramLoginModule |required |["'=;\\é ]|b){0,12}"#,
        ) {
            let _ = text.parse::<JaasConfig>();
        }
    }
}
