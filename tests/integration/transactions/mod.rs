//! Transactions on one broker. `cluster::transactions` has three brokers, and
//! `client::transactions` has the project's own client.

mod example;
mod librdkafka;
mod raw;
