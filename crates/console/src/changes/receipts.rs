//! Remembers what has become of each confirmation.
//!
//! **Invariant:** a confirmation is carried out again only if it is known to have changed nothing.
//! So a reload, a double click or a proxy's retry cannot produce a record twice.

use std::{cell::RefCell, collections::VecDeque, sync::Arc};

use tokio::sync::{Mutex, OwnedMutexGuard};
use uuid::Uuid;

use crate::login::cookie::random_bytes;

/// A reload comes long before this many further changes.
const RECEIPTS_MAX: usize = 1024;

/// The outcome of one confirmation.
#[derive(Debug, Default)]
pub(super) enum Receipt {
    #[default]
    NotDone,
    /// Also while the change runs, because its request may be dropped at any time.
    Unknown,
    Done {
        url: String,
        notice: String,
    },
}

/// The newest receipts come first.
#[derive(Debug, Default)]
pub(crate) struct Receipts(RefCell<VecDeque<(Uuid, Arc<Mutex<Receipt>>)>>);

impl Receipts {
    /// The id for a new confirmation.
    pub(super) fn new_id() -> Uuid {
        Uuid::from_bytes(random_bytes())
    }

    /// Waits for an earlier request with the same id. A request without an id gets a new receipt.
    pub(super) async fn hold(&self, id: Option<Uuid>) -> OwnedMutexGuard<Receipt> {
        self.find_or_add(id.unwrap_or_else(Self::new_id))
            .lock_owned()
            .await
    }

    fn find_or_add(&self, id: Uuid) -> Arc<Mutex<Receipt>> {
        let mut receipts = self.0.borrow_mut();
        if let Some((_, known)) = receipts.iter().find(|it| it.0 == id) {
            return Arc::clone(known);
        }
        let receipt = Arc::default();
        receipts.truncate(RECEIPTS_MAX - 1);
        receipts.push_front((id, Arc::clone(&receipt)));
        receipt
    }
}
