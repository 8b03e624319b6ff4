//! Counts instructions. A test runs again under callgrind, with the broker in its own process.

use std::{env, fs, hint::black_box, io::ErrorKind, path::PathBuf, process::Command, thread};

use crate::{skip::skip, verdict::Counts};

/// A row of the budget.
pub(crate) const KIND: &str = "kilo-instructions";

/// Names callgrind's output file, in the process under callgrind.
const VARIABLE: &str = "ODRADEK_CALLGRIND_FILE";

/// The counter of a process that runs under callgrind.
pub(crate) struct Callgrind {
    file: PathBuf,
    dumps: usize,
}

impl Callgrind {
    /// Outside of callgrind, runs the calling test under it, and returns `None` if it has passed.
    pub(crate) fn enter() -> Option<Self> {
        if let Some(file) = env::var_os(VARIABLE) {
            let file = file.into();
            return Some(Self { file, dumps: 0 });
        }
        if !cfg!(target_arch = "x86_64") || env!("ODRADEK_OPT_LEVEL") == "0" {
            skip("the budget is for x86-64 and the profile dev");
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("counts");
        let output = Command::new("valgrind")
            .args(["--quiet", "--tool=callgrind", "--vgdb=no"])
            .args([
                "--zero-before=*counted_window",
                "--dump-after=*counted_window",
            ])
            .arg(format!("--callgrind-out-file={}", file.display()))
            .arg(env::current_exe().unwrap())
            .args(["--exact", "--nocapture", thread::current().name().unwrap()])
            .env(VARIABLE, &file)
            .output();
        if matches!(&output, Err(error) if error.kind() == ErrorKind::NotFound) {
            skip("install valgrind");
            return None;
        }
        let output = output.unwrap();
        let tables = String::from_utf8_lossy(&output.stdout);
        // The inner summary would count as another test.
        println!("{}", tables.split("test result").next().unwrap());
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && tables.contains(KIND), "{errors}");
        None
    }

    /// The instructions of all threads in user space.
    pub(crate) fn instructions_during(&mut self, window: &mut dyn FnMut()) -> Counts {
        counted_window(window);
        self.dumps += 1;
        let path = self.file.with_extension(self.dumps.to_string());
        let dump = fs::read_to_string(&path).unwrap();
        fs::remove_file(path).unwrap();
        let total = dump
            .lines()
            .rev()
            .find_map(|it| it.strip_prefix("totals: "));
        let mut counts = Counts::of(&[KIND]);
        counts.add(
            KIND,
            "user",
            total.unwrap().parse::<usize>().unwrap() / 1000,
        );
        counts
    }
}

/// Callgrind finds this function by its name.
#[inline(never)]
fn counted_window(window: &mut dyn FnMut()) {
    window();
    // A tail call would never return here.
    black_box(());
}
