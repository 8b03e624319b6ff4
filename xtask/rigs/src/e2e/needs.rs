//! Reads what a scenario needs. `tests/e2e/lib/needs` defines the words.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Context;

/// The words of the `needs` lines of a script in `folder`, and of the files that it sources.
pub(super) fn declared(folder: &Path, script: &str) -> anyhow::Result<BTreeSet<String>> {
    let text = fs::read_to_string(folder.join(script)).with_context(|| format!("read {script}"))?;
    let mut needs = BTreeSet::new();
    for line in text.lines() {
        if let Some(words) = line.strip_prefix("needs ") {
            needs.extend(words.split_whitespace().map(str::to_owned));
        } else if let Some(sourced) = line.strip_prefix("source tests/e2e/") {
            needs.append(&mut declared(folder, sourced)?);
        }
    }
    Ok(needs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_needs_of_sourced_files_count() -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let steps = "# needs care\nsource tests/e2e/shared\nneeds zones jq\n";
        fs::write(folder.path().join("steps"), steps)?;
        fs::write(folder.path().join("shared"), "needs java zones\n")?;
        let needs = Vec::from_iter(declared(folder.path(), "steps")?);
        assert_eq!(needs, ["java", "jq", "zones"]);
        Ok(())
    }
}
