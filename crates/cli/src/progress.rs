//! A progress bar: one line on standard error that is redrawn in place.
//!
//! **Invariant:** nothing is written if standard error is not a terminal, so scripts never see the
//! bar.

use std::{
    io::{self, IsTerminal, Write},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::time::Instant;

/// The shortest time between two redraws. The bar looks alive, and costs almost nothing.
const PAUSE: Duration = Duration::from_millis(200);

/// Cells of the bar.
const WIDTH: u64 = 30;

/// Returns to the first column and clears the line.
const CLEAR: &str = "\r\x1b[K";

/// Turns off line wrapping in the terminal. `WRAP` turns it on again.
const CUT: &str = "\x1b[?7l";
const WRAP: &str = "\x1b[?7h";

/// Whether the bar is on the screen. Global, because standard error is global.
static IS_DRAWN: AtomicBool = AtomicBool::new(false);

/// The bar. It is cleared when it is dropped, and before standard output is written.
#[derive(Debug)]
pub(crate) struct ProgressBar {
    total: u64,
    unit: Unit,
    began: Instant,
    drawn: Option<Instant>,
    is_watched: bool,
}

/// The unit in which the total is displayed.
#[derive(Debug, Clone, Copy)]
struct Unit {
    /// The number of pieces of work in one unit.
    pieces: u64,
    /// The name, with a leading space.
    name: &'static str,
}

const PIECES: Unit = Unit {
    pieces: 1,
    name: "",
};

const MEGABYTES: Unit = Unit {
    pieces: 1_000_000,
    name: " MB",
};

impl ProgressBar {
    /// Starts a bar for `total` bytes.
    pub(crate) fn begin_bytes(total: u64) -> Self {
        let mut bar = Self::begin(total);
        bar.unit = MEGABYTES;
        bar
    }

    /// Starts a bar for `total` pieces of work.
    pub(crate) fn begin(total: u64) -> Self {
        Self {
            total,
            unit: PIECES,
            began: Instant::now(),
            drawn: None,
            is_watched: io::stderr().is_terminal(),
        }
    }

    /// Shows that `done` pieces are finished.
    pub(crate) fn show(&mut self, done: u64) {
        self.tell(done, "");
    }

    /// Shows that `done` pieces are finished, with the text `waits_for` after the bar.
    pub(crate) fn tell(&mut self, done: u64, waits_for: &str) {
        if !self.is_watched {
            return;
        }
        let now = Instant::now();
        if self.drawn.is_some_and(|drawn| now - drawn < PAUSE) {
            return;
        }
        self.drawn = Some(now);
        IS_DRAWN.store(true, Ordering::Relaxed);
        let line = bar(done, self.total, self.unit, now - self.began);
        write(&format!("{CLEAR}{CUT}{line} {waits_for}{WRAP}"));
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        clear();
    }
}

/// Clears the bar to make room for output. The next redraw puts the bar below that output.
pub(crate) fn clear() {
    if IS_DRAWN.swap(false, Ordering::Relaxed) {
        write(CLEAR);
    }
}

/// Ignores errors: a failure of standard error cannot be reported.
fn write(text: &str) {
    let mut stderr = io::stderr();
    let _ = stderr.write_all(text.as_bytes());
    let _ = stderr.flush();
}

/// `[=====>     ] 42 % of 1000, 7 s left`
fn bar(done: u64, total: u64, unit: Unit, after: Duration) -> String {
    let total = total.max(1);
    let done = done.min(total);
    let filled = (u128::from(WIDTH) * u128::from(done) / u128::from(total)) as usize;
    let percent = u128::from(done) * 100 / u128::from(total);
    let bar: String = (0..WIDTH as usize)
        .map(|cell| match cell.cmp(&filled) {
            std::cmp::Ordering::Less => '=',
            std::cmp::Ordering::Equal => '>',
            std::cmp::Ordering::Greater => ' ',
        })
        .collect();
    let left = if done == 0 {
        String::new()
    } else {
        let left = after.as_secs_f64() * ((total - done) as f64 / done as f64);
        format!(", {left:.0} s left")
    };
    let all = total.div_ceil(unit.pieces);
    format!("[{bar}] {percent} % of {all}{}{left}", unit.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_tells_how_much_is_done_and_how_long_it_will_take() {
        let line = |done| bar(done, 1000, PIECES, Duration::from_secs(10));
        assert_eq!(line(0), format!("[>{}] 0 % of 1000", " ".repeat(29)));
        let half = format!(
            "[{}>{}] 50 % of 1000, 10 s left",
            "=".repeat(15),
            " ".repeat(14)
        );
        assert_eq!(line(500), half);
        let all = format!("[{}] 100 % of 1000, 0 s left", "=".repeat(30));
        assert_eq!(line(1000), all);
        assert_eq!(line(2000), all);
        let copied = bar(0, 3_200_000, MEGABYTES, Duration::ZERO);
        assert!(copied.ends_with("0 % of 4 MB"), "{copied}");
    }
}
