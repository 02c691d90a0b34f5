//! Limits automatic replies to email, so that an exchange with another automatic responder ends even if that responder
//! does not mark its email (RFC 3834, section 2).

use std::collections::BTreeMap;

use crate::command::Author;
use crate::ids::Millis;
use crate::limits;
use crate::state::Tenant;
use crate::state::draft::Draft;
use crate::state::rows::email_tables::{ReplyCount, insert_bounded};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Hashes an address without its plus tag, which other help desks change with every ticket.
fn key(d: &Draft<'_>, scope: &str, address: &str) -> u64 {
    let (local, domain) = address.rsplit_once('@').unwrap_or((address, ""));
    let name = local.split_once('+').map_or(local, |(name, _)| name);
    d.base().keys().hash(scope, &format!("{name}@{domain}"))
}

/// Returns the key that counts the replies which email from `address` triggers.
pub(super) fn sender_key(d: &Draft<'_>, address: &str) -> u64 {
    key(d, "sender", address)
}

/// Counts an automatic email to `recipient`, or returns `false` if it would exceed a limit. `sender` is the
/// [`sender_key`] of the email that it answers.
pub(super) fn try_acquire(d: &mut Draft<'_>, sender: u64, recipient: &str, author: &Author) -> bool {
    let (scope, limit) = match author {
        Author::System => ("acknowledgment", limits::ACKNOWLEDGMENTS_PER_DAY_MAX),
        _ => ("bot", limits::BOT_EMAILS_PER_DAY_MAX),
    };
    let next = |key: u64, limit: u16, window_ms: u64| {
        let count = incremented(d, key, window_ms);
        (count.sent <= limit).then_some((key, count))
    };
    let by_recipient = next(key(d, scope, recipient), limit, DAY_MS);
    let by_sender = next(sender, limits::AUTOMATIC_EMAILS_PER_SENDER_MAX, HOUR_MS);
    let (Some(by_recipient), Some(by_sender)) = (by_recipient, by_sender) else {
        return false;
    };
    d.changes.reply_counts.extend([by_recipient, by_sender]);
    true
}

/// Counts an occurrence for `address`, and returns the total in its current 24-hour window.
pub(super) fn count_today(d: &mut Draft<'_>, scope: &str, address: &str) -> u16 {
    let key = key(d, scope, address);
    let count = incremented(d, key, DAY_MS);
    d.changes.reply_counts.insert(key, count);
    count.sent
}

fn incremented(d: &Draft<'_>, key: u64, window_ms: u64) -> ReplyCount {
    let stored = d.stored().reply_counts.get(&key).map(|count| &**count);
    let current = d
        .changes
        .reply_counts
        .get(&key)
        .or(stored)
        .filter(|count| d.at_ms < count.expires_ms);
    ReplyCount {
        sent: current.map_or(1, |count| count.sent.saturating_add(1)),
        expires_ms: current.map_or(d.at_ms.saturating_add(window_ms), |count| count.expires_ms),
    }
}

impl Tenant {
    pub(crate) fn commit_reply_counts(&mut self, counts: BTreeMap<u64, ReplyCount>, at_ms: Millis) {
        let table = &mut self.stored.reply_counts;
        for (key, count) in counts {
            insert_bounded(table, key, count, limits::EMAIL_ROWS_MAX, at_ms, |row| row.expires_ms);
        }
    }
}
