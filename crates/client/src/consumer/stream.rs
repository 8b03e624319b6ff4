//! Records one by one, as a [`Stream`].

use std::{
    borrow::BorrowMut,
    pin::Pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures_core::Stream;
use tokio_util::sync::CancellationToken;

use super::{Consumer, record::ConsumerRecord};
use crate::error::Error;

/// The timeout of one poll. The next poll follows at once.
const WAIT: Duration = Duration::from_mins(1);

/// The result of a poll, with the consumer that the poll held.
type Polled<C> = (C, Result<Vec<ConsumerRecord>, Error>);

/// The records of a consumer. The stream never ends, and you can continue after an error.
///
/// Each record comes from its own poll. So a commit covers exactly the records that were taken from
/// the stream, and auto commit counts a record as processed when the next one is requested.
pub struct Records<'c, C> {
    state: State<'c, C>,
}

enum State<'c, C> {
    Idle(C),
    /// The token ends the poll at once.
    Polling(
        Pin<Box<dyn Future<Output = Polled<C>> + Send + 'c>>,
        CancellationToken,
    ),
    /// Set only during a change of state, and after a panic in that change.
    Neither,
}

impl Consumer {
    /// Returns the records one by one, as a stream that borrows the consumer.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: odradek_client::Consumer)
    /// # -> Result<(), odradek_client::Error> {
    /// use futures_util::StreamExt;
    ///
    /// let mut records = consumer.stream();
    /// while let Some(record) = records.next().await {
    ///     println!("{:?}", record?.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(&mut self) -> Records<'_, &mut Self> {
        Records {
            state: State::Idle(self),
        }
    }

    /// Like `stream`, but the stream owns the consumer. Dropping the stream does not close the
    /// consumer: take it [back](Records::into_consumer) and [`close`](Self::close) it.
    pub fn into_stream(self) -> Records<'static, Self> {
        Records {
            state: State::Idle(self),
        }
    }
}

impl<C: BorrowMut<Consumer>> Records<'_, C> {
    /// The consumer, to commit or to seek. `None` only while the stream waits for a record.
    pub fn consumer(&self) -> Option<&Consumer> {
        match &self.state {
            State::Idle(consumer) => Some(consumer.borrow()),
            State::Polling(..) | State::Neither => None,
        }
    }
}

impl Records<'static, Consumer> {
    /// Returns the consumer, so that you can close it. A running poll is cancelled, which loses
    /// no record. `None` only after a panic in a poll.
    pub fn into_consumer(self) -> Option<Consumer> {
        match self.state {
            State::Idle(consumer) => Some(consumer),
            State::Polling(mut polling, stop) => {
                stop.cancel();
                match polling
                    .as_mut()
                    .poll(&mut Context::from_waker(Waker::noop()))
                {
                    Poll::Ready((consumer, _)) => Some(consumer),
                    Poll::Pending => None,
                }
            }
            State::Neither => None,
        }
    }
}

impl<'c, C: BorrowMut<Consumer> + Send + Unpin + 'c> Stream for Records<'c, C> {
    type Item = Result<ConsumerRecord, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            match std::mem::replace(&mut self.state, State::Neither) {
                State::Idle(mut consumer) => {
                    let stop = CancellationToken::new();
                    let stopped = stop.clone().cancelled_owned();
                    let polling = async move {
                        let polled = tokio::select! {
                            biased; // A poll that goes on could take a record.
                            () = stopped => Ok(Vec::new()),
                            polled = consumer.borrow_mut().poll_up_to(1, WAIT) => polled,
                        };
                        (consumer, polled)
                    };
                    self.state = State::Polling(Box::pin(polling), stop);
                }
                State::Polling(mut polling, stop) => match polling.as_mut().poll(context) {
                    Poll::Pending => {
                        self.state = State::Polling(polling, stop);
                        return Poll::Pending;
                    }
                    Poll::Ready((consumer, polled)) => {
                        self.state = State::Idle(consumer);
                        match polled.map(|records| records.into_iter().next()) {
                            Ok(Some(record)) => return Poll::Ready(Some(Ok(record))),
                            Ok(None) => {}
                            Err(error) => return Poll::Ready(Some(Err(error))),
                        }
                    }
                },
                State::Neither => return Poll::Ready(None),
            }
        }
    }
}
