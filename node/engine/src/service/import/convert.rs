//! Converts the lines of an import request to the form in which they enter the log.

use std::collections::BTreeMap;

use policy::resources::RetentionRule;
use protocol::attribute::attributes_in;
use protocol::frames::web_chat;
use protocol::import::{EXTERNAL_ID_MAX_BYTES, ImportAuthor, ImportConversation, ImportMessage};
use routing::command::{Author, Body, ImportSummary, ImportedConversation, ImportedEntry, Principal, Value};
use routing::contacts::ContactUpdate;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, Millis, QueueId, TenantId};
use routing::keys::RuleNumber;
use routing::limits::NAME_MAX_BYTES;
use routing::state::validate_import;
use sha2::{Digest, Sha256};

use crate::query::ResolvedName;

/// The attribute that holds an imported conversation's external ID.
const EXTERNAL_ID: &str = "staff.external_id";
/// The attribute that holds the name of an assignee whom the tenant does not have.
const EXTERNAL_AGENT: &str = "staff.external_agent";
/// The maximum encoded size of a conversation without its transcript, in bytes.
const SUMMARY_MAX_BYTES: usize = 60 << 10;
const DAY_MS: Millis = 86_400_000;
/// The start of 1990. An earlier time is almost certainly in seconds.
const EARLIEST_MS: Millis = 631_152_000_000;

/// What is needed of a tenant to convert its lines.
pub(super) struct Converter {
    pub tenant: TenantId,
    pub now_ms: Millis,
    pub names: BTreeMap<String, ResolvedName>,
    /// The retention rules, ordered by name.
    pub retention: Vec<(RuleNumber, RetentionRule)>,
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

impl Converter {
    /// Converts and validates a line. The error is a message for the person who imports.
    pub(super) fn convert(&self, line: ImportConversation) -> Result<ImportedConversation, String> {
        if !(1..=EXTERNAL_ID_MAX_BYTES).contains(&line.external_id.len()) {
            return Err(format!("`external_id` must have 1 to {EXTERNAL_ID_MAX_BYTES} bytes"));
        }
        if line.started_at_ms > self.now_ms {
            return Err("`started_at_ms` must not be in the future".to_owned());
        }
        let times = [line.started_at_ms, line.closed_at_ms]
            .into_iter()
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
        let queue = line.queue.as_deref().map(|name| self.queue(name)).transpose()?;
        let channel = line.channel.map_or_else(web_chat, Channel);
        let mut replies = line.messages.iter().filter(|message| is_reply(message));
        let first_reply_at_ms = replies.clone().next().map(|message| message.at_ms);
        let assignee = (line.agent).or_else(|| replies.next_back().and_then(|message| message.agent.clone()));
        let agent = assignee.as_deref().map(|name| self.agent(name)).transpose()?.flatten();
        let assigned_at_ms = line.assigned_at_ms.or(first_reply_at_ms);

        let mut entries = Vec::with_capacity(line.messages.len() + 1);
        for message in line.messages {
            entries.push((message.at_ms, self.entry(message, assignee.as_deref(), agent)?));
        }
        if let (Some(agent), Some(at_ms)) = (agent, assigned_at_ms) {
            let is_later = |(entry_ms, entry): &(Millis, ImportedEntry)| {
                let is_customer = matches!(
                    entry,
                    ImportedEntry::Message {
                        author: Author::Customer,
                        ..
                    }
                );
                *entry_ms > at_ms || (*entry_ms == at_ms && !is_customer)
            };
            let position = entries.iter().position(is_later).unwrap_or(entries.len());
            entries.insert(position, (at_ms, ImportedEntry::Joined(agent)));
        }

        let id = conversation_id(self.tenant, &line.external_id, line.started_at_ms);
        let id = self.rule(queue, &channel).tag_id(id);
        let mut attributes = attributes_in(line.attributes);
        attributes.insert(EXTERNAL_ID.to_owned(), Value::Text(line.external_id));
        if let Some(name) = assignee.filter(|_| agent.is_none()) {
            attributes.insert(EXTERNAL_AGENT.to_owned(), Value::Text(name));
        }
        let fields = attributes_in(line.contact.fields).into_iter();
        let fields = fields.map(|(name, value)| (name, Some(value))).collect();
        let is_answered_call = channel.is_spoken() && assigned_at_ms.is_some();
        let summary = ImportSummary {
            customer: CustomerId(line.contact.id),
            channel,
            queue,
            agent,
            priority: line.priority.unwrap_or(routing::limits::PRIORITY_DEFAULT),
            assigned_at_ms,
            first_reply_at_ms,
            closed_at_ms: line.closed_at_ms,
            resolved: line.resolved.unwrap_or(is_answered_call || first_reply_at_ms.is_some()),
            disposition: line.disposition,
            tags: line.tags.into_iter().collect(),
            attributes,
            rating: line.rating.map(|rating| (rating, line.rating_comment)),
            contact: vec![ContactUpdate::Fields(fields)],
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
        self.retention.iter().any(|(number, rule)| {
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

    fn entry(
        &self,
        message: ImportMessage,
        assignee_name: Option<&str>,
        assignee: Option<AgentId>,
    ) -> Result<ImportedEntry, String> {
        let body = Body {
            media_type: message.media_type.unwrap_or_else(|| "text/plain".to_owned()),
            text: message.text,
        };
        let author = match message.author {
            ImportAuthor::Customer | ImportAuthor::System if message.note || message.agent.is_some() => {
                return Err("only a message whose `author` is `agent` can have `note` or `agent`".to_owned());
            }
            ImportAuthor::Customer => Author::Customer,
            ImportAuthor::System => Author::System,
            ImportAuthor::Agent => {
                let name = message.agent.as_deref().or(assignee_name);
                let name = name.ok_or("an agent's message needs `agent`, in the message or the conversation")?;
                let agent = self.agent(name)?;
                if message.note {
                    let by = agent.map_or_else(|| Principal::Admin(name.to_owned()), Principal::Agent);
                    return Ok(ImportedEntry::Note { by, body });
                }
                match agent {
                    Some(agent) if Some(agent) == assignee => Author::Agent { agent, epoch: Epoch(1) },
                    Some(agent) => Author::Participant { agent },
                    None => Author::External { name: name.to_owned() },
                }
            }
        };
        Ok(ImportedEntry::Message { author, body })
    }
}
