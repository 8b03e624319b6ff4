//! Records are written to one broker and read back: Produce, Fetch and ListOffsets.

mod fetch;
mod idempotence;
pub(crate) mod list_offsets;
mod produce;
mod zero_copy;
