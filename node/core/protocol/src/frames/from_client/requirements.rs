//! What each type of frame requires of its sender.

use super::ClientFrame;
use crate::access::{Action, Permission, Requirement};

macro_rules! requirements {
    ($($variant:ident = $name:literal => $requirement:expr,)*) => {
        impl ClientFrame {
            /// The `type` of every frame, with what it requires of its sender.
            pub const REQUIREMENTS: &'static [(&'static str, Requirement)] = &[$(($name, $requirement),)*];

            /// Returns what the frame requires of its sender, regardless of the conversation.
            pub fn requirement(&self) -> Requirement {
                match self {
                    $(Self::$variant { .. } => const { $requirement },)*
                }
            }
        }
    };
}

requirements! {
    Hello = "hello" => Requirement::Authenticated,
    Start = "start" => Requirement::customer_or(&[Permission::ConversationsWrite]),
    Follow = "follow" => Action::Read.requirement(),
    Unfollow = "unfollow" => Action::Read.requirement(),
    Message = "message" => Action::PostMessage.requirement(),
    Note = "note" => Action::PostNote.requirement(),
    Read = "read" => Action::MarkRead.requirement(),
    Typing = "typing" => Action::Typing.requirement(),
    Viewing = "viewing" => Requirement::Staff,
    WatchInbox = "watch_inbox" => Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]),
    Watch = "watch" => Requirement::Staff,
    Unwatch = "unwatch" => Requirement::Staff,
    Signal = "signal" => Requirement::customer_or(&[Permission::ConversationsHandle]),
    Close = "close" => Action::Close.requirement(),
    Reopen = "reopen" => Action::Reopen.requirement(),
    Pause = "pause" => Action::Pause.requirement(),
    Resume = "resume" => Action::Resume.requirement(),
    Transfer = "transfer" => Action::Transfer.requirement(),
    Accept = "accept" => Action::AcceptOffer.requirement(),
    Decline = "decline" => Action::DeclineOffer.requirement(),
    SignIn = "sign_in" => Requirement::any_of(&[Permission::ConversationsHandle]),
    SignOut = "sign_out" => Requirement::any_of(&[Permission::ConversationsHandle]),
    Presence = "presence" => Requirement::any_of(&[Permission::ConversationsHandle]),
    FinishWrapUp = "finish_wrap_up" => Action::FinishWrapUp.requirement(),
    ExtendWrapUp = "extend_wrap_up" => Action::ExtendWrapUp.requirement(),
    Pull = "pull" => Action::Pull.requirement(),
    Invite = "invite" => Action::Invite.requirement(),
    AnswerInvitation = "answer_invitation" => Action::AnswerInvitation.requirement(),
    Join = "join" => Action::JoinAs.requirement(),
    Leave = "leave" => Action::Leave.requirement(),
    Remove = "remove" => Action::RemoveParticipant.requirement(),
    CompleteTransfer = "complete_transfer" => Action::CompleteTransfer.requirement(),
    Whisper = "whisper" => Action::Whisper.requirement(),
    Snooze = "snooze" => Action::Schedule.requirement(),
    Unsnooze = "unsnooze" => Action::CancelSchedule.requirement(),
    Callback = "callback" => Action::RequestCallback.requirement(),
    RequestHuman = "request_human" => Action::WantPerson.requirement(),
    Rate = "rate" => Action::Rate.requirement(),
    Targets = "targets" => Action::Transfer.requirement(),
    Ping = "ping" => Requirement::Authenticated,
    Pong = "pong" => Requirement::Authenticated,
}
