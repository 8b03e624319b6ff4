//! UpdateFeatures and UnregisterBroker. The bodies were written by the classes of Kafka 4.4.0.

use crate::{check_request, check_response};
use odradek_protocol::ErrorCode;
use odradek_protocol::messages::unregister_broker::*;
use odradek_protocol::messages::update_features::*;

#[test]
fn a_level_is_changed_in_three_ways() {
    let update = FeatureUpdateKey {
        feature: "f".to_owned(),
        max_version_level: 25,
        upgrade_type: SAFE_DOWNGRADE,
        ..Default::default()
    };
    let expected = UpdateFeaturesRequest {
        timeout_ms: 30_000,
        feature_updates: vec![update.clone()],
        validate_only: true,
    };
    for (version, number) in [(1, "0001"), (2, "0002")] {
        let request = [
            &format!("0000001e 0039 {number} 00000007 0006 676f6c64656e 00"),
            "00007530 02 02 66 0019 02 00 01 00",
        ];
        check_request(version, 7, &request, &expected);
    }
    let request = [
        "0000001d 0039 0000 00000007 0006 676f6c64656e 00",
        "0000ea60 02 02 66 0019 01 00 00", // a downgrade is allowed
    ];
    let expected = UpdateFeaturesRequest {
        feature_updates: vec![FeatureUpdateKey {
            allow_downgrade: true,
            upgrade_type: UPGRADE,
            ..update
        }],
        ..Default::default()
    };
    check_request(0, 7, &request, &expected);
}

#[test]
fn the_outcome_is_that_of_each_feature_or_of_all() {
    let response = ["00000014 00000007 00 00000000 0000 00 02 02 66 0000 00 00 00"];
    let expected = UpdateFeaturesResponse {
        results: vec![UpdatableFeatureResult {
            feature: "f".to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    check_response(1, 7, &response, &expected);
    let response = ["0000000f 00000007 00 00000000 005f 03 6e6f 00"];
    let expected = UpdateFeaturesResponse {
        error_code: ErrorCode::InvalidUpdateVersion,
        error_message: Some("no".to_owned()),
        ..Default::default()
    };
    check_response(2, 7, &response, &expected);
}

#[test]
fn a_broker_is_unregistered_by_its_id() {
    let request = ["00000016 0040 0000 00000007 0006 676f6c64656e 00 00000004 00"];
    check_request(0, 7, &request, &UnregisterBrokerRequest { broker_id: 4 });
    let response = ["0000000f 00000007 00 00000000 0066 03 6e6f 00"];
    let expected = UnregisterBrokerResponse {
        error_code: ErrorCode::BrokerIdNotRegistered,
        error_message: Some("no".to_owned()),
        ..Default::default()
    };
    check_response(0, 7, &response, &expected);
}
