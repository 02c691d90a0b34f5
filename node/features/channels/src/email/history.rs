//! The part of a transcript from which an outbound email takes its recipients, references and quotes.

use engine::AppState;
use engine::query::{self, is_full};
use routing::command::{Author, Body, Principal};
use routing::conversation::email::{Attachment, Email, RequesterReason};
use routing::conversation::outbound_email::QUOTED_MAX;
use routing::event::{Entry, EntryKind};
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;

/// How many entries are read before the one of interest.
const LOOKBACK_ENTRIES: u64 = 1_000;

/// Transcript entries in order.
pub(super) struct History(pub Vec<Entry>);

/// An email with the entry that holds its text.
#[derive(Clone, Copy)]
pub(super) struct PastEmail<'a> {
    pub entry: &'a Entry,
    pub email: &'a Email,
}

impl PastEmail<'_> {
    pub(super) fn is_from_customer(&self) -> bool {
        author(self.entry) == Some(&Author::Customer)
    }

    pub(super) fn is_composed(&self) -> bool {
        self.email
            .composition
            .as_ref()
            .is_some_and(|composition| composition.is_composed)
    }

    pub(super) fn requester_reason(&self) -> Option<RequesterReason> {
        self.email.on_behalf_of.as_ref().map(|other| other.reason)
    }

    /// Returns whether the email is a greeting, a bot's answer or an out-of-office reply.
    pub(super) fn is_automatic_reply(&self) -> bool {
        self.email.automatic.as_deref() == Some("auto-reply")
    }
}

pub(super) fn author(entry: &Entry) -> Option<&Author> {
    match &entry.kind {
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => Some(author),
        _ => None,
    }
}

pub(super) fn agent(entry: &Entry) -> Option<AgentId> {
    match author(entry)? {
        Author::Agent { agent, .. } | Author::Participant { agent } | Author::Supervisor(Principal::Agent(agent)) => {
            Some(*agent)
        }
        _ => None,
    }
}

pub(super) fn body(entry: &Entry) -> Option<&Body> {
    match &entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } => Some(body),
        _ => None,
    }
}

pub(super) fn attachment(entry: &Entry) -> Option<Attachment> {
    let EntryKind::File {
        file,
        name,
        media_type,
        bytes,
        ..
    } = &entry.kind
    else {
        return None;
    };
    Some(Attachment {
        file: *file,
        name: name.clone(),
        media_type: media_type.clone(),
        bytes: *bytes,
        content_id: None,
        inline: false,
    })
}

impl History {
    /// Reads the transcript from well before the entry `seq` to its end.
    pub(super) async fn load(
        state: &AppState,
        tenant: TenantId,
        conversation: ConversationId,
        seq: Seq,
    ) -> Result<Self, Problem> {
        let (mut entries, limit) = (Vec::<Entry>::new(), ENTRIES_PAGE_MAX);
        loop {
            let after = entries
                .last()
                .map_or(seq.saturating_sub(LOOKBACK_ENTRIES), |last| last.seq);
            let page = state
                .query(
                    tenant,
                    query::Entries {
                        conversation,
                        after,
                        limit,
                    },
                )
                .await?;
            let has_more = is_full(&page, limit);
            entries.extend(page);
            if !has_more {
                return Ok(Self(entries));
            }
        }
    }

    pub(super) fn entry(&self, seq: Seq) -> Option<&Entry> {
        self.0.get(self.0.binary_search_by_key(&seq, |entry| entry.seq).ok()?)
    }

    pub(super) fn emails(&self) -> impl Iterator<Item = PastEmail<'_>> {
        self.0.iter().filter_map(|entry| match &entry.kind {
            EntryKind::Email { of, email } => Some(PastEmail {
                entry: self.entry(*of)?,
                email,
            }),
            _ => None,
        })
    }

    /// Returns the email whose text is the entry `seq`.
    pub(super) fn email(&self, seq: Seq) -> Option<PastEmail<'_>> {
        self.emails().find(|past| past.entry.seq == seq)
    }

    /// Returns the emails outside side conversations up to the entry `until`, oldest first. A change of channel starts
    /// a new thread, because it can change the customer's address.
    pub(super) fn thread(&self, until: Seq) -> Vec<PastEmail<'_>> {
        let is_change = |entry: &&Entry| entry.seq <= until && matches!(entry.kind, EntryKind::ChannelChanged { .. });
        let range = self.0.iter().rfind(is_change).map_or(0, |entry| entry.seq)..=until;
        let emails = self
            .emails()
            .filter(|past| past.email.side.is_none() && range.contains(&past.entry.seq));
        let mut emails: Vec<_> = emails.collect();
        emails.sort_by_key(|past| past.entry.seq);
        emails
    }

    /// Returns the last entry of the [thread](Self::thread) that has the entry `seq`.
    pub(super) fn thread_end(&self, seq: Seq) -> Seq {
        let later = self.0.iter().filter(|entry| entry.seq > seq);
        let same_thread = later.take_while(|entry| !matches!(entry.kind, EntryKind::ChannelChanged { .. }));
        same_thread.last().map_or(seq, |entry| entry.seq)
    }

    /// Returns the emails to quote after the entry `until`, newest first. They end with the customer's latest, which
    /// quotes the earlier ones itself.
    ///
    /// Chat messages are never included. A visitor could otherwise have their text sent to any address that they type.
    pub(super) fn quotable(&self, until: Seq) -> Vec<Seq> {
        let mut quoted = Vec::new();
        for past in self.thread(until).into_iter().rev() {
            // A colleague's forward begins with remarks that are not meant for the customer.
            if past.requester_reason() == Some(RequesterReason::Forward) || quoted.len() == QUOTED_MAX {
                break;
            }
            if past.entry.kind.for_customer() && body(past.entry).is_some() && !past.is_automatic_reply() {
                quoted.push(past.entry.seq);
                if past.is_from_customer() {
                    break;
                }
            }
        }
        quoted
    }
}
