//! Gives routing rules the churn risk of the contact who starts a conversation.

use std::time::Duration;

use protocol::access::QueueScope;
use protocol::attribute::reserved::{CHURN_RISK, SIGNED_CHURN_RISK};
use routing::command::Value;
use routing::conditions::Field;
use routing::ids::TenantId;
use routing::limits::ALL_ATTRIBUTES_MAX;
use routing::settings::Rule;

use super::commands::Start;
use crate::executor::CommandExecutor;
use crate::measures::{ChurnRisk, RiskEvidence, RiskSignal, is_angry, mentions_cancellation};
use crate::query::ContactRiskEvidence;

/// The name of [`CHURN_RISK`] in rules.
const NAME: &str = "churn_risk";
/// How long a new conversation waits for its contact's history.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);

fn tests_score(rule: &Rule) -> bool {
    let is_score = |field: &Field| matches!(field, Field::Trusted(name) | Field::Attribute(name) if name == NAME);
    rule.when.contains(NAME) || rule.conditions.iter().any(|condition| is_score(&condition.field))
}

/// Returns whether a rule tests the score, and neither staff nor the customer's token supplied one.
pub(super) fn is_needed(rules: &[Rule], start: &Start) -> bool {
    rules.iter().any(tests_score)
        && !start.attributes.contains_key(CHURN_RISK)
        && !start.attributes.contains_key(SIGNED_CHURN_RISK)
        && start.attributes.len() < ALL_ATTRIBUTES_MAX
}

/// Sets [`CHURN_RISK`] from the first message and the contact's history. Returns whether all of the history was read.
pub(super) async fn add_score(core: &dyn CommandExecutor, tenant: TenantId, start: &mut Start) -> bool {
    let query = ContactRiskEvidence {
        customer: start.customer.clone(),
        queues: QueueScope::All,
    };
    let history = tokio::time::timeout(LOOKUP_TIMEOUT, core.query(tenant, query)).await;
    let (mut evidence, incomplete) = history.ok().and_then(Result::ok).unwrap_or((Vec::new(), true));
    let is_leaving = start
        .message
        .as_ref()
        .is_some_and(|first| mentions_cancellation(&first.text));
    let signals = [
        (RiskSignal::Cancellation, is_leaving),
        (RiskSignal::Angry, is_angry(&start.attributes)),
    ];
    evidence.push(RiskEvidence::new(start.conversation, 0, &signals));
    let score = Value::Number(ChurnRisk::assess(evidence).score.into());
    start.attributes.insert(CHURN_RISK.to_owned(), score);
    !incomplete
}
