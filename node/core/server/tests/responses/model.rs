//! Computes the results and the rule runs that a ledger must lead to.
//!
//! The model is written from `responses.md`, `sla.md`, `automation.md`, `reports.md` and `kpis.md` in `docs`, and uses no code of
//! the product. It adds each span of time to every duration that is running, where the product subtracts readings of a clock.

use std::collections::BTreeMap;

use crate::ledger::{
    Action, Channel, Content, DAY_MS, MINUTE_MS, OPEN_MS, Queue, RULE_AFTER_MS, Rule, Run, SLAS, Sender, Sla, Staff,
    Step, Target,
};

const UNDO_MS: u64 = 5 * MINUTE_MS;
const BUSINESS_DAY_MS: u64 = OPEN_MS.end - OPEN_MS.start;

/// Returns the business time from the Unix epoch until `at_ms`.
fn business_ms(has_hours: bool, at_ms: u64) -> u64 {
    match has_hours {
        true => at_ms / DAY_MS * BUSINESS_DAY_MS + (at_ms % DAY_MS).clamp(OPEN_MS.start, OPEN_MS.end) - OPEN_MS.start,
        false => at_ms,
    }
}

/// Returns the time at which `left_ms` of business time have passed since `from_ms`.
fn deadline_ms(has_hours: bool, from_ms: u64, left_ms: u64) -> u64 {
    if !has_hours || left_ms == 0 {
        return from_ms + left_ms;
    }
    let total_ms = business_ms(true, from_ms) + left_ms;
    let day = (total_ms - 1) / BUSINESS_DAY_MS;
    day * DAY_MS + OPEN_MS.start + total_ms - day * BUSINESS_DAY_MS
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Status {
    #[default]
    Open,
    Pending,
    Snoozed,
    Resolved,
}

/// Whose wait it is: the customer's across all queues, or that in the current queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Customer,
    Queue,
}

/// The parts of an assignment's handle time, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Work {
    pub(crate) talk_ms: u64,
    pub(crate) hold_ms: u64,
    pub(crate) wrap_ms: u64,
}

/// A result. Durations are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Answered(Scope, u64),
    Abandoned(Scope, u64),
    FirstResponse(u64),
    NextResponse(u64),
    BotTime(u64),
    Sla {
        target: Target,
        policy: &'static str,
        is_met: bool,
    },
    Assignment {
        work: Work,
        is_handled: bool,
    },
    Closure {
        resolution_ms: Option<u64>,
        has_reply: bool,
    },
    Rating(u8),
}

/// A result with the time, the agent and the queue for which reports count it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fact {
    pub(crate) at_ms: u64,
    pub(crate) agent: Option<Staff>,
    pub(crate) queue: Queue,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Default)]
struct Wait {
    began_ms: u64,
    waited_ms: u64,
    /// The wait at the start of the current assignment to a person.
    picked_up_ms: Option<u64>,
}

#[derive(Clone, Copy, Default)]
struct SlaClock {
    counted_ms: u64,
    is_breached: bool,
}

/// The response that a person owes.
#[derive(Clone, Copy, Default)]
struct Owed {
    since_ms: u64,
    response_ms: u64,
    clock: SlaClock,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Closer {
    Inbox,
    Assignee,
    Customer,
    Merge,
}

/// The latest closure.
#[derive(Clone, Copy)]
struct Closure {
    at_ms: u64,
    by: Closer,
    waits: [Option<Wait>; 2],
}

#[derive(Clone, Default)]
pub(crate) struct Conversation {
    now_ms: u64,
    pub(crate) started_ms: u64,
    pub(crate) channel: Channel,
    pub(crate) queue: Queue,
    pub(crate) priority: u8,
    pub(crate) status: Status,
    status_since_ms: u64,
    /// The end of the snooze or of the wrap-up.
    alarm_ms: Option<u64>,
    pub(crate) assignee: Option<Staff>,
    pub(crate) last_assignee: Option<Staff>,
    work: Option<Work>,
    pub(crate) is_merged: bool,
    /// Whether it was snoozed since the customer last wrote. Such a chat is handled like an email.
    is_follow_up: bool,
    closure: Option<Closure>,

    owed: Option<Owed>,
    /// Indexed by [`Scope`].
    waits: [Option<Wait>; 2],
    resolution: SlaClock,
    resolution_ms: u64,
    bot_ms: u64,
    /// Whether a person has ever written to the customer.
    has_first_response: bool,
    /// Whether a person has replied since the customer last arrived.
    pub(crate) has_reply: bool,
    /// Whether the bot has replied during its assignment.
    pub(crate) has_bot_reply: bool,
    /// It is false while the customer of an outbound conversation has not written.
    pub(crate) has_customer: bool,
    replied_ms: Option<u64>,
    /// Whether the next assignment allows a rating.
    is_new_visit: bool,
    pub(crate) may_rate: bool,
    pub(crate) is_rating_excluded: bool,

    pub(crate) facts: Vec<Fact>,
    pub(crate) messages: u64,
    pub(crate) returned_ms: u64,
    pub(crate) transferred_by: Option<Staff>,
    pub(crate) had_bot: bool,
    pub(crate) is_handed_off: bool,

    triggered: Vec<Rule>,
    /// The moment from which each elapsed-time rule counted when it last ran.
    ran_since_ms: BTreeMap<Rule, u64>,
    /// The rarer situations that occurred, as evidence of coverage.
    pub(crate) situations: Vec<&'static str>,
}

impl Conversation {
    pub(crate) fn is_with_bot(&self) -> bool {
        self.assignee == Some(Staff::Robo)
    }

    pub(crate) fn is_owed(&self) -> bool {
        self.owed.is_some()
    }

    /// Returns whether the customer has arrived and no person has responded since.
    pub(crate) fn is_waiting(&self) -> bool {
        self.waits[Scope::Customer as usize].is_some()
    }

    fn is_live_chat(&self) -> bool {
        self.channel == Channel::Chat && !self.is_follow_up
    }

    fn sla(&self) -> Sla {
        SLAS.into_iter().find(|sla| self.priority >= sla.priority_min).unwrap()
    }

    /// Returns the unfinished SLA clocks of the response and of the resolution, each with its target.
    fn clocks(&mut self) -> [Option<(Target, &mut SlaClock)>; 2] {
        let response = match self.has_first_response {
            true => Target::NextResponse,
            false => Target::FirstResponse,
        };
        [
            self.owed.as_mut().map(|owed| (response, &mut owed.clock)),
            Some((Target::Resolution, &mut self.resolution)),
        ]
    }

    fn record(&mut self, at_ms: u64, agent: Option<Staff>, kind: Kind) {
        let queue = self.queue;
        self.facts.push(Fact {
            at_ms,
            agent,
            queue,
            kind,
        });
    }

    fn record_sla(&mut self, agent: Option<Staff>, target: Target, is_met: bool) {
        let policy = self.sla().name;
        self.record(self.started_ms, agent, Kind::Sla { target, policy, is_met });
    }

    fn advance(&mut self, until_ms: u64) {
        if let Some(alarm_ms) = self.alarm_ms.filter(|alarm_ms| *alarm_ms <= until_ms) {
            self.count(alarm_ms);
            match self.status {
                Status::Snoozed => self.wake(),
                _ => self.end_work(true),
            }
        }
        self.count(until_ms);
        self.check_deadlines();
    }

    /// Implements the table "Which time counts".
    fn count(&mut self, until_ms: u64) {
        let from_ms = std::mem::replace(&mut self.now_ms, until_ms);
        let span_ms = |has_hours| business_ms(has_hours, until_ms) - business_ms(has_hours, from_ms);
        let (all_ms, queue_ms, sla_ms) = (
            span_ms(false),
            span_ms(self.queue.has_hours()),
            span_ms(self.sla().has_hours),
        );
        let is_live_chat = self.is_live_chat();
        if let Some(work) = &mut self.work {
            match self.status {
                Status::Open => work.talk_ms += all_ms,
                Status::Pending if is_live_chat => work.hold_ms += all_ms,
                Status::Pending | Status::Snoozed => {}
                Status::Resolved => work.wrap_ms += all_ms,
            }
        }
        if matches!(self.status, Status::Open | Status::Pending) {
            self.resolution_ms += queue_ms;
        }
        if self.status != Status::Open {
            return;
        }
        if self.is_with_bot() {
            self.bot_ms += queue_ms;
            return;
        }
        for wait in self.waits.iter_mut().flatten() {
            wait.waited_ms += queue_ms;
        }
        for (_, clock) in self.clocks().into_iter().flatten() {
            clock.counted_ms += sla_ms;
        }
        if let Some(owed) = &mut self.owed {
            owed.response_ms += queue_ms;
            if queue_ms < all_ms && self.assignee.is_some() {
                self.situations.push("assigned and unanswered at night");
            }
        }
    }

    fn check_deadlines(&mut self) {
        if self.status == Status::Resolved {
            return;
        }
        let (sla, mut breached) = (self.sla(), Vec::new());
        for (target, clock) in self.clocks().into_iter().flatten() {
            if !clock.is_breached && clock.counted_ms >= sla.targets_ms[target as usize] {
                clock.is_breached = true;
                breached.push(target);
            }
        }
        for target in breached {
            self.record_sla(self.assignee, target, false);
            self.triggered.push(Rule::Breached);
        }
    }

    fn set_status(&mut self, status: Status) {
        (self.status, self.status_since_ms, self.alarm_ms) = (status, self.now_ms, None);
    }

    fn ask(&mut self) {
        let since_ms = self.now_ms;
        self.owed.get_or_insert(Owed {
            since_ms,
            ..Owed::default()
        });
    }

    fn new_wait(&self) -> Option<Wait> {
        Some(Wait {
            began_ms: self.now_ms,
            ..Wait::default()
        })
    }

    fn arrive(&mut self) {
        (self.waits, self.has_customer) = ([self.new_wait(); 2], true);
        self.ask();
    }

    /// Begins the wait in a conversation that an API key started.
    fn arrive_if_unasked(&mut self) {
        if !self.is_owed() && !self.has_first_response && !self.has_bot_reply {
            self.arrive();
            let is_picked_up = self.assignee.is_some() && !self.is_with_bot();
            for wait in self.waits.iter_mut().flatten() {
                wait.picked_up_ms = is_picked_up.then_some(0);
            }
        }
    }

    /// Ends the waits. Returns each with its scope.
    fn take_waits(&mut self) -> Vec<(Scope, Wait)> {
        let waits = [Scope::Customer, Scope::Queue]
            .into_iter()
            .zip(std::mem::take(&mut self.waits));
        waits.filter_map(|(scope, wait)| Some((scope, wait?))).collect()
    }

    fn respond(&mut self, person: Staff) {
        for (scope, wait) in self.take_waits() {
            let waited_ms = wait.picked_up_ms.unwrap_or(wait.waited_ms);
            self.record(wait.began_ms, Some(person), Kind::Answered(scope, waited_ms));
        }
        if let Some(owed) = self.owed.take() {
            let (target, kind) = match self.has_first_response {
                true => (Target::NextResponse, Kind::NextResponse(owed.response_ms)),
                false => (Target::FirstResponse, Kind::FirstResponse(owed.response_ms)),
            };
            self.record(self.now_ms, Some(person), kind);
            if !owed.clock.is_breached {
                self.record_sla(Some(person), target, true);
            }
        }
        (self.has_first_response, self.has_reply) = (true, true);
    }

    /// Implements the table "What begins and ends a wait".
    fn post(&mut self, sender: Sender, content: Content) {
        match (sender, content) {
            (Sender::ApiKey, _) | (_, Content::Note) => return,
            (Sender::Customer, _) => {
                match self.status {
                    Status::Open => {}
                    Status::Pending | Status::Snoozed => self.wake(),
                    Status::Resolved => self.come_back(),
                }
                self.arrive_if_unasked();
                self.ask();
                (self.has_customer, self.is_follow_up) = (true, false);
                self.triggered.push(Rule::Received);
            }
            (Sender::Staff(staff), _) => {
                match staff {
                    Staff::Robo => self.has_bot_reply = true,
                    person => self.respond(person),
                }
                self.replied_ms = Some(self.now_ms);
                self.triggered.push(Rule::Replied);
            }
        }
        self.messages += 1;
    }

    fn assign(&mut self, staff: Staff) {
        (self.assignee, self.last_assignee) = (Some(staff), Some(staff));
        (self.work, self.bot_ms) = (Some(Work::default()), 0);
        self.may_rate |= std::mem::take(&mut self.is_new_visit);
        let is_person = staff != Staff::Robo;
        self.is_handed_off |= self.had_bot && is_person;
        self.had_bot |= !is_person;
        for wait in self.waits.iter_mut().flatten() {
            wait.picked_up_ms = is_person.then_some(wait.waited_ms);
        }
    }

    fn end_work(&mut self, is_handled: bool) {
        if let Some(work) = self.work.take() {
            self.record(self.now_ms, self.assignee, Kind::Assignment { work, is_handled });
        }
        self.alarm_ms = None;
    }

    fn unassign(&mut self, is_handled: bool) {
        self.end_work(is_handled);
        if self.is_with_bot() {
            self.record(self.now_ms, self.assignee, Kind::BotTime(self.bot_ms));
            self.ask();
            self.owed = self.owed.map(|owed| Owed {
                since_ms: self.now_ms,
                ..owed
            });
            if std::mem::take(&mut self.has_bot_reply) {
                self.situations.push("handoff after a bot's reply");
            }
            self.is_handed_off = true;
            self.waits[Scope::Queue as usize] = self.waits[Scope::Queue as usize].or(self.new_wait());
        }
        self.assignee = None;
        for wait in self.waits.iter_mut().flatten() {
            wait.picked_up_ms = None;
        }
    }

    fn move_to(&mut self, queue: Queue) {
        if std::mem::replace(&mut self.queue, queue) != queue {
            self.waits[Scope::Queue as usize] = self.new_wait();
        }
    }

    /// A conversation that was snoozed in its queue arrives there again. So does its customer, unless a person has replied.
    fn wake(&mut self) {
        self.set_status(Status::Open);
        if self.assignee.is_none() {
            self.arrive();
            if self.has_reply {
                self.waits[Scope::Customer as usize] = None;
            }
        }
    }

    fn close(&mut self, by: Closer) {
        let (at_ms, waits, has_reply) = (self.now_ms, self.waits, self.has_reply || self.has_bot_reply);
        self.closure = Some(Closure { at_ms, by, waits });
        // An answered conversation has a customer's wait only if it took one on in a merge.
        let is_served = self.has_reply && self.is_waiting() && self.assignee.is_some();
        let unanswered = self.take_waits();
        let is_abandoned = by == Closer::Customer && !self.is_with_bot() && !is_served && !unanswered.is_empty();
        if is_abandoned {
            for (scope, wait) in unanswered {
                self.record(wait.began_ms, None, Kind::Abandoned(scope, wait.waited_ms));
            }
            self.situations.push("abandoned");
        }
        if by != Closer::Merge {
            let is_resolved = match by {
                Closer::Inbox => true,
                Closer::Customer => has_reply && !is_abandoned && self.assignee.is_some() && !self.is_with_bot(),
                Closer::Assignee | Closer::Merge => has_reply,
            };
            let resolution_ms = is_resolved.then_some(self.resolution_ms);
            let agent = self.assignee.or(self.last_assignee.filter(|_| has_reply));
            self.record(
                at_ms,
                agent,
                Kind::Closure {
                    resolution_ms,
                    has_reply,
                },
            );
            if !is_abandoned && !self.is_with_bot() && !self.resolution.is_breached {
                self.record_sla(self.assignee, Target::Resolution, true);
            }
        }
        let is_live_work = self.status == Status::Open && (self.is_live_chat() || self.is_with_bot());
        self.set_status(Status::Resolved);
        match self.queue.wrap_up_ms() {
            wrap_up_ms @ 1.. if is_live_work => self.alarm_ms = Some(at_ms + wrap_up_ms),
            _ => self.end_work(true),
        }
    }

    /// Opens a closed conversation, and returns its former assignee if that is a person.
    fn open(&mut self) -> Option<Staff> {
        self.end_work(true);
        self.set_status(Status::Open);
        (self.is_merged, self.is_follow_up, self.has_bot_reply, self.is_new_visit) = (false, false, false, false);
        self.assignee.take().filter(|staff| *staff != Staff::Robo)
    }

    fn come_back(&mut self) {
        let assignee = self.open();
        if self.has_first_response {
            self.owed = None;
        }
        self.arrive();
        self.owed = self.owed.map(|owed| Owed {
            since_ms: self.now_ms,
            ..owed
        });
        (self.has_reply, self.is_new_visit, self.returned_ms) = (false, true, self.now_ms);
        if let (Some(person), Channel::Email) = (assignee, self.channel) {
            self.assign(person);
        }
        self.situations.push("customer came back");
    }

    fn reopen(&mut self, may_undo: bool) {
        let (assignee, closure) = (self.open(), self.closure.unwrap());
        let is_undo =
            may_undo && matches!(closure.by, Closer::Inbox | Closer::Merge) && self.now_ms <= closure.at_ms + UNDO_MS;
        if is_undo {
            let latest = self
                .facts
                .iter()
                .rposition(|fact| matches!(fact.kind, Kind::Closure { .. }));
            if let (Some(index), Closer::Inbox) = (latest, closure.by) {
                self.facts.remove(index);
            }
            let latest = self.facts.iter_mut().rev().find_map(|fact| match &mut fact.kind {
                Kind::Assignment { is_handled, .. } => Some(is_handled),
                _ => None,
            });
            if let (Some(is_handled), Some(_)) = (latest, assignee) {
                *is_handled = false;
            }
            self.waits = closure.waits;
        }
        if self.is_owed() && !self.has_reply && self.waits.iter().all(Option::is_none) {
            self.arrive();
        }
        if let Some(person) = assignee {
            self.assign(person);
        }
        self.situations.push(if is_undo { "undo" } else { "reopened by staff" });
    }

    /// Takes on the higher priority, the longer wait and the earlier deadlines of an open conversation.
    fn absorb(&mut self, mut source: Self) {
        self.priority = self.priority.max(source.priority);
        if let Some(theirs) = source.owed {
            match self.status {
                Status::Open => {}
                Status::Pending | Status::Snoozed => self.wake(),
                Status::Resolved => {
                    self.ask();
                    self.reopen(false);
                }
            }
            self.arrive_if_unasked();
            self.ask();
            if self.is_with_bot() {
                self.unassign(true);
            }
            self.owed = self.owed.map(|ours| Owed {
                since_ms: ours.since_ms.min(theirs.since_ms),
                response_ms: ours.response_ms.max(theirs.response_ms),
                ..ours
            });
        }
        let assigned_ms = match self.waits[Scope::Queue as usize] {
            Some(wait) => wait.picked_up_ms.map(|waited_ms| wait.waited_ms - waited_ms),
            None => self.assignee.map(|_| 0),
        };
        let new_wait = self.new_wait();
        for (ours, theirs) in self.waits.iter_mut().zip(source.waits) {
            let is_new = ours.is_none();
            *ours = ours.or(theirs.and(new_wait));
            if let (Some(ours), Some(theirs)) = (ours, theirs) {
                let longer_ms = theirs.waited_ms.saturating_sub(ours.waited_ms);
                ours.waited_ms += longer_ms;
                ours.picked_up_ms = match is_new {
                    true => assigned_ms.map(|assigned_ms| longer_ms.saturating_sub(assigned_ms)),
                    false => ours.picked_up_ms.map(|waited_ms| waited_ms + longer_ms),
                };
            }
        }
        let (now_ms, our_sla, their_sla, is_running) =
            (self.now_ms, self.sla(), source.sla(), source.status == Status::Open);
        let mut has_breach = false;
        for pair in self.clocks().into_iter().zip(source.clocks()) {
            let (Some((our_target, ours)), Some((their_target, theirs))) = pair else {
                continue;
            };
            let mut left_ms = their_sla.targets_ms[their_target as usize].saturating_sub(theirs.counted_ms);
            if is_running {
                let due_ms = deadline_ms(their_sla.has_hours, now_ms, left_ms);
                left_ms = business_ms(our_sla.has_hours, due_ms) - business_ms(our_sla.has_hours, now_ms);
            }
            let counted_ms = our_sla.targets_ms[our_target as usize].saturating_sub(left_ms.max(1));
            ours.counted_ms = ours.counted_ms.max(counted_ms);
            ours.is_breached |= theirs.is_breached;
            has_breach |= theirs.is_breached;
        }
        self.situations.push(if has_breach {
            "merge of a breach"
        } else {
            "merge of a deadline"
        });
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Start {
                channel,
                queue,
                has_message,
            } => {
                (self.channel, self.queue) = (channel, queue);
                self.arrive();
                if has_message {
                    self.post(Sender::Customer, Content::Text);
                }
            }
            Action::StartOutbound(sender, queue) => {
                self.queue = queue;
                self.post(sender, Content::Text);
                // The message replies to nothing.
                self.has_reply = false;
                if let Sender::Staff(person) = sender {
                    self.assign(person);
                }
            }
            Action::Post(sender, content) => self.post(sender, content),
            Action::Assign(staff) => {
                self.unassign(false);
                self.assign(staff);
            }
            Action::Transfer(queue) => {
                self.transferred_by = self
                    .transferred_by
                    .or(self.assignee.filter(|staff| *staff != Staff::Robo));
                self.unassign(true);
                self.move_to(queue);
            }
            Action::RequestHuman => self.unassign(true),
            Action::Move(queue) => self.move_to(queue),
            Action::SetPriority(priority) => self.priority = priority,
            Action::SetPending => self.set_status(Status::Pending),
            Action::Snooze { minutes } => {
                self.set_status(Status::Snoozed);
                (self.alarm_ms, self.is_follow_up) = (Some(self.now_ms + minutes * MINUTE_MS), true);
                if self.assignee.is_none() {
                    self.waits = [None; 2];
                }
            }
            Action::Wake => self.wake(),
            Action::Resolve => self.close(Closer::Inbox),
            Action::Close => self.close(Closer::Assignee),
            Action::Leave => self.close(Closer::Customer),
            Action::Reopen => self.reopen(true),
            Action::MergeInto(_) => {
                if self.status != Status::Resolved {
                    self.close(Closer::Merge);
                }
                self.end_work(true);
                self.is_merged = true;
            }
            Action::Rate(rating) | Action::AnswerSurvey(_, rating) => {
                let (agent, count) = (self.last_assignee, self.facts.len());
                self.facts
                    .retain(|fact| !matches!(fact.kind, Kind::Rating(_)) || fact.agent != agent);
                if self.facts.len() < count {
                    self.situations.push("rating replaced");
                }
                self.record(self.started_ms, agent, Kind::Rating(rating));
                self.may_rate &= action != Action::Rate(rating);
                self.triggered.push(Rule::Rated);
            }
            Action::SetRatingExcluded(is_excluded) => self.is_rating_excluded = is_excluded,
            Action::Idle => {}
        }
    }

    /// Returns the rules that run now.
    fn run_rules(&mut self) -> Vec<Rule> {
        let mut rules = std::mem::take(&mut self.triggered);
        if self.is_merged {
            return Vec::new();
        }
        let is_with_people = self.status == Status::Open && !self.is_with_bot();
        let periods = [
            (Rule::Unanswered, self.owed.map(|owed| owed.since_ms), is_with_people),
            (Rule::Silent, self.replied_ms, is_with_people && !self.is_owed()),
            (
                Rule::OldAndUrgent,
                Some(self.started_ms),
                is_with_people && self.priority == 9,
            ),
            (
                Rule::ResolvePending,
                Some(self.status_since_ms),
                self.status == Status::Pending,
            ),
        ];
        for (rule, since_ms, holds) in periods {
            let Some(since_ms) = since_ms else { continue };
            let is_new = self.ran_since_ms.get(&rule).is_none_or(|ran_ms| *ran_ms < since_ms);
            if holds && is_new && since_ms + RULE_AFTER_MS <= self.now_ms {
                self.ran_since_ms.insert(rule, since_ms);
                rules.push(rule);
            }
        }
        if rules.contains(&Rule::ResolvePending) {
            self.close(Closer::Inbox);
        }
        rules
    }
}

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) conversations: Vec<Conversation>,
    pub(crate) runs: Vec<Run>,
}

impl Model {
    pub(crate) fn advance(&mut self, until_ms: u64) {
        for conversation in &mut self.conversations {
            conversation.advance(until_ms);
        }
    }

    pub(crate) fn apply(&mut self, step: Step) {
        self.advance(step.at_ms);
        if step.conversation == self.conversations.len() {
            self.conversations.push(Conversation {
                now_ms: step.at_ms,
                started_ms: step.at_ms,
                priority: 5,
                is_new_visit: true,
                triggered: vec![Rule::Created],
                ..Conversation::default()
            });
        }
        if let Action::MergeInto(target) = step.action {
            let source = self.conversations[step.conversation].clone();
            if source.status != Status::Resolved {
                self.conversations[target].absorb(source);
            }
        }
        self.conversations[step.conversation].act(step.action);
        for (number, conversation) in self.conversations.iter_mut().enumerate() {
            // A new priority can bring a policy whose target has already passed.
            conversation.check_deadlines();
            let rules = conversation.run_rules();
            self.runs
                .extend(rules.into_iter().map(|rule| (step.at_ms, number, rule)));
        }
    }
}
