//! Mentions of colleagues in a conversation. Each agent, online or not, has a list of the mentions that they have not seen yet.

use std::sync::Arc;

use super::{features, grants};
use crate::command::{Body, Principal};
use crate::event::{AgentItemKind, Receipt};
use crate::ids::{AgentId, ConversationId, Seq};
use crate::limits;
use crate::platform::grants::Grantee;
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;
use crate::view::Mention;

/// A change to an agent's list of unread mentions.
pub(crate) enum Change {
    /// Adds a mention to the list.
    Add(AgentId, Mention),
    /// Removes the agent's unread mentions up to and including the given position in their event stream.
    Seen(AgentId, u64),
}

/// Adds an internal note that mentions `recipients`, and gives those agents read access to the conversation.
pub(crate) fn mention(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: AgentId,
    (body, recipients): (&Body, &[AgentId]),
) -> Result<Receipt, Rejection> {
    check_number(recipients)?;
    let receipt = message::note(d, id, &Principal::Agent(by), body)?;
    add_all(d, (id, receipt.seq.unwrap_or_default()), by, recipients)?;
    Ok(receipt)
}

fn check_number(recipients: &[AgentId]) -> Result<(), Rejection> {
    let what = "number of agents mentioned in the note";
    validate::at_most(what, recipients.len(), limits::MENTIONED_MAX)
}

/// Notifies `recipients` that the note `seq` mentions them, and gives them read access to the conversation.
pub(super) fn add_all(
    d: &mut Draft<'_>,
    (id, seq): (ConversationId, Seq),
    by: AgentId,
    recipients: &[AgentId],
) -> Result<(), Rejection> {
    check_number(recipients)?;
    // Otherwise two agents could keep their access forever by mentioning each other.
    let row = d.conversation(id)?;
    let is_involved = row.assignee() == Some(by) || row.involved().any(|agent| agent == by);
    let own = grants::expiry(d, id, Grantee::Agent(by)).filter(|_| !is_involved);
    let until_ms = own.map_or_else(|| grants::full_term(d), |own| own.at_ms);
    for (at, agent) in recipients.iter().enumerate() {
        if recipients[..at].contains(agent) {
            continue;
        }
        d.agent(*agent)?;
        add(d, *agent, (id, seq), by)?;
        grants::extend(d, id, Grantee::Agent(*agent), until_ms);
    }
    features::update_granting_until(d, id, until_ms, |state| state.mentioned.extend(recipients))
}

/// Adds a message delivery failure to an agent's list of unread mentions. Like a mention, this lets the agent read the
/// conversation after it is closed.
///
/// The list holds at most one unread failure per conversation, so that a flood of bounces cannot evict other items.
pub(crate) fn notify(d: &mut Draft<'_>, id: ConversationId, seq: Seq, agent: AgentId) -> Result<(), Rejection> {
    let added = d.changes.mentions.iter().filter_map(|change| match change {
        Change::Add(to, mention) if *to == agent => Some(mention),
        _ => None,
    });
    let mut unseen = d.base().mentions(agent).iter().chain(added);
    if unseen.any(|mention| mention.conversation == id && mention.by == agent) {
        return Ok(());
    }
    // The failure must be recorded even if the conversation is at its limit of mentioned agents.
    _ = features::update(d, id, |state| _ = state.mentioned.insert(agent));
    add(d, agent, (id, seq), agent)
}

fn add(
    d: &mut Draft<'_>,
    agent: AgentId,
    (conversation, seq): (ConversationId, Seq),
    by: AgentId,
) -> Result<(), Rejection> {
    d.agent_item(agent, AgentItemKind::Mentioned { conversation, seq, by })?;
    let mention = Mention {
        agent_seq: d.agent(agent)?.agent_seq,
        at_ms: d.at_ms,
        conversation,
        seq,
        by,
    };
    d.changes.mentions.push(Change::Add(agent, mention));
    Ok(())
}

/// Marks an agent's mentions as read, up to and including position `until` in the agent's event stream.
pub(crate) fn seen(d: &mut Draft<'_>, agent: AgentId, until: u64) -> Result<Receipt, Rejection> {
    d.agent(agent)?;
    d.changes.mentions.push(Change::Seen(agent, until));
    Ok(d.receipt())
}

impl Tenant {
    /// Returns an agent's unread mentions, oldest first.
    pub fn mentions(&self, agent: AgentId) -> &[Mention] {
        self.stored.mentions.get(&agent).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn change_mentions(&mut self, change: Change) {
        let all = Arc::make_mut(&mut self.stored.mentions);
        match change {
            Change::Add(agent, mention) => {
                let theirs = all.entry(agent).or_default();
                theirs.push(mention);
                if theirs.len() > limits::UNSEEN_MENTIONS_MAX {
                    theirs.remove(0);
                }
            }
            Change::Seen(agent, until) => {
                if let Some(theirs) = all.get_mut(&agent) {
                    theirs.retain(|mention| mention.agent_seq > until);
                    if theirs.is_empty() {
                        all.remove(&agent);
                    }
                }
            }
        }
    }
}
