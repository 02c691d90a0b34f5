//! What would happen to a conversation, without beginning one.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::availability::Availability;
use engine::service::reads::routing_config;
use engine::{AppState, Reply, query};
use policy::rules::{RoutingOverrides, RuleContext, check_all, fallback_of};
use policy::settings::{ClassificationBody, PolicyBody};
use protocol::access::{Identity, IdentityKind};
use protocol::attribute::{Attribute, Attributes, attributes_in};
use routing::ids::{Channel, CustomerId, QueueId, TenantId};
use routing::settings::{AgentSettings, Policy};
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(test_rules))
}

/// A conversation that is only thought of.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleTestRequest {
    /// By which channel it comes.
    pub channel: Channel,
    /// The customer's id.
    #[serde(default)]
    #[schema(max_length = 256)]
    pub customer: String,
    /// What the customer, or their page, says.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub attributes: Attributes,
    /// What their signed token says.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub trusted: Attributes,
    /// Whose rules decide; those in force unless given.
    #[serde(default)]
    pub policy: Option<PolicyBody>,
}

/// What would happen to it.
#[derive(Debug, Serialize, ToSchema)]
pub struct RuleTestResponse {
    /// The first rule that matches; `null`: none, and the fallback decides.
    pub rule: Option<String>,
    /// What it gives; of a split, one part by chance.
    pub classification: ClassificationBody,
    /// Rules before it that failed, by name, with what went wrong.
    pub failed: BTreeMap<String, String>,
    /// The queue that would take it now, as queues are saved; else the first that it asks for.
    pub queue: Option<QueueId>,
    /// What it would find now; `null`: one of its queues is not saved yet.
    pub availability: Option<Availability>,
    /// Names of the agents of that queue who have the channel and all that it asks for, signed in or not.
    pub agents: Vec<String>,
}

/// Says which rule would match a conversation, where it would wait, and who could take it. Changes nothing. Refused as its beginning would be (`no_queue`).
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/try", tag = "policy", request_body = RuleTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = RuleTestResponse))
)]
pub async fn test_rules(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(wanted): JsonBody<RuleTestRequest, POLICY_MAX_BYTES>,
) -> Reply<RuleTestResponse> {
    let (in_force, agents) = routing_config(&state, tenant).await?;
    let given: Option<Policy> = wanted.policy.map(Into::into);
    let policy = given.as_ref().unwrap_or(&in_force);
    if let Some((_, wrong)) = check_all(&policy.rules, policy.fallback.as_ref()).first() {
        return Err(Problem::unprocessable("bad_rule", wrong.to_string()));
    }
    let customer = CustomerId(wanted.customer);
    let identity = Identity {
        tenant,
        who: IdentityKind::Customer(customer.clone()),
        signed: attributes_in(wanted.trusted).into(),
    };
    let situation = RuleContext {
        attributes: &identity.attributes(attributes_in(wanted.attributes))?,
        tags: &Default::default(),
        channel: &wanted.channel,
        customer: &customer,
    };
    let (fallback, wishes) = (fallback_of(policy), RoutingOverrides::default());
    let found = (state.classifier).classify(&policy.rules, fallback.as_ref(), situation, &wishes, rand::random());
    let found = found.map_err(|error| Problem::unprocessable("no_queue", error.to_string()))?;
    let asks = &found.classification;
    let (mut queue, mut availability) = (asks.queues.first().copied(), None);
    let question = query::Availability {
        channel: wanted.channel.clone(),
        classification: Box::new(asks.clone()),
    };
    if asks.queues.iter().all(|queue| in_force.queues.contains_key(queue)) {
        let newcomer = state.query(tenant, question).await?;
        queue = newcomer.prospect.queue.or(queue);
        availability = Some(newcomer.into());
    }
    let could = |agent: &AgentSettings| {
        let level = |skill| agent.skills.get(skill).copied().unwrap_or(0);
        queue.is_some_and(|queue| agent.queues.contains_key(&queue))
            && agent.capacity.of(&wanted.channel).is_some()
            && asks.required.iter().all(|one| level(&one.skill) >= one.level)
            && asks.selectors.iter().all(|one| one.holds(&agent.attributes))
    };
    let agents = agents.into_iter().filter(|(_, agent)| could(agent));
    Ok(axum::Json(RuleTestResponse {
        rule: asks.rule.clone(),
        classification: asks.into(),
        agents: agents.map(|(_, agent)| agent.name).collect(),
        failed: found.failed.into_iter().collect(),
        queue,
        availability,
    }))
}
