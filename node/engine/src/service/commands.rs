//! From what somebody asks for, by REST or WebSocket, to a command of the log: who may, as whom, under which epoch. Both servers say it as
//! a [`ClientFrame`], and what comes of it is the same.

mod on_conversation;
mod reroute;

use std::collections::BTreeSet;
use std::sync::Arc;

use policy::rules::{Classified, RuleContext};
use protocol::access::{Action, Identity, IdentityKind, last_assignee, permit, permit_keep_age, permit_on};
use protocol::attribute::{Attributes, attributes_in};
use protocol::frames::{ClientFrame, ScheduledFor, Text};
use routing::channels::OutboundStart;
use routing::command::{Command, IdempotencyKey};
use routing::event::{ConversationView, Phase, Receipt};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, TenantId};
use routing::rejection::Rejection;
use routing::settings::Classification;
use runtime::clock;
use runtime::error::EngineError;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;

use self::on_conversation::{OnConversation, current_epoch};
use super::redact_errors;
use super::request_key::RequestKey;
use crate::executor::CommandExecutor;
use crate::query::{self, SearchScope, is_full};

/// A request, with what is known already.
pub struct CommandRequest {
    /// What.
    pub frame: ClientFrame,
    /// Of the idempotency key; the frame has its number.
    pub instance: u64,
    /// The view that a connection has, of a conversation that this caller may see.
    pub known: Option<Arc<ConversationView>>,
}

/// A conversation that is about to begin.
pub struct Start {
    /// Proposed here; a repeat, or a customer who has one already, gets another.
    pub conversation: ConversationId,
    /// Whose.
    pub customer: CustomerId,
    /// By which channel.
    pub channel: Channel,
    /// What the rules look at; see [`Start::new`].
    pub attributes: std::collections::BTreeMap<String, routing::command::Value>,
    /// The tags that it starts with.
    pub tags: std::collections::BTreeSet<String>,
    /// The first message.
    pub message: Option<Text>,
    /// Begins to wait later.
    pub schedule: Option<ScheduledFor>,
    /// Where the customer can be called back.
    pub callback: Option<String>,
    /// A message by a channel begins one only where there is none that it continues.
    pub unless: Option<ContinueTarget>,
}

/// Which of the customer's open conversations.
#[derive(Clone, Copy, Debug)]
pub enum ContinueTarget {
    /// This one.
    Thread(ConversationId),
    /// The last by the same channel.
    Last,
}

impl Start {
    /// With the attributes that this caller may set.
    pub fn new(
        identity: &Identity,
        customer: CustomerId,
        channel: Channel,
        attributes: Attributes,
        schedule: Option<ScheduledFor>,
    ) -> Result<Self, Problem> {
        let keeps = schedule.is_some_and(|schedule| schedule.keep_age);
        permit_keep_age(identity, keeps).map_err(|denied| Problem::from(denied).at("/schedule/keep_age"))?;
        Ok(Self {
            conversation: ConversationId(clock::new_id()),
            customer,
            channel,
            attributes: identity.attributes(attributes_in(attributes))?,
            tags: Default::default(),
            message: None,
            schedule,
            callback: None,
            unless: None,
        })
    }

    /// What rules look at.
    pub fn situation(&self) -> RuleContext<'_> {
        RuleContext {
            attributes: &self.attributes,
            tags: &self.tags,
            channel: &self.channel,
            customer: &self.customer,
        }
    }

    /// As a command, with what the rules have made of it.
    pub fn command(self, classification: Classification) -> Command {
        Command::StartConversation {
            conversation: self.conversation,
            channel: self.channel,
            customer: self.customer,
            attributes: self.attributes,
            tags: self.tags,
            classification,
            message: self.message.map(Into::into),
            schedule: self.schedule.map(Into::into),
            callback: self.callback,
        }
    }

    /// Returns the command for a conversation that staff start, whose messages are sent to `to`.
    pub fn outbound_command(self, classification: Classification, to: routing::channels::ChannelAddress) -> Command {
        Command::StartOutbound(Box::new(OutboundStart {
            to,
            conversation: self.conversation,
            channel: self.channel,
            customer: self.customer,
            attributes: self.attributes,
            tags: self.tags,
            classification,
            message: self.message.map(Into::into),
            schedule: self.schedule.map(Into::into),
            callback: self.callback,
        }))
    }
}

/// Asks for a conversation's view, and whether the caller may do this to it.
pub async fn view(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
    action: Action,
) -> Result<ConversationView, Problem> {
    permit(identity, action)?;
    let view = core.query(identity.tenant, query::Conversation(conversation)).await?;
    let view = view.ok_or_else(Problem::no_such_conversation)?;
    permit_on(identity, action, &view)?;
    Ok(view)
}

/// The view of a conversation for somebody who is about to read what was said in it. When it is not theirs, the audit log has that first.
pub async fn authorize_read(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<ConversationView, Problem> {
    let view = match view(core, identity, conversation, Action::Read).await {
        Err(problem) if problem.status == 404 => {
            is_related_history(core, identity, conversation).await?.ok_or(problem)?
        }
        seen => seen?,
    };
    audit_view(core, identity, &view).await?;
    Ok(view)
}

/// The same for whoever wants to hear what comes: what is over and was an agent's has nothing more to say.
pub async fn authorize_follow(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<ConversationView, Problem> {
    let view = view(core, identity, conversation, Action::Read).await?;
    audit_view(core, identity, &view).await?;
    Ok(view)
}

/// Somebody is about to be shown what was said in a conversation: when it is not theirs, the audit log has that first.
pub async fn audit_view(
    core: &dyn CommandExecutor,
    identity: &Identity,
    view: &ConversationView,
) -> Result<(), Problem> {
    if identity.is_party_to(view) {
        return Ok(());
    }
    let (conversation, by, access_log_dedup) = (view.conversation, identity.principal(), core.access_log_dedup());
    let look = (identity.tenant, by.clone(), conversation);
    if access_log_dedup.is_some_and(|access_log_dedup| access_log_dedup.has(&look)) {
        return Ok(());
    }
    note(core, identity, Command::RecordView { conversation, by }).await?;
    if let Some(access_log_dedup) = access_log_dedup {
        access_log_dedup.insert(look);
    }
    Ok(())
}

/// What is closed, and was an agent's last or was begun by a customer whom they serve now: so that nobody has to say anything twice.
async fn is_related_history(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<Option<ConversationView>, Problem> {
    let view = match core.query(identity.tenant, query::Conversation(conversation)).await? {
        Some(view) if view.phase == Phase::Closed => view,
        _ => return Ok(None),
    };
    let Some(reach) = search_scope(core, identity).await? else {
        return Ok(None);
    };
    let is_theirs = reach.customers.contains(&view.customer)
        || was_last_assignee(core, identity.tenant, &view, reach.agent).await?;
    Ok(Some(view).filter(|_| is_theirs))
}

/// Whether a closed conversation was an agent's when it ended.
async fn was_last_assignee(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    view: &ConversationView,
    agent: AgentId,
) -> Result<bool, Problem> {
    let (mut after, mut had) = (0, None);
    loop {
        let question = query::Entries {
            conversation: view.conversation,
            after,
            limit: ENTRIES_PAGE_MAX,
        };
        let page = core.query(tenant, question).await?;
        had = last_assignee(&page).or(had);
        match page.last().filter(|_| is_full(&page, ENTRIES_PAGE_MAX)) {
            Some(last) => after = last.seq,
            None => return Ok(had == Some(Some(agent))),
        }
    }
}

/// What an agent may read beside what they may see; `None`: who oversees the tenant needs none, and customers have none.
pub async fn search_scope(core: &dyn CommandExecutor, identity: &Identity) -> Result<Option<SearchScope>, Problem> {
    let (tenant, after) = (identity.tenant, u64::MAX);
    let Some(agent) = identity.agent().filter(|_| !identity.oversees()) else {
        return Ok(None);
    };
    let stream = core.query(tenant, query::AgentEvents { agent, after }).await?;
    let (mut conversations, mut customers) = (BTreeSet::new(), BTreeSet::new());
    for now in stream.desk.into_iter().filter(|now| identity.is_party_to(now)) {
        conversations.insert(now.conversation);
        if !customers.insert(now.customer.clone()) {
            continue;
        }
        if let Some(contact) = core.query(tenant, query::Contact(now.customer)).await? {
            customers.insert(contact.customer);
            customers.extend(contact.others);
        }
    }
    Ok(Some(SearchScope {
        agent,
        conversations,
        customers,
    }))
}

/// Records a command in the audit log.
///
/// # Errors
/// The command was rejected, or its outcome is unknown.
pub async fn note(core: &dyn CommandExecutor, identity: &Identity, command: Command) -> Result<(), Problem> {
    let RequestKey { instance, number } = RequestKey::own();
    let key = identity.key(instance, number);
    core.command(identity.tenant, Some(key), command).await?;
    Ok(())
}

/// Checks and carries out. Beginnings are classified first, and come as [`Start::command`] to [`submit`].
pub async fn execute(
    core: &dyn CommandExecutor,
    identity: &Identity,
    mut asked: CommandRequest,
) -> Result<Receipt, Problem> {
    let key = (asked.frame.number_mut()).map(|number| identity.key(asked.instance, *number));
    let command = match asked.frame.conversation() {
        Some(conversation) => on_conversation(core, identity, conversation, asked).await?,
        None => of_agent(identity, asked.frame)?,
    };
    submit(core, identity, key, command).await
}

/// Has a command carried out. A refusal tells its giver no more than they may know.
pub fn submit(
    core: &dyn CommandExecutor,
    identity: &Identity,
    key: Option<IdempotencyKey>,
    command: Command,
) -> impl Future<Output = Result<Receipt, Problem>> {
    let (tenant, conversation) = (identity.tenant, redact_errors::named(&command));
    // Outside of the future, which would keep room for the command.
    let retry = reroute::may_reopen(&command).then(|| Box::new((key.clone(), command.clone())));
    let applied = core.command(tenant, key, command);
    async move {
        let mut result = applied.await;
        if let (&Err(EngineError::Rejected(Rejection::QueueDeleted(orphan))), Some(retry)) = (&result, retry) {
            result = Box::pin(reroute::and_retry(core, tenant, orphan, *retry)).await;
        }
        match result {
            Ok(receipt) => Ok(receipt),
            Err(error) => {
                let ask = |query| core.query_any(tenant, query);
                Err(Box::pin(redact_errors::refusal(identity, conversation, error, ask))
                    .await
                    .into())
            }
        }
    }
}

fn of_agent(identity: &Identity, frame: ClientFrame) -> Result<Command, Problem> {
    let agent = identity
        .agent()
        .ok_or_else(|| Problem::forbidden("this is for agents"))?;
    match frame {
        ClientFrame::SignIn { presence, .. } => Ok(Command::SignIn {
            agent,
            presence: presence.into(),
        }),
        ClientFrame::SignOut { .. } => Ok(Command::SignOut { agent }),
        ClientFrame::Presence { presence, .. } => Ok(Command::SetPresence {
            agent,
            presence: presence.into(),
        }),
        _ => Err(not_a_command()),
    }
}

fn not_a_command() -> Problem {
    Problem::bad_request("invalid_frame", "this is not a command")
}

async fn on_conversation(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
    CommandRequest { frame, known, .. }: CommandRequest,
) -> Result<Command, Problem> {
    let (action, given) = required_action(&frame);
    permit(identity, action)?;
    // Fenced by agent and epoch, or by the agent's own part: the state checks.
    let fenced = (given.is_some() || by_own_name(&frame)) && identity.agent().is_some();
    let view = match known {
        _ if fenced => None,
        Some(view) if permit_on(identity, action, &view).is_ok() => Some(view),
        // What the connection knows may be old; a plain agent's acts that lack only an epoch are left to the state.
        _ if matches!(identity.who, IdentityKind::Agent { .. }) && by_author(&frame) => {
            match Box::pin(self::view(core, identity, conversation, Action::Read)).await {
                Ok(view) => Some(Arc::new(view)),
                // Perhaps the repeat of what a participant said before they left.
                Err(problem) if problem.status == 404 && matches!(frame, ClientFrame::Message { .. }) => None,
                Err(problem) => return Err(problem),
            }
        }
        _ => Some(Arc::new(
            Box::pin(self::view(core, identity, conversation, action)).await?,
        )),
    };
    let request = OnConversation {
        identity,
        conversation,
        given,
        epoch: view.as_ref().map_or(given, |view| current_epoch(identity, given, view)),
        view,
    };
    request.command(frame)
}

/// What a frame does, and the epoch that it names.
fn required_action(frame: &ClientFrame) -> (Action, Option<Epoch>) {
    match frame {
        ClientFrame::Message { epoch, .. } => (Action::PostMessage, *epoch),
        ClientFrame::Note { .. } => (Action::PostNote, None),
        ClientFrame::Read { .. } => (Action::MarkRead, None),
        ClientFrame::Close { epoch, .. } => (Action::Close, *epoch),
        ClientFrame::Reopen { epoch, .. } => (Action::Reopen, *epoch),
        ClientFrame::Resume { epoch, .. } => (Action::Resume, *epoch),
        ClientFrame::Pause { epoch, .. } => (Action::Pause, *epoch),
        ClientFrame::Transfer { epoch, .. } => (Action::Transfer, *epoch),
        ClientFrame::Accept { epoch, .. } => (Action::AcceptOffer, Some(*epoch)),
        ClientFrame::Decline { epoch, .. } => (Action::DeclineOffer, Some(*epoch)),
        ClientFrame::FinishWrapUp { epoch, .. } => (Action::FinishWrapUp, Some(*epoch)),
        ClientFrame::ExtendWrapUp { epoch, .. } => (Action::ExtendWrapUp, Some(*epoch)),
        ClientFrame::Pull { .. } => (Action::Pull, None),
        ClientFrame::Invite { epoch, .. } => (Action::Invite, *epoch),
        ClientFrame::AnswerInvitation { .. } => (Action::AnswerInvitation, None),
        ClientFrame::Join { .. } => (Action::JoinAs, None),
        ClientFrame::Leave { .. } => (Action::Leave, None),
        ClientFrame::Remove { epoch, .. } => (Action::RemoveParticipant, *epoch),
        ClientFrame::CompleteTransfer { epoch, .. } => (Action::CompleteTransfer, *epoch),
        ClientFrame::Whisper { .. } => (Action::Whisper, None),
        ClientFrame::Snooze { epoch, .. } => (Action::Schedule, *epoch),
        ClientFrame::Unsnooze { .. } => (Action::CancelSchedule, None),
        ClientFrame::Callback { .. } => (Action::RequestCallback, None),
        ClientFrame::RequestHuman { .. } => (Action::WantPerson, None),
        ClientFrame::Rate { .. } => (Action::Rate, None),
        _ => (Action::Read, None),
    }
}

/// Acts whose agent and epoch the state compares.
fn by_author(frame: &ClientFrame) -> bool {
    matches!(
        frame,
        ClientFrame::Message { .. }
            | ClientFrame::Close { .. }
            | ClientFrame::Pause { .. }
            | ClientFrame::Transfer { .. }
            | ClientFrame::Resume { .. }
            | ClientFrame::Reopen { .. }
            | ClientFrame::Invite { .. }
            | ClientFrame::Remove { .. }
            | ClientFrame::CompleteTransfer { .. }
            | ClientFrame::Snooze { .. }
    )
}

/// Acts under the agent's own name, whose part in the conversation the state looks up.
fn by_own_name(frame: &ClientFrame) -> bool {
    matches!(
        frame,
        ClientFrame::AnswerInvitation { .. }
            | ClientFrame::Leave { .. }
            | ClientFrame::Whisper { .. }
            | ClientFrame::Unsnooze { .. }
    )
}

/// Logs a warning for each rule that could not be evaluated.
pub(crate) fn log_failed_rules(classified: &Classified, tenant: TenantId) {
    for (rule, why) in &classified.failed {
        tracing::warn!(%tenant, %rule, %why, "a rule failed and was passed over");
    }
}
