//! What a flow can do on a voice line: read a queue's status, check a callback number and send a text message.

use automation::bots::flow::call::{CallAttributes, CallHost, QueueStatus};
use call_control::ivr::IvrRequest;
use engine::query;
use engine::service::addresses::Destination;
use engine::service::blocklist::Sender;
use engine::service::commands::Start;
use futures::future::BoxFuture;
use policy::resources::{ChannelAccount, FlowSendMessage};
use protocol::frames::Text;
use routing::command::Command;
use routing::ids::{Channel, QueueId};
use routing::trust::AttributeTrust;
use runtime::problem::Problem;

use super::is_transient;
use crate::calls::AuthenticatedLine;
use crate::destinations::check_do_not_call;

/// How long a reply to a flow's text message continues its conversation, in milliseconds.
const REPLY_WINDOW_MS: u64 = 7 * 24 * 3_600_000;

pub(super) struct LineHost<'a> {
    pub line: &'a AuthenticatedLine,
    pub request: &'a IvrRequest,
    /// The conversation that the call would start without the IVR.
    pub start: &'a Start,
    /// The queue to use if no routing rule matches.
    pub fallback: Option<QueueId>,
}

impl LineHost<'_> {
    async fn send(
        &self,
        message: &FlowSendMessage,
        text: String,
        attributes: &CallAttributes,
        queue: Option<QueueId>,
    ) -> Result<(), Problem> {
        let (line, state, call) = (self.line, &self.line.state, &self.request.call);
        let unreachable = |detail: &str| Problem::unprocessable("invalid_value", detail.to_owned());
        let no_account = || unreachable("the channel account cannot send messages");
        let number = line
            .number(&call.from)
            .filter(|number| message.prefixes.iter().any(|prefix| number.starts_with(prefix)));
        let number =
            number.ok_or_else(|| unreachable("the caller's number is withheld or does not match `prefixes`"))?;
        let account: ChannelAccount = state
            .resource(line.tenant, &message.account)
            .await?
            .ok_or_else(no_account)?;
        let (by, channel) = (
            line.identity(&format!("{}/message", call.call)),
            Channel(account.channel),
        );
        let destination = Destination {
            account: Some(message.account.clone()),
            address: Some(number),
            external: false,
        };
        let drivers = state.channel_drivers();
        let customer = drivers
            .choose_customer(state, &by, &channel, None, &destination)
            .await?;
        let mut start = Start::new(&by, customer.ok_or_else(no_account)?, channel, Default::default(), None)?;
        // The caller need not own the number, so trusted attributes, such as the result of a PIN check, stay behind.
        start.attributes.clone_from(attributes);
        start
            .attributes
            .retain(|name, _| !name.contains('.') && !self.start.attributes.contains_key(name));
        let recipient = drivers
            .resolve_recipient(state, &by, &mut start, destination)
            .await?
            .ok_or_else(no_account)?;
        let classification = line.classify(&mut start, queue, self.fallback).await?;
        let to = drivers.register_recipient(state, &by, &start, recipient).await?;
        let command = Command::BeginOutbound {
            to,
            conversation: start.conversation,
            channel: start.channel,
            customer: start.customer,
            attributes: start.attributes,
            queue: *classification.queues.first().ok_or_else(Problem::internal)?,
            body: Text::plain(text).into(),
            reply_window_ms: REPLY_WINDOW_MS,
            pace_ms: 0,
        };
        let receipt = state.backend.command(line.tenant, Some(by.key(0, 1)), command).await?;
        if !receipt.repeated {
            runtime::metrics::voice::event("ivr_message_sent");
        }
        Ok(())
    }
}

impl CallHost for LineHost<'_> {
    fn queue_status<'a>(
        &'a self,
        attributes: &'a CallAttributes,
        trust: &'a AttributeTrust,
        queue: Option<QueueId>,
    ) -> BoxFuture<'a, Result<QueueStatus, Problem>> {
        Box::pin(async move {
            let (line, channel) = (self.line, self.start.channel.clone());
            let by = line.identity(&self.request.call.call);
            let mut start = Start::new(
                &by,
                self.start.customer.clone(),
                channel.clone(),
                Default::default(),
                None,
            )?;
            start.attributes.clone_from(attributes);
            start.trust.clone_from(trust);
            let classification = match line.classify(&mut start, queue, self.fallback).await {
                // The rules may depend on an answer that the caller has not given yet.
                Err(problem) if problem.code == "no_queue" => return Ok(QueueStatus::default()),
                result => Box::new(result?),
            };
            let found = line
                .state
                .query(
                    line.tenant,
                    query::Availability {
                        channel,
                        classification,
                    },
                )
                .await?;
            let prospect = found.prospect;
            let backlog = match prospect.queue {
                Some(queue) => line.state.query(line.tenant, query::QueueCapacity(queue)).await?,
                None => None,
            };
            Ok(QueueStatus {
                open: prospect.open,
                staffed: prospect.open && found.staffed,
                admits: prospect.open && prospect.queue.is_some(),
                opens_ms: prospect.opens_ms,
                position: 1 + backlog.map_or(0, |backlog| u64::from(backlog.waiting)),
                wait_ms: found.estimate.map(|estimate| estimate.p50_ms),
            })
        })
    }

    fn callback_number(&self, number: Option<String>) -> BoxFuture<'_, Result<Option<String>, Problem>> {
        Box::pin(async move {
            let line = self.line;
            let number = line.number(number.as_deref().unwrap_or(&self.request.call.from));
            let Some(number) =
                number.filter(|number| !self.request.callbacks_full && line.settings.may_call_back(number))
            else {
                return Ok(None);
            };
            // Callers can consent to a call only for their own number.
            if line.number(&self.request.call.from).as_ref() != Some(&number) {
                check_do_not_call(&line.state.records(line.tenant), &number).await?;
            }
            let sender = Sender {
                channel_address: Some(number.as_str()),
                ..Sender::default()
            };
            let checked = line.state.check_sender(line.tenant, sender).await;
            match checked {
                Err(problem) if is_transient(&problem) => Err(problem),
                checked => Ok(checked.is_ok().then_some(number)),
            }
        })
    }

    fn send_message<'a>(
        &'a self,
        message: &'a FlowSendMessage,
        text: String,
        attributes: &'a CallAttributes,
        queue: Option<QueueId>,
    ) -> BoxFuture<'a, Result<Result<(), String>, Problem>> {
        Box::pin(async move {
            match self.send(message, text, attributes, queue).await {
                Err(problem) if is_transient(&problem) => Err(problem),
                result => Ok(result.map_err(|problem| format!("the text message was not sent: {}", problem.detail))),
            }
        })
    }
}
