//! The client's example `exactly_once`, killed in the middle of its transactions.

use std::process::{Child, Command, Stdio};

use odradek_harness::{broker::Broker, program, wait};
use odradek_protocol::{ErrorCode, messages::produce::ProduceResponse, records::BatchBuilder};
use rustix::process::{Pid, Signal, kill_process};

use super::raw::read_committed;
use crate::{
    librdkafka::client::{create_topic, read_to_end, topic_id},
    raw::{self, wire::Wire},
};

/// The running example. It gets SIGKILL when it is dropped.
struct Copier(Child);

impl Copier {
    fn signal(&mut self, signal: Signal) {
        assert_eq!(self.0.try_wait().unwrap(), None, "the example has ended");
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_copies_each_line_once_although_it_is_killed() {
    let mut example = Command::new(program::example("exactly_once"));
    let broker = Broker::start_with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ]);
    create_topic(&broker, "quiet", 1, &[]).await;
    create_topic(&broker, "loud", 1, &[]).await;
    example.args([&broker.bootstrap(), "first", "quiet", "loud"]);
    example.stdout(Stdio::null());
    let mut wire = Wire::connect(&broker);
    let [quiet, loud] = ["quiet", "loud"].map(|topic| topic_id(&mut wire, topic));
    let mut expected = Vec::new();
    let mut write_line = |wire: &mut Wire| {
        let line = format!("line {}", expected.len());
        let batch = BatchBuilder::new().record(raw::produce::now_ms(), None, Some(line.as_bytes()));
        let request = raw::produce::request(quiet, 0, batch.build().to_bytes());
        let answer: ProduceResponse = wire.call(13, &request);
        let code = answer.responses[0].partition_responses[0].error_code;
        assert_eq!(code, ErrorCode::None);
        expected.push(line.to_uppercase());
    };

    // A commit can be in flight at the kill. Only kills that lead to an abort count.
    wait::until("two kills have aborted a transaction", || {
        let (end_at_start, ..) = read_committed(&mut wire, loud);
        let mut copier = Copier(example.spawn().unwrap());
        let mut lines = 0;
        let aborted = wait::until("one transaction is committed and the next is open", || {
            // The number of lines varies, so that SIGSTOP hits every step of a transaction.
            lines = (lines + 1) % 8;
            (0..lines).for_each(|_| write_line(&mut wire));
            copier.signal(Signal::STOP);
            write_line(&mut wire);
            let (end, stable, aborted) = read_committed(&mut wire, loud);
            // One offset is for the marker that ends the transaction of the killed process.
            if end_at_start + 1 < stable && stable < end {
                return Some(aborted);
            }
            copier.signal(Signal::CONT);
            None
        });
        (2 <= aborted).then_some(())
    });

    let _copier = Copier(example.spawn().unwrap());
    let copied = wait::until("the last line is copied", || {
        let copied = read_to_end(&broker, "loud", 0, &[("isolation.level", "read_committed")]);
        (copied.last() == expected.last()).then_some(copied)
    });
    assert_eq!(copied, expected);
}
