//! Everything that happened in a run: messages, disk operations and results, in virtual time.

/// The events of a run so far.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    lines: Vec<String>,
    remembers: bool,
    prints: bool,
}

impl Trace {
    /// A trace that keeps no lines. It prints them if `prints` is set.
    pub(crate) fn new(prints: bool) -> Self {
        Self {
            prints,
            ..Self::default()
        }
    }

    /// A trace that keeps all lines.
    pub(crate) fn remembering() -> Self {
        Self {
            remembers: true,
            ..Self::default()
        }
    }

    /// Whether lines are kept or printed.
    pub(crate) const fn is_wanted(&self) -> bool {
        self.remembers || self.prints
    }

    /// Notes something that happened at `now_ms`.
    pub(crate) fn note(&mut self, now_ms: u64, what: impl FnOnce() -> String) {
        if !self.is_wanted() {
            return;
        }
        let line = format!("{now_ms:>6} {}", what());
        if self.prints {
            println!("{line}");
        }
        if self.remembers {
            self.lines.push(line);
        }
    }

    /// The first line in which two runs differ.
    pub(crate) fn first_difference(&self, other: &Self) -> Option<String> {
        let pairs = self.lines.iter().zip(&other.lines);
        let equal = pairs.take_while(|(one, two)| one == two).count();
        if equal == self.lines.len() && equal == other.lines.len() {
            return None;
        }
        let line = |trace: &Self| trace.lines.get(equal).cloned().unwrap_or_default();
        let one = line(self);
        let two = line(other);
        Some(format!("after {equal} equal lines\n- {one}\n+ {two}"))
    }
}

/// The length and a short hash of some bytes. Collisions are very unlikely.
pub(crate) fn digest(bytes: &[u8]) -> String {
    // FNV-1a
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    format!("{} bytes #{:08x}", bytes.len(), hash as u32)
}
