//! The members that get records from only one broker for now, because it has a last attempt for
//! them. A pause is a lease, so it ends if that broker dies.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_protocol::{BrokerId, ErrorCode};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The group and the member id.
pub(crate) type MemberName = (Arc<str>, String);

/// The answer to a request for a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Paused {
    Idle,
    /// The member still holds records of this broker, or is closing.
    Busy,
    ForAnotherBroker,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Pauses(Mutex<BTreeMap<MemberName, Pause>>);

#[derive(Debug)]
struct Pause {
    owner: BrokerId,
    until: Instant,
}

impl Pauses {
    /// Begins or renews a pause; a lease of zero ends it.
    pub(super) fn pause(
        &self,
        member: MemberName,
        owner: BrokerId,
        lease: Duration,
        is_busy: bool,
    ) -> Paused {
        let now = Instant::now();
        let mut all = self.0.lock();
        all.retain(|_, it| now < it.until);
        let pause = all.entry(member).or_insert(Pause { owner, until: now });
        if pause.owner != owner {
            return Paused::ForAnotherBroker;
        }
        pause.until = now + lease;
        if is_busy { Paused::Busy } else { Paused::Idle }
    }

    /// The only broker that may give records to the member, if there is one.
    pub(super) fn owner(&self, member: &MemberName) -> Option<BrokerId> {
        let all = self.0.lock();
        let pause = all.get(member).filter(|it| Instant::now() < it.until);
        pause.map(|it| it.owner)
    }
}

impl Paused {
    pub(crate) const fn code(self) -> ErrorCode {
        match self {
            Self::Idle => ErrorCode::None,
            Self::Busy => ErrorCode::InvalidRecordState,
            Self::ForAnotherBroker => ErrorCode::OperationNotAttempted,
        }
    }

    /// A broker without pauses answers that it has no such session.
    pub(super) const fn from_code(code: ErrorCode) -> Self {
        match code {
            ErrorCode::InvalidRecordState => Self::Busy,
            ErrorCode::OperationNotAttempted => Self::ForAnotherBroker,
            _ => Self::Idle,
        }
    }
}
