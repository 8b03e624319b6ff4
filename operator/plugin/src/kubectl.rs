//! Runs the user's `kubectl`. So the plugin has the same contexts, logins and proxies.

use std::{
    env,
    ffi::OsString,
    io::{self, BufRead, BufReader, Read, Write},
    process::{Child, Command, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, de::DeserializeOwned};

/// The options that every call of `kubectl` gets.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options of kubectl")]
pub(crate) struct Kubectl {
    /// The namespace of the cluster.
    #[arg(long, short, global = true)]
    namespace: Option<OsString>,
    /// The context of the kubeconfig.
    #[arg(long, global = true)]
    context: Option<OsString>,
    /// The kubeconfig to use.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<OsString>,
    /// The user to impersonate.
    #[arg(long = "as", global = true, value_name = "USER")]
    as_user: Option<OsString>,
    /// A group to impersonate. May be repeated.
    #[arg(long, global = true, value_name = "GROUP")]
    as_group: Vec<OsString>,
}

/// The answer of `kubectl get` for several objects.
#[derive(Debug, Deserialize)]
pub(crate) struct List<T> {
    pub(crate) items: Vec<T>,
}

/// The output of a program that has run in a container.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) printed: String,
    /// The last words of the program or of `kubectl`, if one of them has failed.
    pub(crate) failure: Option<String>,
}

/// A port of this machine that leads to a pod, until it is dropped.
#[derive(Debug)]
pub(crate) struct Forward {
    pub(crate) port: u16,
    kubectl: Child,
}

impl Drop for Forward {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.kubectl.kill();
        let _ = self.kubectl.wait();
    }
}

impl Kubectl {
    /// The value of `--namespace`.
    pub(crate) fn namespace(&self) -> Option<String> {
        Some(self.namespace.as_ref()?.to_string_lossy().into_owned())
    }

    /// The options as arguments.
    pub(crate) fn options(&self) -> Vec<OsString> {
        let mut options = Vec::new();
        for (option, values) in [
            ("--namespace=", self.namespace.as_slice()),
            ("--context=", self.context.as_slice()),
            ("--kubeconfig=", self.kubeconfig.as_slice()),
            ("--as=", self.as_user.as_slice()),
            ("--as-group=", self.as_group.as_slice()),
        ] {
            for value in values {
                let mut argument = OsString::from(option);
                argument.push(value);
                options.push(argument);
            }
        }
        options
    }

    fn spawn(&self, arguments: &[&str], is_interactive: bool) -> anyhow::Result<Child> {
        let program = env::var_os("KUBECTL_PATH").unwrap_or_else(|| "kubectl".into());
        let mut command = Command::new(&program);
        command.args(self.options());
        command.args(arguments).stdout(Stdio::piped());
        if !is_interactive {
            command.stdin(Stdio::piped()).stderr(Stdio::piped());
        }
        command.spawn().with_context(|| {
            let program = program.display();
            format!("cannot start {program}; put kubectl on the PATH, or set KUBECTL_PATH")
        })
    }

    /// Runs `get` or `patch`, and reads the answer. `kubectl` keeps the terminal, because a login
    /// may ask for a password or show a link.
    pub(crate) fn json<T: DeserializeOwned>(&self, arguments: &[&str]) -> anyhow::Result<T> {
        let child = self.spawn(&[arguments, &["--output=json"]].concat(), true)?;
        let output = child.wait_with_output()?;
        let action = arguments[..2].join(" ");
        ensure!(output.status.success(), "`kubectl {action}` has failed");
        serde_json::from_slice(&output.stdout)
            .with_context(|| format!("cannot read the answer of `kubectl {action}`"))
    }

    /// Deletes a pod, and waits until it is gone.
    pub(crate) fn delete_pod(&self, name: &str) -> anyhow::Result<()> {
        let child = self.spawn(&["delete", "pod", name], true)?;
        let status = child.wait_with_output()?.status;
        ensure!(status.success(), "`kubectl delete pod {name}` has failed");
        Ok(())
    }

    /// Forwards a free port on the loopback address to a port of a pod.
    pub(crate) fn forward(&self, pod: &str, port: u16) -> anyhow::Result<Forward> {
        let (pod, ports) = (format!("pod/{pod}"), format!(":{port}"));
        let kubectl = self.spawn(&["port-forward", "--address=127.0.0.1", &pod, &ports], true)?;
        let mut forward = Forward { port: 0, kubectl };
        let mut printed = BufReader::new(forward.kubectl.stdout.take().context("no output")?);
        let mut line = String::new();
        printed.read_line(&mut line)?;
        // kubectl tells its port in no other way.
        let address = line.strip_prefix("Forwarding from 127.0.0.1:");
        let port = address.and_then(|it| it.split(' ').next()?.parse().ok());
        forward.port = port.context("`kubectl port-forward` has failed")?;
        // It prints a line for each connection, and would end at a closed pipe.
        thread::spawn(move || io::copy(&mut printed, &mut io::sink()));
        Ok(forward)
    }

    /// Lists a kind whose CRD may be missing. It has no terminal, so call it after a login.
    pub(crate) fn list_if_installed<T: DeserializeOwned>(
        &self,
        kind: &str,
    ) -> anyhow::Result<Vec<T>> {
        let output = self
            .spawn(&["get", kind, "--output=json"], false)?
            .wait_with_output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        // The second text comes while kubectl's cache still has the kind.
        let absent = ["doesn't have a resource type", "(NotFound)"];
        if absent.iter().any(|it| errors.contains(it)) {
            return Ok(Vec::new());
        }
        ensure!(output.status.success(), "{}", errors.trim());
        let List { items } = serde_json::from_slice(&output.stdout)
            .with_context(|| format!("cannot read the answer of `kubectl get {kind}`"))?;
        Ok(items)
    }

    /// Runs a program in a container, with a short text as its input. The limit matters for a pod
    /// whose node is dead: `kubectl` would wait for minutes.
    pub(crate) fn exec(
        &self,
        (pod, container): (&str, &str),
        program: &[&str],
        input: &str,
        limit: Option<Duration>,
    ) -> anyhow::Result<Finished> {
        let exec = ["exec", "--stdin", pod, "--container", container, "--"];
        let mut child = self.spawn(&[&exec, program].concat(), false)?;
        let printed = read(child.stdout.take());
        let errors = read(child.stderr.take());
        if let Some(mut stdin) = child.stdin.take() {
            // If `kubectl` has ended already, its own message says why.
            let _ = stdin.write_all(input.as_bytes());
        }
        let limit = limit.unwrap_or(Duration::MAX);
        let Ok(printed) = printed.recv_timeout(limit) else {
            child.kill()?;
            child.wait()?;
            bail!("no answer within {limit:?}");
        };
        let status = child.wait()?;
        let failure = (!status.success()).then(|| {
            let errors = errors.recv().unwrap_or_default();
            let is_news = |line: &&str| !line.is_empty() && !line.starts_with("command terminated");
            let lines: Vec<_> = errors.lines().filter(is_news).collect();
            if lines.is_empty() {
                return status.to_string();
            }
            lines.join("\n")
        });
        Ok(Finished { printed, failure })
    }
}

/// Reads a pipe to its end in another thread.
fn read(pipe: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            // The exit status tells whether the output is complete.
            let _ = pipe.read_to_end(&mut bytes);
        }
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
    });
    receiver
}
