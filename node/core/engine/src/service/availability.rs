//! Predicts what a customer would find on starting a conversation now: whether the queue is open and staffed, and how
//! long the wait is.

use policy::language::language_of;
use policy::rules::RoutingOverrides;
use protocol::access::Identity;
use protocol::attribute::Attributes;
use routing::ids::{Channel, QueueId};
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::AppState;
use super::commands::Start;
use crate::query::{self, QueueAvailability};

/// The opening hours, staffing and estimated wait for a conversation that starts now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Availability {
    /// Whether the queue is open now, or a bot answers in it.
    pub open: bool,
    /// The next opening time, in Unix milliseconds. Present only if the queue is closed and the time is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opens_at_ms: Option<u64>,
    /// Whether a new conversation would be queued, to wait for an agent or for the queue to open. Otherwise it would be
    /// rejected, or closed with `text`.
    pub can_wait: bool,
    /// Whether the queue is open and at least one agent with the presence `available` has the channel and skills that
    /// the conversation would need. Agents who are at capacity count too.
    pub staffed: bool,
    /// The estimated median wait, in milliseconds. Absent if there is no estimate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p50_ms: Option<u64>,
    /// The estimated 90th percentile of the wait, in milliseconds. Absent if there is no estimate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p90_ms: Option<u64>,
    /// The automatic message that the customer would receive because the conversation cannot be served now, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The queue that this describes. Customers are not told.
    #[serde(skip)]
    pub queue: Option<QueueId>,
}

/// A bot answers at once, whether or not human agents are working.
const ANSWERED_BY_BOT: Availability = Availability {
    open: true,
    opens_at_ms: None,
    can_wait: true,
    staffed: true,
    p50_ms: Some(0),
    p90_ms: Some(0),
    text: None,
    queue: None,
};

impl From<QueueAvailability> for Availability {
    fn from(newcomer: QueueAvailability) -> Self {
        let prospect = newcomer.prospect;
        Self {
            open: prospect.open,
            opens_at_ms: prospect.opens_ms,
            can_wait: prospect.queue.is_some(),
            staffed: newcomer.staffed,
            p50_ms: newcomer.estimate.map(|estimate| estimate.p50_ms),
            p90_ms: newcomer.estimate.map(|estimate| estimate.p90_ms),
            text: prospect.text,
            queue: prospect.queue,
        }
    }
}

/// Predicts whether the calling customer could be served now, and after what wait, given a new conversation's channel
/// and attributes.
///
/// # Errors
/// Returns `forbidden` (403) if the caller is not a customer. Also fails if the attributes are not permitted, the
/// routing rules select no queue, or the cluster is unavailable.
pub async fn prospect(
    state: &AppState,
    identity: &Identity,
    channel: Channel,
    attributes: Attributes,
) -> Result<Availability, Problem> {
    let customer = identity.customer().ok_or_else(|| {
        Problem::forbidden("checking agent availability requires a customer token; staff can list the queues instead")
    })?;
    let mut start = Start::new(identity, customer.clone(), channel, attributes, None)?;
    let classification = state
        .classify(identity, &mut start, &RoutingOverrides::default())
        .await?;
    let preferred = classification.preferred_agent.as_ref().map(|preferred| preferred.agent);
    let first_queue = classification.queues.first().copied();
    let question = query::Availability {
        channel: start.channel,
        classification: Box::new(classification),
    };
    let newcomer = state.query(identity.tenant, question).await?;
    let mut availability = Availability::from(newcomer);
    let queue = availability.queue.or(first_queue);
    if let (Some(text), Some(language)) = (&mut availability.text, language_of(&start.attributes)) {
        let translations = state.translations(identity.tenant).await?;
        *text = translations.translate(text, language);
    }
    let is_full = availability.open && (!availability.can_wait || availability.text.is_some());
    if let Some(agent) = preferred.filter(|_| !is_full) {
        let bots = state.query(identity.tenant, query::Rules).await?.bots;
        if bots.iter().any(|(bot, _)| *bot == agent) {
            return Ok(Availability {
                queue,
                ..ANSWERED_BY_BOT
            });
        }
    }
    Ok(Availability { queue, ..availability })
}
