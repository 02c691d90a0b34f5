//! Collects one page of hits.

use std::collections::BinaryHeap;

use routing::ids::CustomerId;
use tantivy::query::{EnableScoring, Scorer};
use tantivy::schema::Value;
use tantivy::{DocAddress, DocId, Searcher, TantivyDocument};

use super::schema::{Fields, ID_HIGH, ID_LOW};
use crate::plan::{Condition, Hit, Hits, Plan};
use crate::query::Direction;
use crate::record::Kind;

pub(super) fn collect(searcher: &Searcher, fields: &Fields, plan: &Plan) -> tantivy::Result<Hits> {
    let prepare = |condition: &Condition| {
        fields
            .query(condition)
            .weight(EnableScoring::disabled_from_searcher(searcher))
    };
    let weight = prepare(&plan.condition)?;
    let mut boosts = Vec::new();
    for (condition, points) in &plan.boosts {
        boosts.push((prepare(condition)?, *points));
    }

    // Inverting the bits reverses the order, so the smallest keys come first in both directions.
    let (value_mask, id_mask) = match plan.direction {
        Direction::Ascending => (0, 0),
        Direction::Descending => (u64::MAX, u128::MAX),
    };
    let after = plan.after.map(|(value, id)| (value ^ value_mask, id ^ id_mask));

    // The most promising segments come first, so that a list of recent conversations skips the older segments.
    let mut segments = Vec::new();
    for (ordinal, segment) in (0_u32..).zip(searcher.segment_readers()) {
        let values = match plan.column {
            Some(column) => Some(segment.fast_fields().u64(column.name())?.first_or_default_col(0)),
            None => None,
        };
        let smallest = values.as_ref().map_or(0, |values| {
            (values.min_value() ^ value_mask).min(values.max_value() ^ value_mask)
        });
        segments.push((smallest, ordinal, segment, values));
    }
    segments.sort_by_key(|(smallest, ..)| *smallest);

    let limit = plan.fetch_limit();
    let mut best: BinaryHeap<(u64, u128, u32, DocId)> = BinaryHeap::with_capacity(limit + 1);
    let mut total = 0_u64;
    for (smallest, ordinal, segment, values) in segments {
        if best.len() == limit && best.peek().is_some_and(|last| last.0 < smallest) {
            if plan.count {
                total += u64::from(weight.count(segment)?);
            }
            continue;
        }
        let id_high = segment.fast_fields().u64(ID_HIGH)?.first_or_default_col(0);
        let id_low = segment.fast_fields().u64(ID_LOW)?.first_or_default_col(0);
        let mut scorers = Vec::new();
        for (boost, points) in &boosts {
            scorers.push((boost.scorer(segment, 1.0)?, *points));
        }
        weight.for_each_no_score(segment, &mut |docs: &[DocId]| {
            for &doc in docs.iter().filter(|&&doc| !segment.is_deleted(doc)) {
                total += 1;
                let value = match &values {
                    Some(values) => values.get_val(doc),
                    None => relevance(&mut scorers, doc),
                };
                let value = value ^ value_mask;
                if best.len() == limit && best.peek().is_some_and(|last| last.0 < value) {
                    continue;
                }
                let id = ((u128::from(id_high.get_val(doc)) << 64) | u128::from(id_low.get_val(doc))) ^ id_mask;
                if after.is_none_or(|after| (value, id) > after) {
                    best.push((value, id, ordinal, doc));
                    if best.len() > limit {
                        best.pop();
                    }
                }
            }
        })?;
    }

    let mut hits = Vec::new();
    for (value, id, ordinal, doc) in best.into_sorted_vec() {
        let customer = match plan.kind {
            Kind::Conversation => None,
            Kind::Contact => {
                let stored: TantivyDocument = searcher.doc(DocAddress::new(ordinal, doc))?;
                let customer = stored.get_first(fields.customer);
                customer.and_then(|value| value.as_str().map(|id| CustomerId(id.to_owned())))
            }
        };
        hits.push(Hit {
            value: value ^ value_mask,
            id: id ^ id_mask,
            customer,
        });
    }
    Ok(Hits { hits, total })
}

/// Adds up the points of the scorers that match a document. Documents must be passed in ascending order.
fn relevance(scorers: &mut [(Box<dyn Scorer>, u64)], doc: DocId) -> u64 {
    let mut sum = 0;
    for (scorer, points) in scorers {
        if scorer.doc() < doc {
            scorer.seek(doc);
        }
        if scorer.doc() == doc {
            sum += *points;
        }
    }
    sum
}
