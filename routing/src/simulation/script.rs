//! Runs a conversation's scripted [`Step`](super::Step)s, such as pauses and transfers.

use super::outcome::{End, Sink};
use super::visit::Visit;
use super::workload::StepAction;
use super::{World, close};
use crate::command::{Author, Command, Schedule, ScheduleUntil};
use crate::event::CloseOutcome;
use crate::ids::ConversationId;

impl World {
    /// Performs the conversation's next scripted step and plans the one after it.
    pub(super) fn advance_script<S: Sink>(&mut self, id: ConversationId, sink: &mut S) {
        let now_ms = self.now_ms;
        let Some(visit) = self.visits.get_mut(&id) else { return };
        let Some(act) = visit.takes_step(now_ms) else { return };
        let begun = visit.begun;
        let Some((by, epoch)) = visit.agent else { return };
        let conversation = id;
        let agent = Author::Agent { agent: by, epoch };
        let commands = match act {
            StepAction::Pauses => vec![Command::Pause {
                conversation,
                agent: by,
                epoch,
            }],
            StepAction::Resumes => vec![Command::Resume {
                conversation,
                by: Author::System,
            }],
            StepAction::Transfers(target) => vec![Command::Transfer {
                conversation,
                by,
                epoch,
                target,
                supervising: false,
            }],
            StepAction::Snoozes { for_ms, keep_age } => {
                let at_ms = now_ms.saturating_add(for_ms.max(1));
                let until = ScheduleUntil::At { at_ms };
                vec![Command::Schedule {
                    conversation,
                    by: agent,
                    schedule: Schedule { until, keep_age },
                }]
            }
            StepAction::Joins { agent, role } => vec![
                Command::Invite {
                    conversation,
                    by,
                    epoch,
                    agent,
                    role,
                },
                Command::AnswerInvitation {
                    conversation,
                    agent,
                    accept: true,
                },
            ],
            StepAction::Leaves { agent } => vec![Command::LeaveConversation { conversation, agent }],
            StepAction::HandsOver { agent } => vec![Command::CompleteTransfer {
                conversation,
                by,
                epoch,
                to: agent,
            }],
            StepAction::Closes => vec![close(id, agent)],
            StepAction::Reopens => vec![Command::Reopen {
                conversation,
                by: Author::Customer,
            }],
        };
        commands.into_iter().for_each(|command| self.act(command, sink));
        // If the step left the assignment in place, plan the next step now. Otherwise the next assignment plans it.
        if let Some(visit) = self.visits.get_mut(&id)
            && visit.begun == begun
            && visit.serving_since_ms.is_some()
        {
            let (after_ms, planned) = visit
                .next_step()
                .unwrap_or((0, super::PlannedAction::EndsService { agent: by, epoch }));
            self.intend(after_ms, id, planned);
        }
    }

    /// Reports a closed conversation's outcome to `sink`, and plans its reopening if that is its next scripted step.
    /// Only the first close is reported.
    pub(super) fn closed<S: Sink>(&mut self, mut visit: Visit, outcome: CloseOutcome, sink: &mut S) {
        let (id, now_ms) = (visit.id(), self.now_ms);
        visit.unassigned(now_ms);
        if !std::mem::replace(&mut visit.is_reported, true) {
            sink.ended(&visit.clone().outcome(now_ms, End::Closed(outcome)));
        }
        let reopens = visit.arrival.story.get(visit.step);
        if reopens.is_some_and(|step| step.what == StepAction::Reopens)
            && let Some((after_ms, planned)) = visit.next_step()
        {
            self.intend(after_ms, id, planned);
            self.visits.insert(id, visit);
        }
    }
}
