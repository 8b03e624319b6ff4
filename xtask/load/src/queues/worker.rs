//! A share consumer that gives random verdicts, and notes each delivery in the history.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use odradek_client::{
    TopicPartition,
    share::{
        ShareConsumer,
        config::{AcknowledgementMode, ShareConsumerConfig},
        record::{Acknowledgement, ShareRecord},
    },
};

use super::{
    GROUP, LOCK, Run,
    checker::{Delivery, Handling},
    now_ms, number,
};

/// A consumer is replaced after so many polls on average.
const POLLS_PER_LIFE: u32 = 1000;

pub(super) async fn work(run: Arc<Run>, mut random: fastrand::Rng) -> anyhow::Result<()> {
    while !run.is_drained.load(Ordering::Relaxed) {
        let mut config = ShareConsumerConfig::new(run.client.clone(), GROUP);
        config.acknowledgement = AcknowledgementMode::Explicit;
        // More than the locks of all partitions, so a poll leaves no record in the client.
        config.max_poll_records = 10_000;
        let mut served_ms = BTreeMap::new();
        let mut consumer = ShareConsumer::new(config);
        consumer.subscribe(std::slice::from_ref(&run.topic));
        while !run.is_drained.load(Ordering::Relaxed) && 0 < random.u32(..POLLS_PER_LIFE) {
            match poll(&run, &mut consumer, &mut served_ms, &mut random).await? {
                Some(Handling::Stall) => tokio::time::sleep(LOCK + LOCK / 10).await,
                Some(_) => break,
                None => {}
            }
        }
        // The other consumers vanish without a word. A close may fail, because brokers die.
        if random.bool() {
            let _ = consumer.close().await;
        }
    }
    Ok(())
}

/// `served_ms` has, for each partition, the beginning of the last poll that returned its records. A
/// fetch can outlast its poll, but it is never older than that time.
///
/// Returns the crash or the stall that a record causes. No record of that poll is acknowledged.
async fn poll(
    run: &Run,
    consumer: &mut ShareConsumer,
    served_ms: &mut BTreeMap<i32, i64>,
    random: &mut fastrand::Rng,
) -> anyhow::Result<Option<Handling>> {
    let polled_ms = now_ms();
    let records = consumer.poll(Duration::from_millis(200)).await?;
    let arrived_ms = now_ms();
    let values = records.iter().map(|it| number(it.record.value.as_ref()));
    let values = values.collect::<anyhow::Result<Vec<u64>>>()?;
    let failure = values
        .iter()
        .filter_map(|it| poison(*it))
        .find(|it| *it != Handling::Release);
    let mut judged = Vec::new();
    let mut sizes = BTreeMap::<_, usize>::new();
    for (it, value) in records.iter().zip(values) {
        let verdict = failure
            .or_else(|| poison(value))
            .unwrap_or_else(|| choose(random));
        *sizes.entry(it.record.partition).or_default() += 1;
        acknowledge(consumer, it, verdict);
        judged.push((it, value, verdict));
    }
    let outcomes = consumer.commit().await;
    let confirmed_ms = now_ms();
    let mut history = run.history();
    for (it, value, verdict) in judged {
        let partition = TopicPartition::new(run.topic.as_str(), it.record.partition);
        let is_confirmed = failure.is_none()
            && verdict != Handling::Abandon
            && matches!(outcomes.get(&partition), Some(Ok(())));
        let life = history.entry((it.record.partition, it.record.offset));
        life.or_default().deliveries.push(Delivery {
            value,
            count: it.delivery_count,
            is_alone: sizes[&it.record.partition] == 1,
            asked_ms: served_ms.get(&it.record.partition).copied().unwrap_or(0),
            arrived_ms,
            verdict,
            confirmed_ms: is_confirmed.then_some(confirmed_ms),
        });
    }
    served_ms.extend(records.iter().map(|it| (it.record.partition, polled_ms)));
    Ok(failure)
}

/// How a record fails at each delivery; `None` for a sound one. A crash or a stall costs the
/// group seconds, so more of them would only build a backlog.
pub(super) const fn poison(value: u64) -> Option<Handling> {
    match (value % 30_000, value % 500) {
        (701, _) => Some(Handling::Crash),
        (1501, _) => Some(Handling::Stall),
        (_, 0) => Some(Handling::Release),
        _ => None,
    }
}

fn choose(random: &mut fastrand::Rng) -> Handling {
    match random.u16(..1000) {
        0..2 => Handling::Abandon,
        2..30 => Handling::Reject,
        30..130 => Handling::Release,
        _ => Handling::Accept,
    }
}

fn acknowledge(consumer: &mut ShareConsumer, record: &ShareRecord, verdict: Handling) {
    match verdict {
        Handling::Accept => consumer.acknowledge(record, Acknowledgement::Accept),
        Handling::Release => consumer.acknowledge(record, Acknowledgement::Release),
        Handling::Reject => consumer.acknowledge(record, Acknowledgement::Reject),
        Handling::Abandon | Handling::Crash | Handling::Stall => {}
    }
}
