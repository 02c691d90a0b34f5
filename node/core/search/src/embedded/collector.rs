//! Collects one page of hits.
//!
//! Zones are visited in the order of their best key, until none can improve the page. Unless the query asks for a
//! count, the documents of the remaining zones are not even matched.

use std::collections::BinaryHeap;
use std::ops::Range;

use routing::ids::CustomerId;
use tantivy::error::DataCorruption;
use tantivy::query::{EnableScoring, Scorer, Weight};
use tantivy::schema::Value;
use tantivy::{DocAddress, DocId, Searcher, SegmentReader, TantivyDocument};

use super::schema::{FACTS, Fields, ID_HIGH, ID_LOW};
use super::zones::{KeyPrefix, Zone, ZoneCache};
use crate::plan::{Condition, Hit, Hits, Plan};
use crate::query::Direction;
use crate::record::Kind;

/// The number of a segment's zones that are matched first, and the factor by which it grows. A scorer only moves
/// forward, so each round needs a new one.
const FIRST_ROUND_ZONES: usize = 2;
const ROUND_GROWTH: usize = 16;

/// A zone's best key and its documents.
type RankedZone = (KeyPrefix, Range<DocId>);

/// The best hits so far. The bits of keys are inverted for a descending sort, so the smallest always come first.
struct TopHits {
    /// The sort value, ID, segment ordinal and document of each hit.
    heap: BinaryHeap<(u64, u128, u32, DocId)>,
    limit: usize,
    after: Option<(u64, u128)>,
    value_mask: u64,
    id_mask: u128,
}

impl TopHits {
    fn new(plan: &Plan) -> Self {
        let (value_mask, id_mask) = match plan.direction {
            Direction::Ascending => (0, 0),
            Direction::Descending => (u64::MAX, u128::MAX),
        };
        Self {
            heap: BinaryHeap::new(),
            limit: plan.fetch_limit(),
            after: plan.after.map(|(value, id)| (value ^ value_mask, id ^ id_mask)),
            value_mask,
            id_mask,
        }
    }

    /// Returns whether a key with this prefix can still enter the page.
    fn admits(&self, prefix: KeyPrefix) -> bool {
        self.heap.len() < self.limit
            || self
                .heap
                .peek()
                .is_some_and(|last| prefix <= (last.0, (last.1 >> 64) as u64))
    }

    /// Returns the zones that reach beyond the cursor, best first.
    fn rank(&self, zones: &[Zone]) -> Vec<RankedZone> {
        let mut ranked = Vec::new();
        for zone in zones {
            let [one, other] = [zone.min, zone.max].map(|(value, id)| (value ^ self.value_mask, id ^ self.value_mask));
            if self
                .after
                .is_none_or(|(value, id)| one.max(other) >= (value, (id >> 64) as u64))
            {
                ranked.push((one.min(other), zone.docs.clone()));
            }
        }
        ranked.sort_unstable_by_key(|(best, _)| *best);
        ranked
    }

    /// Adds the best of `docs`, which are in ascending order. `value_of` returns a document's sort value.
    fn add(
        &mut self,
        (ordinal, segment): (u32, &SegmentReader),
        zones: &[RankedZone],
        docs: &[DocId],
        mut value_of: impl FnMut(DocId) -> u64,
    ) -> tantivy::Result<()> {
        let id_high = segment.fast_fields().u64(ID_HIGH)?.first_or_default_col(0);
        let id_low = segment.fast_fields().u64(ID_LOW)?.first_or_default_col(0);
        for (best, range) in zones {
            if !self.admits(*best) {
                break;
            }
            let [start, end] = [range.start, range.end].map(|bound| docs.partition_point(|doc| *doc < bound));
            let mut values: Vec<_> = docs[start..end]
                .iter()
                .map(|&doc| (value_of(doc) ^ self.value_mask, doc))
                .collect();
            // Later documents tend to have larger keys. In the wrong order, each one would displace an earlier hit.
            if self.value_mask != 0 {
                values.reverse();
            }
            for (value, doc) in values {
                let high = id_high.get_val(doc);
                if !self.admits((value, high ^ self.value_mask)) {
                    continue;
                }
                let id = ((u128::from(high) << 64) | u128::from(id_low.get_val(doc))) ^ self.id_mask;
                if self.after.is_none_or(|after| (value, id) > after) {
                    self.heap.push((value, id, ordinal, doc));
                    if self.heap.len() > self.limit {
                        self.heap.pop();
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the live documents that match, in ascending order: those in `zones`, or all if it is `None`.
fn matching(weight: &dyn Weight, segment: &SegmentReader, zones: Option<&[RankedZone]>) -> tantivy::Result<Vec<DocId>> {
    let mut docs = Vec::new();
    if let Some(zones) = zones {
        let mut ranges: Vec<_> = zones.iter().map(|(_, range)| range).collect();
        ranges.sort_unstable_by_key(|range| range.start);
        let mut scorer = weight.scorer(segment, 1.0)?;
        for range in ranges {
            if scorer.doc() < range.start {
                scorer.seek(range.start);
            }
            while scorer.doc() < range.end {
                docs.push(scorer.doc());
                scorer.advance();
            }
        }
    } else {
        weight.for_each_no_score(segment, &mut |block: &[DocId]| docs.extend_from_slice(block))?;
    }
    docs.retain(|doc| !segment.is_deleted(*doc));
    Ok(docs)
}

pub(super) fn collect(searcher: &Searcher, fields: &Fields, cache: &ZoneCache, plan: &Plan) -> tantivy::Result<Hits> {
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

    let mut top = TopHits::new(plan);
    let mut segments = Vec::new();
    for (ordinal, segment) in (0_u32..).zip(searcher.segment_readers()) {
        let zones = match plan.column {
            _ if top.limit == 0 => Vec::new(),
            Some(column) => top.rank(&cache.get(searcher, fields, segment, (plan.kind, column))?),
            None => vec![((0, 0), 0..segment.max_doc())],
        };
        segments.push((ordinal, segment, zones));
    }
    segments.sort_by_key(|(.., zones)| zones.first().map(|(best, _)| *best));

    let mut total = 0_u64;
    for (ordinal, segment, zones) in segments {
        if !zones.first().is_some_and(|(best, _)| top.admits(*best)) {
            if plan.count {
                total += u64::from(weight.count(segment)?);
            }
            continue;
        }
        let values = match plan.column {
            Some(column) => Some(segment.fast_fields().u64(column.name())?.first_or_default_col(0)),
            None => None,
        };
        let mut scorers = Vec::new();
        for (boost, points) in &boosts {
            scorers.push((boost.scorer(segment, 1.0)?, *points));
        }
        let mut value_of = |doc| match &values {
            Some(values) => values.get_val(doc),
            None => relevance(&mut scorers, doc),
        };
        let (mut rest, mut size) = (
            zones.as_slice(),
            if plan.count { zones.len() } else { FIRST_ROUND_ZONES },
        );
        while !rest.is_empty() {
            let (round, later) = rest.split_at(size.min(rest.len()));
            let docs = matching(&*weight, segment, (!plan.count).then_some(round))?;
            total += docs.len() as u64;
            top.add((ordinal, segment), round, &docs, &mut value_of)?;
            rest = &later[..later.partition_point(|(best, _)| top.admits(*best))];
            size *= ROUND_GROWTH;
        }
    }

    let mut hits = Vec::new();
    for (value, id, ordinal, doc) in top.heap.into_sorted_vec() {
        let customer = match plan.kind {
            Kind::Conversation => None,
            Kind::Contact => {
                let stored: TantivyDocument = searcher.doc(DocAddress::new(ordinal, doc))?;
                let customer = stored.get_first(fields.customer);
                customer.and_then(|value| value.as_str().map(|id| CustomerId(id.to_owned())))
            }
        };
        hits.push(Hit {
            value: value ^ top.value_mask,
            id: id ^ top.id_mask,
            customer,
        });
    }
    Ok(Hits { hits, total })
}

/// Calls `visit` with the facts of each matching document.
pub(super) fn scan_facts(
    searcher: &Searcher,
    fields: &Fields,
    condition: &Condition,
    visit: &dyn Fn(&[u8]),
) -> tantivy::Result<()> {
    let weight = fields
        .query(condition)
        .weight(EnableScoring::disabled_from_searcher(searcher))?;
    for segment in searcher.segment_readers() {
        let Some(column) = segment.fast_fields().bytes(FACTS)? else {
            continue;
        };
        let docs = matching(&*weight, segment, None)?;
        let mut ordinals: Vec<u64> = docs.into_iter().filter_map(|doc| column.ords().first(doc)).collect();
        // In this order, each block of the column's dictionary is decoded once.
        ordinals.sort_unstable();
        if !column.dictionary().sorted_ords_to_term_cb(&ordinals, visit)? {
            return Err(DataCorruption::comment_only("the facts of a document are missing").into());
        }
    }
    Ok(())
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
