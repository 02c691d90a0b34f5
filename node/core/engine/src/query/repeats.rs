//! Finds repeat contacts in the stored marks. See [`routing::platform::repeats`].

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::Millis;
use routing::platform::keys::CustomerNumber;
use routing::platform::repeats::{self, Mark, MarkId, Resolution};
use runtime::error::EngineError;

use super::replica::{Replica, internal};
use crate::store::applied_events::EventTail;
use crate::store::tables::{MARKS, mark_id, mark_key, read_plain};

/// The number of feed items that are read at a time.
const FEED_PAGE: usize = 2_000;
/// The number of feed pages after which a scan ends.
const PAGES_MAX: usize = 50;
/// The number of customers after which a scan ends.
const CUSTOMERS_MAX: usize = 5_000;
/// The number of a customer's marks that are read at first. It is enough for most customers.
const MARKS_PAGE: usize = 8;

/// The repeat contacts that a part of the feed reveals.
#[derive(Debug)]
pub struct RepeatScan {
    /// The number of the last feed item that was examined.
    pub checked: u64,
    /// Whether the scan ended before the end of the feed.
    pub has_more: bool,
    /// The resolutions that were followed by a repeat contact and are not counted yet.
    pub repeats: Vec<(MarkId, Resolution)>,
}

impl Replica<'_> {
    /// Examines the history of each customer who made contact, or was merged, in the feed items that follow `after`.
    /// The items that `tail` lacks are read from their rows.
    ///
    /// # Errors
    /// Returns an error if the row store cannot be read.
    pub fn find_repeats(&self, tail: Option<&EventTail>, after: u64) -> Result<RepeatScan, EngineError> {
        let (last, window_ms) = self.with_tenant(|tenant| (tenant.feed().1, tenant.fcr_window_ms()))?;
        let (mut checked, mut has_more) = (after, after < last);
        let mut periods: BTreeMap<CustomerNumber, (Millis, Millis)> = BTreeMap::new();
        for _ in 0..PAGES_MAX {
            if !has_more || periods.len() >= CUSTOMERS_MAX {
                break;
            }
            let changes = self.feed_changes(tail, (checked, last), FEED_PAGE)?;
            for change in &changes {
                checked = change.number;
                let (customer, from_ms, until_ms) = match (change.contacted, change.contact, change.merge) {
                    (Some(marks), ..) => marks,
                    (_, Some(customer), Some((true, at_ms))) => (customer, at_ms.saturating_sub(window_ms), at_ms),
                    _ => continue,
                };
                let period = periods.entry(customer).or_insert((from_ms, until_ms));
                *period = (period.0.min(from_ms), period.1.max(until_ms));
            }
            has_more = !changes.is_empty() && checked < last;
        }
        // Merged customers lead to the same resolutions.
        let mut found = BTreeMap::new();
        for (customer, (from_ms, until_ms)) in periods {
            let marks = self.marks(customer, from_ms, until_ms.saturating_add(window_ms))?;
            found.extend(repeats::find(&marks, window_ms));
        }
        Ok(RepeatScan {
            checked,
            has_more,
            repeats: found.into_iter().collect(),
        })
    }

    /// Returns the marks of a customer's contact from `from_ms` to `until_ms`, preceded by the last one before that.
    fn marks(
        &self,
        number: CustomerNumber,
        from_ms: Millis,
        until_ms: Millis,
    ) -> Result<Vec<(MarkId, Mark)>, EngineError> {
        let (contacts, mut numbers) = (self.contacts(), BTreeSet::from([number]));
        if contacts.was_merged(number).map_err(internal)?
            && let Some(id) = contacts.whose(number).map_err(internal)?
            && let Some(profile) = contacts.profile(&id).map_err(internal)?
        {
            let ids = profile.others.iter().chain([&profile.customer]);
            numbers.extend(ids.map(|id| contacts.number(id)));
        }
        let mut marks = Vec::new();
        for customer in numbers {
            let key = |at_ms, index, place| {
                let id = MarkId {
                    at_ms,
                    index,
                    place,
                    customer,
                };
                mark_key(self.tenant, id)
            };
            // Keys sort newest first, and no mark has the log index 0.
            let (newest, start, oldest) = (key(until_ms, u64::MAX, u32::MAX), key(from_ms, 0, 0), key(0, 0, 0));
            let mut rows = self.scan(MARKS, &newest, &oldest, MARKS_PAGE)?;
            if rows.get(MARKS_PAGE - 1).is_some_and(|(last, _)| *last < start) {
                rows = self.scan(MARKS, &newest, &start, usize::MAX)?;
                rows.extend(self.scan(MARKS, &start, &oldest, 1)?);
            }
            for (key, row) in rows {
                let mark: Mark = read_plain(&row).map_err(internal)?;
                marks.extend(mark_id(customer, &key).map(|id| (id, mark)));
            }
        }
        marks.sort_unstable_by_key(|(id, _)| *id);
        let earlier = marks.partition_point(|(id, _)| id.at_ms < from_ms);
        Ok(marks.split_off(earlier.saturating_sub(1)))
    }
}
