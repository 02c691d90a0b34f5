//! Accessors for the fields that many client frames share.

use routing::ids::{ConversationId, Epoch};

use super::ClientFrame;

impl ClientFrame {
    /// Returns a mutable reference to the command's number, or `None` if the frame is not a command.
    pub fn number_mut(&mut self) -> Option<&mut u64> {
        match self {
            Self::Start { number, .. }
            | Self::Message { number, .. }
            | Self::Note { number, .. }
            | Self::Close { number, .. }
            | Self::Reopen { number, .. }
            | Self::Pause { number, .. }
            | Self::Resume { number, .. }
            | Self::Transfer { number, .. }
            | Self::Accept { number, .. }
            | Self::Decline { number, .. }
            | Self::SignIn { number, .. }
            | Self::SignOut { number }
            | Self::Presence { number, .. }
            | Self::FinishWrapUp { number, .. }
            | Self::ExtendWrapUp { number, .. }
            | Self::Pull { number, .. }
            | Self::Invite { number, .. }
            | Self::AnswerInvitation { number, .. }
            | Self::Join { number, .. }
            | Self::Leave { number, .. }
            | Self::Remove { number, .. }
            | Self::CompleteTransfer { number, .. }
            | Self::Whisper { number, .. }
            | Self::Snooze { number, .. }
            | Self::Unsnooze { number, .. }
            | Self::Callback { number, .. }
            | Self::Rate { number, .. }
            | Self::RequestHuman { number, .. } => Some(number),
            Self::Hello { .. }
            | Self::Follow { .. }
            | Self::Unfollow { .. }
            | Self::Read { .. }
            | Self::Typing { .. }
            | Self::Viewing { .. }
            | Self::Signal { .. }
            | Self::Targets(_)
            | Self::WatchInbox {}
            | Self::Watch { .. }
            | Self::Unwatch { .. }
            | Self::Ping {}
            | Self::Pong {} => None,
        }
    }

    /// Returns the frame's conversation ID and a mutable reference to its `epoch` field, so that the caller can supply
    /// a default. Returns `None` unless the frame type has an optional `epoch`.
    pub fn owners_epoch_mut(&mut self) -> Option<(ConversationId, &mut Option<Epoch>)> {
        match self {
            Self::Message {
                conversation, epoch, ..
            }
            | Self::Close {
                conversation, epoch, ..
            }
            | Self::Reopen {
                conversation, epoch, ..
            }
            | Self::Pause {
                conversation, epoch, ..
            }
            | Self::Resume {
                conversation, epoch, ..
            }
            | Self::Transfer {
                conversation, epoch, ..
            }
            | Self::Invite {
                conversation, epoch, ..
            }
            | Self::Remove {
                conversation, epoch, ..
            }
            | Self::CompleteTransfer {
                conversation, epoch, ..
            }
            | Self::Snooze {
                conversation, epoch, ..
            } => Some((*conversation, epoch)),
            _ => None,
        }
    }

    /// Returns the conversation that the frame refers to, if any.
    pub fn conversation(&self) -> Option<ConversationId> {
        match self {
            Self::Follow { conversation, .. }
            | Self::Unfollow { conversation }
            | Self::Message { conversation, .. }
            | Self::Note { conversation, .. }
            | Self::Read { conversation, .. }
            | Self::Typing { conversation, .. }
            | Self::Viewing { conversation, .. }
            | Self::Signal { conversation, .. }
            | Self::Close { conversation, .. }
            | Self::Reopen { conversation, .. }
            | Self::Pause { conversation, .. }
            | Self::Resume { conversation, .. }
            | Self::Transfer { conversation, .. }
            | Self::Accept { conversation, .. }
            | Self::Decline { conversation, .. }
            | Self::FinishWrapUp { conversation, .. }
            | Self::ExtendWrapUp { conversation, .. }
            | Self::Pull { conversation, .. }
            | Self::Invite { conversation, .. }
            | Self::AnswerInvitation { conversation, .. }
            | Self::Join { conversation, .. }
            | Self::Leave { conversation, .. }
            | Self::Remove { conversation, .. }
            | Self::CompleteTransfer { conversation, .. }
            | Self::Whisper { conversation, .. }
            | Self::Snooze { conversation, .. }
            | Self::Unsnooze { conversation, .. }
            | Self::Callback { conversation, .. }
            | Self::Rate { conversation, .. }
            | Self::RequestHuman { conversation, .. } => Some(*conversation),
            Self::Hello { .. }
            | Self::Start { .. }
            | Self::SignIn { .. }
            | Self::SignOut { .. }
            | Self::Presence { .. }
            | Self::Targets(_)
            | Self::WatchInbox {}
            | Self::Watch { .. }
            | Self::Unwatch { .. }
            | Self::Ping {}
            | Self::Pong {} => None,
        }
    }
}
