//! Human-readable descriptions of operations and states.

use super::{Holder, State};
use crate::history::{AssignedConversation, By, Input, Name, ObservedEntry, Outcome, Output, Phase, Presence};

fn by(by: &By) -> String {
    match by {
        By::Customer => " by the customer".to_owned(),
        By::Other => " by a non-owner".to_owned(),
        By::Owner {
            agent,
            epoch: Some(epoch),
        } => format!(" by {agent} in epoch {epoch}"),
        By::Owner { agent, epoch: None } => format!(" by {agent}"),
    }
}

pub(in crate::linearizability) fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Waiting => "waiting",
        Phase::Offered => "offered",
        Phase::Assigned => "assigned",
        Phase::Paused => "paused",
        Phase::WrapUp => "wrap_up",
        Phase::Closed => "closed",
        Phase::Scheduled => "scheduled",
    }
}

pub(in crate::linearizability) fn presence(presence: &Presence) -> String {
    match presence {
        Presence::Offline => "offline".to_owned(),
        Presence::Available => "available".to_owned(),
        Presence::Away(reason) => format!("away ({reason})"),
        Presence::Draining => "draining".to_owned(),
        Presence::Disconnected => "disconnected".to_owned(),
    }
}

fn input(input: &Input) -> String {
    match input {
        Input::Post { text, by: who, .. } => format!("post `{text}`{}", by(who)),
        Input::Entry { kind, by: who, .. } => format!("{kind}{}", by(who)),
        Input::Entries { after, staff, .. } => {
            format!("read after {after}{}", if *staff { " as staff" } else { "" })
        }
        Input::Look { .. } => "read the conversation".to_owned(),
        Input::Accept { agent, epoch, .. } => format!("{agent} accepts in epoch {epoch}"),
        Input::Decline { agent, epoch, .. } => format!("{agent} declines in epoch {epoch}"),
        Input::Assign { agent, .. } => format!("assign to {agent}"),
        Input::Transfer { by: who, .. } => format!("transfer{}", by(who)),
        Input::CompleteTransfer { by: who, to, .. } => format!("transfer to {to}{}", by(who)),
        Input::Close { by: who, .. } => format!("close{}", by(who)),
        Input::Reopen { by: who, .. } => format!("reopen{}", by(who)),
        Input::FinishWrapUp { agent, epoch, .. } => format!("{agent} finishes the wrap-up in epoch {epoch}"),
        Input::SignIn { presence: wish, .. } => format!("sign in {}", presence(wish)),
        Input::SignOut { .. } => "sign out".to_owned(),
        Input::SetPresence { presence: wish, .. } => format!("set {}", presence(wish)),
        Input::Record { .. } => "read the agent's record".to_owned(),
        Input::Desk { .. } => "read the workspace snapshot".to_owned(),
    }
}

fn shown(ObservedEntry { seq, text }: &ObservedEntry) -> String {
    text.as_ref()
        .map_or_else(|| format!("{seq}"), |text| format!("{seq} `{text}`"))
}

/// Formats the last six items of a list. The history file contains the full list.
fn last_of<T>(all: &[T], one: impl Fn(&T) -> String) -> String {
    let shown: Vec<String> = all.iter().skip(all.len().saturating_sub(6)).map(one).collect();
    let more = if all.len() > 6 { "…, " } else { "" };
    format!("[{more}{}]", shown.join(", "))
}

fn output(output: &Output) -> String {
    match output {
        Output::Ack { seq, epoch } => {
            let seq = seq.map(|seq| format!(" seq {seq}"));
            let epoch = epoch.map(|epoch| format!(" epoch {epoch}"));
            format!("ack{}{}", seq.unwrap_or_default(), epoch.unwrap_or_default())
        }
        Output::Entries { entries, more } => {
            format!("{}{}", last_of(entries, shown), if *more { " and more" } else { "" })
        }
        Output::Look {
            phase: is,
            agent,
            epoch,
            last_seq,
        } => {
            let agent = agent.as_ref().map(|agent| format!(" {agent}")).unwrap_or_default();
            format!("{}{agent}, epoch {epoch}, last seq {last_seq}", phase(*is))
        }
        Output::Record {
            presence: is,
            load,
            agent_seq,
        } => format!("{}, load {load}, agent seq {agent_seq}", presence(is)),
        Output::Desk { conversations } => {
            let held = |held: &AssignedConversation| {
                format!("{} {} in epoch {}", held.conversation, phase(held.phase), held.epoch)
            };
            last_of(conversations, held)
        }
    }
}

pub(in crate::linearizability) fn operation(asked: &Input, outcome: &Outcome<Output>) -> String {
    match outcome {
        Outcome::Done(answer) => format!("{} → {}", input(asked), output(answer)),
        Outcome::Refused(code) => format!("{} → rejected: {code}", input(asked)),
        Outcome::Unknown => format!("{} → unknown", input(asked)),
    }
}

pub(super) fn state(state: &State) -> String {
    let holder = match &state.holder {
        Holder::Agent(agent) => format!("owned by {agent}"),
        Holder::Nobody => "no owner".to_owned(),
        Holder::Lost => "unassigned from its previous owner".to_owned(),
        Holder::Unknown => "owner unknown".to_owned(),
    };
    let passed: Vec<&str> = state.passed.iter().map(Name::as_ref).collect();
    let passed = match passed.is_empty() {
        true => String::new(),
        false => format!(", no longer offered to {}", passed.join(", ")),
    };
    format!(
        "{}, {} messages, seq at least {}, epoch at least {} ({holder}{passed})",
        if state.open { "open" } else { "closed" },
        state.messages,
        state.last,
        state.epoch
    )
}
