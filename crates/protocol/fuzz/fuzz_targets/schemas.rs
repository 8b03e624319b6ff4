//! `schemas::decode` for libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = odradek_protocol_fuzz::schemas::decode(data);
});
