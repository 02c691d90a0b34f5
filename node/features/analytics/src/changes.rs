//! Finds the partitions that changed since a cursor.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::time::{Duration, Instant};

use engine::feed::Feed;
use engine::query::{self, DayChanges, DayList};
use engine::store::report_rows::DAY_MS;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::export::Exporter;
use crate::table::{AnalyticsTable, SCHEMA_VERSION, format_day};

/// How long one request reads the event feed.
const SCAN_TIME: Duration = Duration::from_secs(10);

/// The partitions of a tenant's analytics export.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AnalyticsChanges {
    /// The version of the files' schema.
    pub schema_version: u32,
    /// Every table and day that has data. Delete your copies of all others.
    pub partitions: Vec<AnalyticsPartition>,
    /// The value to pass as `cursor` in the next request.
    pub cursor: String,
    /// Whether more changes are waiting. If so, repeat the request with the new cursor before you download files.
    pub more: bool,
}

/// One UTC day of a table.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AnalyticsPartition {
    /// The name of the table.
    pub table: AnalyticsTable,
    /// The UTC day, as `YYYY-MM-DD`.
    pub day: String,
    /// Whether the partition may have changed since the cursor.
    pub changed: bool,
}

/// What an export has seen. The feed covers conversations and presence, the log index covers KPIs, and the rest covers
/// retention.
#[derive(Default)]
struct Cursor {
    /// `None` if the cursor belongs to another cluster.
    event: Option<u64>,
    index: u64,
    expired_before_ms: BTreeMap<u32, u64>,
    kept: BTreeMap<u32, u64>,
}

fn format_pairs<K: Display, V: Display>(pairs: &BTreeMap<K, V>) -> String {
    let pairs: Vec<String> = pairs.iter().map(|(key, value)| format!("{key}-{value}")).collect();
    pairs.join("_")
}

fn parse_pairs<K: FromStr + Ord, V: FromStr>(text: &str) -> Option<BTreeMap<K, V>> {
    let parse = |pair: &str| {
        let (key, value) = pair.split_once('-')?;
        Some((key.parse::<K>().ok()?, value.parse::<V>().ok()?))
    };
    text.split_terminator('_').map(parse).collect()
}

impl Cursor {
    fn parse(text: &str, feed: &Feed) -> Option<Self> {
        let [event, index, expired, kept] = <[&str; 4]>::try_from(text.split('.').collect::<Vec<_>>()).ok()?;
        Some(Self {
            event: feed.number(event).ok()?,
            index: index.parse().ok()?,
            expired_before_ms: parse_pairs(expired)?,
            kept: parse_pairs(kept)?,
        })
    }

    /// Returns whether retention has erased conversations of a day since this cursor.
    fn has_expired(&self, day: u32, now: &DayList) -> bool {
        let has_advanced = now.expired_before_ms.iter().any(|(rule, &before_ms)| {
            let earlier_ms = self.expired_before_ms.get(rule).copied().unwrap_or(0);
            earlier_ms < before_ms && (earlier_ms / DAY_MS..=before_ms / DAY_MS).contains(&u64::from(day))
        });
        has_advanced || self.kept.get(&day) != now.kept.get(&day)
    }
}

/// Lists the partitions. All count as changed if there is no cursor, or if it is too old or from another cluster.
pub(crate) async fn changes(exporter: &Exporter, cursor: Option<&str>) -> Result<AnalyticsChanges, Problem> {
    let feed = exporter.state.backend.feed(exporter.tenant);
    let invalid = || Problem::bad_request("bad_cursor", "`cursor` must come from an earlier response");
    let seen = match cursor {
        Some(text) => Cursor::parse(text, &feed).ok_or_else(invalid)?,
        None => Cursor::default(),
    };
    let days = exporter
        .query(query::StoredDays {
            since_index: seen.index,
        })
        .await?;
    let (first, last) = days.feed;
    let resumed = seen
        .event
        .filter(|event| (first.saturating_sub(1)..=last).contains(event));
    let (mut found, mut after, began) = (DayChanges::default(), resumed.unwrap_or(last), Instant::now());
    let mut more = false;
    while after < last && !more {
        let page = exporter.query(query::ChangedDays { after, last }).await?;
        // The newest events are not stored yet. The next request covers them.
        if page.last == after {
            break;
        }
        after = page.last;
        found.conversations.extend(page.conversations);
        found.transcripts.extend(page.transcripts);
        found.presence.extend(page.presence);
        more = after < last && began.elapsed() >= SCAN_TIME;
    }

    let mut partitions = Vec::new();
    let mut add = |table: AnalyticsTable, day: u32, changed: bool| {
        let (day, changed) = (format_day(day), changed || resumed.is_none());
        partitions.push(AnalyticsPartition { table, day, changed });
    };
    for &day in &days.conversations {
        let has_expired = seen.has_expired(day, &days);
        let changed = has_expired || found.conversations.contains(&day);
        add(AnalyticsTable::Conversations, day, changed);
        add(AnalyticsTable::HandlingSegments, day, changed);
        add(
            AnalyticsTable::Messages,
            day,
            has_expired || found.transcripts.contains(&day),
        );
    }
    for &day in &days.presence {
        add(AnalyticsTable::Presence, day, found.presence.contains(&day));
    }
    for (&day, &changed) in &days.reports {
        add(AnalyticsTable::QueueIntervals, day, changed);
        add(AnalyticsTable::AgentIntervals, day, changed);
    }
    let (expired, kept) = (format_pairs(&days.expired_before_ms), format_pairs(&days.kept));
    Ok(AnalyticsChanges {
        schema_version: SCHEMA_VERSION,
        partitions,
        cursor: format!("{}.{}.{expired}.{kept}", feed.cursor(after), days.index),
        more,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_changes_the_days_that_it_passed_or_released() {
        let seen = Cursor {
            expired_before_ms: parse_pairs(&format_pairs(&BTreeMap::from([(7, 10 * DAY_MS + 5)]))).unwrap(),
            kept: BTreeMap::from([(2, 1), (3, 1)]),
            ..Cursor::default()
        };
        let now = DayList {
            expired_before_ms: BTreeMap::from([(7, 11 * DAY_MS + 5)]),
            kept: BTreeMap::from([(3, 1)]),
            ..DayList::default()
        };
        let changed: Vec<u32> = (0..20).filter(|day| seen.has_expired(*day, &now)).collect();
        assert_eq!(changed, [2, 10, 11]);
    }
}
