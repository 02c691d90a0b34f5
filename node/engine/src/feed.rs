//! Converts a tenant's stored event feed to the CloudEvents and pagination cursors that the API exposes.

use protocol::access::Viewer;
use protocol::conversation::TranscriptEntry;
use routing::feed::FeedItem;
use routing::ids::{CustomerId, TenantId};
use runtime::clock::written;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::query::FeedRecord;

/// An event in a tenant's feed, in the CloudEvents 1.0 JSON format.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct FeedEvent {
    /// The CloudEvents version. Always `1.0`.
    pub specversion: &'static str,
    /// The event's ID. It is also a cursor for reading the events that follow.
    pub id: String,
    /// The tenant's path, `/v1/admin/tenants/{tenant}`.
    pub source: String,
    /// The event type: `conversation.started`, `conversation.erased`, `conversation.redacted`, `conversation.` followed by the kind of a
    /// transcript entry, `agent.presence`, `customer.changed`, `resource.changed` or `policy.changed`.
    #[serde(rename = "type")]
    #[schema(rename = "type")]
    pub kind: String,
    /// The ID of the conversation, agent or customer, `kind/name` for a resource, or `policy`.
    pub subject: String,
    /// The time of the event, in RFC 3339 format.
    pub time: String,
    /// The media type of `data`. Always `application/json`.
    pub datacontenttype: &'static str,
    /// The payload, which depends on `type`. For a transcript entry, it is the entry as staff see it.
    pub data: Value,
}

/// A converter from one tenant's stored feed records to public events and cursors.
#[derive(Clone, Debug)]
pub struct Feed {
    /// The tenant that owns the feed.
    pub tenant: TenantId,
    /// A prefix of the cluster ID, included in every cursor. A restore from a backup changes it, which invalidates old
    /// cursors because event numbers may be reused.
    incarnation: String,
}

impl Feed {
    /// Creates the converter for `tenant`. `cluster` is the cluster's ID, which ties cursors to this cluster.
    pub fn of(tenant: TenantId, cluster: Option<impl ToString>) -> Self {
        let cluster = cluster.map(|id| id.to_string()).unwrap_or_default();
        Self {
            tenant,
            incarnation: cluster.chars().take(8).collect(),
        }
    }

    /// Returns the cursor from which a client resumes reading after event `number`.
    pub fn cursor(&self, number: u64) -> String {
        format!("{}-{number}", self.incarnation)
    }

    /// Returns the event number in a cursor, or `None` if the cursor has another cluster ID, for example from before a
    /// restore.
    ///
    /// # Errors
    /// Returns an error if the cursor is malformed.
    pub fn number(&self, cursor: &str) -> Result<Option<u64>, std::num::ParseIntError> {
        let (incarnation, number) = cursor.split_once('-').unwrap_or_default();
        let number = number.parse()?;
        Ok((incarnation == self.incarnation).then_some(number))
    }

    /// Converts a stored feed record to its public CloudEvent.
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
            FeedItem::Redacted { conversation, .. } => {
                let entry = record.entry.as_ref();
                let data = json!(entry.and_then(|entry| TranscriptEntry::of(entry, Viewer::Staff)));
                ("conversation.redacted".to_owned(), conversation.to_string(), data)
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

/// Returns whether the event type `kind` matches the filter `types`. An empty filter matches everything, and a prefix
/// such as `conversation` matches all `conversation.*` types.
pub fn wants(types: &[String], kind: &str) -> bool {
    let is_of = |wanted: &String| {
        let rest = kind.strip_prefix(wanted.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    types.is_empty() || types.iter().any(is_of)
}
