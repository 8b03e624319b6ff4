//! Payloads written byte by byte. tests/browser has those of real serializers.

use super::{
    SchemaType::{Avro, Protobuf},
    *,
};
use crate::{
    DecodeError::{Limit, Mismatch},
    Part,
};

fn decode(kind: SchemaType, text: &str, payload: &[u8]) -> Result<String, DecodeError> {
    let record = [&[0, 0, 0, 0, 1], payload].concat();
    let frame = Frame::find(Part::Value, &record, std::iter::empty()).unwrap();
    Schema::parse(kind, text, &[]).unwrap().decode(&frame).json
}

fn proto3(fields: &str, payload: &[u8]) -> Result<String, DecodeError> {
    let text = format!("syntax = 'proto3'; message M {{ {fields} }}");
    decode(Protobuf, &text, &[&[0], payload].concat())
}

#[test]
fn avro_values_are_exact() {
    let logical = |kind, name| format!(r#"{{"type":"{kind}","logicalType":"{name}","scale":3}}"#);
    let lowest = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";
    for (schema, payload, expected) in [
        (
            logical("long", "timestamp-millis"),
            &lowest[..],
            "-9223372036854775808",
        ),
        (
            logical("long", "timestamp-millis"),
            b"\x01",
            "\"1969-12-31T23:59:59.999Z\"",
        ),
        (logical("int", "date"), b"\x02", "\"1970-01-02\""),
        (
            logical("long", "time-micros"),
            b"\x02",
            "\"00:00:00.000001\"",
        ),
        (
            format!("[{}]", logical("bytes", "decimal")),
            b"\0\x02\xf6",
            "-0.010",
        ),
        ("\"bytes\"".into(), b"abc", "\"YWJj\""),
        ("\"float\"".into(), &0.1_f32.to_le_bytes(), "0.1"),
        ("\"double\"".into(), &f64::NAN.to_le_bytes(), "\"NaN\""),
        (
            r#"{"type":"array","items":"int"}"#.into(),
            b"\x01\x02\x02\x02\x04\0",
            "[1,2]",
        ),
    ] {
        assert_eq!(decode(Avro, &schema, payload).unwrap(), expected);
    }
    for corrupt in [
        &b"\x04a"[..],
        b"\x02ab",
        b"\x01",
        b"\x02\xff",
        b"\xfe\xff\xff\xff\x7f",
    ] {
        assert!(matches!(
            decode(Avro, "\"string\"", corrupt),
            Err(Mismatch(_))
        ));
    }
}

#[test]
fn protobuf_follows_the_rules_for_defaults_packing_oneofs_and_merging() {
    let entry = "repeated E m = 1; message E { option map_entry = true; int32 k = 1; bool v = 2; }";
    for (fields, payload, expected) in [
        (
            "int32 a = 1; optional int32 b = 2; M c = 3;",
            &b""[..],
            r#"{"a":0}"#,
        ),
        (
            "repeated sint32 a = 1;",
            b"\x0a\x02\x01\x02\x08\x03",
            r#"{"a":[-1,1,-2]}"#,
        ),
        (
            "oneof o { bool a = 1; bool b = 2; }",
            b"\x10\x01\x08\0",
            r#"{"a":false}"#,
        ),
        (
            "M m = 1;",
            b"\x0a\x02\x10\x01\x0a\x02\x18\x02",
            r#"{"m":{"2":[1],"3":[2]}}"#,
        ),
        ("enum E { A = 0; } E e = 1;", b"\x08\x07", r#"{"e":7}"#),
        ("not.Imported a = 1;", b"\x0a\x01a", r#"{"a":"YQ=="}"#),
        (entry, b"\x0a\x02\x08\x05", r#"{"m":{"5":false}}"#),
    ] {
        assert_eq!(proto3(fields, payload).unwrap(), expected);
    }
    assert!(matches!(
        proto3("string a = 1;", b"\x08\x01"),
        Err(Mismatch(_))
    ));
    let nested =
        "message A {} message B { map<bool, A> m = 1; message C { optional bool c = 1; } }";
    assert_eq!(
        decode(Protobuf, nested, b"\x04\x02\0\x08\x01").unwrap(),
        r#"{"c":true}"#
    );
    assert!(decode(Protobuf, nested, b"\x02\x04").is_err());
}

#[test]
fn small_records_that_expand_or_nest_without_end_hit_a_limit() {
    let billion = b"\x80\xa8\xd6\xb9\x07";
    let levels = Err(Limit(64, "levels"));
    let record = |name: &str, kind: &str| {
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"{name}","type":"{kind}"}}]}}"#)
    };
    let array = |items: &str| format!(r#"{{"type":"array","items":{items}}}"#);
    assert_eq!(
        decode(Avro, &array("\"null\""), billion),
        Err(Limit(1_000_000, "steps"))
    );
    let wide = array(&record(&"n".repeat(100_000), "null"));
    assert_eq!(
        decode(Avro, &wide, billion),
        Err(Limit(16 << 20, "bytes of JSON"))
    );
    assert_eq!(decode(Avro, &record("r", "R"), b""), levels);
    assert_eq!(proto3("", &vec![0x0b; 100_000]), levels);
    let own_wrapper = "package google.protobuf; message XValue { optional XValue x = 1; }";
    assert_eq!(decode(Protobuf, own_wrapper, b"\0"), levels);
    assert!(decode(SchemaType::Json, "", &vec![b'['; 100_000]).is_err());
}

#[test]
fn huge_or_deep_schemas_are_refused_and_long_tokens_need_no_stack() {
    for (kind, text, reason) in [
        (Avro, " ".repeat(SCHEMA_BYTES_MAX + 1), "1048576 bytes"),
        (Avro, "[".repeat(100_000), "recursion"),
        (Avro, "\"a.Missing\"".into(), "a.Missing is not defined"),
        (Protobuf, "message M {".repeat(20_000), "nest"),
        (
            Protobuf,
            format!("package {}; message M {{}}", "p".repeat(600)),
            "512 bytes",
        ),
        (Protobuf, "edition = \"2023\";".into(), "editions"),
    ] {
        let error = Schema::parse(kind, &text, &[]).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    let long = "ü ".repeat(50_000);
    let open = "{a ".repeat(20_000);
    let close = "}".repeat(20_000);
    let fields =
        format!("// {long}\n /* {long} */ option (a) = '{long}'; option (b) = {open}{close};");
    assert_eq!(proto3(&fields, b"").unwrap(), "{}");
}
