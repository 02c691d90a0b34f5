//! Chooses and names the rows of a report by customer or company. A period can have any number of them, so only the
//! largest are read from the contacts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashMap;
use routing::ids::CustomerId;
use routing::platform::keys::CustomerNumber;
use runtime::error::EngineError;

use crate::measures::Measurement;
use crate::query::{Replica, internal};

/// The most customers or companies in a report.
const RANKED_MAX: usize = 100;

type Rows = BTreeMap<String, Vec<Measurement>>;

/// Returns the keys with the highest counts. Ties are broken by the key, so that every node chooses the same ones.
fn largest<Key: Ord>(counts: impl IntoIterator<Item = (Key, u64)>) -> Vec<Key> {
    let mut ranked = Vec::from_iter(counts.into_iter().map(|(key, count)| (Reverse(count), key)));
    ranked.sort_unstable();
    ranked.into_iter().take(RANKED_MAX).map(|(_, key)| key).collect()
}

/// Returns the primary IDs of contacts by the hashes of all their IDs. A merge does not index all conversations again,
/// so the facts can have any of them.
pub(super) fn by_hash(replica: &Replica<'_>, ids: &[CustomerId]) -> Result<HashMap<u64, String>, EngineError> {
    replica.wait_for_applied_rows()?;
    let (contacts, mut all) = (replica.contacts(), HashMap::default());
    for id in ids {
        if let Some(profile) = contacts.profile(id).map_err(internal)? {
            let hashes = profile.ids().map(|id| (contacts.number(id).0 >> 64) as u64);
            all.extend(hashes.map(|hash| (hash, profile.customer.0.clone())));
        }
    }
    Ok(all)
}

/// Works like [`by_hash`], for the contacts with the most conversations. `counts` has their numbers by hash.
pub(super) fn top_customers(
    replica: &Replica<'_>,
    counts: HashMap<u64, u64>,
) -> Result<HashMap<u64, String>, EngineError> {
    replica.wait_for_applied_rows()?;
    let (contacts, mut ids) = (replica.contacts(), Vec::new());
    for hash in largest(counts) {
        let first = u128::from(hash) << 64;
        let found = contacts.first_between(CustomerNumber(first), CustomerNumber(first | u128::from(u64::MAX)));
        ids.extend(found.map_err(internal)?);
    }
    by_hash(replica, &ids)
}

/// Keeps the rows with the most conversations in their first column, and the row of those without a key.
pub(super) fn keep_largest(rows: &mut Rows) {
    let named = rows.iter().filter(|(key, _)| !key.is_empty());
    let counts = named.map(|(key, row)| (key.clone(), row.first().map_or(0, |cell| cell.conversations)));
    let kept = BTreeSet::from_iter(largest(counts));
    rows.retain(|key, _| key.is_empty() || kept.contains(key));
}

/// Returns the name, or else an address, of each row's contact or company.
pub(super) fn names(replica: &Replica<'_>, rows: &Rows) -> Result<BTreeMap<String, String>, EngineError> {
    let (contacts, mut names) = (replica.contacts(), BTreeMap::new());
    for key in rows.keys().filter(|key| !key.is_empty()) {
        if let Some(profile) = contacts.profile(&CustomerId(key.clone())).map_err(internal)? {
            let address = profile.addresses.keys().next().map(|(_, address)| address.as_str());
            names.extend(profile.name().or(address).map(|name| (key.clone(), name.to_owned())));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_rows_and_the_remainder_are_kept() {
        let row = |conversations| {
            let value = None;
            vec![Measurement { value, conversations }]
        };
        let mut rows = Rows::from_iter((1..=102).map(|count| (format!("{count:03}"), row(count))));
        rows.insert(String::new(), row(0));
        keep_largest(&mut rows);
        assert_eq!(rows.len(), 101);
        assert_eq!(Vec::from_iter(rows.keys().take(2)), ["", "003"]);
    }
}
