//! A result of compaction whose files may not have their final names yet.

use std::sync::Arc;

use crate::segment::Segment;

/// A cleaned segment that replaces the segments it was made from.
#[derive(Debug)]
pub(crate) struct Swap {
    pub(crate) old: Vec<Arc<Segment>>,
    pub(crate) new: Arc<Segment>,
    /// Where the new segment ends.
    pub(crate) end_offset: i64,
}
