//! Simulated customer behavior: arriving, waiting, abandoning, sending messages and leaving.

use std::collections::BTreeMap;

use local_cluster::ledger::{DeliveryLedger, Side, Stream};
use protocol::frames::Attribute;
use protocol::token::Role;
use rand::Rng;

use super::{CUSTOMERS_MAX, Conversation, Phase, Task, World, lot};
use crate::run::events::{ClientId, Purpose, Turn, customer_name, text_of};
use crate::run::record::{Count, Measure};
use crate::scenario::{ArrivalPattern, tenants::KIND};

/// The interval between opening one long-lived conversation and the next during setup, in microseconds.
const STANDING_EVERY_US: u64 = 3_000;
/// The delay between attempts to close the client of a finished conversation, in microseconds.
const RETIRE_AFTER_US: u64 = 1_000_000;
/// The maximum number of times to check a finished conversation for outstanding messages before closing its client
/// anyway.
const RETIRE_TRIES: u32 = 20;

/// Identifiers that give each kind of random decision its own stream of random numbers.
pub(super) mod kind {
    pub(crate) const ARRIVALS: u64 = 1;
    pub(crate) const PATIENCE: u64 = 2;
    pub(crate) const CUSTOMER: u64 = 3;
    pub(crate) const AGENT: u64 = 4;
    pub(crate) const HANDLE: u64 = 5;
    pub(crate) const ACCEPT: u64 = 6;
    pub(crate) const WRAP_UP: u64 = 7;
    pub(crate) const TALK: u64 = 8;
    pub(crate) const BREAK: u64 = 9;
    pub(crate) const RECONNECT: u64 = 10;
    pub(crate) const DISCONNECT: u64 = 11;
}

impl World {
    /// Schedules the initial tasks: arrivals, messages, disconnections, breaks and the reporting tick.
    pub(super) fn schedule_initial_tasks(&mut self) {
        let scenario = std::sync::Arc::clone(&self.scenario);
        for class in 0..self.classes.len() {
            let plan = &scenario.customers[self.classes[class].plan];
            if let Some(at_s) = self.classes[class].talk.next() {
                self.plan((at_s * 1e6) as u64, Task::Talk(class));
            }
            if plan.messages.mean() > 0.0 {
                for number in self.classes[class].standing.clone() {
                    if self.has_customer(number) {
                        self.schedule_first_message(number, 0);
                    }
                }
            }
        }
        self.schedule_arrivals(0);
        for (number, disconnects) in scenario.disconnects.iter().enumerate() {
            self.plan(disconnects.at_ms * 1_000, Task::Disconnects(number));
        }
        for agent in 0..self.agents.len() {
            self.plan_duty(agent);
            self.plan_break(agent, 0);
            self.plan_reconnect(agent, 0);
        }
        self.plan(self.record.interval_us(), Task::Tick);
    }

    /// Schedules the opening of the long-lived conversations, which start during setup and last for the whole run.
    /// Returns the number of them whose customer is simulated by this load generator.
    pub(super) fn start_standing(&mut self) -> usize {
        let scenario = std::sync::Arc::clone(&self.scenario);
        let (mut count, mut mine) = (0, 0);
        for class in 0..self.classes.len() {
            let ArrivalPattern::Standing { count: wanted, .. } = scenario.customers[self.classes[class].plan].arrival
            else {
                continue;
            };
            for _ in 0..wanted {
                let number = self.conversation_later(class, 0);
                self.classes[class].standing.push(number);
                count += 1;
                if self.has_customer(number) {
                    mine += 1;
                    self.arrives();
                    self.connect_customer(number);
                    self.plan(count * STANDING_EVERY_US, Task::Start(number));
                }
            }
        }
        mine
    }

    /// Schedules the customer arrivals that are due by `at_us`, and sets a timer for the next one.
    pub(super) fn schedule_arrivals(&mut self, at_us: u64) {
        while self.schedule.due_us().is_some_and(|due_us| due_us <= at_us) && self.next_of_roll() {}
        if let Some(due_us) = self.schedule.due_us() {
            self.plan(due_us, Task::Arrivals);
        }
    }

    /// Takes the next arrival from the schedule and assigns it a conversation number. If this load generator simulates
    /// the customer, also schedules the connection and the start of the conversation. Returns `false` if no arrivals
    /// remain.
    pub(super) fn next_of_roll(&mut self) -> bool {
        let Some(arrival) = self.schedule.next() else {
            return false;
        };
        let number = self.conversation_later(arrival.class, arrival.start_us);
        if !self.has_customer(number) {
            return true;
        }
        if self.present >= CUSTOMERS_MAX {
            self.tally.dropped += 1;
            return true;
        }
        self.arrives();
        // Connect ahead of the start, but no earlier than the beginning of the run.
        self.plan(arrival.connect_us, Task::ReconnectCustomer(number));
        self.plan(arrival.start_us, Task::Start(number));
        true
    }

    fn arrives(&mut self) {
        self.present += 1;
        self.tally.customers_most = self.tally.customers_most.max(self.present);
    }

    fn conversation_later(&mut self, class: usize, intended_us: u64) -> u32 {
        let number = self.conversations.len() as u32;
        let plan = &self.scenario.customers[self.classes[class].plan];
        let mut rng = lot(self.seed, kind::CUSTOMER, u64::from(number), 0);
        let to_say = plan.messages.draw(&mut rng).round() as u32;
        let shared = self.shared();
        self.conversations.push(Conversation {
            class,
            phase: Phase::Arriving,
            // This generator cannot see when another generator's customer starts.
            at_desk: if shared { Phase::Waiting } else { Phase::Arriving },
            intended_us,
            id: None,
            client: None,
            had_room: false,
            offered: false,
            accept_us: None,
            answered: false,
            abandoned: false,
            transferred: false,
            owner: None,
            owned_ms: None,
            saw_end: false,
            account: if shared {
                DeliveryLedger::in_part(self.has_customer(number))
            } else {
                DeliveryLedger::default()
            },
            sent: [0; 2],
            to_say: [to_say, 0],
            broke_us: None,
            retire_tries: 0,
        });
        number
    }

    fn connect_customer(&mut self, number: u32) {
        let tenant = &self.tenants[self.classes[self.conversations[number as usize].class].tenant];
        match tenant.token(Role::Customer, &customer_name(self.wire.nonce, number)) {
            Ok(token) => {
                let client = self.wire.connect(&self.urls, token, ClientId::Customer(number));
                self.conversations[number as usize].client = Some(client);
            }
            Err(error) => *self.tally.ended.entry(format!("no token: {error}")).or_default() += 1,
        }
    }

    pub(super) fn standing(&self, number: u32) -> bool {
        let class = &self.classes[self.conversations[number as usize].class];
        matches!(
            self.scenario.customers[class.plan].arrival,
            ArrivalPattern::Standing { .. }
        )
    }

    pub(super) fn start(&mut self, number: u32, at_us: u64) {
        let standing = self.standing(number);
        let class = self.conversations[number as usize].class;
        let (plan, queue) = (self.classes[class].plan, self.classes[class].queue);
        let room = self.classes[class].groups.iter().any(|group| self.free[*group] > 0) && self.waiting[queue] == 0;
        if !standing {
            self.starts(number, class, at_us);
        }
        self.waits(number, 1);
        if !standing {
            self.done(at_us);
            self.record.count(Count::Arrivals, at_us);
        }
        let patience = self.scenario.customers[plan].patience;
        if let Some(patience) = patience.filter(|_| !standing) {
            let mut rng = lot(self.seed, kind::PATIENCE, u64::from(number), 0);
            let after_us = (patience.draw(&mut rng) * 1e3) as u64;
            self.plan(at_us + after_us, Task::LosesPatience(number));
        }
        let name = self.scenario.customers[plan].name.clone();
        self.customer_phase(number, Phase::Waiting);
        let conversation = &mut self.conversations[number as usize];
        conversation.had_room = room;
        let Some(client) = &conversation.client else { return };
        let pending = client.start(BTreeMap::from([(KIND.to_owned(), Attribute::Text(name))]), None);
        self.command(pending, ClientId::Customer(number), Purpose::Start(number));
        if let Some(every) = self.scenario.customers[plan].reconnect_every {
            let mut rng = lot(self.seed, kind::RECONNECT, u64::from(number), 1);
            let after_us = (every.draw(&mut rng) * 1e3) as u64;
            self.plan(at_us + after_us.max(1_000), Task::ReconnectCustomer(number));
        }
    }

    pub(super) fn command(&mut self, pending: client::PendingAck, who: ClientId, purpose: Purpose) {
        self.outstanding += 1;
        self.tally.commands += 1;
        self.wire.expect(pending, who, purpose);
    }

    pub(super) fn loses_patience(&mut self, number: u32, at_us: u64) {
        let conversation = &mut self.conversations[number as usize];
        if conversation.phase != Phase::Waiting || conversation.answered {
            return;
        }
        let (Some(id), Some(client)) = (conversation.id, conversation.client.clone()) else {
            // The start is not acknowledged yet, so try again shortly.
            return self.plan(at_us + 10_000, Task::LosesPatience(number));
        };
        conversation.abandoned = true;
        let intended_us = conversation.intended_us;
        self.customer_phase(number, Phase::Closing);
        self.waits(number, -1);
        self.moves(number, at_us);
        self.record.count(Count::Abandoned, intended_us);
        self.done(at_us);
        let pending = client.close_conversation(id);
        self.command(pending, ClientId::Customer(number), Purpose::Close(number));
    }

    /// Marks a conversation as answered by an agent. On the first answer, records the customer's wait time and returns
    /// `true`. Long-lived conversations opened during setup are not measured and always return `false`.
    pub(super) fn answers(&mut self, number: u32, at_us: u64) -> bool {
        let target_us = self.scenario.service_level_ms * 1_000;
        let standing = self.standing(number);
        self.waits(number, -1);
        let conversation = &mut self.conversations[number as usize];
        let (first, intended_us) = (!conversation.answered, conversation.intended_us);
        conversation.answered = true;
        if standing || !first {
            return false;
        }
        self.record.took(Measure::Wait, intended_us, at_us);
        if at_us.saturating_sub(intended_us) <= target_us {
            self.record.count(Count::InTarget, intended_us);
        }
        true
    }

    /// Updates a customer's state from a join, leave or close entry in the transcript.
    pub(super) fn customer_learns(&mut self, number: u32, turn: Turn, at_us: u64) {
        let phase = self.conversations[number as usize].phase;
        match (turn, phase) {
            (Turn::Joined, Phase::Waiting) => {
                self.customer_phase(number, Phase::Served);
                if self.answers(number, at_us) {
                    self.schedule_first_message(number, at_us);
                }
            }
            (Turn::Left(_), Phase::Served) => {
                self.customer_phase(number, Phase::Waiting);
                self.waits(number, 1);
            }
            (Turn::Closed, _) => {
                self.conversations[number as usize].saw_end = true;
                if phase == Phase::Waiting {
                    self.waits(number, -1);
                }
                self.gone(number, at_us);
            }
            _ => {}
        }
    }

    /// Schedules the customer's first message, if any, after a random delay from `at_us` (the scenario's `think` time).
    pub(super) fn schedule_first_message(&mut self, number: u32, at_us: u64) {
        let conversation = &self.conversations[number as usize];
        if conversation.sent[0] < conversation.to_say[0] {
            let next_us = at_us + self.thinks(number, Side::Customer);
            self.plan(next_us, Task::CustomerSays(number));
        }
    }

    /// Returns a random delay before the customer or agent (`side`) sends their next message, in microseconds.
    pub(super) fn thinks(&self, number: u32, side: Side) -> u64 {
        let conversation = &self.conversations[number as usize];
        let turn = u64::from(conversation.sent[side as usize]) + 1;
        let (law, kind) = match side {
            Side::Customer => (
                self.scenario.customers[self.classes[conversation.class].plan].think,
                kind::CUSTOMER,
            ),
            Side::Agent => match conversation.owner {
                Some((agent, _)) => (self.scenario.agents[self.agents[agent].plan].think, kind::AGENT),
                None => return 0,
            },
        };
        (law.draw(&mut lot(self.seed, kind, u64::from(number), turn)) * 1e3) as u64
    }

    pub(super) fn customer_says(&mut self, number: u32, at_us: u64) {
        if self.conversations[number as usize].phase != Phase::Served {
            return;
        }
        self.say(number, Side::Customer, at_us);
        let conversation = &self.conversations[number as usize];
        if conversation.sent[0] < conversation.to_say[0] {
            let next_us = at_us + self.thinks(number, Side::Customer);
            self.plan(next_us, Task::CustomerSays(number));
        }
    }

    /// Sends one message in a randomly chosen long-lived conversation of the customer group `class`, and schedules the
    /// next. The sender is either the customer or the agent, chosen at random.
    pub(super) fn talk(&mut self, class: usize, at_us: u64) {
        let turn = self.classes[class].messages_scheduled;
        self.classes[class].messages_scheduled += 1;
        let mut rng = lot(self.seed, kind::TALK, class as u64, turn);
        let standing = &self.classes[class].standing;
        if !standing.is_empty() {
            let number = standing[rng.random_range(0..standing.len())];
            let side = if rng.random::<bool>() {
                Side::Customer
            } else {
                Side::Agent
            };
            if self.served_here(number, side) {
                self.say(number, side, at_us);
            }
        }
        if let Some(at_s) = self.classes[class].talk.next() {
            self.plan((at_s * 1e6) as u64, Task::Talk(class));
        }
    }

    /// Returns whether the customer or agent (`side`) can send a message from this load generator. The participant must
    /// be simulated here and must know that the conversation is assigned.
    fn served_here(&self, number: u32, side: Side) -> bool {
        let conversation = &self.conversations[number as usize];
        match side {
            Side::Customer => self.has_customer(number) && conversation.phase == Phase::Served,
            Side::Agent => conversation.at_desk == Phase::Served && conversation.owner.is_some(),
        }
    }

    /// Sends a message from `side` in conversation `number`. `at_us` is the intended send time.
    pub(super) fn say(&mut self, number: u32, side: Side, at_us: u64) {
        self.done(at_us);
        let nonce = self.wire.nonce;
        let stream = Stream::of(side, self.share.generator);
        let intended_us = self.shared().then_some(at_us);
        let conversation = &mut self.conversations[number as usize];
        let plan = self.classes[conversation.class].plan;
        let Some(id) = conversation.id else { return };
        let (law, client) = match side {
            Side::Customer => (self.scenario.customers[plan].bytes, conversation.client.as_ref()),
            Side::Agent => match conversation.owner {
                Some((agent, _)) => {
                    let agent = &self.agents[agent];
                    (self.scenario.agents[agent.plan].bytes, Some(&agent.client))
                }
                None => return,
            },
        };
        let Some(client) = client else { return };
        let sent = u64::from(conversation.sent[side as usize]);
        conversation.sent[side as usize] += 1;
        let mut rng = lot(self.seed, kind::TALK + 100 + side as u64, u64::from(number), sent);
        let bytes = (law.draw(&mut rng) as usize).min(routing::limits::BODY_MAX_BYTES);
        let message = conversation.account.sent(stream, at_us);
        let text = text_of(nonce, (number, stream, message), intended_us, bytes);
        let (pending, who) = match (side, conversation.owner) {
            (Side::Agent, Some((agent, epoch))) => (client.message_under(id, epoch, text), ClientId::Agent(agent)),
            _ => (client.message(id, text), ClientId::Customer(number)),
        };
        self.record.count(Count::Messages, at_us);
        self.command(pending, who, Purpose::Message(number, side, message));
    }

    pub(super) fn answered(
        &mut self,
        who: ClientId,
        purpose: Purpose,
        result: Result<(Option<routing::ids::ConversationId>, u64), String>,
        at_us: u64,
    ) {
        self.outstanding -= 1;
        match (purpose, result) {
            (Purpose::Start(number), Ok((id, _))) => {
                let standing = self.standing(number);
                let conversation = &mut self.conversations[number as usize];
                conversation.id = id;
                let intended_us = conversation.intended_us;
                if let Some(id) = id {
                    self.ids.insert(id, number);
                }
                if !standing {
                    self.record.took(Measure::StartAck, intended_us, at_us);
                }
            }
            (Purpose::Start(number), Err(code)) => {
                self.refused(code);
                if self.conversations[number as usize].phase == Phase::Waiting {
                    self.waits(number, -1);
                }
                self.conversations[number as usize].saw_end = true;
                self.gone(number, at_us);
            }
            (Purpose::Message(number, side, message), Ok((_, seq))) => {
                self.record.count(Count::Acknowledged, at_us);
                let stream = Stream::of(side, self.share.generator);
                let account = &mut self.conversations[number as usize].account;
                if let Some(intended_us) = account.acknowledged(stream, message, seq) {
                    self.record.took(Measure::MessageAck, intended_us, at_us);
                }
            }
            (Purpose::Message(number, side, message), Err(code)) => {
                let stream = Stream::of(side, self.share.generator);
                let conversation = &mut self.conversations[number as usize];
                conversation.account.refused(stream, message);
                let phase = match side {
                    Side::Customer => conversation.phase,
                    Side::Agent => conversation.at_desk,
                };
                if phase != Phase::Served || conversation.transferred {
                    // The conversation was closed or reassigned while the message was in flight.
                    self.tally.overtaken += 1;
                } else if let Some(event_log) = &mut self.event_log {
                    // Another generator may have closed or transferred it. The coordinator decides.
                    event_log.refused.push((number, code, at_us));
                } else {
                    self.refused(code);
                }
            }
            (Purpose::Close(number), result) => {
                match result {
                    Ok(_) => self.record.count(Count::Closed, at_us),
                    Err(_) => self.tally.overtaken += 1,
                }
                if self.shared() && matches!(who, ClientId::Agent(_)) {
                    // The customer learns of the close from the transcript.
                    self.desk_phase(number, Phase::Gone);
                } else {
                    self.gone(number, at_us);
                }
            }
            (Purpose::Other, Ok(_)) => {}
            (Purpose::Other, Err(_)) => self.tally.overtaken += 1,
        }
    }

    fn refused(&mut self, code: String) {
        *self.tally.refused.entry(code).or_default() += 1;
    }

    fn gone(&mut self, number: u32, at_us: u64) {
        if self.conversations[number as usize].phase != Phase::Gone {
            self.customer_phase(number, Phase::Gone);
            self.present -= 1;
            self.plan(at_us + RETIRE_AFTER_US, Task::Retire(number));
        }
    }

    /// Closes a finished conversation's client and makes its final delivery check. Retries later if the conversation
    /// still counts against an agent's capacity or has undelivered messages.
    pub(super) fn retire(&mut self, number: u32, at_us: u64) {
        let shared = self.shared();
        let conversation = &mut self.conversations[number as usize];
        // An agent may hold the conversation long after the customer has left, and its events must still be matched.
        let is_held = conversation
            .owner
            .is_some_and(|(agent, _)| self.agents[agent].has.contains(&number));
        conversation.retire_tries += 1;
        let awaits = conversation.account.open() > 0 || shared && !conversation.saw_end;
        if is_held || awaits && conversation.retire_tries < RETIRE_TRIES {
            return self.plan(at_us + RETIRE_AFTER_US, Task::Retire(number));
        }
        if shared {
            // The coordinator closes the ledger after merging those of all generators.
            if let Some(client) = conversation.client.take() {
                client.close();
            }
            return;
        }
        let (client, id) = (conversation.client.take(), conversation.id);
        self.judge(number as usize);
        if let Some(client) = client {
            client.close();
        }
        if let Some(id) = id {
            self.ids.remove(&id);
        }
    }

    /// Opens a customer's first connection, or drops the current one to force a reconnect.
    pub(super) fn reconnect_customer(&mut self, number: u32, at_us: u64) {
        if self.conversations[number as usize].phase == Phase::Arriving {
            return self.connect_customer(number);
        }
        let conversation = &mut self.conversations[number as usize];
        let Some(client) = conversation
            .client
            .clone()
            .filter(|_| conversation.phase != Phase::Gone)
        else {
            return;
        };
        let plan = self.classes[conversation.class].plan;
        if conversation.broke_us.is_none() {
            conversation.broke_us = Some(at_us);
            client.break_connection();
        }
        if let Some(every) = self.scenario.customers[plan].reconnect_every {
            let mut rng = lot(self.seed, kind::RECONNECT, u64::from(number), at_us);
            let after_us = (every.draw(&mut rng) * 1e3) as u64;
            self.plan(at_us + after_us.max(1_000), Task::ReconnectCustomer(number));
        }
    }

    /// Drops many connections at once, as specified by the scenario's `[[disconnect]]` entry at index `number`.
    pub(super) fn disconnects(&mut self, number: usize, at_us: u64) {
        let disconnects = self.scenario.disconnects[number].clone();
        // Draw per participant, so that the result does not depend on the number of generators.
        let hit =
            |person: u64| lot(self.seed, kind::DISCONNECT, number as u64, person).random::<f64>() < disconnects.share;
        if disconnects.agents {
            for agent in self.agents.iter_mut().filter(|agent| agent.broke_us.is_none()) {
                if hit(1 << 32 | agent.id as u64) {
                    agent.broke_us = Some(at_us);
                    agent.client.break_connection();
                }
            }
        }
        if disconnects.customers {
            let conversations = self.conversations.iter_mut().enumerate();
            for (number, conversation) in conversations {
                let there =
                    !matches!(conversation.phase, Phase::Arriving | Phase::Gone) && conversation.broke_us.is_none();
                if let Some(client) = conversation.client.as_ref().filter(|_| there)
                    && hit(number as u64)
                {
                    client.break_connection();
                    conversation.broke_us = Some(at_us);
                }
            }
        }
    }
}
