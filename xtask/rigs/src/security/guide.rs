//! Runs the commands of the security guide as printed, in a folder that looks like a checkout.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use anyhow::{Context, ensure};

use crate::workspace;

/// The pages, and the beginnings of the headings whose indented lines are commands, in the order of
/// use.
const SECTIONS: [(&str, &str); 2] = [
    ("docs/operations/security.md", "From an open broker"),
    ("docs/operations/quotas.md", "Set a quota"),
];

/// The guide begins with a broker that runs as in the quick start.
const BEFORE: &str = "trap bin/kafka-server-stop.sh EXIT
bin/kafka-server-start.sh -daemon config/server.properties
";

/// Checks that the guide's record has arrived, and that alice has only the rights from the guide.
const AFTER: &str = r#"
as="--bootstrap-server localhost:9092 --command-config"
test "$(bin/kafka-get-offsets.sh $as admin.properties --topic orders)" = orders:0:1
bin/kafka-topics.sh $as alice.properties --delete --topic orders 2>&1 | grep -i authoriz
"#;

/// `broker` is the program; the tools are beside it.
pub(super) fn run(broker: &Path) -> anyhow::Result<()> {
    let root = workspace::root();
    let commands = commands()?;
    let folder = workspace::target_folder("security/guide")?;
    symlink(root.join("bin"), folder.join("bin"))?;
    fs::create_dir(folder.join("config"))?;
    let config = fs::read_to_string(root.join("config/server.properties"))?;
    let config = format!("{config}\nlog.dirs={}/data\n", folder.display());
    fs::write(folder.join("config/server.properties"), config)?;
    let output = Command::new("bash")
        .args(["-exc", &format!("exec 2>&1\n{BEFORE}{commands}{AFTER}")])
        .current_dir(&folder)
        .env("LOG_DIR", folder.join("logs"))
        .env(
            "ODRADEK_BIN_DIR",
            broker.parent().context("find the programs")?,
        )
        .output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "a command of the security guide failed:\n{printed}"
    );
    println!("guide: the commands for security and quotas work as printed");
    Ok(())
}

fn commands() -> anyhow::Result<String> {
    let mut commands = String::new();
    for (page, heading) in SECTIONS {
        let document = fs::read_to_string(workspace::root().join(page))?;
        let section = document.split("\n## ").find(|it| it.starts_with(heading));
        let section = section.with_context(|| format!("find \"{heading}\" in {page}"))?;
        let typed = section.lines().filter_map(|line| line.strip_prefix("    "));
        commands.extend(typed.flat_map(|line| [line, "\n"]));
    }
    Ok(commands)
}
