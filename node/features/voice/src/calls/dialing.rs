//! Follows the legs that agents dial: the customer of an outbound call, and an outside number that joins a call.
//!
//! Their progress is kept in read-only attributes, so any node can continue and agents see it live.

use call_control::{CallPlan, CallReport, CallStage, ExternalParty, LegState};
use protocol::frames::Text;
use routing::command::{Author, Command, Principal, Schedule, ScheduleUntil, Value};
use routing::conversation::channels::{DIAL_STATUS, EXTERNAL_NUMBER};
use routing::event::ConversationView;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{AuthenticatedLine, close, stage, string_attribute};
use crate::destinations::{count_call, is_do_not_call, next_day_ms};

/// The attribute that holds the number that an outbound call dials. Unlike `phone`, it cannot be edited or redacted.
pub(crate) const CALLEE: &str = protocol::attribute::reserved::CALLEE;
/// The attribute that holds the [`DialStatus`] of the external party.
pub(crate) const EXTERNAL_STATUS: &str = protocol::attribute::reserved::EXTERNAL_STATUS;
/// The attribute that distinguishes successive external parties of a call.
pub(crate) const EXTERNAL_TURN: &str = protocol::attribute::reserved::EXTERNAL_TURN;

/// The progress of a call that an agent placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DialStatus {
    /// The number has not been dialed yet.
    Connecting,
    /// The number was dialed.
    Ringing,
    /// A person or an answering machine picked up.
    Answered,
    /// The line was busy, or the call was declined.
    Busy,
    /// The call was not answered in time.
    NoAnswer,
    /// The carrier does not know the number.
    InvalidNumber,
    /// The carrier or the voice bridge failed.
    Failed,
    /// The agent gave up or could not be connected.
    Canceled,
    /// The number stopped being permitted before it was dialed.
    Blocked,
}

impl DialStatus {
    pub(crate) fn of(view: &ConversationView, attribute: &str) -> Option<Self> {
        serde_json::from_value(string_attribute(view, attribute)?.into()).ok()
    }

    pub(crate) fn value(self) -> Value {
        Value::Text(serde_json::json!(self).as_str().unwrap_or_default().to_owned())
    }

    pub(crate) fn is_pending(self) -> bool {
        matches!(self, Self::Connecting | Self::Ringing)
    }

    /// Interprets the final SIP response to an INVITE, following the cause codes of RFC 3398, section 8.2.6.1.
    fn of_failure(sip_status: Option<u16>) -> Self {
        match sip_status {
            Some(486 | 600 | 603) => Self::Busy,
            None | Some(480 | 487) => Self::NoAnswer,
            Some(404 | 410 | 484 | 604) => Self::InvalidNumber,
            Some(_) => Self::Failed,
        }
    }
}

/// Returns the outside number that should be in the call.
pub(crate) fn external_party(view: &ConversationView) -> Option<ExternalParty> {
    DialStatus::of(view, EXTERNAL_STATUS).filter(|it| it.is_pending() || *it == DialStatus::Answered)?;
    let Some(Value::Number(turn)) = view.attributes.get(EXTERNAL_TURN) else {
        return None;
    };
    Some(ExternalParty {
        number: string_attribute(view, EXTERNAL_NUMBER)?.to_owned(),
        turn: turn.cast_unsigned(),
    })
}

/// Returns the number of an outbound call that has been neither answered nor given up.
pub(super) fn pending_number(view: &ConversationView) -> Option<&str> {
    DialStatus::of(view, DIAL_STATUS).filter(|status| status.is_pending())?;
    string_attribute(view, CALLEE)
}

/// Returns whether the call may become a callback. Callbacks ignore calling hours and the do-not-call list, so after
/// an outbound call only the customer can ask for one, while waiting on the line.
pub(super) fn allows_callback(view: &ConversationView, report: &CallReport) -> bool {
    !view.attributes.contains_key(DIAL_STATUS)
        || view.callback.is_some()
        || (report.caller == LegState::Up && stage(view) == CallStage::Wait)
}

pub(crate) fn has_agent(view: &ConversationView) -> bool {
    matches!(stage(view), CallStage::Talk | CallStage::Hold)
}

fn owner_leg(view: &ConversationView, report: &CallReport) -> Option<LegState> {
    let leg = report
        .legs
        .iter()
        .find(|leg| Some(leg.agent) == view.agent && leg.turn == view.epoch.0);
    leg.map(|leg| leg.state)
}

fn set_status(view: &ConversationView, attribute: &str, status: Option<DialStatus>) -> Option<Command> {
    (DialStatus::of(view, attribute) != status).then(|| Command::SetAttributes {
        conversation: view.conversation,
        attributes: [(attribute.to_owned(), status.map(DialStatus::value))].into(),
    })
}

/// Returns the new status of the external party, or `None` if they have left.
fn external_status(view: &ConversationView, report: &CallReport, party: &ExternalParty) -> Option<DialStatus> {
    let before = DialStatus::of(view, EXTERNAL_STATUS).filter(|_| has_agent(view))?;
    let Some(leg) = report.external.as_ref().filter(|leg| leg.turn == party.turn) else {
        // A bridge that takes the call over must not dial again.
        return (before == DialStatus::Connecting).then_some(before);
    };
    match leg.state {
        LegState::Absent | LegState::Ringing => Some(DialStatus::Ringing),
        LegState::Up => Some(DialStatus::Answered),
        LegState::Failed if before.is_pending() => Some(DialStatus::of_failure(leg.status)),
        LegState::Failed | LegState::HungUp => None,
    }
}

impl AuthenticatedLine {
    /// Records the progress of the dialed legs, and closes an outbound call that was not answered.
    pub(super) async fn track_dialing(
        &self,
        view: ConversationView,
        report: &CallReport,
    ) -> Result<ConversationView, Problem> {
        let mut commands = Vec::new();
        let is_open = stage(&view) != CallStage::Over;
        if let Some(mut status) = DialStatus::of(&view, DIAL_STATUS) {
            if let Some(number) = pending_number(&view) {
                status = self.dial_status(&view, report, number).await?;
                commands.extend(set_status(&view, DIAL_STATUS, Some(status)));
                match status {
                    DialStatus::Connecting | DialStatus::Ringing => {}
                    DialStatus::Answered => runtime::metrics::voice::event("outbound_answered"),
                    DialStatus::Failed => runtime::metrics::voice::event("outbound_failed"),
                    _ => runtime::metrics::voice::event("outbound_unanswered"),
                }
            }
            if is_open && !status.is_pending() && status != DialStatus::Answered {
                commands.push(close(&view, Author::System));
            }
        }
        if let Some(party) = external_party(&view).filter(|_| is_open) {
            let status = external_status(&view, report, &party);
            commands.extend(set_status(&view, EXTERNAL_STATUS, status));
            // Hanging up completes the transfer, even during a hold, which would otherwise requeue the caller.
            if status == Some(DialStatus::Answered)
                && owner_leg(&view, report) == Some(LegState::HungUp)
                && let Some(agent) = view.agent
            {
                commands.push(close(
                    &view,
                    Author::Agent {
                        agent,
                        epoch: view.epoch,
                    },
                ));
            }
        }
        if commands.is_empty() {
            return Ok(view);
        }
        for command in commands {
            self.try_to(None, command).await?;
        }
        self.call(view.conversation).await
    }

    async fn dial_status(
        &self,
        view: &ConversationView,
        report: &CallReport,
        number: &str,
    ) -> Result<DialStatus, Problem> {
        let agent_left = matches!(owner_leg(view, report), Some(LegState::HungUp | LegState::Failed));
        Ok(match report.caller {
            LegState::Up | LegState::HungUp => DialStatus::Answered,
            LegState::Failed => DialStatus::of_failure(report.caller_status),
            _ if agent_left || !has_agent(view) => DialStatus::Canceled,
            LegState::Ringing => DialStatus::Ringing,
            LegState::Absent if report.recovered => DialStatus::Failed,
            // The lists may have changed while the agent's phone was ringing.
            LegState::Absent => {
                let is_listed = is_do_not_call(&self.state.records(self.tenant), number).await?;
                match self.settings.may_dial(number) && !is_listed {
                    true => DialStatus::Connecting,
                    false => DialStatus::Blocked,
                }
            }
        })
    }

    /// Counts the callback that the bridge will dial once the agent is connected. At the line's daily cap, postpones it to
    /// the next day instead, with a note.
    pub(super) async fn count_callback(
        &self,
        view: ConversationView,
        report: &CallReport,
    ) -> Result<ConversationView, Problem> {
        // An outbound call was counted when it started.
        if stage(&view) != CallStage::Talk || report.caller != LegState::Absent || pending_number(&view).is_some() {
            return Ok(view);
        }
        let (conversation, call) = (view.conversation, format!("{} {}", view.conversation, view.epoch.0));
        let detail = match count_call(&self.state, self.tenant, (&self.name, &self.settings), &call).await {
            Ok(()) => return Ok(view),
            Err(problem) if problem.code == "call_limit_reached" => problem.detail,
            Err(problem) => return Err(problem),
        };
        let note = format!("The callback was postponed to the next day (UTC), because {detail}.");
        let (by, body) = (Principal::Admin("kaiwa".to_owned()), Text::plain(note.as_str()).into());
        self.try_to(None, Command::PostNote { conversation, by, body }).await?;
        let postpone = Command::Schedule {
            conversation,
            by: Author::System,
            schedule: Schedule {
                until: ScheduleUntil::At { at_ms: next_day_ms() },
                keep_age: true,
            },
        };
        self.try_to(None, postpone).await?;
        self.call(conversation).await
    }

    /// Adds the caller ID and the external party to a plan, and bars every number in it that the line may not dial.
    pub(super) fn plan_dialing(&self, view: &ConversationView, mut plan: CallPlan) -> CallPlan {
        let line = &self.settings;
        plan.caller_id = line.outbound.as_ref().map(|outbound| {
            let own = view.queue.and_then(|queue| outbound.queue_caller_id(queue));
            own.unwrap_or(&outbound.caller_id).to_owned()
        });
        plan.callback = plan.callback.filter(|number| line.may_dial(number));
        plan.external = external_party(view).filter(|party| has_agent(view) && line.may_dial(&party.number));
        for seat in &mut plan.seats {
            // The proxy sends a call to the carrier only if the number has a plus sign.
            seat.barred =
                (seat.phone.as_deref()).is_some_and(|phone| phone.contains(['+', '%']) && !line.may_dial(phone));
        }
        plan
    }
}
