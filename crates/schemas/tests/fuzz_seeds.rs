//! Runs the check of the fuzz target on its seeds, and on seeded mutations of them.

#[allow(unreachable_pub, reason = "public for the fuzz target")]
#[path = "../../protocol/fuzz/src/schemas.rs"]
mod schemas;

use std::{fs, path::Path};

#[test]
fn the_seeds_decode_and_their_mutations_give_json_or_an_error() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../protocol/fuzz/corpus/schemas");
    let mut random = fastrand::Rng::with_seed(1);
    for name in ["avro", "protobuf", "group", "descriptor", "json"] {
        let seed = fs::read(corpus.join(format!("seed-{name}"))).unwrap();
        assert!(schemas::decode(&seed).is_some(), "{name}");
        for _ in 0..100 {
            let mut input = seed.clone();
            // The payload is at the end.
            let first = random.usize(..seed.len());
            input[random.usize(first..seed.len())] = random.u8(..);
            schemas::decode(&input);
        }
    }
}
