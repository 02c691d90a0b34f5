//! What each type of frame requires of its sender, and what it leaves in the audit log.

use super::ClientFrame;
use crate::access::{Action, Permission, Requirement};

macro_rules! requirements {
    ($($variant:ident = $name:literal => $requirement:expr, $audit:literal;)*) => {
        impl ClientFrame {
            /// The `type` of every frame, with what it requires of its sender.
            pub const REQUIREMENTS: &'static [(&'static str, Requirement)] = &[$(($name, $requirement),)*];

            /// The `type` of every frame, with the text form of its [`Audit`](crate::access::Audit) declaration.
            pub const AUDITS: &'static [(&'static str, &'static str)] = &[$(($name, $audit),)*];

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
    Hello = "hello" => Requirement::Authenticated, "none";
    Start = "start" => Requirement::customer_or(&[Permission::ConversationsWrite]), "none";
    Follow = "follow" => Action::Read.requirement(), "sometimes: view";
    Unfollow = "unfollow" => Action::Read.requirement(), "none";
    Message = "message" => Action::PostMessage.requirement(), "none";
    Note = "note" => Action::PostNote.requirement(), "none";
    Read = "read" => Action::MarkRead.requirement(), "none";
    Typing = "typing" => Action::Typing.requirement(), "none";
    Viewing = "viewing" => Requirement::Staff, "none";
    WatchInbox = "watch_inbox" =>
        Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]), "none";
    Watch = "watch" => Requirement::Staff, "none";
    Unwatch = "unwatch" => Requirement::Staff, "none";
    Signal = "signal" => Requirement::customer_or(&[Permission::ConversationsHandle]), "none";
    Close = "close" => Action::Close.requirement(), "none";
    Reopen = "reopen" => Action::Reopen.requirement(), "none";
    Pause = "pause" => Action::Pause.requirement(), "none";
    Resume = "resume" => Action::Resume.requirement(), "none";
    Transfer = "transfer" => Action::Transfer.requirement(), "none";
    Accept = "accept" => Action::AcceptOffer.requirement(), "none";
    Decline = "decline" => Action::DeclineOffer.requirement(), "none";
    SignIn = "sign_in" => Requirement::any_of(&[Permission::ConversationsHandle]), "none";
    SignOut = "sign_out" => Requirement::any_of(&[Permission::ConversationsHandle]), "none";
    Presence = "presence" => Requirement::any_of(&[Permission::ConversationsHandle]), "none";
    FinishWrapUp = "finish_wrap_up" => Action::FinishWrapUp.requirement(), "none";
    ExtendWrapUp = "extend_wrap_up" => Action::ExtendWrapUp.requirement(), "none";
    Pull = "pull" => Action::Pull.requirement(), "none";
    Invite = "invite" => Action::Invite.requirement(), "none";
    AnswerInvitation = "answer_invitation" => Action::AnswerInvitation.requirement(), "none";
    Join = "join" => Action::JoinAs.requirement(), "always: join_as";
    Leave = "leave" => Action::Leave.requirement(), "none";
    Remove = "remove" => Action::RemoveParticipant.requirement(), "none";
    CompleteTransfer = "complete_transfer" => Action::CompleteTransfer.requirement(), "none";
    Whisper = "whisper" => Action::Whisper.requirement(), "none";
    Snooze = "snooze" => Action::Schedule.requirement(), "none";
    Unsnooze = "unsnooze" => Action::CancelSchedule.requirement(), "none";
    Callback = "callback" => Action::RequestCallback.requirement(), "none";
    RequestHuman = "request_human" => Action::WantPerson.requirement(), "none";
    Rate = "rate" => Action::Rate.requirement(), "none";
    Targets = "targets" => Action::Transfer.requirement(), "none";
    Ping = "ping" => Requirement::Authenticated, "none";
    Pong = "pong" => Requirement::Authenticated, "none";
}
