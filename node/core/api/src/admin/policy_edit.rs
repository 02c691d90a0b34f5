//! Lints and saves an edit to a single item of the routing policy, such as one queue.
//!
//! The linter checks the policy as it would be after the edit. The edit is rejected only if the edited item has an
//! error or the edit creates a cycle of queues. Errors elsewhere are allowed, which lets a tenant be configured step by
//! step.
//!
//! Errors that depend on agents never block an edit, because agents may be added after the rules that need them.
//! References to unknown items do not block it here either: the state machine rejects those that must already exist,
//! with more specific error codes. The response still reports all of these findings.

use axum::http::StatusCode;
use engine::service::cpu_slots::lint;
use engine::service::reads::routing_config;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::calendars::{CalendarError, build, day_starts};
use policy::lint::{Agents, Finding, FindingBody, FindingLocation, FindingSubject, Severity};
use protocol::access::Identity;
use routing::command::Command;
use routing::ids::{CalendarId, Millis, QueueId, SkillName};
use routing::settings::{Calendar, CalendarSettings, Classification, Policy, QueueSettings, RoutingSettings, Rule};
use runtime::clock::now_ms;
use runtime::problem::{FieldProblem, Problem};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::policy::render_findings;
use super::unroutable;

/// The options for saving a single item of the routing policy, such as a queue or a calendar.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct PolicyEditParams {
    /// If `true`, saves the change even if it has lint errors or would leave waiting conversations without an eligible
    /// agent.
    pub force: bool,
}

/// The result of saving a single item of the routing policy, such as a queue or a calendar.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyEditResponse {
    /// The acknowledgment that the change was committed.
    #[serde(flatten)]
    pub receipt: ReceiptBody,
    /// The linter's findings for the saved item, plus any new findings that the change caused elsewhere in the policy.
    pub findings: Vec<FindingBody>,
}

/// An edit that creates or replaces a single item of the routing policy.
pub(super) enum PolicyEdit {
    Skill(SkillName, String),
    Queue(QueueId, Box<QueueSettings>),
    Rules(Vec<Rule>, Option<Classification>),
    Calendar(CalendarId, CalendarSettings),
    Routing(RoutingSettings),
}

impl PolicyEdit {
    fn is(&self, thing: &FindingSubject) -> bool {
        match (self, thing) {
            (Self::Skill(skill, _), FindingSubject::Skill(other)) => skill == other,
            (Self::Queue(queue, _), FindingSubject::Queue(other)) => queue == other,
            (Self::Rules(..), FindingSubject::Rule(..) | FindingSubject::Fallback) => true,
            (Self::Calendar(calendar, _), FindingSubject::Calendar(other)) => calendar == other,
            (Self::Routing(_), FindingSubject::Routing) => true,
            _ => false,
        }
    }

    /// Applies the edit to `policy` for linting. Derived calendar data, such as opening hours, is not updated, because
    /// the linter computes it separately.
    fn apply_to(&self, policy: &mut Policy) {
        match self {
            Self::Skill(skill, text) => _ = policy.skills.insert(skill.clone(), text.clone()),
            Self::Queue(queue, settings) => _ = policy.queues.insert(*queue, QueueSettings::clone(settings)),
            Self::Rules(rules, fallback) => {
                policy.rules.clone_from(rules);
                policy.fallback.clone_from(fallback);
            }
            Self::Calendar(calendar, settings) => {
                policy.calendars.entry(*calendar).or_default().settings = settings.clone();
            }
            Self::Routing(settings) => policy.routing = settings.clone(),
        }
    }

    /// Converts the edit to a state machine command. A calendar's opening hours are recomputed only if its settings
    /// changed, and the start time of each day only if the time zone changed.
    fn command(self, before: &Policy, now_ms: Millis) -> Result<Command, CalendarError> {
        Ok(match self {
            Self::Skill(skill, description) => Command::PutSkill { skill, description },
            Self::Queue(queue, settings) => Command::PutQueue {
                queue,
                settings: *settings,
            },
            Self::Rules(rules, fallback) => Command::PutRules { rules, fallback },
            Self::Calendar(calendar, settings) => {
                let same = |there: &&Calendar| there.settings == settings;
                let given = match before.calendars.get(&calendar).filter(same) {
                    Some(there) => there.clone(),
                    None => build(&settings, now_ms)?,
                };
                Command::PutCalendar { calendar, given }
            }
            Self::Routing(mut settings) => {
                // Reuse the stored day boundaries if the time zone is unchanged.
                settings.day_starts_ms = if settings.time_zone == before.routing.time_zone {
                    before.routing.day_starts_ms.clone()
                } else {
                    day_starts(&settings.time_zone, now_ms)?
                };
                Command::PutRouting { settings }
            }
        })
    }

    /// Returns whether the edit could leave waiting conversations without an eligible agent. Only an edit to a queue
    /// can do so.
    fn may_make_unroutable(&self) -> bool {
        matches!(self, Self::Queue(..))
    }

    /// Returns a JSON pointer to the field of the request body that a lint finding refers to. Returns an empty string
    /// if the finding is not about the edited item.
    fn pointer(&self, spot: &FindingLocation) -> String {
        if !self.is(&spot.thing) {
            return String::new();
        }
        let pointer = spot.pointer();
        let whole = FindingLocation {
            thing: spot.thing.clone(),
            key: "",
            step: None,
        };
        match self {
            Self::Rules(..) => pointer,
            _ => pointer.strip_prefix(&whole.pointer()).unwrap_or_default().to_owned(),
        }
    }

    fn refused_by(&self, finding: &Finding, known: &[Finding]) -> bool {
        let closes_circle = matches!((self, &finding.spot.thing), (Self::Queue(..), FindingSubject::Queue(_)));
        finding.severity == Severity::Error
            && !finding.code.starts_with("unknown_")
            && (self.is(&finding.spot.thing) || (closes_circle && !known.contains(finding)))
    }

    /// Returns a `policy_rejected` error if any finding blocks the edit. `alone` contains the findings for the edited
    /// policy without agents, and `known` contains the findings from before the edit.
    fn refusal(&self, alone: &[Finding], known: &[Finding]) -> Option<Problem> {
        let errors: Vec<&Finding> = alone.iter().filter(|finding| self.refused_by(finding, known)).collect();
        let first = errors.first()?;
        let mut problem = refused(format!("{}: {}", first.of, first.message));
        let field = |one: &&Finding| FieldProblem {
            pointer: self.pointer(&one.spot),
            code: one.code,
            detail: format!("{}: {}: {}", one.code, one.of, one.message),
        };
        problem.errors = errors.iter().map(field).collect();
        Some(problem)
    }
}

fn refused(detail: String) -> Problem {
    Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "policy_rejected", detail)
}

/// Lints the policy with the edit applied, then saves the edit.
pub(super) async fn save(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    saving: PolicyEditParams,
    part: PolicyEdit,
) -> Reply<PolicyEditResponse> {
    let (before, agents) = routing_config(state, identity.tenant).await?;
    let now_ms = now_ms();
    let mut after = before.clone();
    part.apply_to(&mut after);
    let known = lint(identity.tenant, &before, &agents, now_ms).await?;
    let mut findings = lint(identity.tenant, &after, &agents, now_ms).await?;
    findings.retain(|finding| part.is(&finding.spot.thing) || !known.contains(finding));
    let alone = lint(identity.tenant, &after, &Agents::new(), now_ms).await?;
    if let Some(problem) = part.refusal(&alone, &known).filter(|_| !saving.force) {
        return Err(problem);
    }
    if !saving.force && part.may_make_unroutable() {
        unroutable::reject_if_unroutable(state, identity.tenant, (&before, &agents), (&after, &agents)).await?;
    }
    let command = part.command(&before, now_ms);
    let command = command.map_err(|error| refused(error.to_string()))?;
    let axum::Json(receipt) = state.submit(identity, key, command).await?;
    Ok(axum::Json(PolicyEditResponse {
        receipt,
        findings: render_findings(&findings),
    }))
}
