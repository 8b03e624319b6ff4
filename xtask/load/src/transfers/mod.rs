//! Clients that move money in transactions while another program kills brokers.
//!
//! - [`desk`]: the accounts of one client, and their expected records; no I/O.
//! - [`teller`]: a client that moves money: librdkafka, Java's, or this project's own.
//! - [`reader`]: reads the committed records.
//! - [`losses`]: the comparison after a power cut, which may take records; no I/O.
//!
//! Each client has its own accounts. One transaction writes the new balances of two accounts, under
//! the accounts' keys, to both [`TOPICS`]. For each line of standard input all clients pause, and
//! the committed records are compared with the clients' own state. When the input ends, the
//! whole journal is read again, and must be what the earlier reads have found.

mod desk;
mod losses;
mod reader;
mod teller;

use std::{
    io::BufRead,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use anyhow::{Context, anyhow, bail, ensure};
use serde_json::{Value, json};

use self::{
    desk::{Desk, Journal, Outcome},
    losses::Losses,
    reader::Ends,
    teller::{Client, Teller},
};

/// The first topic is compacted, the second one keeps every record.
const TOPICS: [&str; 2] = ["accounts", "journal"];

/// Accounts of each client.
const ACCOUNTS: usize = 20;

/// Limits the load. There is no pause after a commit, so the next transaction begins while the
/// markers are in flight.
const PAUSE_AFTER_ABORT: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The class path of `Teller.java`. Without it Java's client is left out.
    #[arg(long)]
    java_class_path: Option<String>,
    /// Lost records are no failure: each report lists them.
    #[arg(long)]
    lossy: bool,
}

/// The state that the clients and their supervisor share.
#[derive(Debug)]
struct Bank {
    desks: Vec<(Client, Mutex<Desk>)>,
    /// While this is set, no client begins a transaction.
    is_paused: AtomicBool,
    is_closed: AtomicBool,
}

/// The part of the journal that was compared with the clients' state.
#[derive(Debug, Default)]
struct Audited {
    ends: Ends,
    journal: Journal,
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    let java = arguments.java_class_path.clone().map(Client::Java);
    let clients = [Client::Librdkafka, Client::Own, Client::Impatient];
    let clients = clients.into_iter().chain(java).enumerate();
    let desks = clients.map(|(number, client)| (client, Mutex::new(Desk::new(number, ACCOUNTS))));
    let bank = &Bank {
        desks: desks.collect(),
        is_paused: AtomicBool::new(false),
        is_closed: AtomicBool::new(false),
    };
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for (number, (client, desk)) in bank.desks.iter().enumerate() {
            threads.push(scope.spawn(move || {
                let teller = Teller::new(client, broker, &format!("teller-{number}"));
                let worked = teller.and_then(|teller| bank.work(desk, teller));
                bank.is_closed.store(true, Ordering::Relaxed);
                worked.with_context(|| format!("{} gave up", client.name()))
            }));
        }
        let supervised = if arguments.lossy {
            supervise_losses(bank, broker)
        } else {
            supervise(bank, broker)
        };
        bank.is_closed.store(true, Ordering::Relaxed);
        for thread in threads {
            thread.join().map_err(|_| anyhow!("a client panicked"))??;
        }
        supervised
    })
}

/// Prints a report for each line of input, and returns a last report when the input ends.
fn supervise(bank: &Bank, broker: &str) -> anyhow::Result<Value> {
    let mut audited = Audited::default();
    for line in std::io::stdin().lock().lines() {
        line?;
        println!("{}", bank.audit(broker, &mut audited)?);
        bank.is_paused.store(false, Ordering::Relaxed);
    }
    let report = bank.audit(broker, &mut audited)?;
    let [_, journal] = TOPICS;
    let mut whole = reader::read(broker, journal, &mut Ends::new())?;
    // The sort is stable, and all entries of an account are in one partition.
    for journal in [&mut whole, &mut audited.journal] {
        journal.sort_by(|(one, _), (other, _)| one.cmp(other));
    }
    ensure!(
        whole == audited.journal,
        "the journal has changed: it had {} entries, and now has {}",
        audited.journal.len(),
        whole.len()
    );
    Ok(report)
}

/// Like [`supervise`], with the lost records in each report.
fn supervise_losses(bank: &Bank, broker: &str) -> anyhow::Result<Value> {
    let mut losses = Losses::default();
    for line in std::io::stdin().lock().lines() {
        line?;
        println!("{}", bank.find_losses(broker, &mut losses)?);
        bank.is_paused.store(false, Ordering::Relaxed);
    }
    bank.find_losses(broker, &mut losses)
}

impl Bank {
    /// Moves money until the bank is closed.
    fn work(&self, desk: &Mutex<Desk>, mut teller: Teller) -> anyhow::Result<()> {
        while !self.is_closed.load(Ordering::Relaxed) {
            let mut desk = lock(desk);
            if self.is_paused.load(Ordering::Relaxed) || desk.is_in_doubt() {
                drop(desk);
                thread::sleep(Duration::from_millis(10));
                continue;
            }
            let transfer = desk.next_transfer();
            let outcome = teller.transfer(&transfer.records(), transfer.is_meant)?;
            desk.settle(transfer, outcome);
            drop(desk);
            if outcome == Outcome::Aborted {
                thread::sleep(PAUSE_AFTER_ABORT);
            }
        }
        Ok(())
    }

    /// Waits until no client is in a transaction. The clients stay paused.
    fn pause(&self) -> anyhow::Result<Vec<(&'static str, MutexGuard<'_, Desk>)>> {
        self.is_paused.store(true, Ordering::Relaxed);
        let desks = self.desks.iter();
        let desks = desks
            .map(|(client, desk)| (client.name(), lock(desk)))
            .collect();
        ensure!(!self.is_closed.load(Ordering::Relaxed), "a client gave up");
        Ok(desks)
    }

    /// Pauses the clients, and looks for committed entries that the journal lacks.
    fn find_losses(&self, broker: &str, losses: &mut Losses) -> anyhow::Result<Value> {
        let mut desks = self.pause()?;
        let [accounts, journal] = TOPICS;
        // The read fails if a transaction hangs.
        reader::read(broker, accounts, &mut Ends::new())?;
        let journal = reader::read_with_positions(broker, journal, &mut Ends::new())?;
        let (committed, doubtful): (Vec<_>, _) =
            desks.iter_mut().map(|it| it.1.take_entries()).unzip();
        let lost = losses.compare(journal, committed.concat(), doubtful)?;
        let clients: Vec<_> = desks
            .iter()
            .map(|(client, desk)| counts(client, desk))
            .collect();
        let lost = lost
            .iter()
            .map(|it| json!({ "partition": it.partition, "offset": it.offset }));
        Ok(json!({ "clients": clients, "lost": lost.collect::<Vec<_>>() }))
    }

    /// Pauses the clients, and compares the committed records with the clients' own state.
    fn audit(&self, broker: &str, audited: &mut Audited) -> anyhow::Result<Value> {
        let desks = self.pause()?;
        let [accounts, journal] = TOPICS;
        let balances = reader::read(broker, accounts, &mut Ends::new())?;
        let balances = balances.into_iter().collect();
        let journal = reader::read(broker, journal, &mut audited.ends)?;
        let mut report = Vec::new();
        for (client, mut desk) in desks {
            let anomalies = desk.compare(&balances, &journal);
            if let Some(first) = anomalies.first() {
                bail!(
                    "{client}: {} anomalies, the first: {first}",
                    anomalies.len()
                );
            }
            report.push(counts(client, &desk));
        }
        audited.journal.extend(journal);
        Ok(report.into())
    }
}

fn counts(client: &str, desk: &Desk) -> Value {
    json!({
        "client": client,
        "committed": desk.counts.committed,
        "aborted": desk.counts.aborted,
        "doubtful": desk.counts.doubtful,
    })
}

/// Ignores poisoning, because the join of the client's thread reports the panic.
fn lock(desk: &Mutex<Desk>) -> MutexGuard<'_, Desk> {
    desk.lock().unwrap_or_else(PoisonError::into_inner)
}
