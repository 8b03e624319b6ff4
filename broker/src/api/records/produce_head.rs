//! Tells from the first bytes of a Produce request how long it may keep its memory. The broker
//! needs to know that before it reads the records.

use bytes::Bytes;
use odradek_protocol::{ApiKey, Decoder, RequestHeader};
use uuid::Uuid;

use super::produce::TOPIC_IDS_FROM;
use crate::replica::Replicas;

/// Enough for a usual client id, transactional id and topic name.
const HEAD_BYTES_MAX: usize = 512;

/// The cause for which the records of a Produce request may wait, before they are appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProduceWait {
    Nothing,
    Coordinator,
    SlowDisk,
}

/// The fields before the first records.
#[derive(Debug, PartialEq, Eq)]
struct Head {
    is_transactional: bool,
    topic: Topic,
    partition: i32,
}

#[derive(Debug, PartialEq, Eq)]
enum Topic {
    Name(String),
    Id(Uuid),
}

/// `frame` begins with the request header, and may be incomplete.
pub(crate) fn produce_wait(frame: &[u8], replicas: &Replicas) -> ProduceWait {
    let Some(head) = Head::parse(frame) else {
        return ProduceWait::Nothing;
    };
    let partition = match &head.topic {
        Topic::Name(name) => replicas.partition(name, head.partition),
        Topic::Id(id) => replicas.partition_by_id(*id, head.partition),
    };
    if partition.is_ok_and(|it| it.topic_waits_for_disk()) {
        ProduceWait::SlowDisk
    } else if head.is_transactional {
        ProduceWait::Coordinator
    } else {
        ProduceWait::Nothing
    }
}

impl Head {
    fn parse(frame: &[u8]) -> Option<Self> {
        let frame = Bytes::copy_from_slice(frame.get(..HEAD_BYTES_MAX).unwrap_or(frame));
        let decoder = &mut Decoder::new(&frame);
        let header = RequestHeader::decode(decoder).ok()?;
        if header.api_key != ApiKey::Produce {
            return None;
        }
        let format = header.api_key.format(header.api_version);
        let skip_count = |decoder: &mut Decoder<'_>| {
            if format.flexible {
                decoder.read_unsigned_varint().map(drop).ok()
            } else {
                decoder.read_i32().map(drop).ok()
            }
        };
        let transactional_id = decoder.read_nullable_string(format).ok()?;
        let _acks = decoder.read_i16().ok()?;
        let _timeout_ms = decoder.read_i32().ok()?;
        skip_count(decoder)?;
        let topic = if TOPIC_IDS_FROM <= header.api_version {
            Topic::Id(decoder.read_uuid().ok()?)
        } else {
            Topic::Name(decoder.read_nullable_string(format).ok()??)
        };
        skip_count(decoder)?;
        Some(Self {
            is_transactional: transactional_id.is_some(),
            topic,
            partition: decoder.read_i32().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::{
        Encoder, Wire,
        messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData},
    };

    use super::*;

    #[test]
    fn the_first_bytes_name_the_partition_in_every_version() {
        let topic_id = Uuid::from_u128(7);
        let request = ProduceRequest {
            transactional_id: Some("payments".to_owned()),
            topic_data: vec![TopicProduceData {
                name: "orders".to_owned(),
                topic_id,
                partition_data: vec![PartitionProduceData {
                    index: 5,
                    records: Some(vec![0; 10].into()),
                }],
            }],
            ..Default::default()
        };
        for api_version in 3..=13 {
            let header = RequestHeader {
                api_key: ApiKey::Produce,
                api_version,
                correlation_id: 1,
                client_id: Some("app".to_owned()),
            };
            let mut encoder = Encoder::new();
            header.encode(&mut encoder).unwrap();
            let format = ApiKey::Produce.format(api_version);
            request.encode(&mut encoder, format).unwrap();
            let frame = encoder.buffer();
            let expected = Head {
                is_transactional: true,
                topic: if api_version < TOPIC_IDS_FROM {
                    Topic::Name("orders".to_owned())
                } else {
                    Topic::Id(topic_id)
                },
                partition: 5,
            };
            assert_eq!(Head::parse(&frame[..frame.len() - 8]), Some(expected));
            assert_eq!(Head::parse(&frame[..20]), None);
        }
    }
}
