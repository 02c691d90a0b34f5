//! Starting a conversation, placing it in a queue, and handling customers who disconnect and return.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thin_vec::ThinVec;

use super::admission::{self, Admission};
use super::{close, deferred_admission, escalate, message, offer, participants, relax, response, resume, snooze};
use crate::command::{Author, Body, Principal, Schedule, ScheduleUntil, Value};
use crate::conditions::{COMPANY, SENDER};
use crate::conversation::channels::{ChannelAddress, IVR_OUTCOME};
use crate::conversation::turn::{INFERRED_LABELS, LABELED};
use crate::event::{AgentItemKind, CloseOutcome, EntryKind, Event, OfferOutcome, Phase, Receipt, UnassignReason};
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, QueueId};
use crate::limits;
use crate::rejection::Rejection;
use crate::response::{Action, Effect};
use crate::settings::Classification;
use crate::state::config::business_hours;
use crate::state::draft::Draft;
use crate::state::platform::features;
use crate::state::rows::agent::Agent;
use crate::state::rows::conversation::{Alarm, Conversation, RoutingRequirements, STILL_CONNECTED, Stage, Tracking};
use crate::state::rows::sparse_box::SparseBox;
use crate::state::validate;
use crate::trust::{TRUST_SINCE, Trust};
use crate::util::known_bugs;
use crate::view::Presence;

/// The parameters of a conversation that is being started.
pub(crate) struct NewConversation<'a> {
    pub id: ConversationId,
    pub channel: &'a Channel,
    pub customer: &'a CustomerId,
    pub attributes: &'a BTreeMap<String, Value>,
    pub tags: &'a BTreeSet<String>,
    pub classification: &'a Classification,
    pub schedule: Option<&'a Schedule>,
    pub callback: Option<&'a str>,
    /// The customer's address on an external channel, such as email. It is set only for outbound conversations, which
    /// staff start.
    pub recipient: Option<&'a ChannelAddress>,
}

pub(crate) fn validate_new_conversation(d: &Draft<'_>, who: &NewConversation<'_>) -> Result<(), Rejection> {
    if d.conversation(who.id).is_ok() || d.stored().tombstones.rows().contains(&who.id) {
        return Err(Rejection::AlreadyExists {
            what: format!("conversation {}", who.id),
        });
    }
    validate::channel(who.channel)?;
    validate::customer(who.customer)?;
    validate::supplied_attributes(&BTreeMap::new(), who.attributes)?;
    features::check_tags(who.tags)?;
    who.schedule.map(|given| snooze::valid(d, given)).transpose()?;
    who.callback.map(snooze::valid_contact).transpose()?;
    validate::classification(d, who.classification)
}

pub(crate) fn start(d: &mut Draft<'_>, who: NewConversation<'_>, message: Option<&Body>) -> Result<Receipt, Rejection> {
    validate_new_conversation(d, &who)?;
    message.map(|body| validate::first_message(d, body)).transpose()?;
    if let Some(open) = existing_conversation(d, &who) {
        let called = (who.callback)
            .map(|contact| snooze::note_callback(d, open, contact))
            .transpose()?;
        return match message {
            Some(body) => message::message(d, open, &Author::Customer, body),
            None => Ok(Receipt {
                seq: called,
                ..d.receipt_for(open)
            }),
        };
    }
    match message {
        Some(summary) if who.attributes.contains_key(IVR_OUTCOME) && !is_customer_initiated(d, &who) => {
            record_ivr_call(d, &who, summary)
        }
        _ => begin(d, who, message),
    }
}

/// Marks the attributes that a node inferred from the customer's first message as unverified.
pub(crate) fn distrust_inferred(d: &mut Draft<'_>, who: &NewConversation<'_>) -> Result<(), Rejection> {
    if d.version < TRUST_SINCE {
        return Ok(());
    }
    // Staff can supply labels too. A model leaves a record of its work.
    let is_labeled = matches!(d.by(), None | Some(Principal::Customer(_))) || who.attributes.contains_key(LABELED);
    let labels = INFERRED_LABELS.into_iter().filter(|_| is_labeled);
    let names = labels
        .chain([SENDER])
        .chain(who.customer.is_unverified().then_some(COMPANY));
    message::record_trust(d, who.id, names.map(|name| (name, Trust::Unverified)))
}

/// Creates the closed conversation of a phone call that ended in the IVR.
fn record_ivr_call(d: &mut Draft<'_>, who: &NewConversation<'_>, summary: &Body) -> Result<Receipt, Rejection> {
    let queue = who.classification.queues.first().copied();
    if let Some(queue) = queue {
        d.queue(queue)?;
    }
    let mut row = new_conversation_row(d, who);
    row.queue = queue;
    row.stage = Stage::Closed { until_ms: d.at_ms };
    row.service.ended_at_ms = Some(d.at_ms);
    d.put_conversation(row);
    d.emit(Event::Started {
        conversation: who.id,
        customer: who.customer.clone(),
        channel: who.channel.clone(),
        queue: None,
    });
    message::post_system_message(d, who.id, summary.clone())?;
    Ok(d.receipt_for(who.id))
}

/// Creates a conversation, even if the customer already has an open one. The caller must have validated `who` and
/// `message`.
pub(crate) fn begin(d: &mut Draft<'_>, who: NewConversation<'_>, message: Option<&Body>) -> Result<Receipt, Rejection> {
    let is_voicemail = who.channel.0 == Channel::VOICEMAIL && !is_customer_initiated(d, &who);
    d.asynchronous |= is_voicemail;
    // `receive` adds an asynchronous message to an open conversation of a customer who is at the limit.
    if !d.asynchronous {
        check_customer_limits(d, &who)?;
    }
    let quota = d.base().quotas().open_conversations.unwrap_or(u64::MAX);
    let visitors_max = quota.div_ceil(2).min(limits::VISITOR_CONVERSATIONS_MAX as u64);
    if !d.asynchronous
        && who.customer.is_visitor()
        && d.base().index.open_for_visitors as u64 >= visitors_max
        && let Some(queue) = who.classification.queues.first()
    {
        return Err(Rejection::QueueFull(*queue));
    }
    let open = d.base().counts().open() as usize;
    // Unverified addresses cost nothing to make up, so a flood of email must leave room for everyone else.
    let capacity = quota.min(limits::CONVERSATIONS_MAX as u64);
    if d.asynchronous
        && who.customer.is_unverified()
        && open as u64 >= capacity - capacity / limits::RESERVE_DIVISOR
        && let Some(queue) = who.classification.queues.first()
    {
        return Err(Rejection::QueueFull(*queue));
    }
    if open >= limits::CONVERSATIONS_MAX {
        // Channels drop a message that is too large, but retry one that met a full queue.
        if let (true, Some(queue)) = (d.asynchronous, who.classification.queues.first()) {
            return Err(Rejection::QueueFull(*queue));
        }
        let (is, max) = (open as u64 + 1, limits::CONVERSATIONS_MAX as u64);
        return Err(Rejection::TooLarge {
            what: "number of open conversations".to_owned(),
            is,
            max,
        });
    }
    let queues = &who.classification.queues;
    for queue in queues {
        d.queue(*queue)?;
    }
    let id = who.id;
    let mut row = new_conversation_row(d, &who);
    if let Some(to) = who.recipient {
        row.update_delivery(|delivery| (delivery.reach, delivery.last_message_ms) = (Some(to.clone()), d.at_ms));
    }
    let is_outbound =
        who.recipient.is_some() || (row.is_outbound_call() && matches!(d.by(), Some(Principal::Agent(_))));
    d.put_conversation(row);
    distrust_inferred(d, &who)?;
    if is_outbound {
        response::apply(d, id, (Effect::None, Action::OutboundStart), None)?;
    }
    if !who.tags.is_empty() {
        features::update(d, id, |state| state.tags.clone_from(who.tags))?;
    }
    if let Some(&Principal::Agent(agent)) = d.by()
        && d.conversation(id)?.is_outbound_call()
    {
        return start_call(d, &who, agent);
    }
    let here = who.schedule.and_then(|given| snooze::already_available(d, given));
    if let (Some(given), None) = (who.schedule, here) {
        return start_later(d, &who, given, message);
    }
    // A bot answers customers. It does not take over a conversation that staff start.
    let is_inbound = who.recipient.is_none() && matches!(d.by(), None | Some(Principal::Customer(_)));
    let preferred = (who.classification.preferred_agent.as_ref())
        .map(|preferred| (preferred.agent, preferred.wait_ms))
        .filter(|(agent, _)| is_inbound || !d.base().is_hosted_bot(*agent));
    let preference = here.or(preferred);
    let bot_answers = preference.is_some_and(|(agent, wait_ms)| {
        wait_ms > 0 && d.base().is_hosted_bot(agent) && can_become_available(d, agent, who.channel)
    });
    let place = match bot_answers {
        true => admission::admit_for_bot(d, queues)?,
        false => match admission::admit(d, queues)? {
            // The caller has hung up, so an offline message would reach nobody.
            Admission::Offline { queue, .. } if is_voicemail => Admission::Queue(queue),
            admission => admission,
        },
    };
    let (customer, channel) = (who.customer.clone(), who.channel.clone());
    let (called, message_seq);
    match place {
        Admission::Queue(queue) => {
            d.emit(Event::Started {
                conversation: id,
                customer,
                channel,
                queue: Some(queue),
            });
            called = (who.callback)
                .map(|contact| snooze::note_callback(d, id, contact))
                .transpose()?;
            message_seq = take_message(d, id, message)?;
            let greeting = d.queue(queue)?.settings.greeting.clone();
            if !greeting.is_empty() && who.recipient.is_none() && !is_voicemail {
                message::post_system_text(d, id, greeting)?;
            }
            prefer(d, id, preference)?;
            join(d, id, queue)?;
            let row = d.conversation_mut(id)?;
            if bot_answers && row.offers.only.is_some() {
                row.update_queueing(|queueing| queueing.awaits_opening = false);
            }
            wait(d, id)?;
        }
        Admission::Offline { queue, text, kept_ms } => {
            let served_later = !d.queue(queue)?.settings.close_when_offline;
            d.emit(Event::Started {
                conversation: id,
                customer,
                channel,
                queue: served_later.then_some(queue),
            });
            if who.recipient.is_none() {
                message::post_system_text(d, id, text)?;
            }
            if let Some(contact) = who.callback {
                snooze::note_callback(d, id, contact)?;
            }
            take_message(d, id, message)?;
            match served_later {
                true => deferred_admission::defer(d, id, queue)?,
                false => close::close_immediately(d, id, CloseOutcome::Offline, kept_ms)?,
            }
            return Ok(Receipt {
                seq: Some(d.conversation(id)?.last_seq),
                ..d.receipt_for(id)
            });
        }
    }
    Ok(Receipt {
        seq: message_seq.or(called),
        ..d.receipt_for(id)
    })
}

/// Returns the customer's newest open conversation on the channel if they have reached the tenant's `open_per_channel`
/// limit. The customer then continues that conversation instead of starting a new one.
///
/// For example, two browser tabs that start a chat at once can share a conversation. Conversations that are started by
/// staff or with a schedule are always new.
fn existing_conversation(d: &Draft<'_>, who: &NewConversation<'_>) -> Option<ConversationId> {
    if !is_customer_initiated(d, who) || who.schedule.is_some() {
        return None;
    }
    // Explicitly snoozed, as opposed to awaiting deferred admission.
    let has_its_time =
        |row: &Conversation| row.customer_phase() == Phase::Scheduled && row.queueing().pending_queue.is_none();
    let is_open = |row: &Conversation| row.open() && !has_its_time(row) && *row.channel == *who.channel;
    let theirs = d.base().conversations_of_customer(who.customer);
    let open: Vec<_> = theirs
        .filter(|id| d.conversation(*id).is_ok_and(is_open) && !message::is_internal(d, *id))
        .collect();
    let most = usize::from(d.routing().open_per_channel.max(1));
    open.last().copied().filter(|_| open.len() >= most)
}

/// Returns whether the command that starts the conversation was sent by the conversation's own customer.
fn is_customer_initiated(d: &Draft<'_>, who: &NewConversation<'_>) -> bool {
    matches!(d.by(), Some(Principal::Customer(customer)) if customer == who.customer)
}

/// Checks that a customer who starts a conversation uses an allowed channel and does not have too many open
/// conversations. This keeps one customer from flooding queues and reports or exhausting memory.
pub(crate) fn check_customer_limits(d: &Draft<'_>, who: &NewConversation<'_>) -> Result<(), Rejection> {
    if !is_customer_initiated(d, who) {
        return Ok(());
    }
    if !d.asynchronous && !may_choose(d, who.channel) {
        let served = &d.base().index.served;
        let known: Vec<&str> = served.keys().take(16).map(|channel| channel.0.as_str()).collect();
        let why = format!(
            "no agent handles the channel `{}`; available channels: {}",
            who.channel.0,
            known.join(", ")
        );
        return Err(validate::invalid("channel", why));
    }
    let theirs = d.base().conversations_of_customer(who.customer);
    let open = theirs
        .filter(|id| d.conversation(*id).is_ok_and(|row| row.open()))
        .count();
    let most = limits::OPEN_PER_CUSTOMER_MAX.max(d.routing().open_per_channel.into());
    validate::at_most("number of the customer's open conversations", open + 1, most)
}

/// Returns whether a customer may start a conversation on `channel`.
///
/// Customers supply the channel name, and reports keep a row for each name. The number of distinct names is therefore
/// limited, even if some agents accept any channel.
fn may_choose(d: &Draft<'_>, channel: &Channel) -> bool {
    let index = &d.base().index;
    if index.served.is_empty() || index.served.contains_key(channel) {
        return true;
    }
    let in_use = || index.channels.values();
    index.serving_other_channels > 0
        && !channel.is_spoken()
        && (in_use().count() < limits::CHANNELS_MAX || in_use().any(|known| **known == *channel))
}

/// Assigns an outbound call to the agent who places it. The call never waits, so its queue may be closed or full.
fn start_call(d: &mut Draft<'_>, who: &NewConversation<'_>, agent: AgentId) -> Result<Receipt, Rejection> {
    let (id, queue) = (who.id, who.classification.queues.first().copied());
    crate::state::draft::must_be_connected(d.agent(agent)?)?;
    offer::must_have_capacity(d.agent(agent)?, agent, who.channel)?;
    let is_in_progress = |row: &Conversation| row.id != id && row.is_outbound_call() && row.owner().is_some();
    if (d.base().conversations_of_customer(who.customer)).any(|other| d.conversation(other).is_ok_and(is_in_progress)) {
        let what = "a call to this contact".to_owned();
        return Err(Rejection::AlreadyExists { what });
    }
    let row = d.conversation_mut(id)?;
    (row.queue, row.entered) = (queue, queue);
    d.emit(Event::Started {
        conversation: id,
        customer: who.customer.clone(),
        channel: who.channel.clone(),
        queue,
    });
    offer::force_assign(
        d,
        id,
        agent,
        crate::command::factor::Factor::SelfAssigned.text().to_owned(),
    )?;
    Ok(Receipt {
        epoch: Some(d.conversation(id)?.epoch),
        ..d.receipt_for(id)
    })
}

/// Starts a conversation as snoozed. It belongs to its first candidate queue, and begins waiting there when the snooze
/// ends.
fn start_later(
    d: &mut Draft<'_>,
    who: &NewConversation<'_>,
    schedule: &Schedule,
    message: Option<&Body>,
) -> Result<Receipt, Rejection> {
    let (id, queue) = (who.id, who.classification.queues.first().copied());
    if let (Some(queue), ScheduleUntil::At { at_ms }) = (queue, schedule.until) {
        business_hours::must_be_open_at(d, queue, at_ms)?;
    }
    d.conversation_mut(id)?.queue = queue;
    d.emit(Event::Started {
        conversation: id,
        customer: who.customer.clone(),
        channel: who.channel.clone(),
        queue,
    });
    let snooze_seq = snooze::enter(d, id, schedule)?;
    if let Some(contact) = who.callback {
        snooze::note_callback(d, id, contact)?;
    }
    let seq = take_message(d, id, message)?.or(Some(snooze_seq));
    Ok(Receipt {
        seq,
        ..d.receipt_for(id)
    })
}

/// Posts the optional first message, attributed to the customer or staff member who started the conversation. Returns
/// its sequence number.
fn take_message(d: &mut Draft<'_>, id: ConversationId, message: Option<&Body>) -> Result<Option<u64>, Rejection> {
    let Some(body) = message else { return Ok(None) };
    let author = match d.by() {
        None | Some(Principal::Customer(_)) => {
            let (author, body) = (Author::Customer, body.clone());
            return message::record_customer_message(d, id, EntryKind::Message { author, body }).map(Some);
        }
        // The role only selects how the message is labeled.
        Some(by @ Principal::Agent(agent)) => {
            match crate::settings::roles::is_supervisory(&d.agent(*agent)?.settings.role) {
                true => Author::Supervisor(by.clone()),
                false => Author::Agent {
                    agent: *agent,
                    epoch: d.conversation(id)?.epoch,
                },
            }
        }
        Some(by @ Principal::Admin(_)) => Author::Supervisor(by.clone()),
    };
    // Staff who write first answer nobody. An API key without a recipient files a request on the customer's behalf.
    if crate::response::agent_of(&author).is_some() {
        message::act(d, id, &author, Action::OutboundStart)?;
    }
    let body = body.clone();
    d.entry(id, EntryKind::Message { author, body }).map(Some)
}

pub(crate) fn new_conversation_row(d: &mut Draft<'_>, who: &NewConversation<'_>) -> Conversation {
    let index = &d.base().index;
    let now = d.at_ms;
    let asked = who.classification;
    let mut selectors = asked.selectors.clone();
    selectors.sort_unstable();
    selectors.dedup();
    let needs = RoutingRequirements::unrelaxed(&asked.required, &asked.preferred, selectors.into());
    Conversation {
        id: who.id,
        customer: Arc::new(who.customer.clone()),
        channel: index.channels.share(Arc::new(who.channel.clone())),
        queue: None,
        stage: Stage::Waiting,
        epoch: Epoch(0),
        priority: who.classification.priority,
        expedited: false,
        left_at_ms: None,
        awaiting_reply: false,
        answered: false,
        replied: false,
        escalated: 0,
        started_at_ms: now,
        since_ms: now,
        arrival: d.next_arrival(),
        waiting_since_ms: now,
        queue_since_ms: now,
        needs: Arc::new(needs),
        relaxed: 0,
        rings: 0,
        offers: SparseBox::DEFAULT,
        alarms: ThinVec::new(),
        last_seq: 0,
        last_seq_for_customer: 0,
        entries_digest: 0,
        attributes: d.base().index.attributes(Arc::new(who.attributes.clone())),
        notes: SparseBox::DEFAULT,
        rule: who
            .classification
            .rule
            .clone()
            .map(|rule| d.base().index.rules.share(Arc::new(rule))),
        resolved: false,
        customer_spoke: false,
        entered: None,
        service: SparseBox::DEFAULT,
        extras: None,
        returns: false,
        leg: None,
        tracking: Box::new(Tracking::new(d.next_number(), now)),
    }
}

/// Temporarily reserves the conversation for one agent. `preference` holds the agent and the duration in milliseconds.
///
/// Clears any reservation instead if `preference` is `None`, or if the agent is unavailable or does not handle the
/// channel (see [`can_become_available`]).
pub(crate) fn prefer(
    d: &mut Draft<'_>,
    id: ConversationId,
    preference: Option<(AgentId, u64)>,
) -> Result<(), Rejection> {
    let until_ms = d.at_ms.saturating_add(preference.map_or(0, |(_, wait_ms)| wait_ms));
    let asked = preference.filter(|(agent, wait_ms)| *wait_ms > 0 && d.agent(*agent).is_ok());
    let channel = d.conversation(id)?.channel.clone();
    let known = asked.filter(|(agent, _)| can_become_available(d, *agent, &channel));
    let in_vain = asked.filter(|_| known.is_none()).map(|(agent, _)| agent);
    let row = d.conversation_mut(id)?;
    row.update_queueing(|queueing| queueing.skipped_agent = in_vain);
    row.offers.only = known.map(|(agent, _)| agent);
    match known {
        Some(_) => row.set_alarm(Alarm::PreferenceEnd, until_ms),
        None => row.clear_alarm(Alarm::PreferenceEnd),
    }
    Ok(())
}

/// Returns whether the agent handles `channel` and is available, or was available before disconnecting. Their current
/// load is ignored.
fn can_become_available(d: &Draft<'_>, agent: AgentId, channel: &Channel) -> bool {
    let who = d.agent(agent);
    who.is_ok_and(|who| snooze::behind(&who.presence) == &Presence::Available && who.serves(channel))
}

/// Cancels conversations' reservations for `agent` if the agent is no longer available or no longer handles their
/// channel. The conversations can then be offered to other agents.
pub(crate) fn release_futile_waits(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    // Only presence and settings matter, so skip the scan for the common changes, which are offers and assignments.
    let before = d.stored().agents.get(&agent);
    let as_before = |now: &Agent| {
        before.is_some_and(|before| before.presence == now.presence && Arc::ptr_eq(&before.settings, &now.settings))
    };
    if d.agent(agent).is_ok_and(as_before) {
        return Ok(());
    }
    let waiting = (agent, ConversationId(0))..=(agent, ConversationId(u128::MAX));
    let waiting: Vec<ConversationId> = d.base().index.awaited.range(waiting).map(|(_, id)| *id).collect();
    for id in waiting {
        let row = d.conversation(id)?;
        if row.offers.only == Some(agent) && !can_become_available(d, agent, &row.channel) {
            let row = d.conversation_mut(id)?;
            row.offers.only = None;
            row.clear_alarm(Alarm::PreferenceEnd);
            row.update_queueing(|queueing| queueing.skipped_agent = Some(agent));
        }
    }
    resume::abandon_futile_return(d, agent)
}

/// Moves a conversation to `queue` and ends any reservation for an agent.
///
/// If the conversation is already in that queue, its escalation and skill relaxation timers restart. It is not treated
/// as a new arrival, even if the queue is closed.
pub(crate) fn move_to(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    d.entry(id, EntryKind::Moved { queue })?;
    prefer(d, id, None)?;
    let row = d.conversation_mut(id)?;
    if row.queue == Some(queue) {
        row.update_queueing(|queueing| queueing.pending_queue = None);
        restart_queue_segment(d, id)?;
        return wait(d, id);
    }
    join(d, id, queue)?;
    wait(d, id)
}

/// Moves a conversation to `queue` now if the queue admits it, or otherwise as soon as it does.
pub(crate) fn move_when_admitted(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    if admission::admits(d, queue) {
        return move_to(d, id, queue);
    }
    d.conversation_mut(id)?
        .update_queueing(|queueing| queueing.pending_queue = Some(queue));
    Ok(())
}

/// Restores the priority that a conversation had before it was escalated.
pub(crate) fn reset_priority(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    if let Some(asked) = row.queueing().requested_priority {
        row.priority = asked;
        row.update_queueing(|queueing| queueing.requested_priority = None);
    }
    Ok(())
}

/// Adds a conversation to a queue without resetting its accumulated wait time. Restarts its escalation and skill
/// relaxation steps, and runs any escalations that the queue's length triggers.
pub(crate) fn join(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    let mut next = Some(queue);
    // Each iteration is one overflow move. The bound ends cycles of long queues.
    for hops in 0..=limits::ESCALATIONS_MAX {
        let Some(queue) = next.take() else { break };
        let awaits_opening = !d.queue(queue)?.open;
        if d.conversation(id)?.queue.is_some_and(|before| before != queue) && hops > 0 {
            prefer(d, id, None)?;
        }
        let row = d.conversation_mut(id)?;
        row.update_queueing(|queueing| (queueing.pending_queue, queueing.awaits_opening) = (None, awaits_opening));
        row.queue = Some(queue);
        row.entered = row.entered.or(Some(queue));
        row.queue_since_ms = at_ms;
        row.escalated = 0;
        relax::start_over(row);
        next = escalate::by_length(d, id, queue)?;
    }
    Ok(())
}

/// Puts a conversation in the waiting stage in its current queue, and starts its timers. Does nothing if the
/// conversation is already closed, which an escalation step can cause when it joins the queue.
pub(crate) fn wait(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    if matches!(d.conversation(id)?.stage, Stage::Closed { .. }) {
        return Ok(());
    }
    let Some(queue) = d.enter(id, Stage::Waiting)?.queue else {
        return Ok(());
    };
    business_hours::is_served_when_absent(d, id)?;
    keep_if_unanswered(d, id)?;
    let settings = d.queue(queue)?.settings.clone();
    let row = d.conversation_mut(id)?;
    let held = row.held();
    if known_bugs::is_injected("routing::age_lost") {
        row.since_ms = at_ms; // injected bug, used to verify the tests
    }
    escalate::set_alarms(row, &settings);
    relax::set_alarms(row, &settings);
    match held {
        false => row.clear_alarm(Alarm::AbandonHold),
        true => row.set_alarm(Alarm::AbandonHold, at_ms.saturating_add(settings.abandon_hold_ms)),
    }
    Ok(())
}

/// Returns a previously assigned conversation to its original position in its queue. Its current wait restarts from
/// zero, as do its escalation and skill relaxation timers.
pub(crate) fn requeue(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    reset_priority(d, id)?;
    d.conversation_mut(id)?.waiting_since_ms = d.at_ms;
    restart_queue_segment(d, id)?;
    wait(d, id)
}

/// Treats a conversation as having just entered its queue, so escalation and skill relaxation start again from their
/// first steps.
fn restart_queue_segment(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    row.queue_since_ms = at_ms;
    row.escalated = 0;
    relax::start_over(row);
    Ok(())
}

/// Removes a conversation's assignee and the participants whom they invited. The caller must requeue, reassign or
/// snooze it.
pub(crate) fn unassign(d: &mut Draft<'_>, id: ConversationId, reason: UnassignReason) -> Result<(), Rejection> {
    participants::remove_guests(d, id, &reason, None)?;
    lose_owner(d, id, reason)
}

/// Removes a conversation's assignee and increments its epoch (fencing token). Other participants stay.
pub(crate) fn lose_owner(d: &mut Draft<'_>, id: ConversationId, reason: UnassignReason) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Some(agent), Some(queue), epoch) = (row.stage.agent(), row.queue, row.epoch) else {
        return Ok(());
    };
    d.entry(
        id,
        EntryKind::Left {
            agent,
            reason: reason.clone(),
        },
    )?;
    d.emit(Event::Unassigned {
        conversation: id,
        queue,
        agent,
        epoch,
        reason: reason.clone(),
    });
    d.agent_item(
        agent,
        AgentItemKind::Unassigned {
            conversation: id,
            epoch,
            reason,
        },
    )?;
    response::unassigned(d, id, agent)?;
    // Invalidate the previous assignee's commands that are still in flight.
    d.next_epoch(id)?;
    d.enter(id, Stage::Waiting)?;
    Ok(())
}

/// Ends a conversation's reservation for its preferred agent when the timer fires.
pub(crate) fn preference_end(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::PreferenceEnd)?;
    let row = d.conversation(id)?;
    if let (Some(queue), true) = (row.queue, row.awaits_opening()) {
        business_hours::must_be_open(d, queue)?; // the agent has had no chance to take it yet
    }
    let row = d.conversation_mut(id)?;
    row.offers.only = None;
    row.clear_alarm(Alarm::PreferenceEnd);
    Ok(d.receipt_for(id))
}

/// Handles the timer that ends an agent's temporary exclusion from a conversation, such as after a declined offer.
/// Agents whose exclusions have expired can be offered it again.
pub(crate) fn exclusion_end(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::ExclusionEnd)?;
    let at_ms = d.at_ms;
    d.conversation_mut(id)?.end_exclusions(at_ms);
    Ok(d.receipt_for(id))
}

pub(crate) fn customer_left(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    if !row.customer_present() || !row.open() {
        return Ok(d.receipt_for(id));
    }
    row.left_at_ms = Some(at_ms);
    business_hours::is_served_when_absent(d, id)?;
    keep_if_unanswered(d, id)?;
    let row = d.conversation(id)?;
    match row.stage {
        // The conversation is served even without the customer.
        _ if !row.held() => {}
        Stage::Offered { .. } => offer::end(
            d,
            id,
            OfferOutcome::Withdrawn {
                why: "customer left".to_owned(),
            },
        )?,
        Stage::Waiting => wait(d, id)?,
        _ => {}
    }
    Ok(d.receipt_for(id))
}

/// Keeps a queued conversation eligible for offers after its customer disconnects, if the customer left a message that
/// no human has answered.
///
/// An assignment does not prove that an agent saw the message, because it may have gone to a dead connection. Only a
/// reply does. A bot's reply does not count once the bot has released the conversation.
fn keep_if_unanswered(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    if !row.in_queue() || !row.held() || known_bugs::is_injected("routing::unanswered_abandoned") {
        return Ok(());
    }
    let is_bot = |agent| d.agent(agent).is_ok_and(|agent| agent.settings.is_bot());
    if row.awaiting_reply || row.can_wait() || (row.customer_spoke && row.offers.last_agent.is_some_and(is_bot)) {
        d.conversation_mut(id)?.extras_mut().promised = true;
    }
    Ok(())
}

pub(crate) fn customer_returned(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    is_present(d, id)?;
    Ok(d.receipt_for(id))
}

pub(crate) fn customer_connected(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    is_present(d, id)?;
    let row = d.conversation_mut(id)?;
    if row.open() {
        row.left_at_ms = STILL_CONNECTED;
    }
    Ok(d.receipt_for(id))
}

/// Marks the customer as present and cancels the abandonment timer. This is called when the customer reconnects or is
/// otherwise active in the conversation.
pub(crate) fn is_present(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    if !row.customer_present() && row.open() {
        row.left_at_ms = None;
        row.clear_alarm(Alarm::AbandonHold);
    }
    Ok(())
}

/// Closes a conversation when its disconnected customer has not returned in time. It stays open if it can now be served
/// without the customer, for example because it has an unanswered message.
pub(crate) fn abandon(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::AbandonHold)?;
    // The customer or the last agent may have changed since the hold started.
    keep_if_unanswered(d, id)?;
    if d.conversation(id)?.held() {
        let outcome = close::outcome_without_answer(d, id)?;
        close::end(d, id, outcome)?;
    } else {
        d.conversation_mut(id)?.clear_alarm(Alarm::AbandonHold);
    }
    Ok(d.receipt_for(id))
}

/// Returns whether a conversation can be reserved for the agent. This requires that the agent exists and is not
/// offline.
pub(crate) fn may_be_awaited(d: &Draft<'_>, agent: AgentId) -> bool {
    d.agent(agent).is_ok_and(|row| row.presence != Presence::Offline)
}

/// Returns a conversation to its queue because its assignee is offline.
pub(crate) fn requeue_from_absent(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let reason = match d.conversation(id)?.assignee() {
        Some(agent) if d.version >= super::ownership::ABSENCES_SINCE => super::ownership::absence_reason(d, agent),
        _ => UnassignReason::SignedOut,
    };
    unassign(d, id, reason)?;
    requeue(d, id)
}
