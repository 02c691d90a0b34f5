//! Converts a tenant's stored event feed to the CloudEvents and pagination cursors that the API exposes.

mod changes;
mod payload;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use protocol::access::Viewer;
use protocol::conversation::TranscriptEntry;
use routing::event::feed::FeedItem;
use routing::ids::{CustomerId, TenantId};
use routing::platform::contacts::{ContactUpdate, ContactUpdateRecord, Feedback, FeedbackKind};
use routing::platform::keys::CustomerNumber;
use runtime::clock::written;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

pub use self::changes::{ContactAddressChange, ContactMergeChange, ConversationChanges, OrderRecorded, SurveyAnswered};
pub use self::payload::EventPayload;
use crate::metadata::Restores;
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
    /// The event type, such as `conversation.started`, `conversation.updated` or `customer.changed`. A new transcript
    /// entry has the type `conversation.` followed by its kind.
    #[serde(rename = "type")]
    #[schema(rename = "type")]
    pub kind: String,
    /// The ID of the conversation, agent or customer, `kind/name` for a resource, or `policy`.
    pub subject: String,
    /// The time of the event, in RFC 3339 format.
    pub time: String,
    /// A number that increases with each site failover or restore before the event. It is omitted while it is 0. An
    /// increase means that the last events of the previous timeline may have been undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub timeline: Option<usize>,
    /// The media type of `data`. Always `application/json`.
    pub datacontenttype: &'static str,
    /// The payload, which depends on `type`. The document's `webhooks` have a schema for each type.
    pub data: Value,
}

/// A converter from one tenant's stored feed records to public events and cursors.
#[derive(Clone, Debug)]
pub struct Feed {
    /// The tenant that owns the feed.
    pub tenant: TenantId,
    /// The cluster's ID, a prefix of which is in every cursor.
    cluster: String,
    /// Each restore starts a timeline, because it reuses the numbers of the events that it lost.
    restores: Restores,
    /// The time of each promotion of a standby site, in Unix milliseconds. A promotion reuses the numbers of the events
    /// that it lost, so each one starts a timeline whose number is part of later cursors.
    pub promotions: Vec<u64>,
}

impl Feed {
    /// Creates the converter for `tenant`. `cluster` is the cluster's ID, which ties cursors to this cluster.
    pub fn of(tenant: TenantId, cluster: Option<impl ToString>, promotions: Vec<u64>) -> Self {
        Self {
            tenant,
            cluster: cluster.map(|id| id.to_string()).unwrap_or_default(),
            restores: Restores::default(),
            promotions,
        }
    }

    /// Adds the timelines that precede the cluster's promotions. Events must not be published while the last restore
    /// [is pending](Restores::is_pending).
    #[must_use]
    pub fn with_restores(self, restores: Restores) -> Self {
        Self { restores, ..self }
    }

    /// Returns the index of the current timeline.
    pub fn timeline(&self) -> usize {
        self.restores.count() + self.promotions.len()
    }

    /// Returns the time at which each earlier timeline ended, in Unix milliseconds.
    pub fn ends(&self) -> impl Iterator<Item = u64> {
        self.restores.ends().chain(self.promotions.iter().copied())
    }

    /// Returns the cursor from which a client resumes reading after event `number`.
    pub fn cursor(&self, number: u64) -> String {
        format!("{}-{number}", self.prefix(self.timeline()))
    }

    fn prefix(&self, timeline: usize) -> String {
        self.restores.prefix(&self.cluster, timeline)
    }

    /// Returns an event's ID. An event that survives a promotion or a restore keeps it, so that receivers recognize a
    /// redelivery.
    fn event_id(&self, number: u64, at_ms: u64) -> String {
        format!("{}-{number}", self.prefix(self.timeline_at(at_ms)))
    }

    fn timeline_at(&self, at_ms: u64) -> usize {
        self.ends().take_while(|end_ms| *end_ms <= at_ms).count()
    }

    /// Returns the timeline and event number in a cursor, or `None` if that timeline is not in this cluster's history.
    /// The event of an earlier timeline may have been lost.
    ///
    /// # Errors
    /// Returns an error if the cursor is malformed.
    pub fn position(&self, cursor: &str) -> Result<Option<(usize, u64)>, std::num::ParseIntError> {
        let (prefix, number) = cursor.split_once('-').unwrap_or_default();
        let number: u64 = number.parse()?;
        let timeline = (0..=self.timeline()).find(|timeline| self.prefix(*timeline) == prefix);
        Ok(timeline.map(|timeline| (timeline, number)))
    }

    /// Returns the event number in a cursor, or `None` if the cursor predates a restore or a promotion.
    ///
    /// # Errors
    /// Returns an error if the cursor is malformed.
    pub fn number(&self, cursor: &str) -> Result<Option<u64>, std::num::ParseIntError> {
        let position = self.position(cursor)?;
        Ok(position.and_then(|(timeline, number)| (timeline == self.timeline()).then_some(number)))
    }

    /// Converts a stored feed record to its public CloudEvent.
    pub fn event(&self, record: FeedRecord) -> FeedEvent {
        let entry = record
            .entry
            .as_ref()
            .and_then(|entry| TranscriptEntry::of(entry, Viewer::Staff));
        let event = |subject, (kind, data)| FeedEvent {
            specversion: "1.0",
            id: self.event_id(record.number, record.at_ms),
            source: format!("/v1/admin/tenants/{}", self.tenant),
            kind,
            subject,
            time: written(record.at_ms),
            timeline: Some(self.restores.number(self.timeline_at(record.at_ms)) as usize)
                .filter(|timeline| *timeline > 0),
            datacontenttype: "application/json",
            data,
        };
        let (subject, payload) = match record.item {
            FeedItem::Feature(stored) => {
                let topic = || stored.kind.split('.').next().unwrap_or_default().to_owned();
                let subject = stored.conversation.map_or_else(topic, |id| id.to_string());
                // The data of an erased conversation is empty, and becomes `null`.
                let data = serde_json::from_str(&stored.json).unwrap_or_default();
                return event(subject, (stored.kind.clone(), data));
            }
            FeedItem::Started {
                conversation,
                customer,
                channel,
            } => {
                let customer = unless_erased(customer);
                (
                    conversation.to_string(),
                    EventPayload::ConversationStarted {
                        conversation,
                        customer,
                        channel,
                    },
                )
            }
            FeedItem::Erased { conversation } => (
                conversation.to_string(),
                EventPayload::ConversationErased { conversation },
            ),
            FeedItem::Imported { conversation } => (
                conversation.to_string(),
                EventPayload::ConversationImported { conversation },
            ),
            FeedItem::Review { conversation } => {
                (conversation.to_string(), EventPayload::ReviewChanged { conversation })
            }
            FeedItem::Entry { conversation, .. } => (conversation.to_string(), EventPayload::Entry(entry)),
            FeedItem::Redacted { conversation, .. } => (conversation.to_string(), EventPayload::EntryRedacted(entry)),
            FeedItem::Presence { agent, presence } => {
                (agent.to_string(), EventPayload::AgentPresence { agent, presence })
            }
            FeedItem::Resource { resource, version } => {
                let (kind, name) = (resource.kind, resource.name);
                (
                    format!("{kind}/{name}"),
                    EventPayload::ResourceChanged { kind, name, version },
                )
            }
            FeedItem::External(received) => {
                let customer = received.as_ref().map(|received| received.customer.0.clone());
                let conversation = received.as_ref().and_then(|received| received.conversation);
                let event = received
                    .and_then(|received| serde_json::from_str(&received.json).ok())
                    .unwrap_or_default();
                let subject = conversation.map(|id| id.to_string()).or_else(|| customer.clone());
                (
                    subject.unwrap_or_else(|| "event".to_owned()),
                    EventPayload::EventReceived {
                        customer,
                        conversation,
                        event,
                    },
                )
            }
            FeedItem::Policy { version } => ("policy".to_owned(), EventPayload::PolicyChanged { version }),
            FeedItem::Customer { customer } => {
                let subject = customer.0.clone();
                (subject, customer_changed(customer, record.contact, record.update))
            }
            FeedItem::CustomerImported { customer } => (
                customer.0.clone(),
                EventPayload::CustomerImported {
                    customer: unless_erased(customer),
                },
            ),
            FeedItem::CustomerErased { number } => {
                let contact_key = contact_key(number);
                (contact_key.clone(), EventPayload::CustomerErased { contact_key })
            }
            FeedItem::Updated { conversation, changes } => {
                let changes = (!changes.is_empty()).then(|| changes.into());
                (
                    conversation.to_string(),
                    EventPayload::ConversationUpdated { conversation, changes },
                )
            }
            FeedItem::Survey { conversation } => {
                let payload = record.update.and_then(feedback);
                (conversation.to_string(), payload.unwrap_or(EventPayload::Survey(None)))
            }
            FeedItem::Order { conversation } => {
                let payload = record.update.and_then(feedback);
                (conversation.to_string(), payload.unwrap_or(EventPayload::Order(None)))
            }
        };
        event(subject, payload.to_parts())
    }
}

/// Returns the public key of a contact or company, which remains known after its ID is erased.
pub fn contact_key(number: CustomerNumber) -> String {
    format!("{:032x}", number.0)
}

fn customer_changed(
    customer: CustomerId,
    number: Option<CustomerNumber>,
    record: Option<ContactUpdateRecord>,
) -> EventPayload {
    let contact_key = number.map(contact_key).unwrap_or_default();
    if customer.is_company() {
        let company = customer.0;
        return EventPayload::CompanyChanged { company, contact_key };
    }
    let (mut fields, mut address, mut merge) = (BTreeMap::new(), None, None);
    match record.map(|record| record.update) {
        Some(ContactUpdate::Fields(values)) => fields = changes::public_values(values),
        Some(ContactUpdate::Address {
            channel,
            address: value,
            theirs,
            source,
        }) => {
            address = Some(ContactAddressChange {
                channel,
                address: value,
                removed: !theirs,
                verification: source.into(),
            });
        }
        Some(ContactUpdate::Merge { other, merged }) => merge = Some(ContactMergeChange { other: other.0, merged }),
        Some(ContactUpdate::Feedback(_)) | None => {}
    }
    EventPayload::CustomerChanged {
        customer: unless_erased(customer),
        contact_key,
        fields,
        address,
        merge,
    }
}

fn feedback(record: ContactUpdateRecord) -> Option<EventPayload> {
    let ContactUpdate::Feedback(feedback) = record.update else {
        return None;
    };
    let (
        Feedback {
            conversation,
            agent,
            kind,
        },
        customer,
    ) = (*feedback, record.customer.0);
    Some(match kind {
        FeedbackKind::Survey {
            survey,
            rating,
            nps,
            comments,
        } => EventPayload::Survey(Some(SurveyAnswered {
            conversation,
            customer,
            agent,
            survey,
            rating,
            nps,
            comments,
        })),
        FeedbackKind::Review(_) => return None,
        FeedbackKind::Order {
            id,
            thousandths,
            currency,
        } => EventPayload::Order(Some(OrderRecorded {
            conversation,
            customer,
            agent,
            order: id,
            total: thousandths as f64 / 1_000.0,
            currency,
        })),
    })
}

fn unless_erased(customer: CustomerId) -> Option<String> {
    Some(customer.0).filter(|customer| !customer.is_empty())
}

/// The type of the event that records a run of an automation rule or a macro.
pub const AUTOMATION_EVENT: &str = "conversation.automation";

/// Returns whether the `data` of an [`AUTOMATION_EVENT`] has a `call_webhook` action for the webhook `name`.
pub fn calls_webhook(data: &Value, name: &str) -> bool {
    let mut results = data["content"]["results"].as_array().into_iter().flatten();
    results.any(|result| result["webhook"] == name)
}

/// Returns whether the event type `kind` matches the filter `types`. An empty filter matches everything, and a prefix
/// such as `conversation` matches all `conversation.*` types. The exceptions are the `*.imported` types, which only
/// their full names match, so that an import has no side effects that nobody asked for.
pub fn wants(types: &[String], kind: &str) -> bool {
    if matches!(kind, "conversation.imported" | "customer.imported") {
        return types.iter().any(|wanted| wanted == kind);
    }
    let is_of = |wanted: &String| {
        let rest = kind.strip_prefix(wanted.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    types.is_empty() || types.iter().any(is_of)
}

/// The types of the events that a node's features define. [`crate::feature::install_all`] installs it.
#[derive(Clone)]
pub struct FeatureEventTypes(pub Vec<String>);

impl FeatureEventTypes {
    /// Checks one element of a filter for [`wants`].
    ///
    /// # Errors
    /// Returns a message for the caller if `wanted` matches no event type of the core or of a feature.
    pub fn check_filter(&self, wanted: &str) -> Result<(), String> {
        static CORE: LazyLock<Vec<String>> = LazyLock::new(EventPayload::types);
        let filter = [wanted.to_owned()];
        if CORE.iter().chain(&self.0).any(|known| wants(&filter, known)) {
            return Ok(());
        }
        Err(format!(
            "`{wanted}` is not an event type or a group of types, such as `conversation`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promotion_keeps_surviving_event_ids_and_reuses_none() {
        let before = Feed::of(TenantId(1), Some("c1"), Vec::new());
        let after = Feed::of(TenantId(1), Some("c1"), vec![1_000]);
        assert_eq!(after.event_id(7, 999), before.event_id(7, 999));
        assert_ne!(after.event_id(8, 1_000), before.event_id(8, 1_000));
        assert_eq!(after.position(&before.cursor(8)), Ok(Some((0, 8))));
        assert_eq!(after.number(&before.cursor(8)), Ok(None));
        assert_eq!(after.number(&after.event_id(8, 1_000)), Ok(Some(8)));
        assert_eq!(before.position(&after.cursor(8)), Ok(None));
    }

    #[test]
    fn restores_of_one_backup_keep_surviving_event_ids_and_share_no_new_one() {
        let restored = |epoch: u64, began_ms: u64| {
            let (cluster, mut restores) = (cluster::status::ClusterId(7), Restores::default());
            restores.push(cluster::log_archive::Timeline { cluster, epoch }, 1_000);
            restores.begin(began_ms);
            Feed::of(TenantId(1), Some("c2"), Vec::new()).with_restores(restores)
        };
        let before = Feed::of(TenantId(1), Some(cluster::status::ClusterId(7)), Vec::new());
        let (first, second) = (restored(0, 2_000), restored(0, 3_000));
        assert_eq!(first.event_id(7, 999), before.event_id(7, 999));
        assert_ne!(first.event_id(8, 1_000), before.event_id(8, 1_000));
        assert_ne!(first.event_id(8, 4_000), second.event_id(8, 4_000));
        assert_eq!(first.position(&before.cursor(8)), Ok(Some((0, 8))));
        assert_eq!(first.number(&before.cursor(8)), Ok(None));
        assert_eq!(second.position(&first.cursor(8)), Ok(None));
        // A promotion that was not recorded may have lost another event 7.
        assert_ne!(restored(1, 2_000).event_id(7, 999), before.event_id(7, 999));
    }

    #[test]
    fn a_restore_keeps_the_event_ids_and_timelines_of_earlier_promotions() {
        let at = |seconds: u64| routing::state::CLOCK_ORIGIN_MS + seconds * 1_000;
        let describe = |feed: &Feed, at_ms| (feed.event_id(7, at_ms), feed.restores.number(feed.timeline_at(at_ms)));
        let (mut restores, mut seen) = (Restores::default(), Vec::new());
        // Each cluster is promoted twice and then restored as the next one.
        for (start, cluster) in [(0, 1 << 127), (100, 1 << 126), (200, 1 << 125)] {
            let (cluster, promotions) = (
                cluster::status::ClusterId(cluster),
                vec![at(start + 20), at(start + 40)],
            );
            let feed = Feed::of(TenantId(1), Some(cluster), promotions.clone()).with_restores(restores.clone());
            for (at_ms, before) in &seen {
                assert_eq!(describe(&feed, *at_ms), *before);
            }
            seen.extend([10, 30, 50].map(|offset| (at(start + offset), describe(&feed, at(start + offset)))));
            // Failed attempts use up epochs, and a node can propose an outdated record.
            restores.record_promotions(3, promotions.clone());
            restores.record_promotions(1, promotions[..1].to_vec());
            restores.push(cluster::log_archive::Timeline { cluster, epoch: 3 }, at(start + 60));
            restores.begin(at(start + 100));
        }
        let (ids, numbers): (std::collections::BTreeSet<_>, Vec<_>) = seen.into_iter().map(|(_, it)| it).unzip();
        assert_eq!(ids.len(), 9, "{ids:?}");
        assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    }
}
