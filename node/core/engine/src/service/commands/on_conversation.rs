//! Converts a client's request for an action on a conversation into a command for the Raft log.

use std::sync::Arc;

use protocol::access::{Action, Denied, Identity, permit_keep_age};
use protocol::frames::ClientFrame;
use routing::command::{Author, Command};
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, Epoch};
use runtime::problem::Problem;

use super::not_a_command;

/// Returns the assignment epoch to put in a command. The epoch lets the state machine reject commands that refer to an
/// earlier assignment.
///
/// This is `given` if the client sent an epoch. Otherwise, it is the conversation's current epoch for the assignee and
/// for a person who could only act as the assignee, and `None` for other callers. The default is safe for anyone,
/// because the state machine also checks the agent's ID.
pub(super) fn current_epoch(
    identity: &Identity,
    action: Action,
    given: Option<Epoch>,
    view: &ConversationView,
) -> Option<Epoch> {
    let as_assignee = identity
        .agent()
        .is_some_and(|agent| view.agent == Some(agent) || !identity.has_authority_over(action, view));
    given.or(as_assignee.then_some(view.epoch))
}

/// The context for converting a client frame into a command on one conversation. It includes the conversation's state
/// if that was loaded for authorization.
pub(super) struct OnConversation<'a> {
    pub(super) identity: &'a Identity,
    pub(super) conversation: ConversationId,
    /// The epoch (assignment number) that the client sent in the frame, if any.
    pub(super) given: Option<Epoch>,
    /// The epoch (assignment number) to use in the command.
    pub(super) epoch: Option<Epoch>,
    pub(super) view: Option<Arc<ConversationView>>,
}

impl OnConversation<'_> {
    pub(super) fn command(&self, frame: ClientFrame) -> Result<Command, Problem> {
        use ClientFrame as Frame;
        match frame {
            Frame::Message { .. } | Frame::Note { .. } | Frame::Read { .. } | Frame::Whisper { .. } => {
                self.message_command(frame)
            }
            Frame::Close { .. }
            | Frame::Reopen { .. }
            | Frame::Pause { .. }
            | Frame::Resume { .. }
            | Frame::Transfer { .. }
            | Frame::FinishWrapUp { .. }
            | Frame::ExtendWrapUp { .. } => self.handling(frame),
            Frame::Accept { .. } | Frame::Decline { .. } | Frame::Pull { .. } => self.taking(frame),
            Frame::Invite { .. }
            | Frame::Remove { .. }
            | Frame::CompleteTransfer { .. }
            | Frame::AnswerInvitation { .. }
            | Frame::Join { .. }
            | Frame::Leave { .. } => self.taking_part(frame),
            Frame::RequestHuman { .. } => Ok(Command::RequestHuman {
                conversation: self.conversation,
            }),
            Frame::Snooze { .. } | Frame::Unsnooze { .. } | Frame::Callback { .. } | Frame::Rate { .. } => {
                self.later(frame)
            }
            _ => Err(not_a_command()),
        }
    }

    fn agent(&self) -> Result<AgentId, Problem> {
        let agent = self.identity.agent();
        agent.ok_or_else(|| Problem::forbidden("only agents can perform this action; use an agent's token"))
    }

    fn author(&self) -> Result<Author, Problem> {
        Ok(self.identity.author(self.epoch)?)
    }

    /// Returns whether the caller may perform `action` without being involved in the conversation.
    fn has_authority(&self, action: Action) -> bool {
        let queue = self.view.as_ref().and_then(|view| view.queue);
        self.identity.has_authority(action) && self.identity.queues.covers(queue)
    }

    fn named_epoch(&self) -> Result<Epoch, Problem> {
        self.epoch.ok_or_else(|| Denied::EpochMissing.into())
    }

    /// Builds the command for a client frame that posts a message, note or whisper, or marks messages as read.
    fn message_command(&self, frame: ClientFrame) -> Result<Command, Problem> {
        let conversation = self.conversation;
        Ok(match frame {
            ClientFrame::Message { body, .. } => Command::PostMessage {
                conversation,
                author: match self.identity.speaker(self.given, self.view.as_deref()) {
                    Ok(participant @ Author::Participant { .. }) => participant,
                    _ => self.author()?,
                },
                body: body.into(),
            },
            ClientFrame::Note { body, mut mentions, .. } => {
                // A mention grants access, which nobody may do for themselves.
                mentions.retain(|agent| Some(*agent) != self.identity.agent());
                match mentions.is_empty() {
                    true => Command::PostNote {
                        conversation,
                        by: self.identity.principal(),
                        body: body.into(),
                    },
                    false => Command::Mention {
                        conversation,
                        agent: self.agent()?,
                        body: body.into(),
                        recipients: mentions,
                    },
                }
            }
            ClientFrame::Whisper { body, .. } => Command::PostWhisper {
                conversation,
                agent: self.agent()?,
                body: body.into(),
            },
            ClientFrame::Read { seq, .. } => {
                let reader = self.identity.reader();
                Command::MarkRead {
                    conversation,
                    reader: reader.ok_or_else(|| {
                        Problem::forbidden(
                            "messages cannot be marked as read with an API key; use an agent or customer token",
                        )
                    })?,
                    seq,
                }
            }
            _ => return Err(not_a_command()),
        })
    }

    /// Builds the command for a client frame that closes, reopens, pauses, resumes or transfers the conversation, or
    /// finishes or extends its wrap-up.
    fn handling(&self, frame: ClientFrame) -> Result<Command, Problem> {
        let conversation = self.conversation;
        Ok(match frame {
            ClientFrame::Close {
                disposition, resolved, ..
            } => Command::Close {
                conversation,
                by: self.author()?,
                disposition,
                resolved,
            },
            ClientFrame::Reopen { .. } => Command::Reopen {
                conversation,
                by: self.author()?,
            },
            ClientFrame::Resume { .. } => Command::Resume {
                conversation,
                by: self.author()?,
            },
            ClientFrame::Pause { .. } => Command::Pause {
                conversation,
                agent: self.agent()?,
                epoch: self.named_epoch()?,
            },
            ClientFrame::Transfer { to, .. } => Command::Transfer {
                conversation,
                by: self.agent()?,
                epoch: self.named_epoch()?,
                target: to.into(),
                supervising: self.has_authority(Action::Transfer),
            },
            ClientFrame::FinishWrapUp { epoch, disposition, .. } => Command::FinishWrapUp {
                conversation,
                agent: self.agent()?,
                epoch,
                disposition,
            },
            ClientFrame::ExtendWrapUp { epoch, by_ms, .. } => Command::ExtendWrapUp {
                conversation,
                agent: self.agent()?,
                epoch,
                by_ms,
            },
            _ => return Err(not_a_command()),
        })
    }

    /// Builds the command for a client frame in which an agent accepts or declines an offer, or takes the conversation
    /// from its queue.
    fn taking(&self, frame: ClientFrame) -> Result<Command, Problem> {
        let (conversation, agent) = (self.conversation, self.agent()?);
        Ok(match frame {
            ClientFrame::Accept { epoch, .. } => Command::AcceptOffer {
                conversation,
                agent,
                epoch,
            },
            ClientFrame::Decline { epoch, reason, .. } => Command::DeclineOffer {
                conversation,
                agent,
                epoch,
                reason,
            },
            ClientFrame::Pull { .. } => Command::Pull {
                conversation,
                agent,
                supervising: self.has_authority(Action::Pull),
            },
            _ => return Err(not_a_command()),
        })
    }

    /// Builds the command for a client frame that changes the conversation's participants, for example by inviting or
    /// removing an agent.
    fn taking_part(&self, frame: ClientFrame) -> Result<Command, Problem> {
        let (conversation, own) = (self.conversation, self.agent()?);
        Ok(match frame {
            ClientFrame::Invite { agent, role, .. } => Command::Invite {
                conversation,
                by: own,
                epoch: self.named_epoch()?,
                agent,
                role,
            },
            ClientFrame::Remove { agent, .. } => Command::RemoveParticipant {
                conversation,
                by: own,
                epoch: self.named_epoch()?,
                agent,
            },
            ClientFrame::CompleteTransfer { to, .. } => Command::CompleteTransfer {
                conversation,
                by: own,
                epoch: self.named_epoch()?,
                to,
            },
            ClientFrame::AnswerInvitation { accept, .. } => Command::AnswerInvitation {
                conversation,
                agent: own,
                accept,
            },
            ClientFrame::Join { role, .. } => Command::JoinAs {
                conversation,
                agent: own,
                role,
            },
            ClientFrame::Leave { .. } => Command::LeaveConversation {
                conversation,
                agent: own,
            },
            _ => return Err(not_a_command()),
        })
    }

    /// Builds the command for a client frame that snoozes, unsnoozes or rates the conversation, or requests a callback.
    fn later(&self, frame: ClientFrame) -> Result<Command, Problem> {
        let conversation = self.conversation;
        Ok(match frame {
            ClientFrame::Snooze { schedule, .. } => {
                permit_keep_age(self.identity, schedule.keep_age)?;
                Command::Schedule {
                    conversation,
                    by: self.author()?,
                    schedule: schedule.into(),
                }
            }
            ClientFrame::Unsnooze { .. } => Command::CancelSchedule {
                conversation,
                by: match self.has_authority(Action::CancelSchedule) {
                    true => self.identity.author(None)?,
                    false => self.identity.speaker(None, None)?,
                },
            },
            ClientFrame::Callback { contact, .. } => Command::RequestCallback {
                conversation,
                by: self.author()?,
                contact,
            },
            ClientFrame::Rate { rating, comment, .. } => Command::Rate {
                conversation,
                rating,
                comment,
            },
            _ => return Err(not_a_command()),
        })
    }
}
