//! The session id and epoch that a client sends in incremental fetches (KIP-227).
//!
//! Consumers, followers and mirrors share these rules. Each tracks the partitions of its session
//! in its own way.

/// The epoch of a full fetch, which asks the broker for a new session.
const INITIAL_EPOCH: i32 = 0;

/// The `session_id` and `session_epoch` of the next fetch. The default asks for a first session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SessionPosition {
    id: i32,
    epoch: i32,
}

impl SessionPosition {
    /// The session id; 0 without a session.
    pub const fn id(self) -> i32 {
        self.id
    }

    /// The session epoch.
    pub const fn epoch(self) -> i32 {
        self.epoch
    }

    /// Whether the next fetch must name all partitions.
    pub const fn needs_full_fetch(self) -> bool {
        self.epoch == INITIAL_EPOCH
    }

    /// Handles a successful response with this session id. The id is 0 if the broker keeps no
    /// session, and then the next fetch is a full one again.
    pub fn advance(&mut self, id: i32) {
        self.id = id;
        self.epoch = if id == 0 {
            INITIAL_EPOCH
        } else {
            // The epoch wraps around to 1, because 0 would begin a new session.
            self.epoch.checked_add(1).unwrap_or(1)
        };
    }

    /// Makes the next fetch a full one. It keeps the id, so the broker closes the old session.
    pub const fn restart(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_epoch_returns_to_zero_only_for_a_new_session() {
        let mut position = SessionPosition {
            id: 7,
            epoch: i32::MAX,
        };
        position.advance(7);
        assert_eq!(position, SessionPosition { id: 7, epoch: 1 });
        position.restart();
        assert_eq!(position, SessionPosition { id: 7, epoch: 0 });
        position.advance(8);
        position.advance(0);
        assert_eq!(position, SessionPosition::default());
    }
}
