//! The operator's requests about mirrors.

use std::future::Future;

use odradek_client::{
    Error,
    admin::mirrors::{MirrorSpec, MirrorStatus, Promotion},
};

/// One change of a mirror. Each may be repeated, and none deletes records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MirrorChange {
    /// Creates the mirror.
    Create(MirrorSpec),
    /// Replaces its settings.
    Update(MirrorSpec),
    /// Stops all copying.
    Pause,
    /// Ends the pause.
    Resume,
    /// Starts to promote these topics together.
    Promote(Vec<String>, Promotion),
    /// Withdraws the promotion of these topics.
    Cancel(Vec<String>),
}

/// The mirrors of any cluster. `bootstrap` is the host name of its bootstrap Service.
pub trait Mirrors {
    /// All mirrors, from the metadata alone. Brokers of a version without mirrors have none.
    fn mirrors(
        &self,
        bootstrap: &str,
    ) -> impl Future<Output = Result<Vec<MirrorStatus>, Error>> + Send;

    /// One mirror with its present lag, problems and blockers.
    fn describe_mirror(
        &self,
        bootstrap: &str,
        name: &str,
    ) -> impl Future<Output = Result<MirrorStatus, Error>> + Send;

    /// Returns when the change is in the metadata.
    fn change_mirror(
        &self,
        bootstrap: &str,
        name: &str,
        change: MirrorChange,
    ) -> impl Future<Output = Result<(), Error>> + Send;
}
