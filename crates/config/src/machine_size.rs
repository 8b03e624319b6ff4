//! Reads how many cores and how much memory this process may use.

use std::{fs, num::NonZeroUsize, path::Path, thread};

/// Holds the container's memory request in bytes. Kubernetes usually writes only limits to cgroups.
pub(super) const REQUEST_VARIABLE: &str = "ODRADEK_MEMORY_REQUEST";

/// The cores and the memory of the machine or the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineSize {
    /// The cores that the CPU affinity and the cgroup's quota allow.
    pub cores: usize,
    /// The RAM of the machine.
    pub ram_bytes: u64,
    /// The lowest memory limit of the cgroup and its ancestors, if it is below the RAM.
    pub limit_bytes: Option<u64>,
    /// The memory that the container has requested.
    pub request_bytes: Option<u64>,
}

impl Default for MachineSize {
    /// A small machine, for tests and for what cannot be read.
    fn default() -> Self {
        Self {
            cores: 2,
            ram_bytes: 4 << 30,
            limit_bytes: None,
            request_bytes: None,
        }
    }
}

impl MachineSize {
    /// Reads `proc` and `sys` below `root`. `request` is the value of [`REQUEST_VARIABLE`].
    pub(super) fn read(root: &Path, request: Option<&str>) -> Self {
        let unknown = Self::default();
        let text = |path| read(&root.join(path));
        let ram_bytes = ram_bytes(&text("proc/meminfo")).unwrap_or(unknown.ram_bytes);
        let mut limits = Vec::new();
        let mut request_bytes = request.and_then(positive);
        for line in text("proc/self/cgroup").lines() {
            let [_, controllers, own] = line.splitn(3, ':').collect::<Vec<_>>()[..] else {
                continue;
            };
            let (mount, files): (_, &[_]) = match controllers {
                "" => ("sys/fs/cgroup", &["memory.max", "memory.high"]),
                "memory" => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
                _ => continue,
            };
            let value =
                |group: &Path, file| positive(&read(&root.join(mount).join(group).join(file)));
            // A container sees its own cgroup at the mount point, whatever the path says.
            let own = Path::new(own.trim_start_matches('/'));
            for group in own.ancestors() {
                limits.extend(files.iter().filter_map(|file| value(group, *file)));
            }
            request_bytes =
                request_bytes.or_else(|| value(own, "memory.min").max(value(own, "memory.low")));
        }
        Self {
            cores: thread::available_parallelism().map_or(unknown.cores, NonZeroUsize::get),
            ram_bytes,
            limit_bytes: limits.into_iter().min().filter(|limit| *limit < ram_bytes),
            request_bytes,
        }
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// `max`, `0` and an empty text all mean "none".
fn positive(text: &str) -> Option<u64> {
    text.trim().parse().ok().filter(|bytes| 0 < *bytes)
}

fn ram_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo
        .lines()
        .find_map(|it| it.strip_prefix("MemTotal:"))?;
    positive(total.strip_suffix("kB")?)?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit and the request on a machine with these files below `/sys/fs/cgroup`.
    fn memory(cgroup: &str, files: &[(&str, &str)], request: &str) -> [Option<u64>; 2] {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        };
        write("proc/meminfo", "MemTotal:    1000 kB");
        write("proc/self/cgroup", cgroup);
        for (path, text) in files {
            write(&format!("sys/fs/cgroup/{path}"), text);
        }
        let size = MachineSize::read(root.path(), Some(request));
        assert_eq!(size.ram_bytes, 1_024_000);
        [size.limit_bytes, size.request_bytes]
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        let files = [
            ("a/b/memory.max", "max"),
            ("a/b/memory.high", "900"),
            ("a/memory.max", "800"),
        ];
        assert_eq!(memory("0::/a/b", &files, "0"), [Some(800), None]);
        assert_eq!(
            memory("0::/", &[("memory.max", "700")], ""),
            [Some(700), None]
        );
    }

    #[test]
    fn version_1_is_read_inside_a_container_and_a_huge_limit_is_none() {
        let cgroup = "4:memory:/docker/1f\n0::/";
        let file = "memory/memory.limit_in_bytes";
        assert_eq!(memory(cgroup, &[(file, "600")], ""), [Some(600), None]);
        assert_eq!(
            memory(cgroup, &[(file, "9223372036854771712")], ""),
            [None, None]
        );
    }

    #[test]
    fn the_request_comes_from_the_variable_or_else_from_the_cgroup() {
        let files = [("memory.min", "0"), ("memory.low", "300")];
        assert_eq!(memory("0::/", &files, "500"), [None, Some(500)]);
        assert_eq!(memory("0::/", &files, ""), [None, Some(300)]);
    }
}
