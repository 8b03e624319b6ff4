//! Entities are written as `user=alice client-id`: a part without a name is the default.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::{
    image::{ClientQuota, EntryId},
    records::{decode_batch, encode_batch},
};

const PRODUCE: &str = "producer_byte_rate";
const CONNECT: &str = "connection_creation_rate";

fn parts(text: &str) -> Vec<EntityData> {
    let parts = text.split_whitespace().map(|part| {
        let mut words = part.split('=').map(str::to_owned);
        EntityData {
            entity_type: words.next().unwrap(),
            entity_name: words.next(),
        }
    });
    parts.collect()
}

fn alteration(entity: &str, key: &str, limit: Option<f64>) -> QuotaAlteration {
    QuotaAlteration {
        entity: parts(entity),
        ops: vec![OpData {
            key: key.to_owned(),
            value: Float64(limit.unwrap_or_default()),
            remove: limit.is_none(),
        }],
    }
}

fn set(image: &mut MetadataImage, entity: &str, key: &str, limit: Option<f64>) {
    let decided = alter_quotas(image, &[alteration(entity, key, limit)]).remove(0);
    *image = image
        .after_entry(EntryId::default(), decided.unwrap())
        .unwrap();
}

#[test]
fn the_most_specific_quota_applies() {
    let in_order = [
        "user=alice client-id=app",
        "user=alice client-id",
        "user=alice",
        "client-id=app user",
        "user client-id",
        "user",
        "client-id=app",
        "client-id",
    ];
    let mut image = MetadataImage::default();
    for (entity, limit) in in_order.into_iter().zip(1..) {
        set(&mut image, entity, PRODUCE, Some(f64::from(limit)));
    }
    for (entity, limit) in in_order.into_iter().zip(1..) {
        let expected = ClientQuota {
            limit: f64::from(limit),
            is_per_user: entity.contains(USER),
            is_per_client_id: entity.contains(CLIENT_ID),
        };
        let found = image.quotas.of_client("alice", "app");
        assert_eq!(found, [(QuotaKind::Produce, expected)].into(), "{entity}");
        set(&mut image, entity, PRODUCE, None);
    }
    assert!(image.quotas.is_empty());
}

#[test]
fn each_kind_is_looked_up_by_itself_and_no_name_stands_for_the_default() {
    let mut image = MetadataImage::default();
    set(&mut image, "user=<default>", PRODUCE, Some(1.0));
    set(&mut image, "client-id", "request_percentage", Some(0.5));
    assert_eq!(image.quotas.of_client("<default>", "app").len(), 2);
    assert_eq!(image.quotas.of_client("alice", "").len(), 1);
}

#[test]
fn an_address_has_its_own_quota_or_the_default() {
    let mut image = MetadataImage::default();
    set(&mut image, "ip=::ffff:10.0.0.1", CONNECT, Some(5.0));
    set(&mut image, "ip", CONNECT, Some(7.0));
    assert_eq!(image.quotas.of_address([10, 0, 0, 1].into()), Some(5.0));
    assert_eq!(image.quotas.of_address([10, 0, 0, 2].into()), Some(7.0));
}

#[test]
fn invalid_entities_keys_and_limits_are_refused() {
    for (entity, key, limit) in [
        ("", PRODUCE, 1.0),
        ("group=a", PRODUCE, 1.0),
        ("user=", PRODUCE, 1.0),
        ("user=a user=b", PRODUCE, 1.0),
        ("user ip", CONNECT, 1.0),
        ("ip=example.com", CONNECT, 1.0),
        ("ip", PRODUCE, 1.0),
        ("ip", CONNECT, 3e9),
        ("user", CONNECT, 1.0),
        ("user", "speed", 1.0),
        ("user", PRODUCE, 0.0),
        ("user", PRODUCE, 1.5),
        ("user", "request_percentage", f64::NAN),
    ] {
        let decided = alter_quotas(
            &MetadataImage::default(),
            &[alteration(entity, key, Some(limit))],
        )
        .remove(0);
        let code = decided.map_err(|refusal| refusal.code);
        assert_eq!(
            code,
            Err(ErrorCode::InvalidRequest),
            "{entity} {key} {limit}"
        );
    }
    let twice = vec![alteration("user", PRODUCE, Some(1.0)); 2];
    assert!(
        alter_quotas(&MetadataImage::default(), &twice)
            .iter()
            .all(Result::is_err)
    );
}

#[test]
fn a_filter_selects_by_name_by_default_or_by_type() {
    let mut image = MetadataImage::default();
    for entity in ["user", "user=a", "user=a client-id=c", "client-id=c"] {
        set(&mut image, entity, PRODUCE, Some(1.0));
    }
    set(&mut image, "ip=::1", CONNECT, Some(1.0));
    for (text, match_type, strict, expected) in [
        ("", MATCH_ANY, false, Ok(5)),
        ("", MATCH_ANY, true, Ok(0)),
        ("user", MATCH_ANY, false, Ok(3)),
        ("user", MATCH_ANY, true, Ok(2)),
        ("user", MATCH_DEFAULT, false, Ok(1)),
        ("user=a", MATCH_NAME, false, Ok(2)),
        ("ip=0:0:0:0:0:0:0:1", MATCH_NAME, true, Ok(1)),
        ("user", MATCH_NAME, false, Err(ErrorCode::InvalidRequest)),
        ("user ip", MATCH_ANY, false, Err(ErrorCode::InvalidRequest)),
        (
            "group",
            MATCH_ANY,
            false,
            Err(ErrorCode::UnsupportedVersion),
        ),
    ] {
        let components = parts(text).into_iter().map(|part| ComponentData {
            entity_type: part.entity_type,
            match_type,
            r#match: part.entity_name,
        });
        let components = components.collect();
        let found = describe_quotas(&image, &DescribeClientQuotasRequest { components, strict });
        let found = found.map(|all| all.len()).map_err(|refusal| refusal.code);
        assert_eq!(found, expected, "{text} {match_type} {strict}");
    }
}

#[test]
fn a_snapshot_has_the_quotas_in_bytes_that_never_change() {
    let mut image = MetadataImage::default();
    set(&mut image, "user=a client-id", PRODUCE, Some(2.0));
    let snapshot = encode_batch(&image.to_records());
    let record = b"\x0e\0\x03\x05user\x02a\0\x0aclient-id\0\0\
                   \x13producer_byte_rate\x40\0\0\0\0\0\0\0\0\0";
    assert!(snapshot.ends_with(record), "{snapshot:?}");
    let restored =
        MetadataImage::default().after_entry(EntryId::default(), decode_batch(&snapshot).unwrap());
    assert_eq!(restored.unwrap(), image);
}
