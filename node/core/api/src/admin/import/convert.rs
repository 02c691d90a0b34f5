//! Converts the lines of an import request to the form in which they enter the log.

use std::collections::BTreeMap;

use engine::query::ResolvedName;
use policy::resources::{ChannelAccount, RetentionRule};
use protocol::attribute::attributes_in;
use protocol::attribute::reserved::{self, EXTERNAL_AGENT, EXTERNAL_ID, IMPORT_VERSION, Writer};
use protocol::frames::web_chat;
use protocol::import::{
    EARLIEST_MS, EXTERNAL_ID_MAX_BYTES, ImportAuthor, ImportConversation, ImportConversationStatus, ImportMessage,
};
use routing::command::{
    Author, Body, ImportSummary, ImportedConversation, ImportedEntry, OpenImport, Principal, Value,
};
use routing::conditions::COMPANY;
use routing::conversation::channels::{ChannelAddress, EMAIL};
use routing::conversation::files::FileHead;
use routing::ids::{AgentId, Channel, ConversationId, Epoch, FileId, Millis, QueueId, TenantId};
use routing::limits::{BODY_MAX_BYTES, INBOUND_DEDUP_WINDOW, NAME_MAX_BYTES};
use routing::platform::keys::RuleNumber;
use routing::state::validate_import;
use sha2::{Digest, Sha256};

use super::matching::{Matched, SMS};

/// The maximum encoded size of a conversation without its transcript, in bytes.
const SUMMARY_MAX_BYTES: usize = 60 << 10;
const DAY_MS: Millis = 86_400_000;

/// What is needed of a tenant to convert its lines.
pub(super) struct Converter {
    pub tenant: TenantId,
    pub now_ms: Millis,
    pub names: BTreeMap<String, ResolvedName>,
    /// The retention rules, ordered by name.
    pub retention: Vec<(RuleNumber, RetentionRule)>,
    pub accounts: BTreeMap<String, ChannelAccount>,
    /// The stored files that the lines refer to.
    pub files: BTreeMap<FileId, FileHead>,
}

/// Returns the names and IDs of the agents and the queue in a line, except those that are too long to be one.
pub(super) fn names(line: &ImportConversation) -> impl Iterator<Item = &String> {
    let authors = line.messages.iter().filter_map(|message| message.agent.as_ref());
    let all = line.queue.iter().chain(&line.agent).chain(authors);
    all.filter(|name| name.len() <= NAME_MAX_BYTES)
}

/// Returns a UUIDv7 with the given time, whose other bits are a hash of the external ID.
fn conversation_id(tenant: TenantId, external_id: &str, started_at_ms: Millis) -> ConversationId {
    let hash = Sha256::new().chain_update(tenant.0.to_be_bytes());
    let hash: [u8; 32] = hash.chain_update(external_id).finalize().into();
    let hash = hash.first_chunk().copied().map_or(0, u128::from_be_bytes);
    let random = hash & ((0xfff << 64) | ((1 << 62) - 1));
    ConversationId((u128::from(started_at_ms) << 80) | (0x7 << 76) | (0b10 << 62) | random)
}

fn is_reply(message: &ImportMessage) -> bool {
    message.author == ImportAuthor::Agent && !message.note
}

/// Returns the time of a line's last message, and a hash of what can change at its source.
///
/// Text is left out, because some products sign its links again for each export. So are the queue and the agents,
/// which depend on how the import was run.
fn version(line: &ImportConversation) -> String {
    let mut times: Vec<Millis> = line.messages.iter().map(|message| message.at_ms).collect();
    times.dedup();
    let details = serde_json::json!([
        times,
        line.status,
        line.priority,
        line.rating,
        line.tags,
        line.attributes
    ]);
    let hash = Sha256::digest(details.to_string())
        .first_chunk()
        .copied()
        .map_or(0, u32::from_be_bytes);
    format!("{:x}x{hash:x}", times.last().unwrap_or(&0))
}

/// Returns the time of the last message in the `stored` version, if `conversation` has another version.
pub(super) fn changed_since(conversation: &ImportedConversation, stored: &str) -> Option<Millis> {
    match conversation.summary.as_ref()?.attributes.get(IMPORT_VERSION)? {
        Value::Text(version) if version != stored => Millis::from_str_radix(stored.split_once('x')?.0, 16).ok(),
        _ => None,
    }
}

/// Returns when a conversation was closed, or when it last changed if it is open.
fn end_ms(line: &ImportConversation) -> Result<Millis, String> {
    match (line.status == ImportConversationStatus::Resolved, line.closed_at_ms) {
        (true, Some(at_ms)) => Ok(at_ms),
        (false, None) => {
            let times = line
                .messages
                .iter()
                .map(|message| message.at_ms)
                .chain(line.assigned_at_ms);
            Ok(times.fold(line.started_at_ms, Millis::max))
        }
        _ => Err("`closed_at_ms` is required if `status` is `resolved`, and not allowed otherwise".to_owned()),
    }
}

fn open_import(line: &ImportConversation) -> Option<OpenImport> {
    let newest_first = || line.messages.iter().rev();
    let last = newest_first().find(|message| is_reply(message) || message.author == ImportAuthor::Customer);
    let public = newest_first().filter(|message| !message.note);
    let message_ids = public.filter_map(|message| message.email_message_id.clone());
    (line.status != ImportConversationStatus::Resolved).then(|| OpenImport {
        pending: line.status == ImportConversationStatus::Pending,
        awaiting_reply: last.is_some_and(|message| !is_reply(message)),
        email_message_ids: message_ids.take(INBOUND_DEDUP_WINDOW).collect(),
    })
}

/// Divides text into parts that fit into a message, at a line break or space if one is near.
fn split(mut text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    while text.len() > BODY_MAX_BYTES {
        let head = &text[..text.floor_char_boundary(BODY_MAX_BYTES)];
        let after = |separator| {
            head.rfind(separator)
                .map(|at| at + 1)
                .filter(|at| *at > BODY_MAX_BYTES / 2)
        };
        let (part, rest) = text.split_at(after('\n').or_else(|| after(' ')).unwrap_or(head.len()));
        parts.push(part);
        text = rest;
    }
    parts.push(text);
    parts
}

/// Records the assignment in a transcript, after the customer's messages of the same time.
fn insert_joined(entries: &mut Vec<(Millis, ImportedEntry)>, agent: AgentId, at_ms: Millis) {
    let is_later = |(entry_ms, entry): &(Millis, ImportedEntry)| {
        let is_customer = match entry {
            ImportedEntry::Message { author, .. } | ImportedEntry::File { author, .. } => *author == Author::Customer,
            _ => false,
        };
        *entry_ms > at_ms || (*entry_ms == at_ms && !is_customer)
    };
    let position = entries.iter().position(is_later).unwrap_or(entries.len());
    entries.insert(position, (at_ms, ImportedEntry::Joined(agent)));
}

impl Converter {
    /// Checks what the state does not.
    fn check(&self, line: &ImportConversation) -> Result<(), String> {
        if !(1..=EXTERNAL_ID_MAX_BYTES).contains(&line.external_id.len()) {
            return Err(format!("`external_id` must have 1 to {EXTERNAL_ID_MAX_BYTES} bytes"));
        }
        if line.started_at_ms > self.now_ms {
            return Err("`started_at_ms` must not be in the future".to_owned());
        }
        let times = [line.started_at_ms]
            .into_iter()
            .chain(line.closed_at_ms)
            .chain(line.assigned_at_ms);
        let mut times = times.chain(line.messages.iter().map(|message| message.at_ms));
        if let Some(at_ms) = times.find(|at_ms| *at_ms < EARLIEST_MS) {
            return Err(format!(
                "the time {at_ms} is before 1990; times are Unix milliseconds, not seconds"
            ));
        }
        if line.rating.is_none() && line.rating_comment.is_some() {
            return Err("`rating_comment` needs a `rating`".to_owned());
        }
        for name in line.attributes.keys() {
            reserved::check(Writer::Import, name).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Converts and validates a line. The error and the warnings are messages for the person who imports.
    pub(super) fn convert(
        &self,
        line: ImportConversation,
        contact: Matched,
        warnings: &mut Vec<String>,
    ) -> Result<ImportedConversation, String> {
        self.check(&line)?;
        let (version, closed_at_ms, open) = (version(&line), end_ms(&line)?, open_import(&line));
        let queue = line.queue.as_deref().map(|name| self.queue(name)).transpose()?;
        let (channel, reach) = self.reply_route(&line, &contact, warnings)?;
        let mut replies = line.messages.iter().filter(|message| is_reply(message));
        let first_reply_at_ms = replies.clone().next().map(|message| message.at_ms);
        let assignee = match line.status {
            ImportConversationStatus::Open => line.agent,
            _ => (line.agent).or_else(|| replies.next_back().and_then(|message| message.agent.clone())),
        };
        let agent = assignee.as_deref().map(|name| self.agent(name)).transpose()?.flatten();
        let assigned_at_ms = line.assigned_at_ms.or(first_reply_at_ms);
        if agent.is_none() && open.as_ref().is_some_and(|open| open.pending || assignee.is_some()) {
            warnings.push("it has no assignee with an account here, so it waits in its queue".to_owned());
        }

        let id = conversation_id(self.tenant, &line.external_id, line.started_at_ms);
        let id = self.rule(queue, &channel).tag_id(id);
        let mut entries = Vec::with_capacity(line.messages.len() + 1);
        for message in &line.messages {
            let author = self.author(message, assignee.as_deref(), agent)?;
            let converted = self.entries(id, message, &author)?;
            entries.extend(converted.into_iter().map(|entry| (message.at_ms, entry)));
        }
        if line.messages.iter().any(|message| message.text.len() > BODY_MAX_BYTES) {
            warnings.push(format!("messages of more than {BODY_MAX_BYTES} bytes were divided"));
        }
        if let (Some(agent), Some(at_ms)) = (agent, assigned_at_ms) {
            insert_joined(&mut entries, agent, at_ms);
        }

        let mut attributes = attributes_in(line.attributes);
        attributes.insert(EXTERNAL_ID.to_owned(), Value::Text(line.external_id));
        if let Some(name) = assignee.filter(|_| agent.is_none()) {
            attributes.insert(EXTERNAL_AGENT.to_owned(), Value::Text(name));
        }
        attributes.insert(IMPORT_VERSION.to_owned(), Value::Text(version));
        if let Some(company) = contact.company {
            attributes.entry(COMPANY.to_owned()).or_insert(Value::Text(company.0));
        }
        let is_answered_call = channel.is_spoken() && assigned_at_ms.is_some();
        let summary = ImportSummary {
            customer: contact.customer,
            channel,
            queue,
            agent,
            priority: line.priority.unwrap_or(routing::limits::PRIORITY_DEFAULT),
            assigned_at_ms,
            first_reply_at_ms,
            closed_at_ms,
            resolved: line.resolved.unwrap_or(is_answered_call || first_reply_at_ms.is_some()),
            disposition: line.disposition,
            tags: line.tags.into_iter().collect(),
            attributes,
            rating: line.rating.map(|rating| (rating, line.rating_comment)),
            contact: contact.updates,
            reach,
            open,
        };
        if cluster::codec::encode(&summary).len() > SUMMARY_MAX_BYTES {
            return Err(format!(
                "the attributes, tags and contact fields exceed {SUMMARY_MAX_BYTES} bytes"
            ));
        }
        let conversation = ImportedConversation {
            id,
            last_seq: 0,
            last_seq_for_customer: 0,
            entries,
            summary: Some(summary),
        };
        validate_import(&conversation, self.now_ms).map_err(|why| why.to_string())?;
        Ok(conversation)
    }

    /// Returns whether the conversation's retention rule would erase it.
    pub(super) fn is_expired(&self, conversation: &ImportedConversation) -> bool {
        let age_ms = self.now_ms.saturating_sub(conversation.started_at_ms());
        let is_closed = conversation
            .summary
            .as_ref()
            .is_some_and(|summary| summary.open.is_none());
        is_closed
            && self.retention.iter().any(|(number, rule)| {
                *number == RuleNumber::of(conversation.id) && age_ms > Millis::from(rule.retention_days) * DAY_MS
            })
    }

    fn rule(&self, queue: Option<QueueId>, channel: &Channel) -> RuleNumber {
        let mut rules = self.retention.iter();
        let found = rules.find(|(number, rule)| *number != RuleNumber::default() && rule.fits(queue.as_ref(), channel));
        found.map(|(number, _)| *number).unwrap_or_default()
    }

    fn queue(&self, name: &str) -> Result<QueueId, String> {
        let found = self.names.get(name).and_then(|(_, queue)| *queue);
        found.ok_or_else(|| format!("the queue `{name:.64}` does not exist"))
    }

    fn agent(&self, name: &str) -> Result<Option<AgentId>, String> {
        match (1..=NAME_MAX_BYTES).contains(&name.len()) {
            true => Ok(self.names.get(name).and_then(|(agent, _)| *agent)),
            false => Err(format!("an agent's name must have 1 to {NAME_MAX_BYTES} bytes")),
        }
    }

    /// Returns the account called `wanted`, or else the only account of a channel.
    fn account(&self, channel: &str, wanted: Option<&String>) -> Option<&str> {
        let accounts = self.accounts.iter();
        let mut found = accounts
            .filter(|(name, account)| account.channel == channel && wanted.is_none_or(|wanted| wanted == *name));
        found
            .next()
            .filter(|_| found.next().is_none())
            .map(|(name, _)| name.as_str())
    }

    /// Returns a conversation's channel, and where its future replies go. An open one continues by email if its own
    /// channel cannot reach the customer, as when the chat took place in another product's widget.
    fn reply_route(
        &self,
        line: &ImportConversation,
        contact: &Matched,
        warnings: &mut Vec<String>,
    ) -> Result<(Channel, Option<ChannelAddress>), String> {
        let channel = line.channel.clone().map_or_else(web_chat, Channel);
        let mailbox = self.account(EMAIL, line.mailbox.as_ref());
        if let (Some(name), None) = (&line.mailbox, mailbox) {
            return Err(format!("the mailbox `{name:.64}` does not exist"));
        }
        let reach = |account: Option<&str>, channel| {
            Some(ChannelAddress {
                account: account?.into(),
                address: contact.address(channel)?.into(),
            })
        };
        let own = match channel.0.as_str() {
            EMAIL => reach(mailbox, EMAIL),
            SMS => reach(self.account(SMS, None), SMS),
            _ => None,
        };
        if own.is_some() || line.status == ImportConversationStatus::Resolved {
            return Ok((channel, own));
        }
        if let Some(by_email) = reach(mailbox, EMAIL) {
            warnings.push(format!("it began on `{:.64}` and continues by email", channel.0));
            return Ok((Channel(EMAIL.to_owned()), Some(by_email)));
        }
        if contact.address(EMAIL).is_some()
            && (channel.0 == EMAIL || self.accounts.values().any(|account| account.channel == EMAIL))
        {
            return Err(
                "an open conversation needs a mailbox for its replies: connect one, or name one of several".to_owned(),
            );
        }
        warnings.push(
            "no channel reaches the customer, so it continues as a chat that they see only if they sign in".to_owned(),
        );
        Ok((web_chat(), None))
    }

    fn author(
        &self,
        message: &ImportMessage,
        assignee_name: Option<&str>,
        assignee: Option<AgentId>,
    ) -> Result<Author, String> {
        match (message.author, message.agent.as_deref(), &message.sender) {
            (ImportAuthor::Customer, None, None) if message.note => Err("a customer cannot write a note".to_owned()),
            (ImportAuthor::Customer, None, None) => Ok(Author::Customer),
            (ImportAuthor::System, None, None) => Ok(Author::System),
            (ImportAuthor::ThirdParty, None, Some(sender)) if (1..=NAME_MAX_BYTES).contains(&sender.len()) => {
                // Erasure, legal holds and exports find a third party only by the bare address.
                let bracketed = sender.strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
                let address = bracketed.map(|(_, inner)| inner).filter(|inner| inner.contains('@'));
                Ok(Author::ThirdParty {
                    address: address.unwrap_or(sender).to_owned(),
                })
            }
            (ImportAuthor::ThirdParty, None, _) => Err(format!(
                "a third party's message needs a `sender` of 1 to {NAME_MAX_BYTES} bytes"
            )),
            (ImportAuthor::Agent, name, None) => {
                let name = name.or(assignee_name);
                let name = name.ok_or("an agent's message needs `agent`, in the message or the conversation")?;
                Ok(match self.agent(name)? {
                    Some(agent) if Some(agent) == assignee => Author::Agent { agent, epoch: Epoch(1) },
                    Some(agent) => Author::Participant { agent },
                    None => Author::Supervisor(Principal::Admin(name.to_owned())),
                })
            }
            _ => Err("only an agent's message can have `agent`, and only a third party's can have `sender`".to_owned()),
        }
    }

    /// Returns the entries for a message's text and files.
    fn entries(
        &self,
        id: ConversationId,
        message: &ImportMessage,
        author: &Author,
    ) -> Result<Vec<ImportedEntry>, String> {
        let mut entries = Vec::new();
        let media_type = message.media_type.as_deref().unwrap_or("text/plain");
        for text in split(&message.text) {
            let body = Body {
                media_type: media_type.to_owned(),
                text: text.to_owned(),
            };
            // Only staff see a third party's message, and unlike a note it keeps the address that an erasure needs.
            entries.push(match message.note && message.author != ImportAuthor::ThirdParty {
                _ if text.is_empty() && !message.files.is_empty() => continue,
                true => ImportedEntry::Note {
                    by: note_author(author),
                    body,
                },
                false => ImportedEntry::Message {
                    author: author.clone(),
                    body,
                },
            });
        }
        for file in &message.files {
            let fits = |head: &&FileHead| head.conversation == id && head.staff_only == message.is_private();
            let Some(head) = self.files.get(file).filter(fits) else {
                return Err(format!(
                    "{file} was not uploaded for this conversation with `private={}`",
                    message.is_private()
                ));
            };
            entries.push(ImportedEntry::File {
                author: author.clone(),
                file: *file,
                name: head.name.clone(),
                media_type: head.media_type.clone(),
                bytes: head.bytes,
                private: message.note,
            });
        }
        Ok(entries)
    }
}

fn note_author(author: &Author) -> Principal {
    match author {
        Author::Agent { agent, .. } | Author::Participant { agent } => Principal::Agent(*agent),
        Author::Supervisor(by) => by.clone(),
        _ => Principal::Admin("System".to_owned()),
    }
}
