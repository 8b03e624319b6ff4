//! The seeds of the fuzz targets for security are valid, so the fuzzer gets past the first check.

#[allow(unreachable_pub, reason = "public for the fuzz targets")]
#[path = "../../../crates/protocol/fuzz/src/security.rs"]
mod checks;

use std::{fs, path::Path};

fn accepts_seeds(target: &str, check: fn(&[u8]) -> Option<()>) {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/protocol/fuzz/corpus");
    for entry in fs::read_dir(corpus.join(target))
        .unwrap()
        .map(Result::unwrap)
    {
        if entry.file_name().to_string_lossy().starts_with("seed-") {
            assert!(
                check(&fs::read(entry.path()).unwrap()).is_some(),
                "{entry:?}"
            );
        }
    }
}

#[test]
fn every_seed_is_accepted() {
    accepts_seeds("sasl_frames", checks::sasl_frames);
    accepts_seeds("scram", checks::scram);
    accepts_seeds("jwt", checks::jwt);
    accepts_seeds("pkcs12", checks::pkcs12);
    accepts_seeds("mapping_rules", checks::mapping_rules);
}
