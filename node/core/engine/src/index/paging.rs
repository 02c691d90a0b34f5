//! Converts between the engine's requests and the index's queries, pages and errors.

use std::sync::atomic::Ordering;

use protocol::limits::PAGE_MAX;
use runtime::error::EngineError;
use runtime::metrics;
use search::{Filter, Page, SearchError, Sort, TextQuery};

use super::tracker::Progress;
use super::writer::TenantIndex;
use crate::query::PageInfo;

/// Converts an error of the engine into one for the client.
pub(super) fn query_error(state: &TenantIndex, error: &SearchError) -> EngineError {
    if matches!(error, SearchError::InvalidCursor | SearchError::TooBroad) {
        return EngineError::InvalidSearch(error.to_string());
    }
    if *error == SearchError::Missing {
        state.must_reopen.store(true, Ordering::Relaxed);
    }
    tracing::debug!(%error, "a search failed");
    metrics::index_error("query");
    EngineError::SearchUnavailable
}

pub(super) fn is_incomplete(state: &TenantIndex, lacks_data: impl Fn(&Progress) -> bool) -> bool {
    let status = state.status.borrow();
    status.progress.rebuild_percent.is_some() || lacks_data(&status.progress)
}

/// Describes a page of which `dropped` results turned out to be erased or hidden.
pub(super) fn page_info<T>(page: Page<T>, dropped: usize, incomplete: bool) -> PageInfo {
    PageInfo {
        next: page.next,
        total: page.total.unwrap_or(0).saturating_sub(dropped as u64),
        incomplete,
    }
}

pub(super) fn index_query(
    text: &str,
    filter: Filter,
    sort: Sort,
    (cursor, limit): (Option<String>, usize),
) -> search::Query {
    search::Query {
        text: TextQuery::parse(text),
        alternatives: Vec::new(),
        filter,
        merged: Vec::new(),
        sort,
        cursor,
        limit: limit.clamp(1, PAGE_MAX),
        count: true,
    }
}
