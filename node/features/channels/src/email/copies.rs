//! The grants of the people who get copies of the replies in an email thread.
//!
//! A grant begins with the email in which staff add a recipient, and begins again with each verified email in which the
//! customer copies them. An email that staff compose renews the grants of its recipients, unless staff have set their
//! expiry time. A plain message does not, because its author does not see the recipients.

use std::collections::BTreeMap;

use engine::service::grants::Expiries;
use routing::conversation::email::Mailbox;
use routing::event::Entry;
use routing::ids::Millis;
use routing::platform::grants::{GRANT_LIFETIME_MS, Grantee};
use sha2::{Digest, Sha256};
use text::email::canonical;

use super::addresses::AddressSet;

/// The latest grant of each [`canonical`] address in a thread, with its expiry time in Unix milliseconds.
#[derive(Default)]
pub(super) struct CopyGrants(BTreeMap<String, (Grantee, Millis)>);

impl CopyGrants {
    /// Starts a grant at `entry`. `changed` has the expiry times that staff have set.
    pub(super) fn begin(&mut self, mailbox: &Mailbox, entry: &Entry, changed: &Expiries) {
        let address = canonical(&mailbox.address);
        let hash = Sha256::digest(address.as_bytes());
        let grantee = Grantee::Copy(entry.seq, hash.first_chunk().copied().map_or(0, u32::from_be_bytes));
        let default_ms = entry.at_ms.saturating_add(GRANT_LIFETIME_MS);
        let expires_at_ms = changed.get(&grantee).copied().unwrap_or(default_ms);
        self.0.insert(address, (grantee, expires_at_ms));
    }

    /// Extends a recipient's grant to one lifetime after `entry`, unless `changed` has its expiry time.
    pub(super) fn renew(&mut self, mailbox: &Mailbox, entry: &Entry, changed: &Expiries) {
        if let Some((grantee, expires_at_ms)) = self.0.get_mut(&canonical(&mailbox.address))
            && !changed.contains_key(&*grantee)
        {
            *expires_at_ms = entry.at_ms.saturating_add(GRANT_LIFETIME_MS);
        }
    }

    /// Returns the grant of a recipient. The customer has none.
    pub(super) fn of(&self, mailbox: &Mailbox) -> Option<(Grantee, Millis)> {
        self.0.get(&canonical(&mailbox.address)).copied()
    }

    /// Returns the addresses whose latest grant ended before `at_ms`, at a time that staff have set.
    pub(super) fn revoked(&self, changed: &Expiries, at_ms: Millis) -> AddressSet {
        let mut revoked = AddressSet::default();
        for (address, (grantee, end_ms)) in &self.0 {
            if *end_ms < at_ms && changed.contains_key(grantee) {
                revoked.insert(address);
            }
        }
        revoked
    }

    /// Removes and returns the recipients whose grant ended before `at_ms`.
    pub(super) fn take_expired(&self, recipients: &mut Vec<Mailbox>, at_ms: Millis) -> Vec<Mailbox> {
        let has_expired = |mailbox: &Mailbox| self.of(mailbox).is_some_and(|(_, end_ms)| end_ms < at_ms);
        let (expired, kept): (Vec<_>, Vec<_>) = std::mem::take(recipients).into_iter().partition(has_expired);
        *recipients = kept;
        expired
    }
}
