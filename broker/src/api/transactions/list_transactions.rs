//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use odradek_protocol::{
    ErrorCode,
    messages::list_transactions::{
        ListTransactionsRequest, ListTransactionsResponse, TransactionState,
    },
    transaction_records::TransactionStatus,
};
use regex::{Regex, RegexBuilder};

use crate::api::{context::RequestContext, error_code};

/// The most memory for a compiled pattern. It limits the time that a client can make us spend.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// Lists the transactions that pass every filter. Also returns the unknown state names in the
/// filter, so that the user notices a typo.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let ListTransactionsRequest {
        state_filters,
        producer_id_filters,
        duration_filter,
        transactional_id_pattern,
    } = request;
    let pattern = transactional_id_pattern.filter(|pattern| !pattern.is_empty());
    let Ok(pattern) = pattern.as_deref().map(for_whole_id).transpose() else {
        return ListTransactionsResponse {
            error_code: ErrorCode::InvalidRegularExpression,
            ..Default::default()
        };
    };
    let now_ms = ctx.services.clock.now_ms();
    let listed = ctx.services.transactions.list(|id, transaction| {
        let state = transaction.status.name();
        let producer_id = transaction.producer.id;
        let has_state = state_filters.is_empty() || state_filters.iter().any(|it| it == state);
        let has_producer =
            producer_id_filters.is_empty() || producer_id_filters.contains(&producer_id);
        let runs_longer = duration_filter < 0
            || transaction
                .started_ms
                .is_some_and(|started_ms| duration_filter < now_ms - started_ms);
        let has_id = pattern.as_ref().is_none_or(|pattern| pattern.is_match(id));
        (has_id && has_state && has_producer && runs_longer).then(|| TransactionState {
            transactional_id: id.to_string(),
            producer_id,
            transaction_state: state.to_owned(),
        })
    });
    let is_state = |name: &String| TransactionStatus::ALL.iter().any(|it| it.name() == name);
    let mut unknown = state_filters;
    unknown.retain(|name| !is_state(name));
    unknown.sort();
    unknown.dedup();
    match listed {
        Ok(transaction_states) => ListTransactionsResponse {
            unknown_state_filters: unknown,
            transaction_states,
            ..Default::default()
        },
        Err(error) => ListTransactionsResponse {
            error_code: error_code::of_transaction(&error),
            ..Default::default()
        },
    }
}

fn for_whole_id(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(&format!("^(?:{pattern})$"))
        .size_limit(PATTERN_BYTES_MAX)
        .build()
}
