//! Decides what a member may see of a notification now, and whether it still needs their attention.

use std::collections::BTreeMap;
use std::sync::Arc;

use channels::push::preview;
use engine::http::caller::author_identity;
use engine::message_text::text_and_choices;
use engine::notifications::NotificationKind as Kind;
use engine::service::{display_names, workspace};
use engine::{AppState, query};
use protocol::access::{Identity, Permission};
use protocol::frames::Text;
use routing::command::{Author, Principal, Reader, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::platform::automation::ACTOR;
use routing::view::Mention;
use runtime::problem::Problem;

use crate::inbox::Item;
use crate::texts::{self, text};

/// The reference of a reply that is not the customer's.
pub(crate) const THIRD_PARTY: &str = "third_party";
/// The number of entries in which the customer's latest message is looked for.
const RECENT_ENTRIES: u64 = 20;

/// The conversations that one request or step has read.
#[derive(Default)]
pub(crate) struct Views(BTreeMap<ConversationId, Option<Arc<ConversationView>>>);

impl Views {
    /// Returns `None` without an ID, and for a conversation that is erased or unreadable.
    pub(crate) async fn get(
        &mut self,
        state: &AppState,
        tenant: TenantId,
        id: Option<ConversationId>,
    ) -> Result<Option<Arc<ConversationView>>, Problem> {
        let Some(id) = id else { return Ok(None) };
        if let Some(known) = self.0.get(&id) {
            return Ok(known.clone());
        }
        let view = match state.query(tenant, query::Conversation(id)).await {
            Err(problem) if problem.code == "archive_corrupt" => None,
            found => found?.map(Arc::new),
        };
        self.0.insert(id, view.clone());
        Ok(view)
    }
}

/// The wording of a notification.
pub(crate) struct Wording {
    pub title: String,
    /// The conversation's number, customer and subject.
    pub context: Option<String>,
    pub text: Option<String>,
    pub path: String,
}

/// A member who gets notifications, with their current access.
pub(crate) struct Member {
    pub agent: AgentId,
    pub identity: Identity,
    /// Their list in `/v1/me/mentions`.
    pub unseen: Vec<Mention>,
}

impl Member {
    /// Returns `None` for a bot, and for a member who is disabled or removed.
    pub(crate) async fn load(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<Option<Self>, Problem> {
        let settings = state.backend.agent_settings(tenant, agent);
        if settings.is_some_and(|settings| settings.is_bot()) {
            return Ok(None);
        }
        match author_identity(&*state.backend, tenant, &Principal::Agent(agent)).await? {
            Some(identity) => Ok(Some(Self::of(state, identity).await?)),
            None => Ok(None),
        }
    }

    pub(crate) async fn of(state: &AppState, identity: Identity) -> Result<Self, Problem> {
        let agent = own_agent(&identity)?;
        let unseen = state.query(identity.tenant, query::Mentions(agent)).await?;
        Ok(Self {
            agent,
            identity,
            unseen,
        })
    }

    /// Returns whether they may know of `item`, whose conversation is `view`.
    pub(crate) fn may_see(&self, state: &AppState, item: &Item, view: Option<&ConversationView>) -> bool {
        let identity = &self.identity;
        let covers = |agent: &AgentId| {
            let settings = state.backend.agent_settings(identity.tenant, *agent);
            settings.is_some_and(|settings| identity.queues.has_agent(&settings))
        };
        item.requires.is_none_or(|permission| identity.has(permission))
            && item.about.iter().all(covers)
            && (item.conversation.is_none() || view.is_some_and(|view| identity.may_see(view)))
    }

    /// Returns whether they have read `item` in any way, or its cause is gone.
    pub(crate) fn is_done_with(&self, item: &Item, view: Option<&ConversationView>) -> bool {
        let is_seen = |position| self.unseen.iter().all(|mention| mention.agent_seq != position);
        if item.is_read || item.mention.is_some_and(is_seen) {
            return true;
        }
        let Some(view) = view else { return false };
        let own = view
            .read
            .iter()
            .find(|(reader, _)| *reader == Reader::Agent(self.agent));
        let is_resolved = view.status == ConversationStatus::Resolved;
        let is_theirs = view.assignee == Some(self.agent) && !is_resolved;
        let is_obsolete = match item.kind {
            Kind::Waiting | Kind::Unattended => !matches!(view.phase, Phase::Waiting | Phase::Offered),
            Kind::Offer => !ringing(view).contains_key(&self.agent),
            Kind::Assigned | Kind::SnoozeEnded => !is_theirs,
            Kind::Reply => !is_theirs || !(view.awaiting_reply || item.reference == THIRD_PARTY),
            Kind::SlaWarning | Kind::SlaBreach | Kind::AiApproval => is_resolved,
            _ => false,
        };
        is_obsolete || item.seq.zip(own).is_some_and(|(seq, (_, read))| *read >= seq)
    }

    /// Words an item that they [may see](Self::may_see), from the conversation as it is now.
    pub(crate) async fn word(
        &self,
        state: &AppState,
        language: &str,
        item: &Item,
        view: Option<&ConversationView>,
    ) -> Result<Wording, Problem> {
        let tenant = self.identity.tenant;
        let (mut customer, mut context, mut quoted, mut path) = (None, None, None, "/inbox".to_owned());
        if let Some(view) = view {
            customer = self.customer_name(state, view).await?;
            let number = format!("#{}", view.number);
            let parts = [Some(number.as_str()), customer.as_deref(), view.subject()];
            context = Some(one_line(&Vec::from_iter(parts.into_iter().flatten()).join(" · ")));
            quoted = quote(state, tenant, item, view).await?;
            if item.kind == Kind::DeliveryFailed {
                quoted = quoted.map(|why| i18n::reasons::translate(language, &why));
            }
            path = path_of(view);
        }
        let name = match item.by {
            Some(agent) => state.backend.agent_name(tenant, agent),
            None if item.reference == THIRD_PARTY => None,
            None if item.kind == Kind::Reply => customer.or_else(|| Some(text(language, "customer"))),
            None => None,
        };
        let key = match item.kind {
            Kind::Offer if view.is_some_and(|view| view.channel.is_spoken()) => serde_json::json!("offer.call"),
            Kind::Assigned if name.is_some() => serde_json::json!("assigned.by"),
            Kind::Assigned if item.reference == ACTOR => serde_json::json!("assigned.rule"),
            kind => serde_json::json!(kind),
        };
        let title = text(language, key.as_str().unwrap_or_default());
        let title = title.replace("{name}", &name.unwrap_or_else(|| text(language, "someone")));
        let mut detail = (item.detail.as_deref()).map(|stored| texts::detail(language, item.kind, stored));
        if let (Kind::SlaWarning | Kind::SlaBreach, Some(policy)) = (item.kind, &item.detail) {
            detail = display_names::get(state, tenant, "sla", policy).await?.or(detail);
        }
        Ok(Wording {
            title: one_line(item.title.as_deref().unwrap_or(&title)),
            context,
            text: detail.as_deref().or(quoted.as_deref()).map(one_line),
            path: item.path.clone().unwrap_or(path),
        })
    }

    /// Like [`Self::word`], for an email or a push notification. The workspace may keep conversations out of those.
    pub(crate) async fn word_for_sending(
        &self,
        state: &AppState,
        language: &str,
        item: &Item,
        view: Option<&ConversationView>,
    ) -> Result<Wording, Problem> {
        let policy = workspace::staff_policy(state, self.identity.tenant).await?;
        let shown = view.filter(|_| policy.notification_content);
        let mut wording = self.word(state, language, item, shown).await?;
        if let (Some(view), None) = (view, shown) {
            wording.context = Some(format!("#{}", view.number));
            wording.path = item.path.clone().unwrap_or_else(|| path_of(view));
        }
        Ok(wording)
    }

    async fn customer_name(&self, state: &AppState, view: &ConversationView) -> Result<Option<String>, Problem> {
        if self.identity.has(Permission::ContactsRead) {
            let contact = query::Contact(view.customer.clone());
            let profile = state.query(self.identity.tenant, contact).await?;
            if let Some(name) = profile.as_ref().and_then(|profile| profile.name()) {
                return Ok(Some(name.to_owned()));
            }
        }
        Ok(match view.attributes.get("name") {
            Some(Value::Text(name)) if !name.is_empty() => Some(name.clone()),
            _ => None,
        })
    }
}

/// Returns the members who have an offer of a conversation or an invitation to it, and the time at which each expires.
pub(crate) fn ringing(view: &ConversationView) -> BTreeMap<AgentId, Millis> {
    let mut all = BTreeMap::from_iter(view.invited.iter().map(|(agent, _, until_ms)| (*agent, *until_ms)));
    if let (Phase::Offered, Some(until_ms)) = (view.phase, view.deadline_ms) {
        let offered = view.agent.iter().chain(&view.also_offered);
        all.extend(offered.map(|agent| (*agent, until_ms)));
    }
    all
}

fn path_of(view: &ConversationView) -> String {
    format!("/conversations/{}", view.number)
}

/// Returns the agent who makes a request.
pub(crate) fn own_agent(identity: &Identity) -> Result<AgentId, Problem> {
    let agent = identity.agent();
    agent.ok_or_else(|| Problem::forbidden("only members have notifications; use a member's session or token"))
}

/// Shortens `text` for a notification. Without line breaks, it is also safe in the subject of an email.
fn one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control());
    preview(&Vec::from_iter(words.filter(|word| !word.is_empty())).join(" "))
}

/// Returns the text of the item's entry, or else the customer's latest message.
async fn quote(
    state: &AppState,
    tenant: TenantId,
    item: &Item,
    view: &ConversationView,
) -> Result<Option<String>, Problem> {
    let has_own = matches!(
        item.kind,
        Kind::Mention | Kind::Reply | Kind::Followed | Kind::DeliveryFailed
    );
    let own = item.seq.filter(|_| has_own).or_else(|| item.reminded_of());
    let (last, count) = own.map_or((view.last_seq, RECENT_ENTRIES), |seq| (seq, 1));
    let entries = query::Entries {
        conversation: view.conversation,
        after: last.saturating_sub(count),
        limit: count as usize,
    };
    let entries = match state.query(tenant, entries).await {
        Err(problem) if problem.code == "archive_corrupt" => return Ok(None),
        found => found?,
    };
    let is_wanted = |entry: &&Entry| match (own, &entry.kind) {
        (Some(seq), _) => entry.seq == seq,
        (None, EntryKind::Message { author, .. }) => *author == Author::Customer,
        (None, _) => false,
    };
    Ok(entries.iter().rfind(is_wanted).and_then(|entry| match &entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } => Some(text_and_choices(&Text::from(body)).0),
        EntryKind::File { name, .. } => Some(name.clone()),
        EntryKind::Undelivered { why, .. } => Some(why.clone()),
        _ => None,
    }))
}
