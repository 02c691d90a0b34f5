//! What the tenant's rules make of a new conversation, and what operators are told of it.

use policy::documents::RetentionRule;
use policy::rules::{Classified, Classifier, ClassifyError, Wishes, split_draw};
use routing::ids::TenantId;
use routing::keys::RuleNumber;
use routing::settings::Classification;

use crate::api::problem::Problem;
use crate::directory::DirectoryState;
use crate::metrics;
use crate::models::Helper;
use crate::query;
use crate::requests::{Core, Start};

/// By the rules as they are now, which also say how long it is kept; the caller's `wishes` go before them.
pub async fn classify(
    core: &dyn Core,
    classifier: &Classifier,
    directory: &DirectoryState,
    tenant: TenantId,
    start: &mut Start,
    wishes: &Wishes,
) -> Result<Classification, Problem> {
    let query::RuleSet {
        rules,
        fallback,
        retention,
        assistant,
    } = core.query(tenant, query::Rules).await?;
    let helper = assistant.and_then(|said| Helper::of(core, tenant, &said)).map(Box::new);
    if let Some(helper) = &helper {
        Box::pin(helper.label(start)).await?;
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
    let mut classification = report(classified, tenant, directory);
    if let Some(helper) = &helper {
        helper.raise(start, &mut classification);
    }
    // The id says for ever which rule keeps it.
    let queue = classification.queues.first();
    let kept_by = retention.iter().find_map(|rule| {
        let said: RetentionRule = serde_json::from_str(rule.body.as_deref()?).ok()?;
        let number = said.number(&rule.document.name);
        (number != RuleNumber::default() && said.fits(queue, &start.channel)).then_some(number)
    });
    start.conversation = kept_by.unwrap_or_default().keeps(start.conversation);
    Ok(classification)
}

/// Gives the classification; the rules that failed are counted and told to the log, by the tenant's name in `directory`.
fn report(classified: Classified, tenant: TenantId, directory: &DirectoryState) -> Classification {
    log_failed_rules(&classified, tenant);
    if !classified.failed.is_empty() {
        let place = directory.tenants.get(&tenant);
        let name = place.map_or_else(|| tenant.to_string(), |place| place.name.clone());
        metrics::rule_failures(&name, classified.failed.len() as u64);
    }
    classified.classification
}

/// Logs a warning for each rule that could not be evaluated.
pub(crate) fn log_failed_rules(classified: &Classified, tenant: TenantId) {
    for (rule, why) in &classified.failed {
        tracing::warn!(%tenant, %rule, %why, "a rule failed and was passed over");
    }
}
