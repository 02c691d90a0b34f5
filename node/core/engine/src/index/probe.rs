//! Finds the deferred conversations that must be indexed before a query can be answered.

use std::sync::atomic::{AtomicBool, Ordering};

use routing::ids::ConversationId;
use runtime::error::EngineError;
use search::text::ClauseMatcher;
use search::{Filter, Query};

use super::memory::{CHUNK, matches, named_conversations};
use super::pending::Pending;
use super::properties::is_of_entries;
use crate::query::Replica;

/// A request that the index answer one query as if everything up to a feed position were indexed.
///
/// An outdated document matters only if it matches the query, or its replacement would.
pub(super) struct Probe {
    pub feed: u64,
    /// The query's filter without `of_entries`.
    filter: Filter,
    /// The properties of entries that the query requires, as (name, value). Like its text, only tokens can rule them out.
    of_entries: Vec<(String, String)>,
    /// Each clause of the text, with its alternative, which may only name contacts and numbers. `None` if the text has
    /// no words, and so matches nothing.
    clauses: Option<Vec<(ClauseMatcher, Option<Filter>)>>,
    is_met: AtomicBool,
}

impl Probe {
    pub(super) fn new(feed: u64, query: &Query) -> Self {
        let clauses = query.text.clauses().iter().enumerate();
        let clauses = clauses.map(|(place, clause)| (clause.into(), query.alternatives.get(place).cloned()));
        let clauses: Vec<_> = clauses.collect();
        let (mut filter, mut of_entries) = (query.filter.clone(), Vec::new());
        if let Filter::And(all) = &mut filter {
            all.retain(|part| match part {
                Filter::Property { name, value } if is_of_entries(name) => {
                    of_entries.push((name.clone(), value.clone()));
                    false
                }
                _ => true,
            });
        }
        Self {
            feed,
            filter,
            of_entries,
            clauses: (query.text.is_empty() || !clauses.is_empty()).then_some(clauses),
            is_met: AtomicBool::new(false),
        }
    }

    /// Returns a probe that matches nothing, so the next step that has read the feed up to `feed` meets it.
    pub(super) fn next_step(feed: u64) -> Self {
        Self {
            feed,
            filter: Filter::default(),
            of_entries: Vec::new(),
            clauses: None,
            is_met: AtomicBool::new(false),
        }
    }

    pub(super) fn is_met(&self) -> bool {
        self.is_met.load(Ordering::Acquire)
    }

    /// Records that the documents of [`Self::outdated`] are written.
    pub(super) fn set_met(&self) {
        self.is_met.store(true, Ordering::Release);
    }

    /// Returns the conversations whose changes can affect the result, except for those that cannot be read.
    pub(super) fn outdated(
        &self,
        replica: &Replica<'_>,
        pending: &Pending,
    ) -> Result<Vec<ConversationId>, EngineError> {
        let Some(clauses) = &self.clauses else {
            return Ok(Vec::new());
        };
        let named: Vec<_> = replica.with_tenant(|tenant| {
            let alternatives = clauses.iter().map(|(_, alternative)| alternative.as_ref());
            let named = alternatives.map(|filter| filter.map(|filter| named_conversations(tenant, filter)));
            named.map(Option::unwrap_or_default).collect()
        })?;
        let (mut outdated, mut candidates) = (Vec::new(), Vec::new());
        for (id, dirty) in &pending.conversations {
            let has_content = || {
                dirty.tokens.as_ref().is_none_or(|tokens| {
                    let mut all = clauses.iter().zip(&named);
                    all.all(|((clause, _), named)| tokens.contains(clause) || named.contains(id))
                        && self.of_entries.iter().all(|property| tokens.has_property(property))
                })
            };
            if dirty.first > self.feed || dirty.retry_at.is_some() || !has_content() {
                continue;
            }
            let document = pending.known.get(id).and_then(|known| known.document.as_deref());
            match dirty.is_final || document.is_some_and(|view| matches(&self.filter, view)) {
                true => outdated.push(*id),
                false => candidates.push(*id),
            }
        }
        for chunk in candidates.chunks(CHUNK) {
            let views: Vec<_> =
                replica.with_tenant(|tenant| chunk.iter().map(|id| tenant.conversation(*id)).collect())?;
            let pairs = chunk.iter().zip(views);
            let matching = pairs.filter(|(_, view)| view.as_ref().is_none_or(|view| matches(&self.filter, view)));
            outdated.extend(matching.map(|(id, _)| *id));
        }
        Ok(outdated)
    }
}
