//! Documents in the form that both engines index.

use routing::event::Phase;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId};
use routing::platform::keys::RuleNumber;
use sha2::{Digest, Sha256};

use crate::document::{ContactDocument, ConversationDocument};
use crate::query::NO_DEADLINE_MS;
use crate::text::tokenize_items;

/// The version of the records, their facts, the tokenizer and the engines' schemas. An index of another version is rebuilt.
pub(crate) const VERSION: u32 = 8;

/// The largest number in a column. OpenSearch's integers are signed.
pub(crate) const NUMBER_MAX: u64 = i64::MAX as u64;

/// Longer keywords are hashed, because the engines limit the length of a term.
const KEYWORD_MAX_BYTES: usize = 128;

/// The type of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Conversation,
    Contact,
}

/// A number for sorting and for range filters. 0 stands for a missing value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Column {
    Started,
    Updated,
    Closed,
    Priority,
    SlaDue,
}

impl Column {
    pub(crate) const ALL: [Self; 5] = [Self::Started, Self::Updated, Self::Closed, Self::Priority, Self::SlaDue];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Started => "started",
            Self::Updated => "updated",
            Self::Closed => "closed",
            Self::Priority => "priority",
            Self::SlaDue => "sla_due",
        }
    }
}

/// A value that is matched exactly. All keywords share one field, so tenants' custom fields never change the schema.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keyword<'a> {
    Kind(Kind),
    Id(Kind, u128),
    Rule(RuleNumber),
    Status(Phase),
    Assignee(AgentId),
    HasAssignee,
    Involved(AgentId),
    Queue(QueueId),
    HasQueue,
    Channel(&'a Channel),
    Tag(&'a str),
    Field(&'a str, &'a str),
    Property(&'a str, &'a str),
    Customer(&'a CustomerId),
    Priority(u8),
}

impl Keyword<'_> {
    pub(crate) fn conversation(id: ConversationId) -> Self {
        Self::Id(Kind::Conversation, id.0)
    }

    pub(crate) fn encode(self) -> String {
        // The length keeps a name from running into its value.
        let pair =
            |kind: &str, name: &str, value: &str| [kind, &name.len().to_string(), ":", name, "=", value].concat();
        let keyword = match self {
            Self::Kind(Kind::Conversation) => "is:conversation".to_owned(),
            Self::Kind(Kind::Contact) => "is:contact".to_owned(),
            Self::Id(Kind::Conversation, id) => format!("conversation:{id:032x}"),
            Self::Id(Kind::Contact, id) => format!("contact:{id:032x}"),
            Self::Rule(rule) => format!("rule:{}", rule.0),
            Self::Status(status) => ["status:", status_name(status)].concat(),
            Self::Assignee(agent) => format!("assignee:{agent}"),
            Self::HasAssignee => "has:assignee".to_owned(),
            Self::Involved(agent) => format!("involved:{agent}"),
            Self::Queue(queue) => format!("queue:{queue}"),
            Self::HasQueue => "has:queue".to_owned(),
            Self::Channel(channel) => ["channel:", &channel.0].concat(),
            Self::Tag(tag) => ["tag:", tag].concat(),
            Self::Field(name, value) => pair("field:", name, value),
            Self::Property(name, value) => pair("property:", name, value),
            Self::Customer(customer) => ["customer:", &customer.0].concat(),
            Self::Priority(priority) => format!("priority:{priority}"),
        };
        if keyword.len() <= KEYWORD_MAX_BYTES {
            return keyword;
        }
        let digest: [u8; 32] = Sha256::digest(keyword).into();
        let hash = digest[..16]
            .iter()
            .fold(0_u128, |hash, &byte| (hash << 8) | u128::from(byte));
        format!("hash:{hash:032x}")
    }
}

fn status_name(status: Phase) -> &'static str {
    match status {
        Phase::Waiting => "waiting",
        Phase::Offered => "offered",
        Phase::Assigned => "assigned",
        Phase::Paused => "paused",
        Phase::WrapUp => "wrap_up",
        Phase::Closed => "closed",
        Phase::Scheduled => "scheduled",
    }
}

/// A tokenized document.
pub(crate) struct Record {
    pub(crate) id: u128,
    /// The keyword that only this document has.
    pub(crate) key: String,
    /// All keywords, including `key`.
    pub(crate) keywords: Vec<String>,
    /// The values of [`Column::ALL`].
    pub(crate) numbers: [u64; 5],
    /// The title's items, each as tokens separated by spaces.
    pub(crate) title: Vec<String>,
    /// The items of the title and the text, each as tokens separated by spaces.
    pub(crate) text: Vec<String>,
    /// The ID that a search for contacts returns.
    pub(crate) customer: Option<CustomerId>,
    pub(crate) facts: Vec<u8>,
}

impl Record {
    pub(crate) fn conversation(document: &ConversationDocument) -> Self {
        let mut keywords = vec![
            Keyword::Rule(RuleNumber::of(document.id)),
            Keyword::Status(document.status),
            Keyword::Channel(&document.channel),
            Keyword::Customer(&document.customer),
            Keyword::Priority(document.priority),
        ];
        if let Some(agent) = document.assignee {
            keywords.extend([Keyword::Assignee(agent), Keyword::HasAssignee]);
        }
        if let Some(queue) = document.queue {
            keywords.extend([Keyword::Queue(queue), Keyword::HasQueue]);
        }
        keywords.extend(document.involved.iter().copied().map(Keyword::Involved));
        keywords.extend(document.tags.iter().map(|tag| Keyword::Tag(tag)));
        keywords.extend(document.fields.iter().map(|(name, value)| Keyword::Field(name, value)));
        keywords.extend(
            document
                .properties
                .iter()
                .map(|(name, value)| Keyword::Property(name, value)),
        );
        let numbers = [
            document.started_at_ms,
            document.updated_at_ms,
            document.closed_at_ms.unwrap_or(0),
            u64::from(document.priority),
            document.sla_due_ms.unwrap_or(NO_DEADLINE_MS),
        ];
        Self {
            facts: document.facts.clone(),
            ..Self::new(
                Kind::Conversation,
                document.id.0,
                keywords,
                numbers,
                &document.title,
                &document.text,
            )
        }
    }

    pub(crate) fn contact(document: &ContactDocument) -> Self {
        let mut keywords = vec![Keyword::Customer(&document.customer)];
        if !document.queues.is_empty() {
            keywords.push(Keyword::HasQueue);
        }
        keywords.extend(document.aliases.iter().map(Keyword::Customer));
        keywords.extend(document.queues.iter().copied().map(Keyword::Queue));
        keywords.extend(document.involved.iter().copied().map(Keyword::Involved));
        keywords.extend(document.fields.iter().map(|(name, value)| Keyword::Field(name, value)));
        let numbers = [0, document.updated_at_ms, 0, 0, 0];
        Self {
            customer: Some(document.customer.clone()),
            ..Self::new(
                Kind::Contact,
                document.key.0,
                keywords,
                numbers,
                &document.title,
                &document.text,
            )
        }
    }

    fn new(
        kind: Kind,
        id: u128,
        mut keywords: Vec<Keyword<'_>>,
        numbers: [u64; 5],
        title: &[String],
        text: &[String],
    ) -> Self {
        keywords.push(Keyword::Kind(kind));
        let key = Keyword::Id(kind, id).encode();
        let title = tokenize_items(title);
        Self {
            id,
            keywords: keywords.into_iter().map(Keyword::encode).chain([key.clone()]).collect(),
            key,
            numbers: numbers.map(|number| number.min(NUMBER_MAX)),
            text: title.iter().cloned().chain(tokenize_items(text)).collect(),
            title,
            customer: None,
            facts: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keywords_match_those_in_existing_indexes() {
        for (keyword, expected) in [
            (Keyword::Status(Phase::WrapUp), "status:wrap_up"),
            (Keyword::Channel(&Channel("sms".to_owned())), "channel:sms"),
            (Keyword::Tag("vip"), "tag:vip"),
            (Keyword::Field("plan", "gold"), "field:4:plan=gold"),
            (Keyword::Property("sla_at_risk", "true"), "property:11:sla_at_risk=true"),
            (Keyword::Customer(&CustomerId("hana".to_owned())), "customer:hana"),
        ] {
            assert_eq!(keyword.encode(), expected);
        }
    }
}
