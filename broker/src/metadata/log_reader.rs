//! Reads the metadata log on a broker that does not vote, from any controller. If this controller
//! fails, it reads from the next one.
//!
//! It asks the voters that the metadata log names, and after each round one configured address.
//! Different brokers begin with different controllers, by node id. The log is not stored on the
//! disk: a new start reads the newest snapshot and the entries after it
//! (docs/design/quorum.md#brokers-without-a-vote).
//!
//! **Invariant:** this runs on its own thread, so load from clients cannot delay it.

use std::{convert::Infallible, mem, time::Duration};

use odradek_connection::{Address, CallError};
use odradek_protocol::{
    ErrorCode,
    messages::{metadata_log::MetadataLogRequest, peer_hello},
};
use odradek_quorum::QuorumHealth;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{
    Images,
    known_voters::KnownVoters,
    log_copy::{CopyError, LogCopy, check_history},
    read_position::{SeenEntry, latest},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    peer::{
        dial::{DialError, Dialler},
        directory,
    },
    telemetry::log_limiter::LogLimiter,
};

/// If there is nothing new, the controller answers after this time.
const WAIT_MS: i32 = 1000;

/// The limits of the allowed silence, in addition to [`WAIT_MS`]. Then the next controller is
/// asked. By default this broker so learns of a new controller before that one fences it.
const ANSWER_TIME_MIN: Duration = Duration::from_secs(1);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// The pause before the next controller is asked. It doubles while no controller can be used.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(320);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct LogReader {
    dialler: Dialler,
    /// The addresses of controllers at the start.
    known: KnownVoters,
    /// The voters that were asked in vain since the last answer, or the last configured address.
    misses: usize,
    copy: LogCopy,
    images: Images,
    /// The last entry that an earlier process has read.
    read_before: Option<SeenEntry>,
    /// Set to failed when the metadata cannot be read any more.
    health: QuorumHealth,
    pause: Duration,
    /// Limits the log lines about controllers that refuse this broker.
    complaints: LogLimiter,
}

/// Why the next controller is asked.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("read the metadata log")]
    Call(#[from] CallError),
    #[error(transparent)]
    Copy(#[from] CopyError),
    #[error(
        "the controller at {0} has this cluster id, but belongs to another cluster than this log \
         directory: one of the two was created on an empty disk. Check that the volumes of the \
         controllers are mounted. If their cluster is the right one, empty this log directory"
    )]
    OtherHistory(Address),
}

impl LogReader {
    /// Connects to controllers through `dialler`.
    pub(super) fn new(
        dialler: Dialler,
        known: KnownVoters,
        copy: LogCopy,
        images: Images,
        read_before: Option<SeenEntry>,
        health: QuorumHealth,
    ) -> Self {
        Self {
            dialler,
            known,
            misses: 0,
            copy,
            images,
            read_before,
            health,
            pause: PAUSE_MIN,
            complaints: LogLimiter::default(),
        }
    }

    /// Reads the log until `stop`.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            reason = self.follow() => {
                tracing::error!("this broker no longer follows the metadata: {reason}");
                self.health.fail(reason);
                // The last image stays visible until the broker stops.
                stop.cancelled().await;
            }
        }
    }

    /// Reads from one controller after the other. Returns the reason if the metadata cannot be read
    /// any more.
    async fn follow(&mut self) -> String {
        let mut turns = [self.dialler.me.node_id.0.unsigned_abs() as usize; 2];
        loop {
            let address = &self.next_controller(&mut turns);
            let Err(error) = self.read_from(address).await;
            match &error {
                ReadError::Copy(CopyError::Unreadable(_)) => return error.to_string(),
                ReadError::Copy(CopyError::Superseded) => {
                    self.health.supersede();
                    return std::future::pending().await;
                }
                ReadError::Dial(DialError::Refused { .. }) | ReadError::OtherHistory(_) => {
                    if let Some(left_out) = self.complaints.permit() {
                        tracing::warn!("{error}{left_out}");
                    }
                }
                _ => {
                    let error = ErrorChain(&error);
                    tracing::debug!(
                        %address, %error,
                        "asking the next controller for the metadata"
                    );
                }
            }
            sleep(self.pause).await;
            self.pause = (self.pause * 2).min(PAUSE_MAX);
        }
    }

    /// The configured addresses may all be dead, and each may take a timeout. In a row they would
    /// outlast the session of this broker.
    fn next_controller(&mut self, [of_voters, of_others]: &mut [usize; 2]) -> Address {
        let mut voters = directory::voters(&self.copy.status());
        if voters.is_empty() {
            voters.clone_from(&self.known.stored);
        }
        let mut others = self.known.configured.clone();
        others.retain(|it| !voters.contains(it));
        if self.misses < voters.len() || others.is_empty() {
            self.misses += 1;
            *of_voters += 1;
            return voters.swap_remove(*of_voters % voters.len());
        }
        self.misses = 0;
        let turn = mem::replace(of_others, *of_others + 1);
        others.swap_remove(turn % others.len())
    }

    /// Reads from one controller until an error.
    async fn read_from(&mut self, address: &Address) -> Result<Infallible, ReadError> {
        let purpose = peer_hello::METADATA_LOG;
        let dialled = self.dialler.dial(None, address, purpose, ANSWER_TIME_MAX);
        let peer = dialled.await?;
        self.copy.begin_with_another();
        let silence = self
            .dialler
            .setup_timeout
            .clamp(ANSWER_TIME_MIN, ANSWER_TIME_MAX);
        let time_max = silence + Duration::from_millis(WAIT_MS.unsigned_abs().into());
        let seen = latest(self.read_before, &self.images.borrow());
        if let Some(SeenEntry { id, history_id }) = seen {
            let connection = &peer.connection;
            let call = |request| async move {
                let request = MetadataLogRequest {
                    history_id,
                    ..request
                };
                let answer = connection.call_within(&request, time_max).await?;
                match answer.error_code {
                    ErrorCode::InconsistentClusterId => {
                        Err(ReadError::OtherHistory(address.clone()))
                    }
                    _ => Ok(answer),
                }
            };
            check_history(id, call).await?;
        }
        let mut is_new = true;
        loop {
            let request = self.copy.request(WAIT_MS);
            let answer = peer.connection.call_within(&request, time_max).await?;
            self.copy.take(answer)?;
            self.pause = PAUSE_MIN;
            self.misses = 0;
            if mem::take(&mut is_new) {
                tracing::info!("reading the metadata from controller {}", peer.node_id);
            }
        }
    }
}
