//! Translates the messages of the metadata quorum to the message types of `crates/protocol`, and
//! back. MetadataLog, which brokers without a vote use, has the same form for entries and
//! snapshots.
//!
//! `crates/quorum` has its own types and no encoding. An invalid received message is an error,
//! never a panic: the sender may be a newer version.

use bytes::Bytes;
use odradek_protocol::messages::{
    quorum_log::{self as wire_log, SnapshotChunk as WireChunk},
    quorum_message::{self as wire, QuorumMessageRequest, QuorumMessageResponse},
};
use odradek_quorum::{
    Candidacy, Entry, EntryKind, Location, LogId, PeerMessage, PeerRefusal, PeerRequest,
    PeerResponse, ReplicaKey, SnapshotChunk, SnapshotMeta, Vote,
};

/// A message between voters that cannot be understood.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a message of the metadata quorum has an unknown {0}")]
pub(crate) struct UnknownMessage(&'static str);

/// Encodes a request.
pub(crate) fn encode_request(request: PeerRequest) -> QuorumMessageRequest {
    let table = QuorumMessageRequest {
        from: encode_key(Some(request.from)),
        from_address: encode_address(&request.from_address),
        to: encode_key(Some(request.to)),
        ..QuorumMessageRequest::default()
    };
    match request.message {
        PeerMessage::AppendEntries {
            vote,
            previous,
            entries,
            committed,
            acknowledged,
        } => QuorumMessageRequest {
            kind: wire::APPEND_ENTRIES,
            vote: encode_vote(vote),
            last: encode_id(previous),
            committed: encode_id(committed),
            acknowledged: encode_id(acknowledged),
            entries: entries.into_iter().map(encode_entry).collect(),
            ..table
        },
        PeerMessage::RequestVote(candidacy) => ask_for_vote(wire::REQUEST_VOTE, candidacy, table),
        PeerMessage::RequestPreVote(candidacy) => {
            ask_for_vote(wire::REQUEST_PRE_VOTE, candidacy, table)
        }
        PeerMessage::InstallSnapshot { vote, chunk } => QuorumMessageRequest {
            kind: wire::INSTALL_SNAPSHOT,
            vote: encode_vote(vote),
            snapshot: encode_chunk(chunk),
            ..table
        },
        PeerMessage::TransferLeader { vote, last } => QuorumMessageRequest {
            kind: wire::TRANSFER_LEADER,
            vote: encode_vote(vote),
            last: encode_id(last),
            ..table
        },
        PeerMessage::Locate { moved } => QuorumMessageRequest {
            kind: wire::REQUEST_PRE_VOTE,
            is_locate: true,
            moved: encode_endpoint(moved.as_ref()),
            ..table
        },
    }
}

fn ask_for_vote(
    kind: i8,
    candidacy: Candidacy,
    table: QuorumMessageRequest,
) -> QuorumMessageRequest {
    QuorumMessageRequest {
        kind,
        vote: encode_vote(candidacy.vote),
        last: encode_id(candidacy.last),
        is_transfer: candidacy.is_transfer,
        ..table
    }
}

/// Decodes a request.
pub(crate) fn decode_request(table: QuorumMessageRequest) -> Result<PeerRequest, UnknownMessage> {
    let vote = decode_vote(&table.vote);
    let last = decode_id(&table.last);
    let candidacy = Candidacy {
        vote,
        last,
        is_transfer: table.is_transfer,
    };
    let message = match table.kind {
        wire::APPEND_ENTRIES => PeerMessage::AppendEntries {
            vote,
            previous: last,
            entries: decode_entries(table.entries)?,
            committed: decode_id(&table.committed),
            acknowledged: decode_id(&table.acknowledged),
        },
        wire::REQUEST_VOTE => PeerMessage::RequestVote(candidacy),
        wire::REQUEST_PRE_VOTE if table.is_locate => PeerMessage::Locate {
            moved: decode_endpoint(&table.moved),
        },
        wire::REQUEST_PRE_VOTE => PeerMessage::RequestPreVote(candidacy),
        wire::INSTALL_SNAPSHOT => PeerMessage::InstallSnapshot {
            vote,
            chunk: decode_chunk(table.snapshot)?,
        },
        wire::TRANSFER_LEADER => PeerMessage::TransferLeader { vote, last },
        _ => return Err(UnknownMessage("kind")),
    };
    let key = |key| decode_key(key).ok_or(UnknownMessage("voter"));
    Ok(PeerRequest {
        from: key(&table.from)?,
        from_address: table.from_address.into(),
        to: key(&table.to)?,
        message,
    })
}

/// Encodes a response.
pub(crate) fn encode_response(response: &PeerResponse) -> QuorumMessageResponse {
    let of_kind = |kind| QuorumMessageResponse {
        kind,
        ..QuorumMessageResponse::default()
    };
    match *response {
        PeerResponse::Appended => of_kind(wire::APPENDED),
        PeerResponse::AppendedUpTo(last) => QuorumMessageResponse {
            last: encode_id(last),
            ..of_kind(wire::APPENDED_UP_TO)
        },
        PeerResponse::Conflict => of_kind(wire::CONFLICT),
        PeerResponse::HigherVote(vote) => QuorumMessageResponse {
            vote: encode_vote(vote),
            ..of_kind(wire::HIGHER_VOTE)
        },
        PeerResponse::Voted {
            vote,
            is_granted,
            last,
        } => QuorumMessageResponse {
            vote: encode_vote(vote),
            is_granted,
            last: encode_id(last),
            ..of_kind(wire::VOTED)
        },
        PeerResponse::Received => of_kind(wire::RECEIVED),
        PeerResponse::Installed => of_kind(wire::INSTALLED),
        PeerResponse::Standing => of_kind(wire::STANDING),
        PeerResponse::Located(ref location) => QuorumMessageResponse {
            voter: encode_endpoint(Some(&(location.key, location.address.clone()))),
            last: encode_id(location.last),
            leader: encode_endpoint(location.leader.as_ref()),
            is_granted: location.is_blank,
            ..of_kind(wire::LOCATED)
        },
        PeerResponse::Refused(refusal) => QuorumMessageResponse {
            refusal: match refusal {
                PeerRefusal::OtherReceiver => wire::OTHER_RECEIVER,
                PeerRefusal::Malformed => wire::MALFORMED,
                PeerRefusal::JustStarted => wire::JUST_STARTED,
                PeerRefusal::OutOfOrder => wire::OUT_OF_ORDER,
                PeerRefusal::NotReady => wire::NOT_READY,
                PeerRefusal::Stopped => wire::STOPPED,
                PeerRefusal::DiskFull => wire::DISK_FULL,
                PeerRefusal::OtherSender => wire::OTHER_SENDER,
                PeerRefusal::CatchingUp => wire::CATCHING_UP,
            },
            ..of_kind(wire::REFUSED)
        },
    }
}

/// Decodes a response.
pub(crate) fn decode_response(
    table: &QuorumMessageResponse,
) -> Result<PeerResponse, UnknownMessage> {
    let vote = decode_vote(&table.vote);
    let last = decode_id(&table.last);
    Ok(match table.kind {
        wire::APPENDED => PeerResponse::Appended,
        wire::APPENDED_UP_TO => PeerResponse::AppendedUpTo(last),
        wire::CONFLICT => PeerResponse::Conflict,
        wire::HIGHER_VOTE => PeerResponse::HigherVote(vote),
        wire::VOTED => PeerResponse::Voted {
            vote,
            is_granted: table.is_granted,
            last,
        },
        wire::RECEIVED => PeerResponse::Received,
        wire::INSTALLED => PeerResponse::Installed,
        wire::STANDING => PeerResponse::Standing,
        wire::LOCATED => {
            let (key, address) = decode_endpoint(&table.voter).ok_or(UnknownMessage("voter"))?;
            PeerResponse::Located(Location {
                key,
                address,
                last,
                leader: decode_endpoint(&table.leader),
                is_blank: table.is_granted,
            })
        }
        wire::REFUSED => PeerResponse::Refused(match table.refusal {
            wire::OTHER_RECEIVER => PeerRefusal::OtherReceiver,
            wire::MALFORMED => PeerRefusal::Malformed,
            wire::JUST_STARTED => PeerRefusal::JustStarted,
            wire::OUT_OF_ORDER => PeerRefusal::OutOfOrder,
            wire::NOT_READY => PeerRefusal::NotReady,
            wire::STOPPED => PeerRefusal::Stopped,
            wire::DISK_FULL => PeerRefusal::DiskFull,
            wire::OTHER_SENDER => PeerRefusal::OtherSender,
            wire::CATCHING_UP => PeerRefusal::CatchingUp,
            _ => return Err(UnknownMessage("refusal")),
        }),
        _ => return Err(UnknownMessage("kind of answer")),
    })
}

fn encode_key(key: Option<ReplicaKey>) -> wire::ReplicaKey {
    key.map_or_else(wire::ReplicaKey::default, |key| wire::ReplicaKey {
        node_id: key.node_id,
        directory_id: key.directory_id,
    })
}

fn decode_key(key: &wire::ReplicaKey) -> Option<ReplicaKey> {
    (0 <= key.node_id).then_some(ReplicaKey {
        node_id: key.node_id,
        directory_id: key.directory_id,
    })
}

fn encode_address(address: &Bytes) -> String {
    String::from_utf8_lossy(address).into_owned()
}

fn encode_endpoint(endpoint: Option<&(ReplicaKey, Bytes)>) -> wire::Endpoint {
    endpoint.map_or_else(wire::Endpoint::default, |(key, address)| wire::Endpoint {
        key: encode_key(Some(*key)),
        address: encode_address(address),
    })
}

fn decode_endpoint(endpoint: &wire::Endpoint) -> Option<(ReplicaKey, Bytes)> {
    Some((decode_key(&endpoint.key)?, endpoint.address.clone().into()))
}

fn encode_vote(vote: Vote) -> wire::Vote {
    wire::Vote {
        epoch: vote.epoch.cast_signed(),
        voted_for: encode_key(vote.voted_for),
        is_committed: vote.committed,
    }
}

fn decode_vote(vote: &wire::Vote) -> Vote {
    Vote {
        epoch: u64::try_from(vote.epoch).unwrap_or_default(),
        voted_for: decode_key(&vote.voted_for),
        committed: vote.is_committed,
    }
}

/// Encodes the id of an entry.
pub(crate) fn encode_id(id: Option<LogId>) -> wire_log::LogId {
    id.map_or_else(wire_log::LogId::default, |id| wire_log::LogId {
        epoch: id.epoch.cast_signed(),
        index: id.index.cast_signed(),
    })
}

/// Decodes the id of an entry; `None` if there is no entry. The id does not contain the leader,
/// because an epoch has at most one.
pub(crate) fn decode_id(id: &wire_log::LogId) -> Option<LogId> {
    Some(LogId {
        epoch: u64::try_from(id.epoch).ok()?,
        index: u64::try_from(id.index).ok()?,
    })
}

/// Encodes an entry.
pub(crate) fn encode_entry(entry: Entry) -> wire_log::Entry {
    wire_log::Entry {
        id: encode_id(Some(entry.id)),
        kind: match entry.kind {
            EntryKind::Blank => wire_log::BLANK,
            EntryKind::Normal => wire_log::NORMAL,
            EntryKind::Membership => wire_log::MEMBERSHIP,
        },
        payload: entry.payload,
    }
}

/// Decodes entries.
pub(crate) fn decode_entries(entries: Vec<wire_log::Entry>) -> Result<Vec<Entry>, UnknownMessage> {
    let decode = |entry: wire_log::Entry| {
        Ok(Entry {
            id: decode_id(&entry.id).ok_or(UnknownMessage("entry"))?,
            kind: match entry.kind {
                wire_log::BLANK => EntryKind::Blank,
                wire_log::NORMAL => EntryKind::Normal,
                wire_log::MEMBERSHIP => EntryKind::Membership,
                _ => return Err(UnknownMessage("kind of entry")),
            },
            payload: entry.payload,
        })
    };
    entries.into_iter().map(decode).collect()
}

/// Encodes a part of a snapshot.
pub(crate) fn encode_chunk(chunk: SnapshotChunk) -> WireChunk {
    let (membership_id, membership) = chunk.meta.membership.unzip();
    WireChunk {
        last: encode_id(Some(chunk.meta.last)),
        membership_id: encode_id(membership_id),
        membership: membership.unwrap_or_default(),
        data_len: chunk.data_len.cast_signed(),
        position: chunk.position.cast_signed(),
        data: chunk.data,
    }
}

/// Decodes a part of a snapshot.
pub(crate) fn decode_chunk(chunk: WireChunk) -> Result<SnapshotChunk, UnknownMessage> {
    let bytes = |number: i64| u64::try_from(number).map_err(|_| UnknownMessage("length"));
    Ok(SnapshotChunk {
        meta: SnapshotMeta {
            last: decode_id(&chunk.last).ok_or(UnknownMessage("snapshot"))?,
            membership: decode_id(&chunk.membership_id).map(|id| (id, chunk.membership)),
        },
        data_len: bytes(chunk.data_len)?,
        position: bytes(chunk.position)?,
        data: chunk.data,
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn key(node_id: i32) -> ReplicaKey {
        ReplicaKey {
            node_id,
            directory_id: Uuid::from_u128(node_id.unsigned_abs().into()),
        }
    }

    fn id(epoch: u64, index: u64) -> LogId {
        LogId { epoch, index }
    }

    const VOTE: Vote = Vote {
        epoch: 7,
        voted_for: None,
        committed: false,
    };

    #[test]
    fn every_message_comes_back_as_it_was() {
        let vote = Vote {
            voted_for: Some(key(1)),
            committed: true,
            ..VOTE
        };
        let candidacy = Candidacy {
            vote: VOTE,
            last: None,
            is_transfer: true,
        };
        let entry = |index, kind, payload: &'static [u8]| Entry {
            id: id(7, index),
            kind,
            payload: Bytes::from_static(payload),
        };
        let chunk = SnapshotChunk {
            meta: SnapshotMeta {
                last: id(6, 90),
                membership: Some((id(1, 0), Bytes::from_static(b"members"))),
            },
            data_len: 10,
            position: 4,
            data: Bytes::from_static(b"123456"),
        };
        let messages = [
            PeerMessage::AppendEntries {
                vote,
                previous: Some(id(7, 3)),
                entries: vec![
                    entry(4, EntryKind::Blank, b""),
                    entry(5, EntryKind::Normal, b"records"),
                    entry(6, EntryKind::Membership, b"members"),
                ],
                committed: None,
                acknowledged: Some(id(7, 2)),
            },
            PeerMessage::Locate { moved: None },
            PeerMessage::Locate {
                moved: Some((key(3), "there:9093".into())),
            },
            PeerMessage::RequestVote(candidacy),
            PeerMessage::RequestPreVote(candidacy),
            PeerMessage::InstallSnapshot { vote, chunk },
            PeerMessage::TransferLeader {
                vote,
                last: Some(id(7, 9)),
            },
        ];
        for message in messages {
            let request = PeerRequest {
                from: key(1),
                from_address: "here:9093".into(),
                to: key(2),
                message,
            };
            let table = encode_request(request.clone());
            assert_eq!(decode_request(table), Ok(request));
        }
    }

    #[test]
    fn every_answer_comes_back_as_it_was() {
        let answers = [
            PeerResponse::Appended,
            PeerResponse::AppendedUpTo(Some(id(1, 2))),
            PeerResponse::AppendedUpTo(None),
            PeerResponse::Conflict,
            PeerResponse::HigherVote(VOTE),
            PeerResponse::Voted {
                vote: VOTE,
                is_granted: true,
                last: Some(id(3, 4)),
            },
            PeerResponse::Received,
            PeerResponse::Installed,
            PeerResponse::Standing,
            PeerResponse::Located(Location {
                key: key(2),
                address: "here:9093".into(),
                last: Some(id(3, 4)),
                leader: Some((key(1), "there:9093".into())),
                is_blank: true,
            }),
            PeerResponse::Refused(PeerRefusal::OtherSender),
            PeerResponse::Refused(PeerRefusal::CatchingUp),
            PeerResponse::Refused(PeerRefusal::OtherReceiver),
            PeerResponse::Refused(PeerRefusal::JustStarted),
            PeerResponse::Refused(PeerRefusal::Stopped),
        ];
        for answer in answers {
            assert_eq!(decode_response(&encode_response(&answer)), Ok(answer));
        }
    }

    #[test]
    fn what_a_later_version_says_is_an_error() {
        let unknown = QuorumMessageRequest {
            kind: 99,
            ..QuorumMessageRequest::default()
        };
        assert!(decode_request(unknown).is_err());
        assert!(decode_response(&QuorumMessageResponse::default()).is_err());
    }
}
