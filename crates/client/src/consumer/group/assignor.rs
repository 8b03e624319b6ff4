//! The assignors that a member supports, by their names in the group protocol.

pub use crate::consumer::assignor::Assignor;
