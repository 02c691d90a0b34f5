//! Checks that conversations were assigned in first-in, first-out order, using the timestamps that the cluster
//! recorded.

/// Statistics on conversations that were assigned out of arrival order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub(super) struct Overtaken {
    /// The number of conversations that were assigned after a newer one.
    pub all: u64,
    /// The number of conversations that were still waiting more than the tolerated time after a newer one was assigned.
    pub too_long: u64,
    /// The longest time that a conversation kept waiting after a newer one was assigned, in milliseconds.
    pub most_ms: u64,
}

/// Counts the conversations that were assigned after a newer one, given `(started, assigned)` timestamps in
/// milliseconds.
///
/// A delay of up to `tolerated_ms` is not a fault. Conversations that were started or assigned in the same millisecond
/// may be in any order.
pub(super) fn overtaken(times: &[(u64, u64)], tolerated_ms: u64) -> Overtaken {
    let mut newest_first = times.to_vec();
    newest_first.sort_unstable_by(|a, b| b.cmp(a));
    let mut found = Overtaken::default();
    // The earliest assignment among the conversations that started after the current ones.
    let mut earliest = u64::MAX;
    for same in newest_first.chunk_by(|a, b| a.0 == b.0) {
        for (_, assigned) in same {
            let late_ms = assigned.saturating_sub(earliest);
            found.all += u64::from(late_ms > 0);
            found.too_long += u64::from(late_ms > tolerated_ms);
            found.most_ms = found.most_ms.max(late_ms);
        }
        earliest = same.iter().map(|(_, assigned)| *assigned).fold(earliest, u64::min);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(all: u64, too_long: u64, most_ms: u64) -> Overtaken {
        Overtaken { all, too_long, most_ms }
    }

    #[test]
    fn out_of_order_assignments_are_counted() {
        assert_eq!(overtaken(&[], 0), found(0, 0, 0));
        assert_eq!(overtaken(&[(1, 10), (2, 10), (3, 11), (3, 12)], 0), found(0, 0, 0));
        assert_eq!(
            overtaken(&[(2, 10), (1, 10)], 0),
            found(0, 0, 0),
            "equal assignment times"
        );
        assert_eq!(
            overtaken(&[(1, 15), (2, 10), (3, 11)], 4),
            found(1, 1, 5),
            "the oldest conversation was assigned last"
        );
        assert_eq!(overtaken(&[(1, 12), (2, 13), (3, 11)], 1), found(2, 1, 2));
    }
}
