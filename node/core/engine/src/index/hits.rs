//! Loads what the index found from the replica. Whatever is erased or out of scope is dropped here, even if the index
//! still has it.

use std::cmp::Reverse;

use protocol::limits::SEARCH_EXCERPTS_MAX;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{ConversationId, CustomerId};
use runtime::Pacer;
use runtime::error::EngineError;
use runtime::limits::PAGE_TEXT_BYTES;
use search::TextQuery;
use search::text::excerpts;

use super::documents::{entry_text, field_texts};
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

/// Returns the best excerpt of a text, with the number of clauses that it matches. The caller sets its source.
fn best_excerpt(query: &TextQuery, text: &str) -> Option<(usize, Excerpt)> {
    let best = excerpts(query, text).into_iter().next()?;
    let ranges = best.utf16_highlights().into_iter();
    let excerpt = Excerpt {
        highlights: ranges.map(|range| (range.start, range.end)).collect(),
        text: best.text,
        ..Excerpt::default()
    };
    Some((best.clauses, excerpt))
}

/// Returns the best excerpt of an entry, with the number of clauses that it matches.
fn entry_excerpt(query: &TextQuery, entry: &Entry) -> Option<(usize, Excerpt)> {
    let whole = entry_text(entry)?;
    let (clauses, mut excerpt) = match &entry.kind {
        EntryKind::Rated { .. } if query.is_empty() => {
            let comment = Excerpt {
                text: whole.chars().take(COMMENT_CHARS).collect(),
                ..Excerpt::default()
            };
            (0, comment)
        }
        _ if query.is_empty() => return None,
        _ => best_excerpt(query, &whole)?,
    };
    // Clients show an email's headers and a chat message's details as part of the message.
    let seq = match &entry.kind {
        EntryKind::Email { of, .. } => *of,
        EntryKind::ChannelEvent(event) => event.of.unwrap_or(entry.seq),
        _ => entry.seq,
    };
    (excerpt.seq, excerpt.at_ms) = (Some(seq), Some(entry.at_ms));
    Some((clauses, excerpt))
}

/// Returns the best excerpts of a conversation's tags, attributes and addresses.
fn field_excerpts(query: &TextQuery, view: &ConversationView) -> Vec<Excerpt> {
    let mut found = Vec::<(usize, Excerpt)>::new();
    for (field, forms) in field_texts(view) {
        // Several attributes often have the same value, such as `name` and `token.name`.
        if let Some((clauses, mut excerpt)) = forms.iter().find_map(|form| best_excerpt(query, form))
            && found.iter().all(|(_, other)| other.text != excerpt.text)
        {
            excerpt.field = Some(field);
            found.push((clauses, excerpt));
        }
    }
    found.sort_by_key(|(clauses, _)| Reverse(*clauses));
    found.truncate(SEARCH_EXCERPTS_MAX);
    found.into_iter().map(|(_, excerpt)| excerpt).collect()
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
    if request.scope.as_ref().is_some_and(|scope| !scope.includes(&view)) {
        return Ok(None);
    }
    let mut best = Vec::<(usize, Excerpt)>::new();
    if request.excerpts {
        replica.visit_transcript(id, |page| {
            for entry in page.iter() {
                // Every email of a thread repeats its subject and addresses, which would crowd out the messages.
                let is_header = matches!(entry.kind, EntryKind::Email { .. });
                let adds_matches = |clauses: usize| best.iter().all(|(other, _)| *other < clauses);
                let found = entry_excerpt(query, entry).filter(|(clauses, _)| !is_header || adds_matches(*clauses));
                best.extend(found);
            }
            best.sort_by_key(|(clauses, excerpt)| Reverse((*clauses, excerpt.seq)));
            best.truncate(SEARCH_EXCERPTS_MAX);
        })?;
    }
    let mut excerpts: Vec<Excerpt> = best.into_iter().map(|(_, excerpt)| excerpt).collect();
    if request.excerpts && !query.is_empty() {
        excerpts.extend(field_excerpts(query, &view));
    }
    let summary = request
        .reader
        .map(|reader| replica.summary(&view, reader))
        .transpose()?
        .unwrap_or_default();
    Ok(Some(SearchHit {
        view,
        excerpts,
        summary,
    }))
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
