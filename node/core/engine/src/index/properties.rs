//! The built-in values of a conversation that filters match exactly, in the index and in memory alike.

use std::borrow::Cow;

use routing::event::ConversationView;
use search::Filter;

use crate::query::{is_unanswered_transcript, is_visible_to_queue};

pub(super) const DISPOSITION: &str = "disposition";
pub(super) const MENTIONED: &str = "mentioned";
pub(super) const NUMBER: &str = "number";
pub(super) const QUARANTINE: &str = "quarantine";
pub(super) const SLA_AT_RISK: &str = "sla_at_risk";
pub(super) const SPAM: &str = "spam";
pub(super) const STATUS: &str = "status";
/// The team's name, which is empty if there is no team.
pub(super) const TEAM: &str = "team";
/// Present only if it is `true`.
pub(super) const UNANSWERED_TRANSCRIPT: &str = "unanswered_transcript";
/// The agents for whom the conversation is unread. The index lacks it, because a read receipt causes no indexing.
pub(super) const UNREAD: &str = "unread";
pub(super) const VISIBLE_TO_QUEUE: &str = "visible_to_queue";

/// Returns the filter for one value of a property.
pub(super) fn is(name: &str, value: impl ToString) -> Filter {
    Filter::Property {
        name: name.to_owned(),
        value: value.to_string(),
    }
}

/// Returns a conversation's values of one property.
pub(super) fn values<'a>(view: &'a ConversationView, name: &str) -> impl Iterator<Item = Cow<'a, str>> + use<'a> {
    let flag = |is_set: bool| Some(Cow::Borrowed(if is_set { "true" } else { "false" }));
    let single = match name {
        DISPOSITION => view.disposition.as_deref().map(Cow::Borrowed),
        NUMBER => Some(view.number.to_string().into()),
        QUARANTINE => flag(view.quarantine.is_some()),
        SLA_AT_RISK => flag(view.sla.as_ref().is_some_and(|sla| sla.is_at_risk())),
        SPAM => flag(view.spam),
        STATUS => Some(view.status.as_str().into()),
        TEAM => Some(view.team.as_deref().unwrap_or_default().into()),
        UNANSWERED_TRANSCRIPT if is_unanswered_transcript(view) => flag(true),
        VISIBLE_TO_QUEUE => flag(is_visible_to_queue(view)),
        _ => None,
    };
    let mentioned = (name == MENTIONED)
        .then_some(&view.features.mentioned)
        .into_iter()
        .flatten();
    single
        .into_iter()
        .chain(mentioned.map(|agent| agent.to_string().into()))
}

/// Returns all of a conversation's properties, as (name, value).
pub(super) fn all(view: &ConversationView) -> Vec<(String, String)> {
    let names = [
        DISPOSITION,
        MENTIONED,
        NUMBER,
        QUARANTINE,
        SLA_AT_RISK,
        SPAM,
        STATUS,
        TEAM,
        UNANSWERED_TRANSCRIPT,
        VISIBLE_TO_QUEUE,
    ]
    .into_iter();
    names
        .flat_map(|name| values(view, name).map(move |value| (name.to_owned(), value.into_owned())))
        .collect()
}
