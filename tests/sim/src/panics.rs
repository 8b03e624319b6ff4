//! Records the panics of a run. tokio and the disk pool catch panics, but the run must fail.

use std::{cell::RefCell, panic};

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Installs a hook that records every panic, even one that is caught.
pub(crate) fn note() {
    panic::set_hook(Box::new(|info| {
        eprintln!("{info}");
        PANICS.with_borrow_mut(|panics| panics.push(info.to_string()));
    }));
}

/// Clears the panics of this thread, at the start of a run.
pub(crate) fn forget() {
    PANICS.take();
}

/// The last panic on this thread since the last call.
pub(crate) fn last() -> Option<String> {
    PANICS.take().pop()
}
