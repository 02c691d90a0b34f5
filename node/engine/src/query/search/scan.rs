//! Searches transcripts by scanning them, newest first.
//!
//! There is no index, because each conversation is encrypted with its own key and erasure must take effect immediately.
//! Each query decrypts and reads rows for a limited time, then returns a cursor from which the caller can continue.

use std::collections::BTreeMap;
use std::time::Instant;

use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use icu_normalizer::ComposingNormalizerBorrowed;
use protocol::access::last_assignee;
use protocol::limits::SEARCH_EXCERPTS_MAX;
use routing::command::Value;
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::ids::{ConversationId, Millis, TenantId};
use runtime::clock;
use runtime::error::EngineError;
use runtime::limits::{ENTRIES_PAGE_MAX, GATEWAY_CLOCK_SKEW_MS, SEARCH_SPAN_CONVERSATIONS, SEARCH_TIME};

use crate::query::transcript::Transcripts;
use crate::query::{self, Excerpt, SearchHit, SearchResult, SearchScope, dated_from, internal, is_full};
use crate::store::state_machine::SharedState;
use crate::store::tables::{CLOSED, Decryptor, ENTRIES, conversation_key, entry_key};

/// The size of a search excerpt in characters, as `(context before the match, total length)`.
const EXCERPT: (usize, usize) = (40, 160);
const SPAN_FIRST_MS: Millis = 3_600_000;
const SPAN_MAX_MS: Millis = 10 * 366 * 24 * 3_600_000;

/// Normalizes text for matching. NFKC and lowercasing remove differences in case and character width.
fn fold_for_search(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        false => ComposingNormalizerBorrowed::new_nfkc().normalize(text).to_lowercase(),
    }
}

/// Returns whether `text` contains at least one search term.
pub fn has_search_terms(text: &str) -> bool {
    !search_terms(text).is_empty()
}

/// Splits a search text into normalized terms.
fn search_terms(text: &str) -> Vec<String> {
    fold_for_search(text).split_whitespace().map(str::to_owned).collect()
}

/// Returns the text around the last occurrence of `word`.
fn excerpt(text: &str, word: &str) -> String {
    let places: Vec<usize> = text.char_indices().map(|(at, _)| at).collect();
    // Normalization changes lengths, so find the last suffix of the original text that still contains the word.
    let has_it = places.partition_point(|at| fold_for_search(&text[*at..]).contains(word));
    let (before, all) = EXCERPT;
    let from = has_it.saturating_sub(before + 1);
    let part = |at: usize| places.get(at).copied().unwrap_or(text.len());
    let (begin, end) = (part(from), part(from + all));
    let dots = |cut: bool| if cut { "…" } else { "" };
    format!(
        "{}{}{}",
        dots(from > 0),
        text[begin..end].trim(),
        dots(end < text.len())
    )
}

fn message_text(entry: &Entry) -> Option<&str> {
    match &entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
            Some(&body.text)
        }
        EntryKind::File { name, .. } => Some(name),
        EntryKind::Rated { comment, .. } => comment.as_deref(),
        _ => None,
    }
}

impl SearchScope {
    /// Returns whether the agent may read the conversation. Returns `None` if the caller must check the transcript to
    /// see whether the agent was the last assignee.
    fn has(&self, view: &ConversationView) -> Option<bool> {
        let is_theirs =
            self.is_involved(view) || self.has_history(view) || (self.reads_queues && self.queues.covers(view.queue));
        match is_theirs {
            true => Some(true),
            false => (view.phase != Phase::Closed).then_some(false),
        }
    }
}

/// A search over one tenant's stored rows and in-memory conversations.
pub(crate) struct Search<'a> {
    pub state: &'a SharedState,
    pub rows: &'a dyn RowStore,
    pub decryptor: &'a Decryptor,
    pub shard: ShardId,
    pub tenant: TenantId,
}

impl Search<'_> {
    pub(crate) fn run(&self, question: &query::Search) -> Result<SearchResult, EngineError> {
        let words = search_terms(&question.text);
        let until = Instant::now() + SEARCH_TIME;
        let mut result = SearchResult::default();
        let newest = clock::now_ms().saturating_add(GATEWAY_CLOCK_SKEW_MS);
        let mut before = question.before.unwrap_or_else(|| dated_from(newest));
        let oldest = self.oldest()?;
        let mut span_ms = SPAN_FIRST_MS;
        while before > oldest {
            let (from, views) = self.span(before, &mut span_ms)?;
            for (id, view) in views.into_iter().rev() {
                result
                    .found
                    .extend(self.find_match(view, &words, question.reach.as_ref())?);
                if is_full(&result.found, question.limit) || Instant::now() > until {
                    result.before = Some(id).filter(|id| *id > oldest);
                    return Ok(result);
                }
            }
            before = from;
        }
        Ok(result)
    }

    /// Returns the ID of the tenant's oldest conversation, or the maximum ID if there is none.
    fn oldest(&self) -> Result<ConversationId, EngineError> {
        let key = |id| conversation_key(self.tenant, ConversationId(id));
        let first = self
            .rows
            .scan(self.shard, CLOSED, &key(0), &key(u128::MAX), 1)
            .map_err(internal)?;
        let closed = first.first().map(|(key, _)| id_of(key));
        let state = self.state.read();
        let open = state
            .tenant(self.tenant)
            .and_then(|tenant| tenant.conversations(None).next());
        let open = open.map(|view| view.conversation);
        Ok(closed
            .into_iter()
            .chain(open)
            .min()
            .unwrap_or(ConversationId(u128::MAX)))
    }

    /// Returns the next batch of conversations to search, and the lower ID bound of that batch. The batch covers the
    /// `span_ms` milliseconds before conversation `before`. Adjusts `span_ms` to keep batches at a moderate size.
    fn span(
        &self,
        before: ConversationId,
        span_ms: &mut Millis,
    ) -> Result<(ConversationId, BTreeMap<ConversationId, ConversationView>), EngineError> {
        let max = SEARCH_SPAN_CONVERSATIONS;
        loop {
            let end_ms = Millis::try_from(before.0 >> 80).unwrap_or(Millis::MAX);
            let from = dated_from(end_ms.saturating_sub(*span_ms));
            let keys = [from, before].map(|id| conversation_key(self.tenant, id));
            let closed = self
                .rows
                .scan(self.shard, CLOSED, &keys[0], &keys[1], max)
                .map_err(internal)?;
            if closed.len() == max && *span_ms > 1 {
                *span_ms = (*span_ms / 8).max(1);
                continue;
            }
            let mut views = BTreeMap::new();
            for (key, row) in &closed {
                let id = id_of(key);
                let view = self
                    .decryptor
                    .decrypt_for::<routing::event::ClosedConversation>(id, row)
                    .map_err(internal)?;
                views.extend(view.map(|closed| (id, closed.view)));
            }
            // The state takes precedence over stored rows.
            let state = self.state.read();
            if let Some(tenant) = state.tenant(self.tenant) {
                let after = ConversationId(from.0.saturating_sub(1));
                let open = tenant
                    .conversations(Some(after))
                    .take_while(|view| view.conversation < before);
                views.extend(open.map(|view| (view.conversation, view)));
            }
            if closed.len() < max / 8 {
                *span_ms = (*span_ms * 4).min(SPAN_MAX_MS);
            }
            return Ok((from, views));
        }
    }

    /// Returns a search hit with excerpts if the caller may read the conversation and it contains all of the search
    /// words.
    fn find_match(
        &self,
        view: ConversationView,
        words: &[String],
        reach: Option<&SearchScope>,
    ) -> Result<Option<SearchHit>, EngineError> {
        let within = reach.map_or(Some(true), |reach| reach.has(&view));
        if within == Some(false) {
            return Ok(None);
        }
        let texts = view.attributes.values().filter_map(|value| match value {
            Value::Text(text) => Some(fold_for_search(text)),
            _ => None,
        });
        let addresses = view
            .features
            .external_participants
            .iter()
            .map(|one| &*one.reach.address);
        let names = view.features.tags.iter().map(String::as_str).chain(addresses);
        let known: Vec<String> = texts
            .chain(names.map(fold_for_search))
            .chain([fold_for_search(&view.customer.0)])
            .collect();
        let mut missing: Vec<bool> = words
            .iter()
            .map(|word| !known.iter().any(|text| text.contains(word)))
            .collect();
        // Each excerpt with the number of words that it matches, oldest first.
        let mut hits: Vec<(usize, Excerpt)> = Vec::new();
        let mut had = None;
        let mut after = 0;
        loop {
            let keys = [after + 1, u64::MAX].map(|seq| entry_key(self.tenant, view.conversation, seq));
            let rows = self
                .rows
                .scan(self.shard, ENTRIES, &keys[0], &keys[1], ENTRIES_PAGE_MAX);
            let rows = rows.map_err(internal)?;
            let mut page = Vec::new();
            let transcripts = Transcripts {
                rows: self.rows,
                decryptor: self.decryptor,
                shard: self.shard,
                tenant: self.tenant,
            };
            for (key, row) in &rows {
                page.extend(transcripts.decode(view.conversation, key, row)?);
            }
            had = last_assignee(&page).or(had);
            for entry in &page {
                let Some(text) = message_text(entry) else { continue };
                let fold_for_search = fold_for_search(text);
                let mut found = None;
                let mut count = 0;
                for (word, missing) in words.iter().zip(&mut missing) {
                    if fold_for_search.contains(word) {
                        *missing = false;
                        count += 1;
                        found = found.or(Some(word));
                    }
                }
                let is_shown = words.is_empty() && matches!(entry.kind, EntryKind::Rated { .. });
                if found.is_some() || is_shown {
                    let text = excerpt(text, found.map_or("", String::as_str));
                    let (seq, at_ms) = (entry.seq, entry.at_ms);
                    hits.push((count, Excerpt { seq, at_ms, text }));
                }
            }
            match page.last().filter(|_| rows.len() == ENTRIES_PAGE_MAX) {
                Some(last) => after = last.seq,
                None => break,
            }
        }
        let is_theirs =
            within.unwrap_or_else(|| reach.is_some_and(|reach| reach.agent.is_some() && had == Some(reach.agent)));
        if missing.contains(&true) || !is_theirs {
            return Ok(None);
        }
        hits.sort_by_key(|(count, hit)| (std::cmp::Reverse(*count), std::cmp::Reverse(hit.seq)));
        let excerpts = hits.into_iter().take(SEARCH_EXCERPTS_MAX).map(|(_, hit)| hit).collect();
        Ok(Some(SearchHit { view, excerpts }))
    }
}

fn id_of(key: &[u8]) -> ConversationId {
    ConversationId(key.last_chunk().copied().map_or(0, u128::from_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ignores_case_and_character_width() {
        for (text, search) in [
            ("My PARCEL is late", "parcel"),
            ("ｶﾞｿﾘﾝ が ない", "ガソリン"),
            ("ＡＢＣ－１２", "abc"),
            ("Straße Σίσυφος", "σίσυφος"),
        ] {
            let words = search_terms(search);
            assert!(words.iter().all(|word| fold_for_search(text).contains(word)), "{text}");
        }
    }

    #[test]
    fn excerpt_surrounds_the_match() {
        assert_eq!(excerpt("Where is my Parcel?", "parcel"), "Where is my Parcel?");
        let long = format!("{}ｶﾞｿﾘﾝ{}", "あ".repeat(500), "い".repeat(500));
        let found = excerpt(&long, "ガソリン");
        assert!(
            found.starts_with("…あ") && found.ends_with("い…") && found.contains("ｶﾞｿﾘﾝ"),
            "{found}"
        );
        assert!(found.chars().count() <= EXCERPT.1 + 2);
    }
}
