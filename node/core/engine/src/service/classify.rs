//! Applies a tenant's routing and retention rules to a new conversation.

use std::sync::Arc;

use futures::future::BoxFuture;
use policy::resources::{Bot, Resource as _, RetentionRule};
use policy::rules::{Classified, ClassifyError, RoutingOverrides, split_draw};
use routing::conversation::channels::AUTOMATIC;
use routing::ids::{AgentId, Channel, QueueId, TenantId};
use routing::platform::keys::RuleNumber;
use routing::settings::resources::ResourceVersion;
use routing::settings::{Classification, Preference, Selector};
use runtime::metrics;
use runtime::problem::Problem;

use super::commands::{Start, log_failed_rules};
use super::{AppState, churn_risk};
use crate::executor::list_resources;
use crate::metadata::ClusterMetadata;
use crate::query;

/// How long a new conversation is reserved for a bot before human agents can take it. It outlasts a failover.
const BOT_WAIT_MS: u64 = 30_000;

/// A hook that adds attributes, such as language and intent, to a new conversation before the routing rules run. A
/// feature installs it as an `Arc<dyn Labeler>`.
///
/// It is called only for tenants that have an `assistant` resource.
pub trait Labeler: Send + Sync {
    /// Adds attributes such as language and intent to `start`.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable. A failure of the LLM is not an error.
    fn label<'a>(
        &'a self,
        state: &'a AppState,
        tenant: TenantId,
        assistant: &'a ResourceVersion,
        start: &'a mut Start,
    ) -> BoxFuture<'a, Result<(), Problem>>;

    /// Raises a new conversation's priority if the attributes added by [`Self::label`] call for escalation. It runs
    /// after the routing rules.
    fn escalate(
        &self,
        state: &AppState,
        tenant: TenantId,
        assistant: &ResourceVersion,
        start: &mut Start,
        classification: &mut Classification,
    );
}

/// Applies the tenant's routing rules to a new conversation. Values in `wishes` override the rules. Also embeds the
/// number of the matching retention rule in the conversation's ID, `start.conversation`, and adds the company.
///
/// # Errors
/// Returns `no_queue` (422) if no queue is selected, and `too_large` (422) if there are too many queues or
/// requirements. Also fails if the cluster is unavailable.
pub async fn classify(
    state: &AppState,
    tenant: TenantId,
    start: &mut Start,
    wishes: &RoutingOverrides,
) -> Result<Classification, Problem> {
    let (core, classifier) = (&*state.backend, &state.classifier);
    let (rule_set, company) = core
        .query(tenant, query::RulesAndCompany(start.company_query()))
        .await?;
    start.set_company(company);
    let query::RuleSet {
        rules,
        fallback,
        retention,
        assistant,
        bots,
    } = rule_set;
    let labeler = assistant.as_ref().zip(state.extensions.get::<Arc<dyn Labeler>>());
    if let Some((assistant, labeler)) = labeler {
        labeler.label(state, tenant, assistant, start).await?;
    }
    if churn_risk::is_needed(&rules, start) && !Box::pin(churn_risk::add_score(core, tenant, start)).await {
        tracing::warn!(%tenant, "routed by a churn risk that lacks the contact's history; check the search index");
        count_failures(1, tenant, &core.metadata());
    }
    let draw = split_draw(start.conversation);
    let classified = classifier
        .classify(&rules, fallback.as_ref(), start.situation(), wishes, draw)
        .map_err(|error| {
            let code = match error {
                ClassifyError::NothingMatches => "no_queue",
                ClassifyError::TooManyRequirements(_) | ClassifyError::TooManyQueues(_) => "too_large",
            };
            Problem::unprocessable(code, error.to_string())
        })?;
    let mut classification = report(classified, tenant, &core.metadata());
    if let Some((assistant, labeler)) = labeler {
        labeler.escalate(state, tenant, assistant, start, &mut classification);
    }
    if classification.preferred_agent.is_none() {
        classification.preferred_agent = bot_reservation(&bots, start, &classification);
    }
    // The conversation's ID permanently records its retention rule.
    let kept_by = matching_rule(&retention, classification.queues.first(), &start.channel);
    start.conversation = kept_by.tag_id(start.conversation);
    Ok(classification)
}

/// Returns the retention rule of a conversation that starts in `queue` without [`classify`]. Its ID must record the rule,
/// or it would never expire.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn retention_rule(
    state: &AppState,
    tenant: TenantId,
    queue: QueueId,
    channel: &Channel,
) -> Result<RuleNumber, Problem> {
    let rules = list_resources(&*state.backend, tenant, RetentionRule::KIND).await?;
    Ok(matching_rule(&rules, Some(&queue), channel))
}

fn matching_rule(rules: &[ResourceVersion], queue: Option<&QueueId>, channel: &Channel) -> RuleNumber {
    let found = rules.iter().find_map(|rule| {
        let parsed: RetentionRule = serde_json::from_str(rule.body.as_deref()?).ok()?;
        let number = parsed.number(&rule.resource.name);
        (number != RuleNumber::default() && parsed.fits(queue, channel)).then_some(number)
    });
    found.unwrap_or_default()
}

/// Returns a reservation for the bot that answers first in the conversation's queue, if there is one.
fn bot_reservation(
    bots: &[(AgentId, ResourceVersion)],
    start: &Start,
    classification: &Classification,
) -> Option<Preference> {
    let queue = *classification.queues.first()?;
    let (agent, _) = bots.iter().find(|(_, bot)| {
        let bot = serde_json::from_str::<Bot>(bot.body.as_deref().unwrap_or_default());
        bot.is_ok_and(|bot| bot.answers(queue, &start.channel))
    })?;
    let is_automated =
        (start.attributes.get(AUTOMATIC)).is_some_and(|why| *why != routing::command::Value::Bool(false));
    let needs_human = is_automated
        || start.callback.is_some()
        || start.schedule.is_some()
        || classification.selectors.contains(&Selector::not_a_bot());
    (!needs_human).then_some(Preference {
        agent: *agent,
        wait_ms: BOT_WAIT_MS,
    })
}

/// Logs and counts the rules that failed to evaluate, and returns the classification.
fn report(classified: Classified, tenant: TenantId, directory: &ClusterMetadata) -> Classification {
    log_failed_rules(&classified, tenant);
    if !classified.failed.is_empty() {
        count_failures(classified.failed.len() as u64, tenant, directory);
    }
    classified.classification
}

fn count_failures(count: u64, tenant: TenantId, directory: &ClusterMetadata) {
    let place = directory.tenants.get(&tenant);
    let name = place.map_or_else(|| tenant.to_string(), |place| place.name.clone());
    metrics::rule_failures(&name, count);
}
