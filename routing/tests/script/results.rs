//! Formats the output of `show results CONVERSATION`.

use routing::ids::ConversationId;
use routing::platform::automation::ElapsedSince;
use routing::report::{ResultKind, WaitScope};
use routing::state::Tenant;

use super::parse::{Fallible, Names};
use super::trace::time;

/// Returns since when the customer has been waiting for a response, and a line for each result that counts in reports.
pub(super) fn describe(tenant: &Tenant, names: &Names, id: ConversationId) -> Fallible<String> {
    let summary = tenant.summary(id).ok_or("no such conversation")?;
    let mut text = match tenant.period_start_ms(id, ElapsedSince::CustomerMessage) {
        Some(since_ms) => format!("{} is waiting since {}", names.c(id), time(since_ms)),
        None => format!("{} is not waiting", names.c(id)),
    };
    for (at_ms, credit, kind) in summary.results.iter() {
        let agent = credit.agent.map_or("no agent", |agent| names.a(agent));
        let queue = credit.queue.map_or("no queue", |queue| names.q(queue));
        text += &format!("\n  {} {agent} in {queue}: {}", time(at_ms), result(kind));
    }
    Ok(text)
}

fn result(kind: &ResultKind) -> String {
    let flag = |is_set: bool, text: &'static str| if is_set { text } else { "" };
    match kind {
        ResultKind::Wait(wait) => {
            let scope = match wait.scope {
                WaitScope::Customer => "overall wait",
                WaitScope::Queue => "queue wait",
                WaitScope::Both => "wait",
            };
            let end = if wait.is_answered { "answered" } else { "abandoned" };
            let late = flag(!wait.within_target, ", late");
            format!("{scope} {end} after {}{late}", time(wait.waited_ms))
        }
        ResultKind::FirstResponse(ms) => format!("first response after {}", time(*ms)),
        ResultKind::NextResponses { count, total_ms } => format!("next responses: {count} in {}", time(*total_ms)),
        ResultKind::BotTime(ms) => format!("handoff after {}", time(*ms)),
        ResultKind::Sla { metric, is_met, .. } => {
            format!("SLA {} {}", metric.as_str(), if *is_met { "met" } else { "breached" })
        }
        ResultKind::Handling {
            talk_ms,
            is_handled,
            is_bot,
            ..
        } => {
            let (handled, bot) = (flag(*is_handled, ", handled"), flag(*is_bot, ", bot"));
            format!("talked for {}{handled}{bot}", time(*talk_ms))
        }
        ResultKind::Closure {
            resolution_ms,
            has_reply,
        } => {
            let end = resolution_ms.map_or("closed".to_owned(), |ms| format!("resolved after {}", time(ms)));
            format!("{end}{}", flag(!has_reply, " without a reply"))
        }
        ResultKind::Return => "customer came back".to_owned(),
        ResultKind::WaitCanceled => "wait canceled".to_owned(),
        ResultKind::WaitResumed => "wait resumed".to_owned(),
        ResultKind::WaitSnoozed => "wait snoozed".to_owned(),
        ResultKind::Rating(rating) => format!("rated {rating}"),
        other => format!("{other:?}"),
    }
}
