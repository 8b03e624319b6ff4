#![allow(clippy::unwrap_used)]

use odradek_protocol::records::BatchBuilder;
use odradek_tier::formats::segment::Block;
use tokio::time::advance;
use uuid::Uuid;

use super::*;

const FOLDER: Folder = Folder {
    topic_id: Uuid::from_u128(1),
    partition: 0,
};

/// The cache counts this many bytes for each block, which has two batches of one record.
const BYTES: u64 = 100;

fn read(cache: &ColdCache, offset: i64) -> Cold {
    let request = ReadRequest {
        offset,
        upper_offset: i64::MAX,
        max_bytes: u32::MAX,
        at_least_one: true,
    };
    cache.read(FOLDER, &request, 100)
}

/// Fulfils the next request. Returns its offset, and whether there was room.
fn download(cache: &ColdCache) -> Option<(i64, bool)> {
    let wanted = cache.begin_next()?;
    let start = wanted.place.1 / 2 * 2;
    let admission = cache.admit(wanted, &(start..start + 2), BYTES);
    cache.end(wanted, None);
    let Admission::Granted(permit) = admission else {
        return Some((start, false));
    };
    let batch = |offset| {
        BatchBuilder::new()
            .record(0, None, None)
            .base_offset(offset)
            .build()
    };
    let (_, bytes) = Block::of(&[batch(start), batch(start + 1)], 0).unwrap();
    cache.fill((FOLDER, start + 2), permit, Some((bytes, Arc::default())));
    Some((start, true))
}

#[tokio::test(start_paused = true)]
async fn a_read_asks_for_its_block_and_then_for_the_next() {
    let cache = ColdCache::new(10 * BYTES);
    assert!(matches!(
        (read(&cache, 1), read(&cache, 1)),
        (Cold::Pending, Cold::Pending)
    ));
    assert_eq!(
        (download(&cache), download(&cache)),
        (Some((0, true)), None)
    );
    let Cold::Batches(slice, _) = read(&cache, 1) else {
        panic!("the block is there")
    };
    assert_eq!((slice.first_offset, slice.end_offset), (1, Some(2)));
    assert_eq!(
        BatchHeader::parse(&bytes_of(&slice).unwrap())
            .unwrap()
            .base_offset,
        1
    );
    assert_eq!(download(&cache), Some((2, true)));
}

#[tokio::test(start_paused = true)]
async fn memory_counts_until_the_response_is_sent_and_returns_when_idle() {
    let cache = ColdCache::new(BYTES);
    read(&cache, 0);
    download(&cache);
    let response = read(&cache, 0);
    read(&cache, 50);
    assert_eq!(download(&cache), Some((50, false)));
    drop(response);
    read(&cache, 50);
    assert_eq!(
        (download(&cache), cache.used_bytes()),
        (Some((50, true)), BYTES)
    );
    advance(LONG_STAY).await;
    assert_eq!((cache.expire(), cache.used_bytes()), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn a_failed_download_is_repeated_only_after_a_pause() {
    let cache = ColdCache::new(BYTES);
    read(&cache, 0);
    cache.end(cache.begin_next().unwrap(), Some(true));
    assert!(matches!(read(&cache, 0), Cold::Lost));
    assert_eq!(cache.begin_next(), None);
    advance(SHORT_STAY).await;
    cache.expire();
    assert!(matches!(read(&cache, 0), Cold::Pending));
    assert_eq!(download(&cache), Some((0, true)));
}

#[tokio::test(start_paused = true)]
async fn a_block_whose_reader_is_gone_makes_room_after_a_second() {
    let cache = ColdCache::new(BYTES);
    read(&cache, 0);
    download(&cache);
    for has_room in [false, true] {
        read(&cache, 50);
        advance(SHORT_STAY).await;
        assert_eq!(download(&cache), Some((50, has_room)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_never_advances_keeps_its_block_only_for_a_turn() {
    let cache = ColdCache::new(BYTES);
    let first_batch = ReadRequest {
        offset: 0,
        upper_offset: 1,
        max_bytes: 1,
        at_least_one: true,
    };
    cache.read(FOLDER, &first_batch, 2);
    download(&cache);
    let began = Instant::now();
    while download(&cache) != Some((50, true)) {
        assert!(began.elapsed() < TURN, "the other reader still waits");
        advance(SHORT_STAY / 2).await;
        cache.read(FOLDER, &first_batch, 2);
        read(&cache, 50);
    }
    assert_eq!(began.elapsed(), TURN);
}

#[tokio::test(start_paused = true)]
async fn slow_readers_of_more_blocks_than_the_cache_holds_download_few_twice() {
    const READERS: i64 = 16;
    const BLOCKS: i64 = 8;
    for pause_seconds in [1, 3, 20] {
        let cache = ColdCache::new(4 * BYTES);
        let mut downloads = 0;
        let mut left: Vec<_> = (0..READERS)
            .map(|it| 100 * it..100 * it + 2 * BLOCKS)
            .collect();
        while left.iter().any(|it| !it.is_empty()) {
            for offsets in &mut left {
                advance(Duration::from_secs(pause_seconds) / READERS as u32).await;
                let request = ReadRequest {
                    offset: offsets.start,
                    upper_offset: offsets.end,
                    max_bytes: 1,
                    at_least_one: true,
                };
                if let Cold::Batches(..) = cache.read(FOLDER, &request, offsets.end) {
                    offsets.start += 1;
                }
                while let Some((_, has_room)) = download(&cache) {
                    downloads += i64::from(has_room);
                }
                cache.expire();
            }
            assert!(10 * downloads <= 13 * READERS * BLOCKS, "{pause_seconds} s");
        }
    }
}
