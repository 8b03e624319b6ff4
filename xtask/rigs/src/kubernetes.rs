//! A Kubernetes cluster for tests: the cluster of a kubeconfig, one that scripts start on this
//! machine, or one that [kind](https://kind.sigs.k8s.io) creates.
//!
//! The environment's `KUBECONFIG` is never used: it may point to a production cluster.
//!
//! The variable [`FIXTURE`] names the folder of the scripts `up`, `down`, `import-image FILE`,
//! `node kill|start|cut|heal|exec NODE` and `run-in COMMAND`. `KUBE_FIXTURE_DIR` is their work
//! folder, with `bin/kubectl`, `bin/helm` and `state/kubeconfig`.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};

use crate::workspace;

/// The variable that names the folder of the scripts.
const FIXTURE: &str = "ODRADEK_KUBE_FIXTURE";
const WORK_FOLDER: &str = "KUBE_FIXTURE_DIR";

/// The variable that selects a cluster for kind.
const KIND_CLUSTER: &str = "KIND_CLUSTER_NAME";
/// The name of the kind cluster for scenarios, separate from the user's own clusters.
const OUR_KIND_CLUSTER: &str = "odradek-e2e";
const KIND_CONFIG: &str = "tests/e2e/kind.yaml";

/// The variable that tells scenarios who made the cluster.
const MAKER: &str = "MAKER";
const SOMEBODY: &str = "somebody";

/// Runs a command to its end. Tests record the command instead.
type Run = Box<dyn Fn(&mut Command) -> anyhow::Result<()>>;

/// The cluster in which scenarios run.
pub(crate) struct Kubernetes {
    kubeconfig: PathBuf,
    maker: Maker,
    /// Whether the cluster was started for this run, and ends with it.
    is_ours: bool,
    run: Run,
}

/// The origin of the cluster. It decides which operations on the nodes are allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Maker {
    /// The user gave us the kubeconfig, so we must not switch the nodes off.
    Somebody,
    Scripts,
    Kind,
}

/// The kubeconfig and the maker of the cluster for this run.
fn choose(kubeconfig: Option<&Path>, has_fixture: bool) -> anyhow::Result<(PathBuf, Maker)> {
    Ok(match kubeconfig {
        // Scenarios run in another folder.
        Some(file) => (std::path::absolute(file)?, Maker::Somebody),
        None if has_fixture => (work_folder()?.join("state/kubeconfig"), Maker::Scripts),
        None => (
            workspace::target_folder("e2e")?.join("kubeconfig"),
            Maker::Kind,
        ),
    })
}

impl Kubernetes {
    /// Uses the cluster of `kubeconfig`, or else the one on this machine, which is started if
    /// needed.
    pub(crate) fn find(kubeconfig: Option<&Path>) -> anyhow::Result<Self> {
        let (kubeconfig, maker) = choose(kubeconfig, env::var_os(FIXTURE).is_some())?;
        Self::start(kubeconfig, maker, Box::new(workspace::run))
    }

    fn start(kubeconfig: PathBuf, maker: Maker, run: Run) -> anyhow::Result<Self> {
        let mut found = Self {
            kubeconfig,
            maker,
            is_ours: false,
            run,
        };
        match maker {
            Maker::Kind => found.create_with_kind()?,
            Maker::Scripts if !found.answers() => {
                (found.run)(&mut script("up")?)?;
                found.is_ours = true;
            }
            Maker::Scripts | Maker::Somebody => {}
        }
        Ok(found)
    }

    fn answers(&self) -> bool {
        let mut ask = self.command("kubectl");
        let ask = ask.args(["get", "--raw", "/readyz", "--request-timeout=30s"]);
        self.kubeconfig.exists() && workspace::output(ask).is_ok()
    }

    fn create_with_kind(&mut self) -> anyhow::Result<()> {
        // This command asks the container engine, so it fails without one.
        let engine = (self.run)(self.command("kind").args(["get", "clusters"]));
        engine.with_context(|| {
            format!(
                "find a Kubernetes: give --kubeconfig, set {FIXTURE}, or install kind and start a \
                 container engine"
            )
        })?;
        // A run that was killed leaves its cluster, perhaps with stopped nodes.
        self.stop()?;
        // From here on, a failure deletes the cluster too.
        self.is_ours = true;
        let mut create = self.command("kind");
        create.args(["create", "cluster", "--wait", "3m", "--config"]);
        (self.run)(create.arg(workspace::root().join(KIND_CONFIG)))?;
        // kind waits only for the control plane, and `--all` covers only the Nodes that exist.
        for worker in kind_workers()? {
            let mut exists = self.command("kubectl");
            (self.run)(exists.args(["wait", "--for=create", &worker, "--timeout=3m"]))?;
        }
        // The operator reads the zones of nodes that are ready.
        let mut ready = self.command("kubectl");
        let ready = ready.args(["wait", "--for=condition=Ready", "nodes", "--all"]);
        (self.run)(ready.arg("--timeout=3m"))
    }

    fn stop(&self) -> anyhow::Result<()> {
        match self.maker {
            Maker::Somebody => Ok(()),
            Maker::Scripts => (self.run)(&mut script("down")?),
            Maker::Kind => (self.run)(self.command("kind").args(["delete", "cluster"])),
        }
    }

    /// A command with the environment for this cluster and its programs. `MAKER` tells scenarios
    /// how to reach the nodes (`tests/e2e/lib/machines`).
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new("env");
        command.env("KUBECONFIG", &self.kubeconfig).arg(program);
        match self.maker {
            Maker::Somebody => {
                command.env(MAKER, SOMEBODY);
            }
            Maker::Scripts => {
                command.env(MAKER, "scripts");
                if let Ok(folder) = work_folder() {
                    let mut path = OsString::from(folder.join("bin"));
                    path.push(":");
                    path.push(env::var_os("PATH").unwrap_or_default());
                    command.env("PATH", path).env(WORK_FOLDER, folder);
                }
            }
            Maker::Kind => {
                command
                    .env(MAKER, "kind")
                    .env(KIND_CLUSTER, OUR_KIND_CLUSTER);
            }
        }
        command
    }

    /// Puts an image on all nodes. The nodes of `--kubeconfig` must have it already.
    pub(crate) fn load_image(&self, archive: &Path) -> anyhow::Result<()> {
        match self.maker {
            Maker::Somebody => Ok(()),
            Maker::Scripts => (self.run)(script("import-image")?.arg(archive)),
            Maker::Kind => {
                let mut kind = self.command("kind");
                (self.run)(kind.args(["load", "image-archive"]).arg(archive))
            }
        }
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        if self.is_ours
            && let Err(error) = self.stop()
        {
            eprintln!("{error:#}");
        }
    }
}

/// Puts an image on all nodes of the cluster that the environment's variables name.
pub(crate) fn load_image(archive: &Path) -> anyhow::Result<()> {
    if env::var_os(MAKER).is_some_and(|maker| maker == SOMEBODY) {
        println!("not loaded: the nodes of --kubeconfig must have the image already");
        return Ok(());
    }
    let mut command = if env::var_os(FIXTURE).is_some() {
        script("import-image")?
    } else {
        ensure!(
            workspace::is_installed("kind", "version"),
            "there are no nodes here: install kind, or load {} yourself",
            archive.display()
        );
        let mut kind = Command::new("kind");
        kind.args(["load", "image-archive"]);
        kind
    };
    workspace::run(command.arg(archive))
}

/// The Nodes of the workers, as kind names them.
fn kind_workers() -> anyhow::Result<Vec<String>> {
    let config: serde_json::Value = serde_yaml::from_str(&workspace::read(KIND_CONFIG)?)?;
    let nodes = config["nodes"].as_array().into_iter().flatten();
    let count = nodes.filter(|it| it["role"] == "worker").count();
    let name = |number| match number {
        1 => format!("node/{OUR_KIND_CLUSTER}-worker"),
        _ => format!("node/{OUR_KIND_CLUSTER}-worker{number}"),
    };
    Ok((1..=count).map(name).collect())
}

fn script(name: &str) -> anyhow::Result<Command> {
    let folder = env::var_os(FIXTURE).with_context(|| format!("read {FIXTURE}"))?;
    let mut command = Command::new(Path::new(&folder).join(name));
    command.env(WORK_FOLDER, work_folder()?);
    Ok(command)
}

fn work_folder() -> anyhow::Result<PathBuf> {
    match env::var_os(WORK_FOLDER) {
        Some(folder) => Ok(folder.into()),
        None => workspace::target_folder("kubernetes"),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::{cell::RefCell, ffi::OsStr, rc::Rc};

    use super::*;

    /// The verbs of the commands of a run that loads one image. The verb `failing` fails.
    fn verbs(maker: Maker, failing: &'static str) -> String {
        let verbs = Rc::new(RefCell::new(Vec::new()));
        let seen = Rc::clone(&verbs);
        let run = move |command: &mut Command| {
            for (name, value) in [("KUBECONFIG", "file"), (KIND_CLUSTER, OUR_KIND_CLUSTER)] {
                let expected = (OsStr::new(name), Some(OsStr::new(value)));
                assert!(command.get_envs().any(|it| it == expected), "{command:?}");
            }
            let verb = command.get_args().nth(1).unwrap().to_str().unwrap();
            seen.borrow_mut().push(verb.to_owned());
            ensure!(verb != failing, "{verb} has failed");
            Ok(())
        };
        let started = Kubernetes::start("file".into(), maker, Box::new(run));
        let loaded = started.and_then(|it| it.load_image(Path::new("image.tar")));
        assert_eq!(loaded.is_ok(), failing.is_empty());
        verbs.take().join(" ")
    }

    #[test]
    fn a_kubeconfig_is_chosen_before_the_fixture_and_the_fixture_before_kind() {
        let file = Path::new("/given");
        assert_eq!(
            choose(Some(file), true).unwrap(),
            (file.to_owned(), Maker::Somebody)
        );
        assert_eq!(choose(None, true).unwrap().1, Maker::Scripts);
        assert_eq!(choose(None, false).unwrap().1, Maker::Kind);
    }

    #[test]
    fn a_cluster_of_kind_is_deleted_also_after_a_failure() {
        for (failing, expected) in [
            ("", "get delete create wait wait wait wait load delete"),
            ("load", "get delete create wait wait wait wait load delete"),
            ("wait", "get delete create wait delete"),
            ("create", "get delete create delete"),
            ("get", "get"),
        ] {
            assert_eq!(verbs(Maker::Kind, failing), expected);
        }
    }

    #[test]
    fn each_worker_of_kind_is_awaited_by_its_name() {
        let names = ["", "2", "3"].map(|it| format!("node/odradek-e2e-worker{it}"));
        assert_eq!(kind_workers().unwrap(), names);
    }

    #[test]
    fn the_nodes_of_a_given_kubeconfig_are_left_alone() {
        assert_eq!(verbs(Maker::Somebody, ""), "");
    }
}
