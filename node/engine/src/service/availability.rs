//! What a customer who starts a conversation now can expect.

use policy::rules::RoutingOverrides;
use protocol::access::Identity;
use protocol::attribute::Attributes;
use routing::ids::Channel;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::AppState;
use super::commands::Start;
use crate::query::{self, QueueAvailability};

/// What a customer who came now would find.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Availability {
    /// It is open.
    pub open: bool,
    /// When it opens: as long as it is closed, and that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opens_at_ms: Option<u64>,
    /// A conversation that began now would wait for an agent, or for the opening. If not, it would be refused, or end with `text`.
    pub can_wait: bool,
    /// The queue is open, and an available agent (busy or not) has the channel and the skills that the conversation would need.
    pub staffed: bool,
    /// Half of those who come now wait no longer than this; absent: not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p50_ms: Option<u64>,
    /// Nine of ten wait no longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p90_ms: Option<u64>,
    /// What they would be told at once, as long as nobody can serve them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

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
        }
    }
}

/// What awaits a customer who begins now.
pub async fn prospect(
    state: &AppState,
    identity: &Identity,
    channel: Channel,
    attributes: Attributes,
) -> Result<Availability, Problem> {
    let customer = identity
        .customer()
        .ok_or_else(|| Problem::forbidden("this is for customers; staff look at the queues"))?;
    let mut start = Start::new(identity, customer.clone(), channel, attributes, None)?;
    let classification = state
        .classify(identity, &mut start, &RoutingOverrides::default())
        .await?;
    let question = query::Availability {
        channel: start.channel,
        classification: Box::new(classification),
    };
    let newcomer = state.query(identity.tenant, question).await?;
    Ok(newcomer.into())
}
