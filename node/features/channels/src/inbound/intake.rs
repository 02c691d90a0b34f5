//! The steps that inbound email and chat messages share: routing and opt-outs.

use std::collections::BTreeMap;

use engine::executor::list_resources;
use engine::service::commands::Start;
use engine::service::request_key::RequestKey;
use engine::{AppState, query};
use policy::resources::{AutomationAction, AutomationRule, Campaign, Resource};
use policy::rules::RoutingOverrides;
use protocol::access::{Identity, IdentityKind};
use routing::command::Command;
use routing::conversation::channels::SUBJECT;
use routing::platform::contacts::ContactUpdate;
use routing::platform::holds::HoldTarget;
use routing::settings::Classification;
use runtime::problem::Problem;

/// Applies the tenant's routing rules to choose a queue for an inbound message.
///
/// If no rule matches and there is no fallback, uses the first queue that has an agent for the message's channel, or
/// else the first queue. Fails with `no_queue` only if the tenant has no queues.
pub(crate) async fn classify(
    state: &AppState,
    identity: &Identity,
    start: &mut Start,
) -> Result<Classification, Problem> {
    let unmatched = match state.classify(identity, start, &RoutingOverrides::default()).await {
        Err(problem) if problem.code == "no_queue" => problem,
        classified => return classified,
    };
    let tenant = identity.tenant;
    let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
    let serving = agents.iter().filter(|(_, agent)| agent.capacity.serves(&start.channel));
    let staffed = serving.flat_map(|(_, agent)| agent.queues.keys()).min();
    let queue = *staffed.or(policy.queues.keys().next()).ok_or(unmatched)?;
    tracing::warn!(%tenant, %queue, "no routing rule matches an inbound message and there is no fallback; using this queue");
    let overrides = RoutingOverrides {
        queues: vec![queue],
        ..RoutingOverrides::default()
    };
    state.classify(identity, start, &overrides).await
}

/// Returns whether an inbound message is itself invalid, so that redelivery cannot succeed. Configuration errors are
/// not permanent, because an administrator can fix them before the next attempt.
pub(crate) fn is_permanent_error(problem: &Problem) -> bool {
    matches!(problem.code, "invalid_value" | "too_large" | "blocked")
}

/// Returns whether a message is an opt-out keyword such as `STOP`. For email, only the subject and the first nonblank
/// line are checked, because quoted text may follow.
pub(crate) fn is_stop_keyword(attributes: &BTreeMap<String, routing::command::Value>, text: &str) -> bool {
    const OPT_OUT_KEYWORDS: [&str; 6] = ["stop", "stopall", "unsubscribe", "stopp", "停止", "配信停止"];
    let is_stop = |text: &str| {
        let keyword = text.trim().trim_end_matches(['.', '!', '。']).to_lowercase();
        OPT_OUT_KEYWORDS.contains(&keyword.as_str())
    };
    match attributes.get(SUBJECT) {
        Some(routing::command::Value::Text(subject)) => {
            let first = text.lines().find(|line| !line.trim().is_empty());
            is_stop(subject) || first.is_some_and(is_stop)
        }
        _ => is_stop(text),
    }
}

/// Returns the optional consent field of a rule, or `None` if the rule starts no conversations through `sender`.
fn rule_consent_field(body: &str, sender: &str) -> Option<Option<String>> {
    let rule: AutomationRule = serde_json::from_str(body).ok()?;
    rule.actions.into_iter().find_map(|action| match action {
        AutomationAction::StartConversation {
            account, consent_field, ..
        } if account == sender => Some(consent_field),
        _ => None,
    })
}

/// Withdraws a customer's consent to the outbound campaigns and rules that use the channel account `account`.
///
/// Returns `true` if this stops all of those campaigns for the customer. Returns `false` if there are none, or if one
/// of them has no consent field. In that case, an agent must handle the opt-out.
pub(crate) async fn opt_out(state: &AppState, customer: &Identity, account: &str) -> Result<bool, Problem> {
    let tenant = customer.tenant;
    let IdentityKind::Customer(known) = &customer.who else {
        return Ok(false);
    };
    let rules = list_resources(&*state.backend, tenant, AutomationRule::KIND).await?;
    let all = list_resources(&*state.backend, tenant, Campaign::KIND).await?;
    let all = all.iter().filter_map(|resource| resource.body.as_deref());
    let all = all.filter_map(|body| serde_json::from_str::<Campaign>(body).ok());
    let (fields, others): (Vec<_>, Vec<_>) = all
        .filter(|campaign| campaign.account == account)
        .map(|campaign| campaign.consent_field)
        .chain(
            rules
                .iter()
                .filter_map(|rule| rule_consent_field(rule.body.as_deref()?, account)),
        )
        .partition(Option::is_some);
    if fields.is_empty() {
        return Ok(false);
    }
    let contact = state.query(tenant, query::Contact(known.clone())).await?;
    let stored = contact.map(|contact| contact.fields).unwrap_or_default();
    let held = query::IsHeld(vec![HoldTarget::Contact(known.clone())]);
    let is_held = state.query(tenant, held).await?;
    // A legal hold keeps a value of another type, which is no consent in any case.
    let is_kept = |field: &String| {
        let value = stored.get(field);
        is_held && value.is_some_and(|value| !matches!(value, routing::command::Value::Bool(_)))
    };
    let fields = fields
        .into_iter()
        .flatten()
        .filter(|field| !is_kept(field))
        .map(|field| (field, Some(routing::command::Value::Bool(false))));
    let command = Command::UpdateContacts {
        updates: vec![(known.clone(), ContactUpdate::Fields(fields.collect()))],
        by: customer.principal(),
    };
    state.submit(customer, RequestKey::own(), command).await.map(drop)?;
    Ok(others.is_empty())
}
