//! The limits on memory and files. Some seeds have tiny ones, which may slow a broker down, but
//! must never stop it.

/// Small enough that a run reuses the journal's room, and that the disks in memory stay small.
const JOURNAL_BYTES: usize = 1 << 20;

/// `None` is the broker's default.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Budgets {
    request_bytes: Option<usize>,
    unflushed_bytes: Option<usize>,
    journal_bytes: Option<usize>,
    pub(crate) files: Option<usize>,
    pub(crate) fetched_bytes: Option<usize>,
}

impl Budgets {
    pub(crate) fn draw(random: &mut fastrand::Rng) -> Self {
        if 0 < random.u32(..3) {
            return Self::default();
        }
        let mut tiny = |values: [usize; 2]| values.get(random.usize(..3)).copied();
        Self {
            request_bytes: tiny([1, 8192]),
            unflushed_bytes: tiny([4096, 65_536]),
            journal_bytes: tiny([0, 32_768]),
            files: tiny([1, 4]),
            fetched_bytes: tiny([1, 16_384]),
        }
    }

    /// The lines for `server.properties`.
    pub(crate) fn lines(self) -> impl Iterator<Item = String> {
        let keys = [
            ("queued.max.request.bytes", self.request_bytes),
            ("log.recovery.flush.bytes", self.unflushed_bytes),
            (
                "log.journal.bytes",
                self.journal_bytes.or(Some(JOURNAL_BYTES)),
            ),
        ];
        keys.into_iter()
            .filter_map(|(key, value)| Some(format!("{key}={}", value?)))
    }
}
