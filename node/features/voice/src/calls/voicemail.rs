//! Sends calls to voicemail.
//!
//! The call's conversation closes first, so that no agent is offered a caller who is recording. A message then starts
//! its own conversation on the asynchronous `voicemail` channel.

use call_control::{CallPlan, CallReport, CallStage, LegState, NewVoicemail, VoicemailGreeting, VoicemailPlan};
use engine::query;
use policy::rules::RoutingOverrides;
use protocol::audio_notes;
use routing::command::{Author, Command, TOKEN_ATTRIBUTES, Value};
use routing::event::{CloseOutcome, ConversationView, Phase};
use routing::ids::{Channel, ConversationId, QueueId};
use routing::settings::Classification;
use runtime::clock::now_ms;
use runtime::problem::Problem;

use super::{AuthenticatedLine, close};

/// The attribute of a voicemail that holds the name of its voice line.
pub(super) const VOICEMAIL_LINE: &str = protocol::attribute::reserved::VOICEMAIL_LINE;
/// The attribute that marks a call as sent to voicemail. With it, a repeated report gets the same plan.
const DIVERTED: &str = protocol::attribute::reserved::SENT_TO_VOICEMAIL;

impl AuthenticatedLine {
    /// Returns the plan for a flow's `voicemail` step, which has played its own greeting.
    pub(crate) fn voicemail_plan(&self, queue: Option<QueueId>) -> CallPlan {
        let settings = self.settings.voicemail.clone().unwrap_or_default();
        CallPlan {
            stage: CallStage::Over,
            voicemail: Some(VoicemailPlan {
                greeting: VoicemailGreeting::None,
                length_max_ms: settings.length_max_ms,
                queue: queue.or(settings.queue),
            }),
            ..CallPlan::default()
        }
    }

    /// Returns the line's voicemail for a call of `queue`, or `None` if the line has none.
    fn line_voicemail(&self, queue: Option<QueueId>) -> Option<VoicemailPlan> {
        let settings = self.settings.voicemail.as_ref()?;
        Some(VoicemailPlan {
            greeting: match settings.greeting {
                Some(_) => VoicemailGreeting::Speech,
                None => VoicemailGreeting::Sound,
            },
            length_max_ms: settings.length_max_ms,
            queue: settings.queue.or(queue),
        })
    }

    /// Returns the voicemail for a call that was rejected with `problem`, if the line takes one.
    pub(super) fn voicemail_after(&self, problem: &Problem) -> Option<VoicemailPlan> {
        let is_wanted = self.settings.voicemail.as_ref()?.when_unavailable;
        self.line_voicemail(None)
            .filter(|_| is_wanted && matches!(problem.code, "queue_closed" | "queue_full"))
    }

    /// Returns whether the caller can press a key to leave a voicemail now.
    pub(super) fn offers_voicemail(&self, view: &ConversationView) -> bool {
        let is_offered = self.settings.voicemail.as_ref().is_some_and(|it| it.offer_in_queue);
        is_offered && matches!(view.phase, Phase::Waiting | Phase::Offered)
    }

    /// Closes the call's conversation and returns its last plan, if the call goes to voicemail now.
    pub(super) async fn divert(
        &self,
        view: &ConversationView,
        report: &CallReport,
    ) -> Result<Option<CallPlan>, Problem> {
        if !self.is_due_for_voicemail(view, report).await? {
            return Ok(None);
        }
        let conversation = view.conversation;
        let attributes = [(DIVERTED.to_owned(), Some(Value::Bool(true)))].into();
        self.try_to(
            None,
            Command::SetAttributes {
                conversation,
                attributes,
            },
        )
        .await?;
        // A caller who waited in vain counts as abandoned, so that voicemail cannot improve the service level.
        let by = report.conversation.map_or(Author::System, |_| Author::Customer);
        self.try_to(None, close(view, by)).await?;
        let note = audio_notes::event(conversation, "sent_to_voicemail", "The call went to voicemail.");
        self.try_to(
            Some(self.identity(&format!("{}/voicemail", report.call)).key(1, 1)),
            note,
        )
        .await?;
        Ok(Some(CallPlan {
            conversation: Some(conversation),
            stage: CallStage::Over,
            voicemail: self.line_voicemail(view.queue),
            ..CallPlan::default()
        }))
    }

    async fn is_due_for_voicemail(&self, view: &ConversationView, report: &CallReport) -> Result<bool, Problem> {
        let Some(settings) = self
            .settings
            .voicemail
            .as_ref()
            .filter(|_| report.caller == LegState::Up)
        else {
            return Ok(false);
        };
        if view.phase == Phase::Closed && view.attributes.contains_key(DIVERTED) {
            return Ok(true);
        }
        if report.wants_callback || report.legs.iter().any(|leg| leg.state == LegState::Up) {
            return Ok(false);
        }
        if report.wants_voicemail && self.offers_voicemail(view) {
            return Ok(true);
        }
        if view.callback.is_some() || report.answered.is_some() {
            return Ok(false);
        }
        let checks_queue = settings.when_unavailable && report.conversation.is_none();
        Ok(match view.phase {
            Phase::Closed => settings.when_unavailable && view.outcome == Some(CloseOutcome::Offline),
            // The queue is closed or full, and would admit the call later.
            Phase::Scheduled => settings.when_unavailable,
            Phase::Waiting if checks_queue => !self.is_queue_open(view).await?,
            Phase::Waiting | Phase::Offered => settings
                .after_wait_ms
                .is_some_and(|wait_ms| view.since_ms + wait_ms <= now_ms()),
            _ => false,
        })
    }

    async fn is_queue_open(&self, view: &ConversationView) -> Result<bool, Problem> {
        let availability = query::Availability {
            channel: view.channel.clone(),
            classification: Box::new(Classification {
                queues: Vec::from_iter(view.queue),
                ..Classification::default()
            }),
        };
        Ok(self.state.query(self.tenant, availability).await?.prospect.open)
    }

    /// Starts the conversation of a voicemail, at most once for each call.
    pub(crate) async fn start_voicemail(&self, voicemail: &NewVoicemail) -> Result<ConversationId, Problem> {
        let (state, call) = (&self.state, &voicemail.call);
        let identity = self.identity(&format!("{}/voicemail", call.call));
        let mut start = self.new_call(call).await?;
        if let Some(conversation) = call.conversation {
            match self.call(conversation).await {
                Ok(view) => {
                    start.trust.clone_from(&view.features.automated_attributes);
                    (start.customer, start.attributes) = (view.customer, (*view.attributes).clone());
                }
                Err(problem) if problem.status == 404 => {}
                Err(problem) => return Err(problem),
            }
        }
        // The voicemail needs the queue, skills and priority of the call, and the retention rule of its own channel.
        let classification = self.route_voicemail(call, &mut start, voicemail.queue).await?;
        let overrides = RoutingOverrides {
            queues: classification.queues.clone(),
            ..RoutingOverrides::default()
        };
        start.channel = Channel(Channel::VOICEMAIL.to_owned());
        state.classify(&identity, &mut start, &overrides).await?;
        // These attributes would make it a live call.
        start.attributes.retain(|name, _| !name.starts_with(TOKEN_ATTRIBUTES));
        start
            .attributes
            .insert(VOICEMAIL_LINE.to_owned(), Value::Text(self.name.clone()));
        let key = Some(identity.key(0, 1));
        let command = self.start_command(start, classification, None).await?;
        let receipt = state.backend.command(self.tenant, key, command).await?;
        if !receipt.repeated {
            runtime::metrics::voice::event("voicemail_left");
        }
        receipt.conversation.ok_or_else(Problem::internal)
    }
}
