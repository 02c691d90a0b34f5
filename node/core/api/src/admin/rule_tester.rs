//! Tests the routing rules against a hypothetical conversation, without starting one.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::availability::Availability;
use engine::service::cpu_slots::check_rules;
use engine::service::reads::routing_config;
use engine::{AppState, Reply, query, routes};
use policy::rules::{Classifier, RoutingOverrides, RuleContext, fallback_of};
use policy::settings::{ClassificationBody, PolicyBody};
use protocol::access::Identity;
use protocol::attribute::{Attribute, Attributes, attributes_in};
use routing::command::{TOKEN_ATTRIBUTES, Value};
use routing::conditions::COMPANY;
use routing::conversation::channels::SUBJECT;
use routing::ids::{Channel, CustomerId, QueueId, TenantId};
use routing::settings::{AgentSettings, Policy};
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that test routing rules.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(test_rules))
}

/// A request to test the routing rules, describing a hypothetical conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleTestRequest {
    /// The channel on which the conversation arrives.
    pub channel: Channel,
    /// The ID of the customer who starts the conversation.
    #[serde(default)]
    #[schema(max_length = 256)]
    pub customer: String,
    /// The unverified conversation attributes sent by the customer or their web page.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub attributes: Attributes,
    /// The trusted attributes in the customer's signed token.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub trusted: Attributes,
    /// The conversation's subject.
    #[schema(max_length = 1024)]
    pub subject: Option<String>,
    /// The text of the first message.
    #[schema(max_length = 16384)]
    pub message: Option<String>,
    /// The ID of the customer's company.
    #[schema(max_length = 256)]
    pub company: Option<String>,
    /// The conversation's initial tags.
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    pub tags: BTreeSet<String>,
    /// The routing policy to test. Defaults to the active policy.
    #[serde(default)]
    pub policy: Option<PolicyBody>,
}

/// How a hypothetical conversation would be routed.
#[derive(Debug, Serialize, ToSchema)]
pub struct RuleTestResponse {
    /// The name of the first matching rule, or `null` if no rule matches and the fallback applies.
    pub rule: Option<String>,
    /// The queues, priority and skills that the rule assigns. If the rule splits traffic between several destinations,
    /// one is chosen at random.
    pub classification: ClassificationBody,
    /// An error message for each rule that was skipped because it could not be evaluated, keyed by rule name.
    pub failed: BTreeMap<String, String>,
    /// The queue that would admit the conversation now, based on the saved queue settings. If no queue would, this is
    /// the first queue that the rule lists.
    pub queue: Option<QueueId>,
    /// The service availability that would currently be shown to the customer. `null` if the rule refers to a queue
    /// that has not been saved yet.
    pub availability: Option<Availability>,
    /// The names of the agents who are eligible for the conversation, including those who are signed out. An eligible
    /// agent belongs to the queue, handles the channel, and has the required skills and attributes.
    pub agents: Vec<String>,
}

/// Tests routing rules against a hypothetical conversation.
///
/// The response shows the matching rule, the queue and the eligible agents. No conversation is created.
///
/// # Errors
/// Returns `bad_rule` if a rule is invalid, and `no_queue` if the rules do not select a queue.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/try", tag = "policy", request_body = RuleTestRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RuleTestResponse)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn test_rules(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<RuleTestRequest, POLICY_MAX_BYTES>,
) -> Reply<RuleTestResponse> {
    let (in_force, agents) = routing_config(&state, tenant).await?;
    let given: Option<Policy> = request.policy.map(Into::into);
    let policy = given.as_ref().unwrap_or(&in_force);
    let errors = check_rules(tenant, &policy.rules, policy.fallback.as_ref()).await?;
    if let Some((_, wrong)) = errors.first() {
        return Err(Problem::unprocessable("bad_rule", wrong.to_string()));
    }
    let customer = CustomerId(request.customer);
    let identity = Identity::for_customer(tenant, customer.clone());
    let mut attributes = identity.attributes(attributes_in(request.attributes))?;
    // Nothing is stored, so a sample may have reserved attributes, such as the line of a call.
    let trusted = attributes_in(request.trusted).into_iter();
    attributes.extend(trusted.map(|(name, value)| (format!("{TOKEN_ATTRIBUTES}{name}"), value)));
    for (name, text) in [(SUBJECT, request.subject), (COMPANY, request.company)] {
        attributes.extend(text.map(|text| (name.to_owned(), Value::Text(text))));
    }
    let situation = RuleContext {
        message: request.message.as_deref(),
        attributes: &attributes,
        trust: &Default::default(),
        tags: &request.tags,
        channel: &request.channel,
        customer: &customer,
    };
    let (fallback, wishes) = (fallback_of(policy), RoutingOverrides::default());
    // A draft's programs must not evict those of saved rules from the node's cache.
    let of_draft = given.is_some().then(Classifier::default);
    let classifier: &Classifier = match &of_draft {
        Some(classifier) => classifier,
        None => &state.classifier,
    };
    let found = classifier.classify(&policy.rules, fallback.as_ref(), situation, &wishes, rand::random());
    let found = found.map_err(|error| Problem::unprocessable("no_queue", error.to_string()))?;
    let asks = &found.classification;
    let (mut queue, mut availability) = (asks.queues.first().copied(), None);
    let question = query::Availability {
        channel: request.channel.clone(),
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
            && agent.capacity.of(&request.channel).is_some()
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
