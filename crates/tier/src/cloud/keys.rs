//! Reads the static credentials of the object store from `tier.credentials.path`, for
//! `tier.credentials=file`.
//!
//! The path is a folder with one file for each value, like a mounted Secret, or one file. That file
//! has lines of `NAME=value`, like a shell script or the file of the AWS tools, or it is the CSV
//! file from the AWS console. For Google it is the JSON key of a service account.

use std::path::Path;

use crate::settings::{CREDENTIALS_PATH, Provider, SettingError};

/// A larger file cannot be a credentials file.
const FILE_BYTES_MAX: u64 = 64 << 10;

const GOOGLE_FILE: &str = "credentials.json";

/// The static credentials for one provider.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Keys {
    Aws {
        id: String,
        secret: String,
        token: Option<String>,
    },
    /// The JSON of a service account.
    Google(String),
    /// The key of a storage account.
    Azure(String),
}

impl Keys {
    pub(super) fn read(provider: Provider, path: &Path) -> Result<Self, SettingError> {
        let file = (!path.is_dir()).then(|| text_of(path)).transpose()?;
        let optional = |name: &str| match &file {
            Some(text) if name == GOOGLE_FILE => Ok(Some(text.clone())),
            Some(text) => Ok(value_in(text, name)),
            None if path.join(name).exists() => text_of(&path.join(name)).map(Some),
            None => Ok(None),
        };
        let filled = |name| Ok(optional(name)?.filter(|it| !it.is_empty()));
        let needed = |name| {
            let what = format!("{} has no {name}", path.display());
            let missing = SettingError::new(CREDENTIALS_PATH, what, "add this value");
            filled(name)?.ok_or(missing)
        };
        let keys = match provider {
            Provider::Google => return needed(GOOGLE_FILE).map(Self::Google),
            Provider::Azure => return needed("AZURE_STORAGE_ACCOUNT_KEY").map(Self::Azure),
            Provider::S3 | Provider::Folder => (
                needed("AWS_ACCESS_KEY_ID")?,
                needed("AWS_SECRET_ACCESS_KEY")?,
                filled("AWS_SESSION_TOKEN")?,
            ),
        };
        let (id, secret, token) = keys;
        // These two go into headers.
        if !id
            .chars()
            .chain(token.iter().flat_map(|it| it.chars()))
            .all(|c| c.is_ascii_graphic())
        {
            let what = format!(
                "a key in {} has a space or a special character",
                path.display()
            );
            return Err(SettingError::new(
                CREDENTIALS_PATH,
                what,
                "copy the key again",
            ));
        }
        Ok(Self::Aws { id, secret, token })
    }
}

fn text_of(path: &Path) -> Result<String, SettingError> {
    let text = odradek_text::read(path, FILE_BYTES_MAX).map_err(|error| {
        let what = error.to_string();
        SettingError::new(
            CREDENTIALS_PATH,
            what,
            "name the file or the folder with the keys",
        )
    })?;
    Ok(text.trim().to_owned())
}

/// The value of `name` in a file. Of several profiles, only `[default]` counts, or else the first.
/// Of several values, the last one counts.
fn value_in(text: &str, name: &str) -> Option<String> {
    let plain = |text: &str| text.trim().trim_matches(['"', '\'']).to_owned();
    let mut lines = text.lines().map(str::trim).filter(|it| !it.is_empty());
    let titles = lines.clone().next()?.split(',');
    let title_of = |title: &str| format!("AWS_{}", plain(title).replace(' ', "_"));
    if let Some(column) = titles
        .map(title_of)
        .position(|it| it.eq_ignore_ascii_case(name))
    {
        return lines.nth(1)?.split(',').nth(column).map(plain);
    }
    let lines: Vec<_> = lines.map(without_comment).collect();
    let profiles = || lines.iter().filter_map(|it| profile_of(it));
    let default = profiles().find(|it| it.eq_ignore_ascii_case("default"));
    let wanted = default.or_else(|| profiles().next());
    let mut profile = None;
    let mut found = None;
    for line in &lines {
        if let Some(next) = profile_of(line) {
            profile = Some(next);
        } else if let Some((key, value)) = line.split_once(['=', ':'])
            && profile == wanted
            && key
                .trim_start_matches("export ")
                .trim()
                .eq_ignore_ascii_case(name)
        {
            found = Some(plain(value));
        }
    }
    found
}

/// A comment begins with `#` or `;`, at the start of the line or after a blank.
fn without_comment(line: &str) -> &str {
    let mut marks = line.match_indices(['#', ';']).map(|(at, _)| at);
    let begin = marks.find(|at| *at == 0 || line[..*at].ends_with([' ', '\t']));
    &line[..begin.unwrap_or(line.len())]
}

/// The name in `[NAME]` or `[profile NAME]`.
fn profile_of(line: &str) -> Option<&str> {
    let name = line.strip_prefix('[')?.split(']').next()?.trim();
    Some(name.strip_prefix("profile ").unwrap_or(name).trim())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn aws(path: &Path) -> Result<(String, String), String> {
        match Keys::read(Provider::S3, path).map_err(|it| it.to_string())? {
            Keys::Aws { id, secret, .. } => Ok((id, secret)),
            _ => unreachable!("the provider decides"),
        }
    }

    #[test]
    fn keys_are_found_in_files_as_people_save_them() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("keys");
        for text in [
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=s/e=\n",
            "\u{feff}export AWS_ACCESS_KEY_ID=\"id\"\r\n\r\nexport AWS_SECRET_ACCESS_KEY='s/e='\r\n",
            "[other]\naws_access_key_id = no\n[default]\naws_access_key_id = id\n\
             aws_secret_access_key = s/e=\n",
            "[other]\naws_access_key_id=no\n[ default ] # production\n; aws_access_key_id=no\n\
             aws_access_key_id: id # new\naws_secret_access_key=s/e=\n[last]\naws_access_key_id=no",
            "[other]\naws_access_key_id=no\n[profile default];x\naws_access_key_id=id\n\
             aws_secret_access_key=s/e=",
            "AWS_ACCESS_KEY_ID=old\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=s/e=\n",
            "\u{feff}Access key ID,Secret access key\r\nid,s/e=\r\n",
        ] {
            fs::write(&path, text).unwrap();
            assert_eq!(
                aws(&path),
                Ok(("id".to_owned(), "s/e=".to_owned())),
                "{text}"
            );
        }
    }

    #[test]
    fn a_folder_has_one_file_for_each_value_and_a_missing_one_is_named() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("AWS_SECRET_ACCESS_KEY"), "secret\n").unwrap();
        let error = aws(folder.path()).unwrap_err();
        assert!(
            error.contains("has no AWS_ACCESS_KEY_ID") && !error.contains("secret"),
            "{error}"
        );
        fs::write(folder.path().join("AWS_ACCESS_KEY_ID"), "i\nd").unwrap();
        assert!(
            aws(folder.path())
                .unwrap_err()
                .contains("special character")
        );
        fs::write(folder.path().join("AWS_ACCESS_KEY_ID"), "id\r\n").unwrap();
        assert_eq!(
            aws(folder.path()),
            Ok(("id".to_owned(), "secret".to_owned()))
        );
    }
}
