//! What the feed of a tenant tells those outside: items as CloudEvents, and places in it.

use protocol::access::Viewer;
use protocol::conversation::TranscriptEntry;
use routing::feed::FeedItem;
use routing::ids::{CustomerId, TenantId};
use runtime::clock::written;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::query::FeedRecord;

/// What happened, as a CloudEvent (version 1.0, in JSON).
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct FeedEvent {
    /// `1.0`.
    pub specversion: &'static str,
    /// Its place in the feed; a cursor.
    pub id: String,
    /// The tenant.
    pub source: String,
    /// `conversation.started`, `conversation.` and the kind of an entry, `agent.presence`, `customer.changed`, `resource.changed` or
    /// `policy.changed`.
    #[serde(rename = "type")]
    #[schema(rename = "type")]
    pub kind: String,
    /// The conversation, agent, customer or resource.
    pub subject: String,
    /// When, by RFC 3339.
    pub time: String,
    /// `application/json`.
    pub datacontenttype: &'static str,
    /// Of an entry, the entry as staff sees it.
    pub data: Value,
}

/// The feed of a tenant.
#[derive(Clone, Debug)]
pub struct Feed {
    /// Whose.
    pub tenant: TenantId,
    /// Of a cluster that was restored from a backup it is another one: its feed may tell other things under the same numbers.
    incarnation: String,
}

impl Feed {
    /// Of a tenant of this cluster.
    pub fn of(tenant: TenantId, cluster: Option<impl ToString>) -> Self {
        let cluster = cluster.map(|id| id.to_string()).unwrap_or_default();
        Self {
            tenant,
            incarnation: cluster.chars().take(8).collect(),
        }
    }

    /// The place behind an item, for those who come back.
    pub fn cursor(&self, number: u64) -> String {
        format!("{}-{number}", self.incarnation)
    }

    /// The number in a cursor; `Ok(None)`: it is of another incarnation.
    ///
    /// # Errors
    /// It is no cursor.
    pub fn number(&self, cursor: &str) -> Result<Option<u64>, std::num::ParseIntError> {
        let (incarnation, number) = cursor.split_once('-').unwrap_or_default();
        let number = number.parse()?;
        Ok((incarnation == self.incarnation).then_some(number))
    }

    /// An item as those outside are told it.
    pub fn event(&self, record: FeedRecord) -> FeedEvent {
        let (kind, subject, data) = match record.item {
            FeedItem::Started {
                conversation,
                customer,
                channel,
            } => (
                "conversation.started".to_owned(),
                conversation.to_string(),
                json!({ "conversation": conversation, "customer": unless_erased(&customer), "channel": channel }),
            ),
            FeedItem::Erased { conversation } => (
                "conversation.erased".to_owned(),
                conversation.to_string(),
                json!({ "conversation": conversation }),
            ),
            FeedItem::Entry { conversation, .. } => {
                let shown = record
                    .entry
                    .as_ref()
                    .and_then(|entry| TranscriptEntry::of(entry, Viewer::Staff));
                let data = json!(shown);
                let kind = data["content"]["kind"].as_str().unwrap_or("entry");
                (format!("conversation.{kind}"), conversation.to_string(), data)
            }
            FeedItem::Presence { agent, presence } => (
                "agent.presence".to_owned(),
                agent.to_string(),
                json!({ "agent": agent, "presence": presence }),
            ),
            FeedItem::Resource { resource, version } => (
                "resource.changed".to_owned(),
                format!("{}/{}", resource.kind, resource.name),
                json!({ "kind": resource.kind, "name": resource.name, "version": version }),
            ),
            FeedItem::Policy { version } => (
                "policy.changed".to_owned(),
                "policy".to_owned(),
                json!({ "version": version }),
            ),
            FeedItem::Customer { customer } => (
                "customer.changed".to_owned(),
                customer.0.clone(),
                json!({ "customer": unless_erased(&customer) }),
            ),
        };
        FeedEvent {
            specversion: "1.0",
            id: self.cursor(record.number),
            source: format!("/v1/admin/tenants/{}", self.tenant),
            kind,
            subject,
            time: written(record.at_ms),
            datacontenttype: "application/json",
            data,
        }
    }
}

fn unless_erased(customer: &CustomerId) -> Option<&str> {
    Some(customer.0.as_str()).filter(|customer| !customer.is_empty())
}

/// Whether somebody who wants these types wants this one: all, if none is named; `conversation` means all that begin so.
pub fn wants(types: &[String], kind: &str) -> bool {
    let is_of = |wanted: &String| {
        let rest = kind.strip_prefix(wanted.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    types.is_empty() || types.iter().any(is_of)
}
