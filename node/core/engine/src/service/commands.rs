//! Authorizes client requests and converts them to log commands. The REST API and the WebSocket gateway both express a
//! request as a [`ClientFrame`], so they behave identically.

mod on_conversation;
mod reroute;
mod rich_message;
pub mod short_path;

use std::sync::Arc;

use futures::future::BoxFuture;
use policy::rules::{Classified, RuleContext};
use protocol::access::{Action, Identity, permit, permit_keep_age, permit_on};
use protocol::attribute::{Attributes, attributes_in};
use protocol::frames::{ClientFrame, ScheduledFor, Text};
use routing::command::{Command, IdempotencyKey, NewTicket, TicketCommand, TicketOrigin};
use routing::conversation::channels::OutboundStart;
use routing::conversation::rich::RICH;
use routing::event::{ConversationView, Phase, Receipt};
use routing::ids::{Channel, ConversationId, CustomerId, Epoch, TenantId};
use routing::limits::CUSTOMER_MAX_BYTES;
use routing::rejection::Rejection;
use routing::settings::Classification;
use routing::trust::{AttributeTrust, Trust};
use runtime::clock;
use runtime::error::EngineError;

use runtime::problem::Problem;

use self::on_conversation::{OnConversation, current_epoch};
use super::request_key::RequestKey;
use super::scope::search_scope;
use super::{abuse, redact_errors, required_fields};
use crate::access_log::ReadTarget;
use crate::executor::CommandExecutor;
use crate::query;

/// A client's request to perform an action, with the client's instance ID and any cached view of the conversation.
pub struct CommandRequest {
    /// The frame that describes the requested action.
    pub frame: ClientFrame,
    /// The ID of the client instance. Together with the request number in the frame, it forms the idempotency key.
    pub instance: u64,
    /// The connection's cached view of the conversation, if any. It can save a query during authorization.
    pub known: Option<Arc<ConversationView>>,
}

/// The parameters of a new conversation, before the routing rules choose its queues and priority.
pub struct Start {
    /// The proposed ID of the new conversation. If the request is a duplicate or continues an existing conversation,
    /// the receipt carries that conversation's ID instead.
    pub conversation: ConversationId,
    /// The customer in the conversation.
    pub customer: CustomerId,
    /// The channel on which the conversation takes place.
    pub channel: Channel,
    /// The conversation's initial attributes, which routing rules can test.
    pub attributes: std::collections::BTreeMap<String, routing::command::Value>,
    /// The trust in `attributes`, for the routing rules. The state derives the same for the labels, the sender and the
    /// company. Anything else is stored only by [`super::records::Transaction::state_trust`].
    pub trust: AttributeTrust,
    /// The conversation's initial tags.
    pub tags: std::collections::BTreeSet<String>,
    /// The conversation's first message, if any.
    pub message: Option<Text>,
    /// When the conversation enters its queue, or `None` for immediately.
    pub schedule: Option<ScheduledFor>,
    /// The contact details for calling the customer back, if a callback was requested.
    pub callback: Option<String>,
    /// Selects an open conversation for an inbound message to continue. If one matches, no new conversation is started.
    pub unless: Option<ContinueTarget>,
}

/// The choice of which open conversation an inbound message continues.
#[derive(Clone, Copy, Debug)]
pub enum ContinueTarget {
    /// The conversation with this ID, such as the one that an email thread refers to.
    Thread(ConversationId),
    /// The customer's most recent open conversation on the same channel.
    Last,
}

impl Start {
    /// Creates the parameters of a conversation with a new ID, and checks that the caller may set the attributes and
    /// schedule.
    ///
    /// # Errors
    /// Returns an error if the caller may not set one of the attributes or the schedule's `keep_age`.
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
            trust: AttributeTrust::new(),
            tags: Default::default(),
            message: None,
            schedule,
            callback: None,
            unless: None,
        })
    }

    /// Returns the query for the customer's company. An address that the customer typed into a form does not count.
    pub fn company_query(&self) -> query::CompanyOf {
        let email = match self.attributes.get("token.email") {
            Some(routing::command::Value::Text(email)) => Some(email.as_str()),
            _ => self.customer.email_address(),
        };
        query::CompanyOf {
            customer: self.customer.clone(),
            email: email.map(str::to_owned),
        }
    }

    /// Records the answer to [`Self::company_query`] for conditions to test, unless staff chose a company.
    pub fn set_company(&mut self, company: Option<CustomerId>) {
        if let Some(company) = company {
            if self.customer.is_unverified() {
                self.trust.set(routing::conditions::COMPANY, Trust::Unverified);
            }
            let attribute = self.attributes.entry(routing::conditions::COMPANY.to_owned());
            attribute.or_insert(routing::command::Value::Text(company.0));
        }
    }

    /// Returns the properties of the new conversation that routing rules can test.
    pub fn situation(&self) -> RuleContext<'_> {
        RuleContext {
            message: self.message.as_ref().map(|message| message.text.as_str()),
            attributes: &self.attributes,
            trust: &self.trust,
            tags: &self.tags,
            channel: &self.channel,
            customer: &self.customer,
        }
    }

    /// Returns the command that starts the conversation with the given classification.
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

    /// Returns the command with which `by` starts an internal ticket. Replies will be sent to `to`. The message, the
    /// schedule and the callback are not used.
    pub fn ticket_command(
        self,
        by: &Identity,
        classification: Classification,
        to: Option<routing::conversation::channels::ChannelAddress>,
        assignee: Option<routing::ids::AgentId>,
        origin: TicketOrigin,
    ) -> Command {
        Command::Ticket(TicketCommand::Open(Box::new(NewTicket {
            conversation: self.conversation,
            channel: self.channel,
            customer: self.customer,
            to,
            attributes: self.attributes,
            tags: self.tags,
            classification,
            by: by.principal(),
            assignee,
            origin,
        })))
    }

    /// Returns the command that starts an outbound conversation on behalf of staff. Its messages are sent to the
    /// address `to`.
    pub fn outbound_command(
        self,
        classification: Classification,
        to: routing::conversation::channels::ChannelAddress,
    ) -> Command {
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

/// Returns the customer of a new conversation: the caller if they are a customer, and otherwise `given`.
///
/// # Errors
/// Returns an error if a customer names someone else, or if anyone else gives no valid customer ID.
pub fn on_behalf_of(identity: &Identity, given: Option<String>) -> Result<CustomerId, Problem> {
    match (identity.customer(), given) {
        (Some(own), None) => Ok(own.clone()),
        (Some(own), Some(given)) if own.0 == given => Ok(own.clone()),
        (Some(_), Some(_)) => {
            Err(Problem::forbidden("customers can start only their own conversations").at("/customer"))
        }
        (None, None) => Err(Problem::invalid(
            "missing_field",
            "/customer",
            "`customer` is required when staff start a conversation without `to.address`",
        )),
        (None, Some(given)) if given.is_empty() || given.len() > CUSTOMER_MAX_BYTES => {
            let detail = format!("a customer ID must be 1 to {CUSTOMER_MAX_BYTES} bytes long");
            Err(Problem::invalid("invalid", "/customer", detail))
        }
        (None, Some(given)) => Ok(CustomerId(given)),
    }
}

/// Checks that the caller may perform `action` on a conversation, and returns the conversation.
///
/// # Errors
/// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller, and
/// `forbidden` (403) if the action is not permitted. Also fails if the query fails.
pub async fn view(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
    action: Action,
) -> Result<ConversationView, Problem> {
    permit(identity, action)?;
    let view = core.query(identity.tenant, query::Conversation(conversation)).await?;
    let view = view.ok_or_else(Problem::no_such_conversation)?;
    if action == Action::Read && !identity.may_see(&view) && Box::pin(sees_merge_target(core, identity, &view)).await? {
        return Ok(view);
    }
    permit_on(identity, action, &view)?;
    Ok(view)
}

/// Returns a conversation that the caller [may read](may_read). Use [`view`] before a change.
///
/// # Errors
/// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller. Also fails if
/// a query fails.
pub async fn readable(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<ConversationView, Problem> {
    permit(identity, Action::Read)?;
    let view = core.query(identity.tenant, query::Conversation(conversation)).await?;
    let view = view.ok_or_else(Problem::no_such_conversation)?;
    match may_read(core, identity, &view).await? {
        true => Ok(view),
        false => Err(Problem::no_such_conversation()),
    }
}

/// Like [`readable`], for reading the transcript. A read by a non-participant is first recorded in the audit log.
///
/// # Errors
/// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller. Also fails if
/// a query fails or the audit record cannot be written.
pub async fn authorize_read(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<ConversationView, Problem> {
    let view = readable(core, identity, conversation).await?;
    audit_view(core, identity, &view).await?;
    Ok(view)
}

/// Checks that the caller may subscribe to a conversation's live updates, and returns the conversation. Unlike
/// [`authorize_read`], it gives agents no extra access to closed conversations.
///
/// # Errors
/// Returns `unknown_conversation` (404) if the conversation does not exist or is hidden from the caller. Also fails if
/// the query fails or the audit record cannot be written.
pub async fn authorize_follow(
    core: &dyn CommandExecutor,
    identity: &Identity,
    conversation: ConversationId,
) -> Result<ConversationView, Problem> {
    let view = view(core, identity, conversation, Action::Read).await?;
    // Access through a merge target cannot be checked again as the conversation changes.
    permit_on(identity, Action::Read, &view)?;
    audit_view(core, identity, &view).await?;
    Ok(view)
}

/// Records in the audit log that the caller is about to read a transcript, unless the caller is a participant or the
/// view was recorded recently.
///
/// # Errors
/// Returns an error if the record cannot be committed.
pub async fn audit_view(
    core: &dyn CommandExecutor,
    identity: &Identity,
    view: &ConversationView,
) -> Result<(), Problem> {
    if identity.is_party_to(view) {
        return Ok(());
    }
    let (conversation, by) = (view.conversation, identity.principal());
    let record = Command::RecordView { conversation, by };
    note_read(core, identity, ReadTarget::Transcript(conversation), record).await
}

/// Commits the audit `record` of a read, unless this node recorded the caller's read of `target` recently.
pub(super) async fn note_read(
    core: &dyn CommandExecutor,
    identity: &Identity,
    target: ReadTarget,
    record: Command,
) -> Result<(), Problem> {
    let (read, recent) = ((identity.tenant, identity.principal(), target), core.access_log_dedup());
    if recent.is_some_and(|recent| recent.has(&read)) {
        return Ok(());
    }
    note(core, identity, record).await?;
    if let Some(recent) = recent {
        recent.insert(read);
    }
    Ok(())
}

/// Returns whether the caller may read a conversation, whether they ask for it by ID or by number.
///
/// Staff may read the conversations that they see, and those merged into them. An agent may also read a closed
/// conversation while serving its customer and its queue, so that customers do not have to repeat themselves.
///
/// # Errors
/// Returns an error if a query fails.
pub async fn may_read(
    core: &dyn CommandExecutor,
    identity: &Identity,
    view: &ConversationView,
) -> Result<bool, Problem> {
    if identity.may_see(view) || sees_merge_target(core, identity, view).await? {
        return Ok(true);
    }
    if view.phase != Phase::Closed || identity.agent().is_none() {
        return Ok(false);
    }
    let scope = search_scope(core, identity).await?;
    Ok(scope.is_some_and(|scope| scope.has_history(view)))
}

/// Returns whether the caller is a member of staff who can see a conversation that `source` was merged into.
async fn sees_merge_target(
    core: &dyn CommandExecutor,
    identity: &Identity,
    source: &ConversationView,
) -> Result<bool, Problem> {
    let mut next = source.merged_into.filter(|_| identity.customer().is_none());
    while let Some(id) = next {
        match core.query(identity.tenant, query::Conversation(id)).await? {
            Some(target) if identity.may_see(&target) => return Ok(true),
            target => next = target.and_then(|target| target.merged_into),
        }
    }
    Ok(false)
}

/// Commits a command that writes an audit record, under an idempotency key generated by this node.
///
/// # Errors
/// Returns an error if the command is rejected, the cluster is unavailable, or the outcome is unknown.
pub async fn note(core: &dyn CommandExecutor, identity: &Identity, command: Command) -> Result<(), Problem> {
    let RequestKey { instance, number } = RequestKey::own();
    let key = identity.key(instance, number);
    core.command(identity.tenant, Some(key), command).await?;
    Ok(())
}

/// Authorizes a client's frame, converts it to a command and commits it.
///
/// Do not use this to start a conversation. Instead, apply the routing rules and pass [`Start::command`] to [`submit`].
///
/// # Errors
/// Returns `invalid_frame` (400) if the frame is not a command. Also fails if access is denied, the command is
/// rejected, or the cluster is unavailable.
pub async fn execute(
    core: &dyn CommandExecutor,
    identity: &Identity,
    request: CommandRequest,
) -> Result<Receipt, Problem> {
    // The short path calls only the steps, so a check belongs in `prepare`.
    let (key, command) = match prepare(identity, request)? {
        Preparation::Ready(keyed) => keyed,
        waiting => complete(core, identity, waiting).await?,
    };
    submit(core, identity, key, command).await
}

/// Commits a command on behalf of the caller, without checking access. If the command reopens a conversation whose
/// queue was deleted, the conversation is rerouted first.
///
/// # Errors
/// Returns an error if the command is rejected, the cluster is unavailable, or the outcome is unknown. A rejection that
/// concerns a conversation hidden from the calling agent is replaced with `unknown_conversation`.
pub fn submit(
    core: &dyn CommandExecutor,
    identity: &Identity,
    key: Option<IdempotencyKey>,
    command: Command,
) -> impl Future<Output = Result<Receipt, Problem>> {
    // Done outside the future, which would otherwise have to be large enough to hold the command.
    // The short path calls only the steps, so a check belongs in `Charged::charge`.
    let charged = Charged::charge(&key, &command).map_err(Box::new);
    let applying = charged.map(|charged| (charged, core.command(identity.tenant, key, command)));
    async move {
        let (charged, applied) = applying.map_err(|problem| *problem)?;
        charged.conclude(core, identity, applied).await
    }
}

/// A command with its idempotency key.
type Keyed = (Option<IdempotencyKey>, Command);

/// What must be remembered of a command whose sender has been charged, in case it fails.
struct Charged {
    conversation: Option<ConversationId>,
    retry: Option<Box<Keyed>>,
}

impl Charged {
    fn charge(key: &Option<IdempotencyKey>, command: &Command) -> Result<Self, Problem> {
        abuse::charge_command(command.inner())?;
        Ok(Self {
            conversation: redact_errors::named(command),
            retry: reroute::may_reopen(command.inner()).then(|| Box::new((key.clone(), command.clone()))),
        })
    }

    /// Waits for the command's result and handles a failure. [`short_path`] returns a receipt without calling this.
    async fn conclude(
        self,
        core: &dyn CommandExecutor,
        identity: &Identity,
        applied: BoxFuture<'_, Result<Receipt, EngineError>>,
    ) -> Result<Receipt, Problem> {
        match applied.await {
            Ok(receipt) => Ok(receipt),
            Err(error) => self.recover(core, identity, error).await,
        }
    }

    fn recover<'a>(
        self,
        core: &'a dyn CommandExecutor,
        identity: &'a Identity,
        error: EngineError,
    ) -> BoxFuture<'a, Result<Receipt, Problem>> {
        let (Self { conversation, retry }, tenant) = (self, identity.tenant);
        Box::pin(async move {
            let mut result = Err(error);
            if let (&Err(EngineError::Rejected(Rejection::QueueDeleted(orphan))), Some(retry)) = (&result, retry) {
                result = reroute::and_retry(core, tenant, orphan, *retry).await;
            }
            match result {
                Ok(receipt) => Ok(receipt),
                Err(error) => {
                    let ask = |query| core.query_any(tenant, query);
                    Err(redact_errors::refusal(identity, conversation, error, ask).await.into())
                }
            }
        })
    }
}

fn of_agent(identity: &Identity, frame: ClientFrame) -> Result<Command, Problem> {
    let agent = identity
        .agent()
        .ok_or_else(|| Problem::forbidden("only agents can perform this action; use an agent's token"))?;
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
    Problem::bad_request(
        "invalid_frame",
        "this type of WebSocket frame cannot be executed as a command",
    )
}

/// How far a request's conversion to an authorized command has come.
enum Preparation {
    Ready(Keyed),
    /// Authorization needs the conversation's current state.
    NeedsView(ConversationId, CommandRequest, ViewCheck),
    /// The command posts a rich message, whose check may read the transcript.
    Rich(Keyed),
    /// The command resolves a conversation, which may lack required fields.
    Resolving(Keyed),
}

/// What is checked when a conversation is read for a command.
#[derive(Clone, Copy)]
enum ViewCheck {
    Nothing,
    Visibility,
    Action(Action),
}

/// Authorizes a request and converts it to a command, as far as that needs no query. Every request passes here.
fn prepare(identity: &Identity, mut request: CommandRequest) -> Result<Preparation, Problem> {
    identity.check(request.frame.requirement())?;
    let Some(conversation) = request.frame.conversation() else {
        let key = key_of(identity, &mut request);
        return Ok(Preparation::Ready((key, of_agent(identity, request.frame)?)));
    };
    let (action, given) = required_action(&request.frame);
    permit(identity, action)?;
    // The state authorizes these itself, by agent and epoch or by the agent's role in the conversation.
    let is_person = identity.agent().is_some();
    let has_authority = identity.has_authority(action);
    let is_unsnooze_by_authority = action == Action::CancelSchedule && has_authority;
    let fenced = is_person && (given.is_some() || by_own_name(&request.frame)) && !is_unsnooze_by_authority;
    let known = request.known.take();
    let check = match known {
        // Whether the caller may transfer someone else's conversation depends on its queue.
        _ if fenced && action == Action::Transfer && has_authority && !identity.queues.is_all() => ViewCheck::Nothing,
        _ if fenced => return on_conversation(identity, conversation, request, None),
        Some(view) if permit_on(identity, action, &view).is_ok() => {
            return on_conversation(identity, conversation, request, Some(view));
        }
        // The connection's view may be stale. For an agent's action that lacks only an epoch, check visibility here and
        // leave the rest to the state.
        _ if is_person && !has_authority && by_author(&request.frame) => ViewCheck::Visibility,
        _ => ViewCheck::Action(action),
    };
    Ok(Preparation::NeedsView(conversation, request, check))
}

/// Runs the queries that [`prepare`] has left.
fn complete<'a>(
    core: &'a dyn CommandExecutor,
    identity: &'a Identity,
    mut preparation: Preparation,
) -> BoxFuture<'a, Result<Keyed, Problem>> {
    Box::pin(async move {
        loop {
            preparation = match preparation {
                Preparation::Ready(keyed) => return Ok(keyed),
                Preparation::NeedsView(conversation, request, check) => {
                    let is_message = matches!(request.frame, ClientFrame::Message { .. });
                    let found = match check {
                        ViewCheck::Nothing => core.query(identity.tenant, query::Conversation(conversation)).await?,
                        ViewCheck::Visibility => match view(core, identity, conversation, Action::Read).await {
                            Ok(found) => Some(found),
                            // This may be a retry of a message that a participant sent before leaving.
                            Err(problem) if problem.status == 404 && is_message => None,
                            Err(problem) => return Err(problem),
                        },
                        ViewCheck::Action(action) => Some(view(core, identity, conversation, action).await?),
                    };
                    on_conversation(identity, conversation, request, found.map(Arc::new))?
                }
                Preparation::Resolving((key, command)) => {
                    required_fields::check(core, identity, &command).await?;
                    Preparation::Ready((key, command))
                }
                Preparation::Rich((key, mut command)) => {
                    if let Command::PostMessage {
                        conversation,
                        author,
                        body,
                    } = &mut command
                    {
                        rich_message::prepare(core, identity.tenant, *conversation, author, body).await?;
                    }
                    Preparation::Ready((key, command))
                }
            };
        }
    })
}

fn key_of(identity: &Identity, request: &mut CommandRequest) -> Option<IdempotencyKey> {
    let instance = request.instance;
    request.frame.number_mut().map(|number| identity.key(instance, *number))
}

/// Converts an authorized request to a command. `view` is the state that it was authorized by, if it needed one.
fn on_conversation(
    identity: &Identity,
    conversation: ConversationId,
    mut request: CommandRequest,
    view: Option<Arc<ConversationView>>,
) -> Result<Preparation, Problem> {
    let (action, given) = required_action(&request.frame);
    let key = key_of(identity, &mut request);
    let context = OnConversation {
        identity,
        conversation,
        given,
        epoch: view
            .as_ref()
            .map_or(given, |view| current_epoch(identity, action, given, view)),
        view,
    };
    let command = context.command(request.frame)?;
    let is_rich = matches!(&command, Command::PostMessage { body, .. } if body.media_type == RICH);
    Ok(match is_rich {
        true => Preparation::Rich((key, command)),
        false if required_fields::applies(identity, &command) => Preparation::Resolving((key, command)),
        false => Preparation::Ready((key, command)),
    })
}

/// Returns the permission that a client frame requires, and the frame's epoch, if any. The epoch identifies which
/// assignment of the conversation the sender is acting on.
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

/// Returns whether authorization of this frame can be left to the state machine. The state machine compares the sending
/// agent with the conversation's current assignment when it applies the command.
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

/// Returns whether permission to send this frame depends only on the agent's role in the conversation. The state
/// machine checks that role when it applies the command.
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
        tracing::warn!(%tenant, %rule, %why, "skipped a routing rule that failed to evaluate");
    }
}
