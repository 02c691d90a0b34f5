//! Loads what the index found from the replica. Whatever is erased or out of scope is dropped here, even if the index
//! still has it.

use std::cmp::Reverse;

use protocol::access::last_assignee;
use protocol::limits::SEARCH_EXCERPTS_MAX;
use routing::event::{Entry, EntryKind, Phase};
use routing::ids::{ConversationId, CustomerId};
use runtime::Pacer;
use runtime::error::EngineError;
use runtime::limits::PAGE_TEXT_BYTES;
use search::TextQuery;
use search::text::excerpts;

use super::documents::entry_text;
use crate::query::customers::Profile;
use crate::query::{self, Excerpt, Paged, Replica, Search, SearchHit, SearchScope};

/// The most characters of a rating's comment that are shown.
const COMMENT_CHARS: usize = 160;

/// Loads `ids` in order until a page is full. Returns the results and the number of IDs that were used.
pub(super) fn load<I, T: Paged>(
    ids: &[I],
    mut load_one: impl FnMut(&I) -> Result<Option<T>, EngineError>,
) -> Result<(Vec<T>, usize), EngineError> {
    let (mut found, mut bytes, mut used) = (Vec::new(), 0, 0);
    let mut pacer = Pacer::default();
    for id in ids {
        pacer.pace();
        used += 1;
        if let Some(one) = load_one(id)? {
            bytes += one.text_bytes();
            found.push(one);
        }
        if bytes >= PAGE_TEXT_BYTES {
            break;
        }
    }
    Ok((found, used))
}

/// Returns the best excerpt of an entry, with the number of clauses that it matches.
fn excerpt(query: &TextQuery, entry: &Entry) -> Option<(usize, Excerpt)> {
    let whole = entry_text(entry)?;
    let (clauses, text, highlights) = match &entry.kind {
        EntryKind::Rated { .. } if query.is_empty() => (0, whole.chars().take(COMMENT_CHARS).collect(), Vec::new()),
        _ if query.is_empty() => return None,
        _ => {
            let best = excerpts(query, whole).into_iter().next()?;
            let ranges = best.utf16_highlights().into_iter();
            (
                best.clauses,
                best.text,
                ranges.map(|range| (range.start, range.end)).collect(),
            )
        }
    };
    let excerpt = Excerpt {
        seq: entry.seq,
        at_ms: entry.at_ms,
        text,
        highlights,
    };
    Some((clauses, excerpt))
}

pub(super) fn conversation(
    replica: &Replica<'_>,
    id: ConversationId,
    request: &Search,
    query: &TextQuery,
) -> Result<Option<SearchHit>, EngineError> {
    let Some(view) = replica.conversation(id)? else {
        return Ok(None);
    };
    // An agent may also read a closed conversation whose last assignee they were, which only its transcript shows.
    let required_assignee = match request.scope.as_ref().filter(|scope| !scope.includes(&view)) {
        Some(scope) if scope.agent.is_none() || view.phase != Phase::Closed => return Ok(None),
        Some(scope) => scope.agent,
        None => None,
    };
    let (mut last, mut best) = (None, Vec::<(usize, Excerpt)>::new());
    if request.excerpts || required_assignee.is_some() {
        replica.visit_transcript(id, |page| {
            last = last_assignee(page).or(last);
            if request.excerpts {
                best.extend(page.iter().filter_map(|entry| excerpt(query, entry)));
                best.sort_by_key(|(clauses, excerpt)| Reverse((*clauses, excerpt.seq)));
                best.truncate(SEARCH_EXCERPTS_MAX);
            }
        })?;
    }
    if required_assignee.is_some() && required_assignee != view.agent.or(last.flatten()) {
        return Ok(None);
    }
    let excerpts = best.into_iter().map(|(_, excerpt)| excerpt).collect();
    Ok(Some(SearchHit { view, excerpts }))
}

pub(super) fn contact(
    replica: &Replica<'_>,
    customer: &CustomerId,
    scope: Option<&SearchScope>,
) -> Result<Option<Profile>, EngineError> {
    let found = match scope {
        Some(scope) => replica.query(query::ContactInScope {
            customer: customer.clone(),
            scope: scope.clone(),
        })?,
        None => replica.query(query::Contact(customer.clone()))?,
    };
    // A contact that was just merged into another one is no longer a result of its own.
    Ok(found.filter(|profile| profile.customer == *customer))
}
