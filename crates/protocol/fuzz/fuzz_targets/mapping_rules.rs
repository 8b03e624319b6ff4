//! `security::mapping_rules` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = odradek_protocol_fuzz::security::mapping_rules(data);
});
