//! Reads the environment variables, the host name and the size of the machine.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use odradek_security::secret::Secret;

use crate::machine_size::{MachineSize, REQUEST_VARIABLE};

/// The log directories of other Kafka images, each with the mount points that hold it.
/// `apache/kafka` has the second without any variable, and the third with variables.
const OTHER_FOLDERS: [(&str, &[&str]); 3] = [
    (
        "bitnami/kafka/data",
        &["/bitnami", "/bitnami/kafka", "/bitnami/kafka/data"],
    ),
    ("tmp/kraft-combined-logs", &["/tmp/kraft-combined-logs"]),
    ("tmp/kafka-logs", &["/tmp/kafka-logs"]),
];

/// The environment and the machine of the broker. The default has no variables.
#[derive(Debug, Clone, Default)]
pub struct Surroundings {
    /// `$XDG_DATA_HOME`.
    pub data_home: Option<OsString>,
    /// `$HOME`.
    pub home: Option<OsString>,
    /// The environment variables whose names and values are text.
    pub variables: BTreeMap<String, Secret>,
    /// The full name of this machine. `None` stands for `localhost`.
    pub host_name: Option<String>,
    /// The cores and the memory.
    pub machine: MachineSize,
}

impl Surroundings {
    /// Reads the variables of this process, and the name of its machine.
    pub fn of_this_process() -> Self {
        let variables = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?.into()))
        });
        let system = rustix::system::uname();
        let name = system.nodename().to_str().ok().filter(|it| !it.is_empty());
        let hosts = fs::read_to_string("/etc/hosts").unwrap_or_default();
        Self {
            data_home: env::var_os("XDG_DATA_HOME"),
            home: env::var_os("HOME"),
            variables: variables.collect(),
            host_name: name.map(|name| full_name(name, &hosts).to_owned()),
            machine: MachineSize::read(Path::new("/"), env::var(REQUEST_VARIABLE).ok().as_deref()),
        }
    }

    /// The value of a variable. `None` if it is unset or empty.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        let value = self.variables.get(name)?.reveal();
        (!value.is_empty()).then_some(value)
    }

    /// The default log directory. A relative `$XDG_DATA_HOME` is ignored, as its specification
    /// demands.
    pub(super) fn data_folder(&self) -> Option<PathBuf> {
        let data_home = self
            .data_home
            .as_ref()
            .map(PathBuf::from)
            .filter(|p| p.is_absolute());
        let home = || Some(PathBuf::from(self.home.as_ref()?).join(".local/share"));
        let folder = data_home
            .or_else(home)
            .filter(|folder| folder.is_absolute())?;
        Some(folder.join("odradek"))
    }

    /// The default log directory in the image: the one that has data, or else the one on a volume.
    /// A change of variables must not move it. `root` is the root of the file system, and `mounted`
    /// the result of [`mounted_elsewhere`].
    pub(super) fn folder_of_image(
        &self,
        root: &Path,
        is_bitnami: bool,
        mounted: Option<&str>,
    ) -> PathBuf {
        let device = |path: &Path| path.metadata().ok().map(|it| it.dev());
        self.folder_on(root, is_bitnami, mounted, &device)
    }

    /// `device` gives the file system of a path that exists.
    fn folder_on(
        &self,
        root: &Path,
        is_bitnami: bool,
        mounted: Option<&str>,
        device: &dyn Fn(&Path) -> Option<u64>,
    ) -> PathBuf {
        let [apache, bitnami] =
            ["var/lib/kafka/data", "bitnami/kafka/data"].map(|it| root.join(it));
        let (guess, other) = if is_bitnami {
            (&bitnami, &apache)
        } else {
            (&apache, &bitnami)
        };
        let is_on_volume = |folder: &&PathBuf| {
            let found = folder.ancestors().take(3).find_map(device);
            found.is_some() && found != device(root)
        };
        let mounted = mounted.map(|it| root.join(it));
        let of_home = self.data_folder();
        let others = OTHER_FOLDERS.map(|(folder, _)| root.join(folder));
        let all = mounted.iter().chain([guess, other]).chain(&of_home);
        // A volume may have moved between the two mount points of this image.
        let moved = [root.join("var/lib/kafka"), apache.join("data")];
        let formatted = all
            .chain(&others)
            .chain(&moved)
            .find(|it| it.join("meta.properties").exists());
        // Only a user mounts Bitnami's folder. The other one may be the image's anonymous volume.
        let on_volume = [&bitnami, &apache].into_iter().find(is_on_volume);
        let found = formatted.or(mounted.as_ref()).or(on_volume);
        found.unwrap_or(guess).clone()
    }
}

/// The log directory of another image that the user has mounted, unless `/var/lib/kafka/data` is on
/// a volume of the user too. Docker, Podman and containerd name the image's anonymous volume with
/// 64 hexadecimal digits.
pub(super) fn mounted_elsewhere(mountinfo: &str) -> Option<&'static str> {
    let source_of = |target: &str| {
        mountinfo.lines().find_map(|line| {
            let mut fields = line.split(' ').skip(3);
            let source = fields.next()?;
            (fields.next()? == target).then_some(source)
        })
    };
    let is_anonymous = |source: &str| {
        let name = source.trim_end_matches("/_data").rsplit('/').next();
        name.is_some_and(|it| it.len() == 64 && it.bytes().all(|it| it.is_ascii_hexdigit()))
    };
    if !source_of("/var/lib/kafka").is_none_or(is_anonymous)
        || source_of("/var/lib/kafka/data").is_some()
    {
        return None;
    }
    let is_mounted = |points: &[&str]| points.iter().any(|it| source_of(it).is_some());
    let found = OTHER_FOLDERS.into_iter().find(|it| is_mounted(it.1));
    found.map(|(folder, _)| folder)
}

/// The host name with its domain, if the text of `/etc/hosts` has one. Other pods of Kubernetes can
/// resolve only that name.
fn full_name<'a>(name: &'a str, hosts: &'a str) -> &'a str {
    let lines = hosts.lines().filter_map(|line| line.split('#').next());
    let mut first_names = lines.filter_map(|line| line.split_whitespace().nth(1));
    let has_domain = |full: &&str| {
        let rest = full.strip_prefix(name);
        rest.is_some_and(|rest| rest.starts_with('.'))
    };
    first_names.find(has_domain).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_does_not_move_the_data_folder_of_the_image() -> std::io::Result<()> {
        let root = tempfile::tempdir()?;
        let surroundings = Surroundings::default();
        let folder = surroundings.folder_of_image(root.path(), false, None);
        assert_ne!(
            surroundings.folder_of_image(root.path(), true, None),
            folder
        );
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("meta.properties"), "")?;
        assert_eq!(
            surroundings.folder_of_image(root.path(), true, None),
            folder
        );
        Ok(())
    }

    #[test]
    fn a_mount_of_the_user_goes_before_the_volume_of_the_image() -> std::io::Result<()> {
        let root = tempfile::tempdir()?;
        let surroundings = Surroundings::default();
        for (mount, expected) in [
            ("bitnami", "bitnami/kafka/data"),
            ("bitnami/kafka", "bitnami/kafka/data"),
            ("elsewhere", "var/lib/kafka/data"),
        ] {
            let mounts = ["", "var/lib/kafka", mount].map(|it| root.path().join(it));
            let device = |path: &Path| Some(mounts.iter().position(|it| it == path)? as u64);
            for is_bitnami in [false, true] {
                let folder = surroundings.folder_on(root.path(), is_bitnami, None, &device);
                assert_eq!(folder, root.path().join(expected));
            }
        }
        Ok(())
    }

    #[test]
    fn the_anonymous_volume_is_no_mount_of_the_user() {
        let mount =
            |name: &str, at: &str| format!("9 8 0:1 /volumes/{name}/_data {at} rw - ext4\n");
        let own = mount(&"0a".repeat(32), "/var/lib/kafka");
        assert_eq!(mounted_elsewhere(&(mount("all", "/tmp") + &own)), None);
        for (at, folder) in [
            ("/bitnami/kafka", "bitnami/kafka/data"),
            ("/tmp/kafka-logs", "tmp/kafka-logs"),
            ("/tmp/kraft-combined-logs", "tmp/kraft-combined-logs"),
        ] {
            let other = mount("data", at);
            assert_eq!(mounted_elsewhere(&format!("{own}{other}")), Some(folder));
            assert_eq!(mounted_elsewhere(&other), Some(folder));
            for at in ["/var/lib/kafka", "/var/lib/kafka/data"] {
                let named = mount("logs", at);
                assert_eq!(mounted_elsewhere(&format!("{named}{own}{other}")), None);
            }
        }
    }

    #[test]
    fn a_mounted_folder_gets_the_data_and_keeps_it() -> std::io::Result<()> {
        let root = tempfile::tempdir()?;
        let surroundings = Surroundings::default();
        let folder = surroundings.folder_of_image(root.path(), false, Some("tmp/kafka-logs"));
        assert_eq!(folder, root.path().join("tmp/kafka-logs"));
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("meta.properties"), "")?;
        assert_eq!(
            surroundings.folder_of_image(root.path(), false, None),
            folder
        );
        Ok(())
    }

    #[test]
    fn a_volume_keeps_its_data_one_level_up_or_down() -> std::io::Result<()> {
        for moved in ["var/lib/kafka", "var/lib/kafka/data/data"] {
            let root = tempfile::tempdir()?;
            let folder = root.path().join(moved);
            fs::create_dir_all(&folder)?;
            fs::write(folder.join("meta.properties"), "")?;
            let found = Surroundings::default().folder_of_image(root.path(), false, None);
            assert_eq!(found, folder);
        }
        Ok(())
    }

    #[test]
    fn the_host_name_gets_its_domain_from_the_hosts_file() {
        let hosts = "127.0.0.1 localhost\n# 10.0.0.1 b-1.old\n10.0.0.2\tb-1.all.svc\tb-1\n";
        assert_eq!(full_name("b-1", hosts), "b-1.all.svc");
        assert_eq!(full_name("b", hosts), "b");
    }
}
