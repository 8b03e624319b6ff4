//! The configuration of one broker: at its start, and changed while it runs.

mod changes;
mod compose;
mod effects;
mod groups;
mod loggers;
mod startup;
mod topic_policies;
mod zones;
