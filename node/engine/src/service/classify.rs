//! Applies a tenant's routing and retention rules to a new conversation.

use std::sync::Arc;

use async_trait::async_trait;
use policy::resources::RetentionRule;
use policy::rules::{Classified, ClassifyError, RoutingOverrides, split_draw};
use routing::ids::TenantId;
use routing::keys::RuleNumber;
use routing::resources::ResourceVersion;
use routing::settings::Classification;
use runtime::metrics;
use runtime::problem::Problem;

use super::AppState;
use super::commands::{Start, log_failed_rules};
use crate::metadata::ClusterMetadata;
use crate::query;

/// A hook that adds attributes, such as language and intent, to a new conversation before the routing rules run. A
/// feature installs it as an `Arc<dyn Labeler>`.
///
/// It is called only for tenants that have an `assistant` resource.
#[async_trait]
pub trait Labeler: Send + Sync {
    /// Adds attributes such as language and intent to `start`.
    ///
    /// # Errors
    /// Returns an error if the cluster is unavailable. A failure of the LLM is not an error.
    async fn label(
        &self,
        state: &AppState,
        tenant: TenantId,
        assistant: &ResourceVersion,
        start: &mut Start,
    ) -> Result<(), Problem>;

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
    } = rule_set;
    let labeler = assistant.as_ref().zip(state.extensions.get::<Arc<dyn Labeler>>());
    if let Some((assistant, labeler)) = labeler {
        labeler.label(state, tenant, assistant, start).await?;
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
    // The conversation's ID permanently records its retention rule.
    let queue = classification.queues.first();
    let kept_by = retention.iter().find_map(|rule| {
        let said: RetentionRule = serde_json::from_str(rule.body.as_deref()?).ok()?;
        let number = said.number(&rule.resource.name);
        (number != RuleNumber::default() && said.fits(queue, &start.channel)).then_some(number)
    });
    start.conversation = kept_by.unwrap_or_default().tag_id(start.conversation);
    Ok(classification)
}

/// Logs and counts the rules that failed to evaluate, and returns the classification.
fn report(classified: Classified, tenant: TenantId, directory: &ClusterMetadata) -> Classification {
    log_failed_rules(&classified, tenant);
    if !classified.failed.is_empty() {
        let place = directory.tenants.get(&tenant);
        let name = place.map_or_else(|| tenant.to_string(), |place| place.name.clone());
        metrics::rule_failures(&name, classified.failed.len() as u64);
    }
    classified.classification
}
