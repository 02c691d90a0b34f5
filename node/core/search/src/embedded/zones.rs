//! Zone maps: the range of sort keys in each run of consecutive documents (Moerkotte, "Small Materialized Aggregates",
//! VLDB 1998). Documents are added roughly in the order of time, so a page of the newest ones lies in a few zones.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tantivy::index::SegmentId;
use tantivy::query::EnableScoring;
use tantivy::{DocId, Searcher, SegmentReader};

use super::schema::{Fields, ID_HIGH};
use crate::plan::Condition;
use crate::record::{Column, Keyword, Kind};

/// The most documents in a zone. Tests use tiny zones, so that their few documents exercise the skipping.
const ZONE_DOCS: DocId = if cfg!(test) { 2 } else { 512 };

/// A sort value and the first half of an ID, which breaks most ties.
pub(super) type KeyPrefix = (u64, u64);

pub(super) struct Zone {
    pub docs: Range<DocId>,
    pub min: KeyPrefix,
    pub max: KeyPrefix,
}

type ZoneMap = Arc<[Zone]>;

/// The zone maps of an index, each built on first use. Segments are immutable except for deletions, which leave the
/// bounds valid.
#[derive(Default)]
pub(super) struct ZoneCache(Mutex<HashMap<(SegmentId, Kind, Column), ZoneMap>>);

impl ZoneCache {
    /// Returns the zones that hold a segment's documents of one kind.
    pub(super) fn get(
        &self,
        searcher: &Searcher,
        fields: &Fields,
        segment: &SegmentReader,
        (kind, column): (Kind, Column),
    ) -> tantivy::Result<ZoneMap> {
        let key = (segment.segment_id(), kind, column);
        if let Some(zones) = self.0.lock().get(&key) {
            return Ok(Arc::clone(zones));
        }
        let values = segment.fast_fields().u64(column.name())?.first_or_default_col(0);
        let ids = segment.fast_fields().u64(ID_HIGH)?.first_or_default_col(0);
        let of_kind = fields.query(&Condition::Keywords(vec![Keyword::Kind(kind).encode()]));
        let weight = of_kind.weight(EnableScoring::disabled_from_searcher(searcher))?;
        let mut zones: Vec<Zone> = Vec::new();
        weight.for_each_no_score(segment, &mut |docs: &[DocId]| {
            for &doc in docs {
                let prefix = (values.get_val(doc), ids.get_val(doc));
                match zones.last_mut().filter(|zone| zone.docs.contains(&doc)) {
                    Some(zone) => (zone.min, zone.max) = (zone.min.min(prefix), zone.max.max(prefix)),
                    None => zones.push(Zone {
                        docs: doc..doc + ZONE_DOCS,
                        min: prefix,
                        max: prefix,
                    }),
                }
            }
        })?;
        let zones = ZoneMap::from(zones);
        let mut cache = self.0.lock();
        cache.retain(|(id, ..), _| searcher.segment_readers().iter().any(|live| live.segment_id() == *id));
        cache.insert(key, Arc::clone(&zones));
        Ok(zones)
    }
}
