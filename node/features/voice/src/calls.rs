//! Call control for phone calls.
//!
//! The SIP bridge (`kaiwa bridge`) manages each call's legs, which are its connections to the caller and to agents. The
//! cluster makes all decisions. The bridge reports the state of the legs to any node. That node commits the resulting
//! commands and responds with a plan, which describes the legs that should exist.
//!
//! Nodes keep no call sessions. If a node fails, the bridge retries its request and audio is not interrupted.

pub(crate) mod caller_id;
pub(crate) mod dialing;
pub(crate) mod ivr;
pub(crate) mod ownership;
pub(crate) mod recording;
mod voicemail;

use call_control::{CallPlan, CallReport, CallSeat, CallStage, LegReport, LegState, SeatRole};
use engine::service::addresses::{generated_customer_id, unverified_contact};
use engine::service::blocklist::Sender;
use engine::service::commands::Start;
use engine::service::records::is_conflict;
use engine::{AppState, query};
use policy::resources::VoiceLine;
use protocol::access::Identity;
use protocol::frames::Text;
use routing::command::{
    Author, Command, IdempotencyKey, Principal, Role, Schedule, ScheduleUntil, TransferTarget, Value,
};
use routing::conversation::channels::{CALL_ANSWERED, TELEPHONE_LINE};
use routing::conversation::verification::VerificationSource;
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, TenantId};
use routing::platform::contacts::ContactUpdate;
use routing::rejection::Rejection;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::problem::Problem;
use text::phone;

/// The channel name of phone calls in routing rules, capacities and reports.
pub(crate) const CHANNEL: &str = "voice";
/// The name of the `phone` attribute. On a conversation, it holds the caller's number. On an agent, it holds the name
/// or extension of their phone.
pub(crate) const PHONE: &str = "phone";
/// The conversation attribute that holds the dialed number.
pub(crate) const DIALED: &str = protocol::attribute::reserved::DIALED;
/// The conversation attribute that puts a call on hold. The hold applies only while the value equals the current
/// assignment epoch, so transferring the call ends the hold.
pub(crate) const ON_HOLD: &str = protocol::attribute::reserved::ON_HOLD;
/// How long a call waits for the target agent after a transfer made from a phone, in milliseconds.
const TRANSFER_WAIT_MS: u64 = 15_000;
/// The delay before retrying a callback that the phone network could not connect, in milliseconds.
const CALLBACK_RETRY_MS: u64 = 5 * 60_000;
/// The delay before dialing a caller again who was cut off and is still busy, in milliseconds.
const CUT_OFF_RETRY_MS: u64 = 15_000;

/// Returns a conversation attribute, or `None` if it is missing or not a string.
pub(crate) fn string_attribute<'v>(view: &'v ConversationView, name: &str) -> Option<&'v str> {
    match view.attributes.get(name)? {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

/// Returns the agents who should be connected to the call, as `(agent, turn, role)`. `turn` is a number that
/// distinguishes successive offers or invitations to the same agent.
pub(crate) fn seats(view: &ConversationView) -> Vec<(AgentId, u64, SeatRole)> {
    let role = match view.phase {
        Phase::Offered => SeatRole::Offered,
        Phase::Assigned | Phase::Paused => SeatRole::Owner,
        _ => return Vec::new(),
    };
    let first = view.agent.iter().chain(&view.also_offered);
    let first = first.map(|agent| (*agent, view.epoch.0, role));
    let invited = view
        .invited
        .iter()
        .map(|(agent, _, until_ms)| (*agent, *until_ms, SeatRole::Invited));
    let guests = view.participants.iter().map(|(agent, role)| {
        let role = match role {
            Role::Consult => SeatRole::Consult,
            Role::Conference | Role::Barge => SeatRole::Conference,
            Role::Whisper => SeatRole::Whisper,
            Role::Monitor => SeatRole::Monitor,
        };
        (*agent, 0, role)
    });
    first.chain(invited).chain(guests).collect()
}

/// Returns the name or extension of an agent's phone, or `None` if the agent uses the browser softphone.
pub(crate) fn phone_of(state: &AppState, tenant: TenantId, agent: AgentId) -> Option<String> {
    match state.backend.agent_settings(tenant, agent)?.attributes.get(PHONE)? {
        Value::Text(name) => Some(name.clone()),
        Value::Number(extension) => Some(extension.to_string()),
        _ => None,
    }
}

pub(crate) fn stage(view: &ConversationView) -> CallStage {
    let is_held = view.attributes.get(ON_HOLD) == Some(&Value::Number(view.epoch.0.cast_signed()));
    match view.phase {
        Phase::Waiting | Phase::Offered => CallStage::Wait,
        Phase::Assigned if !is_held => CallStage::Talk,
        Phase::Assigned | Phase::Paused => CallStage::Hold,
        Phase::Scheduled => CallStage::Release,
        Phase::WrapUp | Phase::Closed => CallStage::Over,
    }
}

/// Returns a hash of the call's stage, its agents and the caller's presence. A changed hash tells the telephony bridge
/// to send a new report and fetch the desired call state.
pub(crate) fn change_marker(view: &ConversationView) -> String {
    let matters = cluster::codec::encode(&(
        stage(view),
        seats(view),
        view.customer_present,
        recording::is_pause_requested(view),
        dialing::external_party(view),
    ));
    format!("{:x}", xxhash_rust::xxh3::xxh3_64(&matters))
}

/// A voice line whose bridge has authenticated with the line's secret.
pub struct AuthenticatedLine {
    pub(crate) state: AppState,
    pub(crate) tenant: TenantId,
    pub(crate) name: String,
    pub(crate) settings: VoiceLine,
    /// The condition on the commands of the report that is being applied.
    pub(crate) fence: Option<ownership::Fence>,
}

impl AuthenticatedLine {
    pub(crate) fn has(&self, view: &ConversationView) -> bool {
        string_attribute(view, TELEPHONE_LINE) == Some(&self.name)
    }

    /// Returns the conversation if it is a call on this voice line. Any other conversation is reported as unknown,
    /// because the line's secret does not grant access to it.
    pub(crate) async fn call(&self, conversation: ConversationId) -> Result<ConversationView, Problem> {
        let view = self.state.view(self.tenant, conversation).await?;
        self.has(&view)
            .then_some(view)
            .ok_or_else(Problem::no_such_conversation)
    }

    /// Updates a call's conversation to match the state reported by the SIP bridge. Returns the plan, which tells the
    /// bridge who should now be connected.
    pub(crate) async fn report(&mut self, report: &CallReport) -> Result<CallPlan, Problem> {
        match Box::pin(self.apply_report(report)).await {
            // The call was taken over meanwhile, which the second attempt sees.
            Err(problem) if is_conflict(&problem) => Box::pin(self.apply_report(report)).await,
            result => result,
        }
    }

    async fn apply_report(&mut self, report: &CallReport) -> Result<CallPlan, Problem> {
        if let Some(plan) = self.ivr_plan(report) {
            return Ok(plan);
        }
        let found = async {
            match report.conversation {
                Some(known) => self.call(known).await,
                None => self.call(self.begin(report).await?).await,
            }
        };
        let mut view = match found.await {
            Ok(view) => view,
            Err(problem) if problem.retry_after_ms.is_some() || problem.status == 500 => return Err(problem),
            Err(problem) => {
                tracing::info!(tenant = %self.tenant, telephone = self.name, why = problem.detail, "rejected a call");
                return Ok(CallPlan {
                    stage: CallStage::Over,
                    voicemail: self.voicemail_after(&problem),
                    ..CallPlan::default()
                });
            }
        };
        if !self.check_owner(&view, &report.bridge).await? {
            return Ok(CallPlan {
                stage: CallStage::Over,
                fenced: true,
                ..CallPlan::default()
            });
        }
        view = self.track_dialing(view, report).await?;
        if let Some(plan) = self.divert(&view, report).await? {
            return Ok(plan);
        }
        self.note_recording(&view, report).await?;
        let callback = self.callback(&view, report).await?;
        let answered = self.note_answer(&view, report).await?;
        let mut commands = Vec::from_iter(of_caller(&view, report, callback.as_deref()));
        for leg in &report.legs {
            let target = match &leg.refer_to {
                Some(name) => self.target(name).await?,
                None => None,
            };
            commands.extend(target.and_then(|target| transfer(&view, leg, target)));
            // If the transfer succeeds, this command is rejected because its epoch is stale.
            commands.extend(of_agent(&view, report, leg));
        }
        if !commands.is_empty() {
            for command in commands {
                self.try_to(None, command).await?;
            }
            view = self.call(view.conversation).await?;
        }
        if callback.is_some() {
            view = self.count_callback(view, report).await?;
        }
        let stage = match stage(&view) {
            CallStage::Over => CallStage::Over,
            _ if report.wants_callback && callback.is_some() => CallStage::Release,
            stage => stage,
        };
        let conversation = view.conversation;
        let mut place = None;
        if view.phase == Phase::Waiting
            && report.caller == LegState::Up
            && let Ok(found) = self
                .state
                .query(self.tenant, query::QueuePosition { conversation })
                .await
        {
            place = found;
        }
        let seat = |(agent, turn, role)| CallSeat {
            agent,
            turn,
            role,
            phone: phone_of(&self.state, self.tenant, agent),
            barred: false,
        };
        let plan = CallPlan {
            conversation: Some(conversation),
            mark: change_marker(&view),
            fenced: false,
            stage,
            seats: seats(&view).into_iter().map(seat).collect(),
            callback,
            position: place.map(|place| place.position),
            wait_ms: place.and_then(|place| Some(place.estimate?.p50_ms)),
            announce_every_ms: self.settings.announce_every_ms,
            recording: self.recording_plan(&view),
            offers_voicemail: self.offers_voicemail(&view),
            voicemail: None,
            answered,
            ..CallPlan::default()
        };
        Ok(self.plan_dialing(&view, plan))
    }

    /// Submits a command and ignores a rejection. A rejection means that a concurrent change to the call took effect
    /// first. The SIP bridge learns of that change from the returned call plan. Fails with `stale_version` if the call
    /// has a new owner.
    async fn try_to(&self, key: Option<IdempotencyKey>, command: Command) -> Result<(), Problem> {
        let command = self.fenced(command).await?;
        match self.state.backend.command(self.tenant, key, command).await {
            Err(error @ EngineError::Rejected(Rejection::StaleResource { .. })) => Err(error.into()),
            Ok(_) | Err(EngineError::Rejected(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the E.164 form of a caller ID, or `None` if it is withheld, an extension or not a phone number.
    fn number(&self, given: &str) -> Option<String> {
        let number = phone::to_e164(given, self.settings.country.parse().ok()?)?;
        (7..=15)
            .contains(&number.trim_start_matches('+').len())
            .then_some(number)
    }

    /// Returns the number at which to call the customer back, unless the line may not dial it or it is blocked.
    async fn callback(&self, view: &ConversationView, report: &CallReport) -> Result<Option<String>, Problem> {
        if !dialing::allows_callback(view, report) {
            return Ok(dialing::pending_number(view).map(str::to_owned));
        }
        let number = self.number(view.callback.as_deref().unwrap_or(&report.from));
        let Some(number) = number.filter(|number| self.settings.may_call_back(number)) else {
            return Ok(None);
        };
        // The caller ID was checked when the call began.
        if view.callback.is_none() {
            return Ok(Some(number));
        }
        let sender = Sender {
            channel_address: Some(number.as_str()),
            ..Sender::default()
        };
        let checked = self.state.check_sender(self.tenant, sender).await;
        match checked {
            Ok(()) => Ok(Some(number)),
            Err(problem) if problem.status == 403 => Ok(None),
            Err(problem) => Err(problem),
        }
    }

    /// Returns the unverified contact for a caller ID. Anyone can spoof one, so it never leads to the number's owner.
    pub(crate) async fn customer(&self, number: &str) -> Result<CustomerId, Problem> {
        let channel = Channel(CHANNEL.to_owned());
        let (customer, is_known) = unverified_contact(&self.state, self.tenant, &channel, number).await?;
        if is_known {
            return Ok(customer);
        }
        let known = ContactUpdate::Address {
            channel,
            address: number.to_owned(),
            theirs: true,
            source: VerificationSource::CallerId,
        };
        let (news, by) = (vec![(customer.clone(), known)], Principal::Customer(customer.clone()));
        self.try_to(None, Command::UpdateContacts { updates: news, by }).await?;
        Ok(customer)
    }

    /// Fails with `blocked` if a contact that has `number` as a verified address is on the block list.
    async fn check_owners(&self, number: &str) -> Result<(), Problem> {
        for channel in [CHANNEL, "sms"] {
            let (channel, address) = (Channel(channel.to_owned()), number.to_owned());
            let question = query::ContactsByAddress { channel, address };
            for owner in self.state.query(self.tenant, question).await? {
                let sender = Sender {
                    customer: Some(&owner.customer),
                    ..Sender::default()
                };
                self.state.check_sender(self.tenant, sender).await?;
            }
        }
        Ok(())
    }

    /// Checks that the caller is not blocked, and returns the conversation that the call would start.
    async fn new_call(&self, report: &CallReport) -> Result<Start, Problem> {
        let number = self.number(&report.from);
        // Checked before the lookup below, which would create a contact for a blocked number.
        let mut sender = Sender {
            channel_address: number.as_deref(),
            ..Sender::default()
        };
        self.state.check_sender(self.tenant, sender).await?;
        let customer = match &number {
            Some(number) => {
                self.check_owners(number).await?;
                self.customer(number).await?
            }
            // Each anonymous call gets its own customer, because such callers are unrelated.
            None => generated_customer_id(CHANNEL, &format!("anonymous-{}", report.call)),
        };
        sender.customer = Some(&customer);
        self.state.check_sender(self.tenant, sender).await?;
        let identity = self.identity(&report.call);
        let mut start = Start::new(
            &identity,
            customer,
            Channel(CHANNEL.to_owned()),
            Default::default(),
            None,
        )?;
        let known = [(TELEPHONE_LINE, self.name.clone()), (DIALED, report.to.clone())];
        let known = known.into_iter().chain(number.map(|number| (PHONE, number)));
        start.attributes = known.map(|(name, text)| (name.to_owned(), Value::Text(text))).collect();
        start
            .attributes
            .insert(crate::bridges::OWNER.to_owned(), Value::Text(report.bridge.clone()));
        start.attributes.extend(caller_id::attributes(report, &self.settings));
        ivr::add_attributes(report, &mut start);
        Ok(start)
    }

    async fn begin(&self, report: &CallReport) -> Result<ConversationId, Problem> {
        let (identity, mut start) = (self.identity(&report.call), self.new_call(report).await?);
        let classification = self.route(report, &mut start).await?;
        let (key, owner) = (Some(identity.key(0, 1)), report.bridge.as_str());
        let command = self.start_command(start, classification, Some(owner)).await?;
        let receipt = self.state.backend.command(self.tenant, key, command).await?;
        receipt.conversation.ok_or_else(Problem::internal)
    }

    /// Returns the identity under which the commands for `call` are submitted. Each call has its own, because the
    /// cluster remembers only a few idempotency keys per identity.
    fn identity(&self, call: &str) -> Identity {
        Identity::operator(self.tenant, format!("call {call}"))
    }

    /// Adds a transcript entry when the assigned agent and the caller become connected. Returns the epoch of the most
    /// recent assignment in which they were connected, if any.
    ///
    /// Being assigned does not imply being connected, because a phone may ring unanswered, especially during a
    /// callback.
    async fn note_answer(&self, view: &ConversationView, report: &CallReport) -> Result<Option<u64>, Problem> {
        let (conversation, epoch) = (view.conversation, view.epoch);
        let is_due = view.phase == Phase::Assigned && report.caller == LegState::Up && report.answered != Some(epoch.0);
        let Some(agent) = view.agent.filter(|agent| is_due && is_connected(report, *agent)) else {
            return Ok(report.answered);
        };
        let (author, body) = (Author::Agent { agent, epoch }, Text::plain(CALL_ANSWERED).into());
        let key = self.identity(&report.call).key(1, epoch.0);
        self.try_to(
            Some(key),
            Command::PostMessage {
                conversation,
                author,
                body,
            },
        )
        .await?;
        Ok(Some(epoch.0))
    }

    async fn target(&self, name: &str) -> Result<Option<TransferTarget>, Problem> {
        if let Some(found) = self
            .state
            .query(self.tenant, query::AgentByName(name.to_owned()))
            .await?
        {
            return Ok(Some(TransferTarget::Agent {
                agent: found.agent,
                wait_ms: TRANSFER_WAIT_MS,
            }));
        }
        let queues = self.state.query(self.tenant, query::Queues).await?;
        let found = queues.iter().find(|queue| queue.settings.name == name);
        Ok(found.map(|found| TransferTarget::Queue(found.queue)))
    }
}

fn is_connected(report: &CallReport, agent: AgentId) -> bool {
    report
        .legs
        .iter()
        .any(|leg| leg.agent == agent && leg.state == LegState::Up)
}

fn close(view: &ConversationView, by: Author) -> Command {
    Command::Close {
        conversation: view.conversation,
        by,
        disposition: None,
        resolved: None,
    }
}

/// Translates the reported state of the caller's connection into a command, such as closing the conversation after a
/// hang-up. Returns `None` if nothing needs to change.
fn of_caller(view: &ConversationView, report: &CallReport, callback: Option<&str>) -> Option<Command> {
    let (conversation, stage) = (view.conversation, stage(view));
    let is_away = report.caller == LegState::Absent || stage == CallStage::Release;
    match (callback, report.caller) {
        _ if stage == CallStage::Over => None,
        (Some(number), _) if is_away || report.wants_callback => {
            let is_news = view.callback.is_none() && matches!(stage, CallStage::Wait | CallStage::Release);
            is_news.then(|| Command::RequestCallback {
                conversation,
                by: Author::System,
                contact: number.to_owned(),
            })
        }
        (None, _) if is_away => Some(close(view, Author::System)),
        (Some(_), LegState::Failed) if report.try_later || report.try_soon => Some(Command::Schedule {
            conversation,
            by: Author::System,
            schedule: Schedule {
                until: ScheduleUntil::At {
                    at_ms: now_ms()
                        + if report.try_soon {
                            CUT_OFF_RETRY_MS
                        } else {
                            CALLBACK_RETRY_MS
                        },
                },
                keep_age: true,
            },
        }),
        (_, LegState::HungUp | LegState::Failed) => Some(close(view, Author::Customer)),
        // The caller closed a web page that they also had open, but is still on the phone.
        (_, LegState::Up) if !view.customer_present => Some(Command::CustomerReturned { conversation }),
        _ => None,
    }
}

fn role_of(view: &ConversationView, leg: &LegReport) -> Option<SeatRole> {
    let mut seats = seats(view).into_iter();
    seats.find_map(|(agent, turn, role)| ((agent, turn) == (leg.agent, leg.turn)).then_some(role))
}

fn transfer(view: &ConversationView, leg: &LegReport, target: TransferTarget) -> Option<Command> {
    (role_of(view, leg) == Some(SeatRole::Owner)).then_some(Command::Transfer {
        conversation: view.conversation,
        by: leg.agent,
        epoch: view.epoch,
        target,
        supervising: false,
    })
}

/// Translates the reported state of an agent's connection into a command, such as accepting the offer when they pick
/// up. Returns `None` if nothing needs to change.
///
/// The call ends only if the assigned agent hangs up while talking to the caller, and no colleague is invited or
/// participating.
fn of_agent(view: &ConversationView, report: &CallReport, leg: &LegReport) -> Option<Command> {
    let (conversation, agent, epoch) = (view.conversation, leg.agent, view.epoch);
    Some(match (role_of(view, leg)?, leg.state) {
        (_, LegState::Absent | LegState::Ringing) => return None,
        (SeatRole::Offered, LegState::Up) => Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        },
        (SeatRole::Offered, _) => {
            let reason = leg
                .status
                .map_or_else(|| "phone".to_owned(), |status| format!("phone: {status}"));
            Command::DeclineOffer {
                conversation,
                agent,
                epoch,
                reason,
            }
        }
        (SeatRole::Invited, state) => Command::AnswerInvitation {
            conversation,
            agent,
            accept: state == LegState::Up,
        },
        (_, LegState::Up) => return None,
        (SeatRole::Owner, state) => {
            let takes_over = |(guest, role): &&(AgentId, Role)| {
                matches!(role, Role::Consult | Role::Conference) && is_connected(report, *guest)
            };
            let expects_colleague = !view.invited.is_empty()
                || view
                    .participants
                    .iter()
                    .any(|(_, role)| matches!(role, Role::Consult | Role::Conference));
            let is_done = state == LegState::HungUp && stage(view) == CallStage::Talk && !expects_colleague;
            match view.participants.iter().find(takes_over) {
                Some((to, _)) if view.phase == Phase::Assigned => Command::CompleteTransfer {
                    conversation,
                    by: agent,
                    epoch,
                    to: *to,
                },
                _ if is_done => close(view, Author::Agent { agent, epoch }),
                _ => transfer(view, leg, TransferTarget::Queue(view.queue?))?,
            }
        }
        _ => Command::LeaveConversation { conversation, agent },
    })
}
