//! Customer satisfaction (CSAT) ratings, from the chat and from surveys.

use crate::event::{EntryKind, Event, Receipt};
use crate::ids::{AgentId, ConversationId};
use crate::limits;
use crate::rejection::Rejection;
use crate::report::{Credit, ResultKind};
use crate::response::RESPONSES_SINCE;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, Rating};
use crate::state::validate;

/// Records the customer's satisfaction (CSAT) rating for the conversation's last agent.
///
/// A conversation can be rated at any time after its first assignment. From log version 2, another rating replaces it.
/// A rating of version 1 cannot be replaced, but a reopened conversation can be rated again after its next assignment.
pub(crate) fn rate(
    d: &mut Draft<'_>,
    id: ConversationId,
    rating: u8,
    comment: Option<&str>,
) -> Result<Receipt, Rejection> {
    if !(1..=limits::RATING_MAX).contains(&rating) {
        let why = format!("{rating} is not between 1 and {}", limits::RATING_MAX);
        return Err(validate::invalid("rating", why));
    }
    if let Some(comment) = comment {
        validate::length("comment", comment.len(), limits::SURVEY_COMMENT_MAX_BYTES)?;
    }
    let row = d.conversation(id)?;
    let (queue, agent) = (row.queue, row.offers.last_agent);
    if agent.is_none() {
        return Err(validate::wrong_state(row, "answered by an agent"));
    }
    let is_rated = row.extras.as_ref().is_some_and(|extras| extras.rating.is_some());
    if is_rated && (d.version < RESPONSES_SINCE || replaceable(row, agent).is_none()) {
        return Err(Rejection::AlreadyExists {
            what: "a rating of this conversation".to_owned(),
        });
    }
    d.conversation_mut(id)?.extras_mut().rating = Some(rating);
    record(d, id, agent, rating)?;
    let comment = comment.map(str::to_owned);
    let seq = d.entry(id, EntryKind::Rated { rating, comment })?;
    d.emit(Event::Rated {
        conversation: id,
        queue,
        agent,
        rating,
    });
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

/// Returns the earlier rating of `agent` that a new one replaces.
fn replaceable(row: &Conversation, agent: Option<AgentId>) -> Option<(Credit, u8)> {
    let results = row.responses().and_then(|state| state.results.as_deref());
    // A rating of version 1 has the conversation's start time. Its interval is unknown, so it stays in the KPIs.
    (results.into_iter().flat_map(|results| results.ratings()))
        .find(|(given_ms, credit, _)| credit.agent == agent && *given_ms != row.started_at_ms)
        .map(|(_, credit, stars)| (credit, stars))
}

/// Records a rating of `agent`, which replaces their earlier one in this conversation. Does nothing in version 1, where a
/// survey's answer therefore does not restore the conversation.
pub(crate) fn record(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: Option<AgentId>,
    stars: u8,
) -> Result<(), Rejection> {
    if d.version < RESPONSES_SINCE {
        return Ok(());
    }
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    let retracted = replaceable(row, agent);
    let credit = Credit { agent, ..row.credit() };
    row.record_result(at_ms, credit, ResultKind::Rating(stars));
    if !row.extension().is_rating_excluded {
        let added = Some((credit, stars));
        d.changes.ratings.push((id, Rating { added, retracted }));
    }
    Ok(())
}

/// Takes a conversation's ratings out of the interval KPIs, or counts them again.
pub(crate) fn set_excluded(d: &mut Draft<'_>, id: ConversationId, is_excluded: bool) -> Result<Receipt, Rejection> {
    let upgraded_ms = d.stored().responses_since_ms;
    let row = d.conversation_mut(id)?;
    if std::mem::replace(&mut row.extension_mut().is_rating_excluded, is_excluded) == is_excluded {
        return Ok(d.receipt_for(id));
    }
    let (results, started_ms) = (row.results(), row.started_at_ms);
    // An imported rating has the conversation's start time, like one of version 1, whose interval is unknown.
    let is_all_new = upgraded_ms.is_some_and(|upgraded_ms| upgraded_ms <= started_ms);
    for (given_ms, credit, stars) in results.ratings() {
        if is_all_new || given_ms != started_ms {
            let added = (!is_excluded).then_some((credit, stars));
            let retracted = is_excluded.then_some((credit, stars));
            d.changes.ratings.push((id, Rating { added, retracted }));
        }
    }
    Ok(d.receipt_for(id))
}
