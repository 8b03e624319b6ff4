//! The memory limit of each broker: a cgroup, or else a comparison with the broker's peak RSS.
//!
//! The cgroups are children of this program's cgroup, whose limits therefore still apply. They are
//! removed at the end, or after Ctrl-C by the next run.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, ensure};

/// The ids of the brokers that get a limit.
pub(crate) const BROKERS: [i32; 3] = [1, 2, 3];

pub(crate) struct MemoryLimit {
    mib: u32,
    cgroups: Option<Cgroups>,
}

impl MemoryLimit {
    /// Prints which kind of limit it has made. The value must outlive the brokers.
    pub(crate) fn new(mib: u32, port: u16, no_cgroup: bool) -> Self {
        let cgroups = if no_cgroup {
            Err(anyhow!("--no-cgroup"))
        } else {
            Cgroups::create(mib, port)
        };
        match &cgroups {
            Ok(_) => println!("each broker has a cgroup with a limit of {mib} MiB"),
            Err(error) => println!(
                "no cgroups ({error:#}): the brokers get ODRADEK_MEMORY_REQUEST, \
                 and the run fails if an RSS passes {mib} MiB"
            ),
        }
        Self {
            mib,
            cgroups: cgroups.ok(),
        }
    }

    /// A limit that covers the page cache too, and so fails without cgroups.
    pub(crate) fn enforced(mib: u32, port: u16) -> anyhow::Result<Self> {
        let cgroups = Some(Cgroups::create(mib, port)?);
        Ok(Self { mib, cgroups })
    }

    /// The words before a broker's command. A broker reads its limit when it starts.
    pub(crate) fn wrapper(&self, id: i32) -> Vec<String> {
        let Some(cgroups) = &self.cgroups else {
            let bytes = u64::from(self.mib) << 20;
            return vec!["env".to_owned(), format!("ODRADEK_MEMORY_REQUEST={bytes}")];
        };
        let folder = cgroups.child(id).display().to_string();
        let script = r#"echo $$ >"$0/cgroup.procs" && exec "$@""#;
        ["sh", "-c", script, &folder].map(str::to_owned).into()
    }

    pub(crate) fn check_oom_kills(&self) -> anyhow::Result<()> {
        let Some(cgroups) = &self.cgroups else {
            return Ok(());
        };
        let file = match cgroups.version {
            Version::V1 => "memory.oom_control",
            Version::V2 => "memory.events",
        };
        for id in BROKERS {
            ensure!(
                !has_oom_kill(&fs::read_to_string(cgroups.child(id).join(file))?),
                "OOM kill: broker {id} needed more than {} MiB",
                self.mib
            );
        }
        Ok(())
    }

    pub(crate) fn check_peak(&self, id: i32, peak_mib: f64) -> anyhow::Result<()> {
        ensure!(
            self.cgroups.is_some() || peak_mib <= f64::from(self.mib),
            "out of memory: the RSS of broker {id} reached {peak_mib:.0} MiB; the limit is {} MiB",
            self.mib
        );
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// A cgroup for each broker.
struct Cgroups {
    version: Version,
    parent: PathBuf,
    /// Distinguishes runs at the same time.
    port: u16,
    /// Whether this process has moved to the child [`Self::OWN`].
    has_moved: bool,
}

impl Cgroups {
    /// No broker has this id.
    const OWN: i32 = 0;

    fn create(mib: u32, port: u16) -> anyhow::Result<Self> {
        let memberships = fs::read_to_string("/proc/self/cgroup")?;
        let mounts = fs::read_to_string("/proc/self/mountinfo")?;
        let (version, parent) = locate(&memberships, &mounts).context("none is mounted")?;
        let mut cgroups = Self {
            version,
            parent,
            port,
            has_moved: false,
        };
        let (limit, swap) = match version {
            Version::V1 => ("memory.limit_in_bytes", "memory.swappiness"),
            Version::V2 => {
                cgroups.enable_controller()?;
                ("memory.max", "memory.swap.max")
            }
        };
        let bytes = u64::from(mib) << 20;
        for id in BROKERS {
            let child = cgroups.create_child(id)?;
            write(&child, limit, &bytes.to_string())?;
            if child.join(swap).exists() {
                write(&child, swap, "0")?;
            }
        }
        Ok(cgroups)
    }

    /// In v2, only the root or a cgroup without processes can limit its children.
    fn enable_controller(&mut self) -> anyhow::Result<()> {
        let read = |file| fs::read_to_string(self.parent.join(file));
        if read("cgroup.subtree_control")?.contains("memory") {
            return Ok(());
        }
        ensure!(
            read("cgroup.procs")?.lines().count() == 1,
            "other processes share this cgroup; try `systemd-run --scope -p Delegate=yes`"
        );
        // The pid 0 means the writer.
        write(&self.create_child(Self::OWN)?, "cgroup.procs", "0")?;
        self.has_moved = true;
        write(&self.parent, "cgroup.subtree_control", "+memory")
    }

    fn create_child(&self, id: i32) -> anyhow::Result<PathBuf> {
        let child = self.child(id);
        // The kernel refuses to remove a cgroup that is in use.
        let _ = fs::remove_dir(&child);
        fs::create_dir(&child).with_context(|| format!("create {}", child.display()))?;
        Ok(child)
    }

    fn child(&self, id: i32) -> PathBuf {
        self.parent
            .join(format!("odradek-xtask-{}-{id}", self.port))
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        if self.has_moved {
            let _ = write(&self.parent, "cgroup.subtree_control", "-memory");
            let _ = write(&self.parent, "cgroup.procs", "0");
        }
        let children = BROKERS
            .into_iter()
            .chain([Self::OWN])
            .map(|id| self.child(id));
        for child in children.filter(|child| child.exists()) {
            if let Err(error) = fs::remove_dir(&child) {
                eprintln!("cannot remove {}: {error}", child.display());
            }
        }
    }
}

fn write(cgroup: &Path, file: &str, value: &str) -> anyhow::Result<()> {
    let path = cgroup.join(file);
    fs::write(&path, value).with_context(|| format!("write {value} to {}", path.display()))
}

/// The folder of a process's memory cgroup, from its files `cgroup` and `mountinfo`.
fn locate(memberships: &str, mounts: &str) -> Option<(Version, PathBuf)> {
    let has_memory = |list: &str| list.split(',').any(|it| it == "memory");
    let lines = || {
        memberships
            .lines()
            .filter_map(|it| it.split_once(':')?.1.split_once(':'))
    };
    let (version, (_, path)) = match lines().find(|(list, _)| has_memory(list)) {
        Some(line) => (Version::V1, line),
        None => (Version::V2, lines().find(|(list, _)| list.is_empty())?),
    };
    mounts.lines().find_map(|line| {
        let words: Vec<_> = line.split_whitespace().collect();
        let [_, _, _, root, mount_point, .., kind, _, options] = words[..] else {
            return None;
        };
        let fits = match version {
            Version::V1 => kind == "cgroup" && has_memory(options),
            Version::V2 => kind == "cgroup2",
        };
        let below = Path::new(path).strip_prefix(root).ok()?;
        fits.then(|| (version, Path::new(mount_point).join(below)))
    })
}

fn has_oom_kill(events: &str) -> bool {
    let mut counts = events.lines().filter_map(|it| it.strip_prefix("oom_kill "));
    counts.any(|count| count != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_cgroup_is_found_in_both_versions_and_in_a_container() {
        let mounts = "1 0 0:1 / /cg/cpu rw - cgroup cgroup rw,cpu\n\
                      2 0 0:2 / /cg/unified rw shared:4 - cgroup2 cgroup2 rw\n\
                      3 0 0:3 /pod /cg/memory rw - cgroup cgroup rw,memory\n";
        let v1 = Some((Version::V1, "/cg/memory/a".into()));
        assert_eq!(locate("0::/\n2:cpu:/\n1:memory:/pod/a\n", mounts), v1);
        let v2 = Some((Version::V2, "/cg/unified/a/b".into()));
        assert_eq!(locate("0::/a/b\n", mounts), v2);
        assert_eq!(locate("1:memory:/other\n", mounts), None);
    }

    #[test]
    fn only_a_kill_counts_among_the_events_of_a_cgroup() {
        assert!(!has_oom_kill("oom_kill_disable 1\nmax 70\noom_kill 0\n"));
        assert!(has_oom_kill("oom 1\noom_kill 10\noom_group_kill 0\n"));
    }

    #[test]
    fn without_cgroups_the_broker_learns_its_limit_and_its_rss_is_compared() {
        let limit = MemoryLimit {
            mib: 256,
            cgroups: None,
        };
        assert_eq!(
            limit.wrapper(1),
            ["env", "ODRADEK_MEMORY_REQUEST=268435456"]
        );
        assert!(limit.check_peak(1, 256.0).is_ok());
        assert!(limit.check_peak(1, 257.0).is_err());
    }
}
