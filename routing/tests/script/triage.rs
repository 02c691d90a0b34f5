//! The script commands that update and merge conversations.

use routing::command::Command;
use routing::event::ConversationView;
use routing::helpdesk::{Editor, StatusChange, Update};

use super::parse::{Arguments, Fallible, Names, attributes, millis, parts, principal};
use super::trace::time;

/// Parses `by=mia` for an agent without authority over other agents' conversations. The default is an administrator.
fn editor(names: &mut Names, args: &mut Arguments<'_>) -> Editor {
    let by = args.key("by");
    Editor {
        by: principal(names, by.unwrap_or("admin@root")),
        supervising: by.is_none(),
    }
}

/// Parses `update c1 status=open|pending|resolved|TIME assignee=mia|none queue=sales team=tea spam=true attr.subject=x`.
pub(super) fn update(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    let conversation = names.conversation(args.next("conversation")?);
    let update = Update {
        status: match args.key("status") {
            None => None,
            Some("open") => Some(StatusChange::Open),
            Some("pending") => Some(StatusChange::Pending),
            Some("resolved") => Some(StatusChange::Resolved),
            Some(until) => Some(StatusChange::SnoozedUntil(millis(until)?)),
        },
        assignee: args
            .key("assignee")
            .map(|name| (name != "none").then(|| names.agent(name))),
        if_unassigned: args.flag("if_unassigned"),
        team: args.key("team").map(|name| Some(name.to_owned())),
        queue: args.key("queue").map(|name| names.queue(name)),
        priority: args.key("priority").map(str::parse).transpose()?,
        add_tags: parts(args.key("tags")).map(str::to_owned).collect(),
        attributes: attributes(args)
            .into_iter()
            .map(|(name, value)| (name, Some(value)))
            .collect(),
        spam: args.key("spam").map(str::parse).transpose()?,
        ..Update::default()
    };
    Ok(Command::UpdateConversation {
        conversation,
        editor: editor(names, args),
        update: Box::new(update),
    })
}

/// Parses `merge TARGET SOURCE`.
pub(super) fn merge(names: &mut Names, args: &mut Arguments<'_>) -> Fallible<Command> {
    Ok(Command::MergeConversations {
        conversation: names.conversation(args.next("target")?),
        source: names.conversation(args.next("source")?),
        editor: editor(names, args),
    })
}

/// Formats a conversation for `show inbox`: what staff see, then the customer's phase and last entry.
pub(super) fn inbox_row(names: &Names, view: &ConversationView) -> String {
    let details = [
        view.assignee.map(|agent| format!(" assignee={}", names.a(agent))),
        view.snoozed_until_ms.map(|at_ms| format!(" until={}", time(at_ms))),
        view.subject().map(|subject| format!(" subject={subject}")),
        view.team.as_ref().map(|team| format!(" team={team}")),
        view.outcome.map(|outcome| format!(" outcome={outcome:?}")),
        view.merged_into.map(|target| format!(" into={}", names.c(target))),
        (!view.merged.is_empty()).then(|| format!(" merged={}", view.merged.len())),
        view.quarantine.map(|reason| format!(" quarantine={}", reason.as_str())),
        view.spam.then(|| " spam".to_owned()),
        view.awaiting_reply.then(|| " unanswered".to_owned()),
    ];
    format!(
        "{} #{} {}{} last={}; customer sees {:?} last={}",
        names.c(view.conversation),
        view.number,
        view.status.as_str(),
        details.into_iter().flatten().collect::<String>(),
        view.last_seq,
        view.customer_phase,
        view.last_seq_for_customer
    )
}
