#![allow(clippy::unwrap_used)]
use odradek_protocol::{
    TopicPartition, records::control::TransactionOutcome, transaction_records::TransactionStatus,
};

use super::*;
use crate::transaction::{Decision, Transaction, TransactionVersion::Older};

const PRODUCER: ProducerIdentity = ProducerIdentity { id: 7, epoch: 0 };

#[derive(Debug, Clone, Copy)]
enum Request {
    Add(i32),
    End(TransactionOutcome),
}

/// The fate of one request of the client.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Event {
    Nothing,
    /// The network holds the request back, and the client repeats it on a new connection.
    Delay,
    /// The client sends the request to another coordinator. Then this broker takes over again.
    Detour,
    /// Like `Delay`, but the client repeats the request at the other coordinator.
    DelayAndDetour,
    /// The delayed requests arrive.
    Arrival,
}

/// One client of the older protocol, and the broker that it talks to.
struct World {
    now: Instant,
    /// `None` for a coordinator that does not look at connections.
    order: Option<ConnectionOrder>,
    transaction: Transaction,
    connection: Connection,
    delayed: Vec<(Request, Connection)>,
    /// The outcome and the partitions of each transaction that has ended.
    ended: Vec<(TransactionOutcome, Vec<i32>)>,
}

impl World {
    fn new(is_ordered: bool) -> Self {
        let now = Instant::now();
        Self {
            now,
            order: is_ordered.then(|| ConnectionOrder::new(0, now)),
            transaction: Transaction::new(PRODUCER.id, 1000, 0),
            connection: Connection {
                opened_at: now,
                id: 0,
            },
            delayed: Vec::new(),
            ended: Vec::new(),
        }
    }

    fn reconnect(&mut self) {
        self.connection = Connection {
            opened_at: self.now,
            id: self.connection.id + 1,
        };
    }

    fn receive(&mut self, request: Request, connection: Connection) -> Result<(), OldConnection> {
        if let Some(order) = &mut self.order {
            order.admit(PRODUCER, connection, self.now)?;
        }
        self.apply(request);
        Ok(())
    }

    fn apply(&mut self, request: Request) {
        match request {
            Request::Add(index) => {
                let partitions = [TopicPartition::new("t", index)];
                let added = self.transaction.add(PRODUCER, &partitions, Older, 0);
                if let Ok(Decision::Write(next, ())) = added {
                    self.transaction = next;
                }
            }
            Request::End(outcome) => {
                let ended = self.transaction.end(PRODUCER, outcome, Older, None, 0);
                if let Ok(Decision::Write(next, _)) = ended {
                    let partitions = next.partitions.iter().map(|it| it.partition);
                    self.ended.push((outcome, partitions.collect()));
                    self.transaction = next.markers_written(&next, 0).unwrap();
                }
            }
        }
    }

    fn deliver_delayed(&mut self) {
        for (request, connection) in std::mem::take(&mut self.delayed) {
            let _ = self.receive(request, connection);
        }
    }

    fn step(&mut self, event: Event, request: Request) {
        self.now += Duration::from_secs(1);
        if event == Event::Arrival {
            self.deliver_delayed();
        }
        if matches!(event, Event::Delay | Event::DelayAndDetour) {
            self.delayed.push((request, self.connection));
            self.reconnect();
        }
        if matches!(event, Event::Detour | Event::DelayAndDetour) {
            self.apply(request);
            self.now += Duration::from_secs(1);
            self.order = self
                .order
                .as_ref()
                .map(|_| ConnectionOrder::new(2, self.now));
        } else if self.receive(request, self.connection).is_err() {
            self.reconnect();
            self.receive(request, self.connection).unwrap();
        }
    }
}

/// The first order of events after which the transactions are not those of the client.
fn counterexample(is_ordered: bool) -> Option<Vec<Event>> {
    use Event::{Arrival, Delay, DelayAndDetour, Detour, Nothing};
    use TransactionOutcome::{Abort, Commit};
    const EVENTS: [Event; 5] = [Nothing, Delay, Detour, DelayAndDetour, Arrival];
    for (first, second) in [(Commit, Abort), (Abort, Commit), (Commit, Commit)] {
        let [add, end] = [
            [0, 1, 2].map(Request::Add),
            [first, second, second].map(Request::End),
        ];
        let requests = [add[0], end[0], add[1], add[2], end[1]];
        for number in 0..5_usize.pow(5) {
            let events = [0, 1, 2, 3, 4].map(|place| EVENTS[number / 5_usize.pow(place) % 5]);
            let mut world = World::new(is_ordered);
            for (event, request) in events.into_iter().zip(requests) {
                world.step(event, request);
            }
            world.deliver_delayed();
            if world.ended != [(first, vec![0]), (second, vec![1, 2])]
                || world.transaction.status == TransactionStatus::Ongoing
            {
                return Some(events.to_vec());
            }
        }
    }
    None
}

#[test]
fn no_delay_and_no_failover_changes_the_transactions_of_a_client() {
    assert_eq!(counterexample(true), None);
    assert!(counterexample(false).is_some(), "the model finds the race");
}

#[test]
fn each_epoch_has_its_own_order_and_idle_producers_are_forgotten() {
    let start = Instant::now();
    let connection = |id| Connection {
        opened_at: start,
        id,
    };
    let mut order = ConnectionOrder::new(1, start);
    assert_eq!(order.admit(PRODUCER, connection(2), start), Ok(()));
    let older = order.admit(PRODUCER, connection(1), start);
    assert_eq!(older, Err(OldConnection));
    let successor = ProducerIdentity { id: 7, epoch: 1 };
    assert_eq!(order.admit(successor, connection(1), start), Ok(()));
    let later = start + MEMORY;
    assert_eq!(order.admit(successor, connection(1), later), Ok(()));
    assert_eq!(order.newest.keys().collect::<Vec<_>>(), [&(7, 1)]);
}
