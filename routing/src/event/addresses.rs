//! The addresses that a transcript entry contains.

use super::EntryKind;
use crate::conversation::features::ExternalParticipant;
use crate::payload::Author;
use crate::platform::appearances::{Appearance, addresses_in};

impl EntryKind {
    /// Returns the addresses in this entry, except for the mailbox from which the tenant sent an email. `participants`
    /// are those of the entry's conversation. Only the announcement of an external participant needs them.
    pub fn addresses<'a>(&'a self, participants: &'a [ExternalParticipant]) -> Vec<(Appearance, &'a str)> {
        match self {
            Self::Message { author, .. } | Self::File { author, .. } => match author {
                Author::ThirdParty { address } => vec![(Appearance::Author, address.as_str())],
                _ => Vec::new(),
            },
            Self::Email { email, .. } => {
                // The sender comes first.
                let others = email.mailboxes().skip(usize::from(email.composition.is_some()));
                others
                    .map(|mailbox| (Appearance::Header, mailbox.address.as_str()))
                    .collect()
            }
            Self::Undelivered { why, .. } => {
                let named = addresses_in(why).into_iter();
                named.map(|address| (Appearance::Header, address)).collect()
            }
            Self::ExternalParticipant { name, joined: true } => {
                let named = participants.iter().filter(|one| one.name == *name);
                named.map(|one| (Appearance::Author, &*one.reach.address)).collect()
            }
            _ => Vec::new(),
        }
    }
}
