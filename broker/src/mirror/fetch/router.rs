//! Refreshes the metadata of a mirror's source cluster, periodically and after errors, and runs one
//! [`fetcher`] for each source broker that leads a partition which this broker copies.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep, timeout},
};

use super::{
    context::{Context, PartitionCopy},
    fetcher,
    routing::Leaders,
};

/// The pause between two requests for metadata grows from this while partitions have errors.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Runs until it is dropped.
pub(super) async fn run(context: &Arc<Context>) {
    let mut tasks = JoinSet::new();
    let mut fetchers = BTreeMap::<i32, AbortHandle>::new();
    let mut pause = PAUSE_MIN;
    loop {
        let copies = context.copies();
        refresh(context, &copies).await;
        let leaders: BTreeSet<_> = copies
            .iter()
            .filter_map(|it| Some((*it.leader.lock())?.0))
            .collect();
        fetchers.retain(|broker, task| {
            if !leaders.contains(broker) {
                task.abort();
            }
            leaders.contains(broker) && !task.is_finished()
        });
        while tasks.try_join_next().is_some() {}
        for broker in leaders {
            let start = || tasks.spawn(fetcher::run(Arc::clone(context), broker));
            fetchers.entry(broker).or_insert_with(start);
        }
        drop(copies);
        sleep(pause).await;
        let interval = context.local.config.mirror.sync_interval;
        let began = Instant::now();
        let is_calm = timeout(interval, context.reroute.notified()).await.is_err()
            || PAUSE_MAX < began.elapsed();
        pause = if is_calm {
            PAUSE_MIN
        } else {
            PAUSE_MAX.min(pause * 2)
        };
    }
}

async fn refresh(context: &Context, copies: &[Arc<PartitionCopy>]) {
    let names: Vec<_> = copies.iter().map(|it| &it.name).collect();
    let leaders = Leaders::find(&context.source, &names).await;
    for copy in copies {
        match leaders.as_ref().map(|it| it.of(&copy.name)) {
            Ok(Ok((broker, epoch))) => {
                copy.state.lock().source_epoch = Some(epoch);
                *copy.leader.lock() = Some((broker, epoch));
            }
            Ok(Err(error)) => {
                *copy.leader.lock() = None;
                context.record_error(copy, error);
            }
            // The last known leader may still answer.
            Err(_) if copy.leader.lock().is_some() => {}
            Err(problem) => context.record_error(copy, problem.clone()),
        }
    }
}
