//! When the agents, customers and supervisors of one team act.
//!
//! Within a chat, the times are drawn in advance and do not depend on the node's responses. A slow node therefore gets
//! as many messages as a fast one, and its latency counts from the intended time. Only a chat's end waits for its
//! messages, and its successor for that end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use protocol::frames::{Attribute, ClientFrame, RequestedPresence, Text, web_chat};
use protocol::token;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rand_distr::Exp1;
use routing::ids::Epoch;
use tokio::sync::Mutex;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::chat::{Chat, MESSAGES, Queue, Stage};
use super::network::Host;
use super::person::{Person, Subject, Workspace};
use super::plan::{Assignment, CHATS_PER_AGENT, Period, Role, TeamPlan};
use super::recorder::Recorder;
use super::requests::{Action, Needs, Phase, Request};
use crate::modes::history::text::{is_customer_turn, search_term};
use crate::run::record::{Count, Measure};

/// The mean time between a chat's messages, and from its last message to its end.
const MESSAGE_GAP: Duration = Duration::from_secs(36);
const MESSAGE_GAP_MIN: Duration = Duration::from_secs(2);
/// How long a customer takes from opening the widget to sending, and an agent to accept an offer.
const REACTION: Duration = Duration::from_secs(2);
/// How long a customer stays on the page after the chat.
const LINGER: Duration = Duration::from_secs(5);
/// How long after the run's end a customer still tries to start a chat.
const PATIENCE: Duration = Duration::from_secs(5);
const TYPING_PER_BYTE: Duration = Duration::from_millis(125);
/// The application's intervals for repeating `typing`, for replacing its token, and for loading the user again.
const TYPING_REPEAT: Duration = Duration::from_secs(3);
const TOKEN_RENEWAL: Duration = Duration::from_secs(300);
const USER_RELOAD: Duration = Duration::from_secs(900);
/// The interval in which an agent who is alone repeats `viewing`: while they write, or always in 1.0.
const VIEWING_REPEAT: Duration = Duration::from_secs(10);
/// The interval in which 1.0 renews both the token and the user.
const SESSION_RENEWAL_1_0: Duration = Duration::from_secs(60);
/// The mean times between an agent's searches, between their breaks, and between openings of a person's list.
const SEARCH_GAP: Duration = Duration::from_secs(600);
const BREAK_GAP: Duration = Duration::from_secs(1_800);
const LIST_GAP: Duration = Duration::from_secs(300);
const BREAK_LENGTH: Duration = Duration::from_secs(60);
const SETTLE_POLL: Duration = Duration::from_millis(100);
/// With the most teams, this fills half of the loopback network.
const ADDRESSES_PER_TEAM: u64 = 1 << 15;

static RESOLVE: LazyLock<Request> =
    LazyLock::new(|| Request::new(Method::PATCH, "/v1/conversations/{conversation}", &[]));
static SESSION: LazyLock<Action> = LazyLock::new(|| Action::Http(Request::new(Method::GET, "/v1/session", &[])));

fn exponential(rng: &mut ChaCha8Rng, mean: Duration) -> Duration {
    mean.mul_f64(rng.sample(Exp1))
}

struct Agent {
    person: Rc<Person>,
    /// During a break, the number of chats that have ended since it began. It is locked while the agent's capacity changes.
    on_break: Mutex<Option<usize>>,
}

/// A chat with its customer.
pub(super) struct Visit {
    chat: Rc<Chat>,
    customer: Rc<Person>,
    rng: ChaCha8Rng,
    /// The next message.
    turn: usize,
}

/// A team's people. Every free slot of an available agent has a customer who is about to take it.
pub(super) struct Team {
    workspace: Rc<Workspace>,
    assignment: Rc<Assignment>,
    plan: TeamPlan,
    pub queue: Rc<Queue>,
    agents: Vec<Agent>,
    supervisors: Vec<(Rc<Person>, Phase)>,
    customers: Cell<u64>,
    rng: RefCell<ChaCha8Rng>,
}

/// Returns the number of the host of a team's `n`th person. Consecutive people use different nodes.
fn person_number(plan: &TeamPlan, n: u64) -> u64 {
    plan.index * ADDRESSES_PER_TEAM + n % ADDRESSES_PER_TEAM
}

impl Team {
    /// Creates the team, whose staff start to connect.
    ///
    /// # Errors
    ///
    /// Fails if a token cannot be signed.
    pub(super) fn connect(workspace: &Rc<Workspace>, assignment: &Rc<Assignment>, plan: &TeamPlan) -> Result<Rc<Self>> {
        let (queue, mut count) = (Rc::default(), 0);
        let mut person = |role, claim, agent, name: &str| -> Result<Rc<Person>> {
            count += 1;
            let host = Host::new(Rc::clone(&workspace.network), role, person_number(plan, count) as usize);
            let token = assignment.tenant.token(claim, name)?;
            Ok(Person::connect(workspace, &queue, host, agent, token))
        };
        let (mut agents, mut supervisors) = (Vec::new(), Vec::new());
        for (index, name) in plan.agents.iter().enumerate() {
            agents.push(Agent {
                person: person(Role::Agent, token::Role::Agent, Some(index), name)?,
                on_break: Mutex::default(),
            });
        }
        for supervisor in &plan.supervisors {
            let screen = if supervisor.has_wallboard {
                Phase::OpenWallboard
            } else {
                Phase::OpenAll
            };
            supervisors.push((
                person(Role::Supervisor, token::Role::Supervisor, None, &supervisor.name)?,
                screen,
            ));
        }
        let mut rng = ChaCha8Rng::seed_from_u64(assignment.seed);
        rng.set_stream(!plan.index);
        Ok(Rc::new(Self {
            workspace: Rc::clone(workspace),
            assignment: Rc::clone(assignment),
            plan: plan.clone(),
            queue,
            agents,
            supervisors,
            customers: Cell::new(count),
            rng: RefCell::new(rng),
        }))
    }

    fn recorder(&self) -> &Recorder {
        &self.workspace.network.recorder
    }

    fn new_rng(&self) -> ChaCha8Rng {
        ChaCha8Rng::from_rng(&mut *self.rng.borrow_mut())
    }

    /// Returns the number of chats that the team handles at once.
    pub(super) fn capacity(&self) -> usize {
        self.agents.len() * CHATS_PER_AGENT
    }

    /// Returns each member with the phase that opens their page.
    pub(super) fn staff(&self) -> impl Iterator<Item = (Rc<Person>, Phase)> {
        let agents = self
            .agents
            .iter()
            .map(|agent| (Rc::clone(&agent.person), Phase::OpenInbox));
        agents.chain(self.supervisors.iter().cloned())
    }

    /// Signs in all agents.
    ///
    /// # Errors
    ///
    /// Fails if the node refuses one.
    pub(super) async fn sign_in(&self) -> Result<()> {
        let answers = self.agents.iter().map(|agent| agent.person.socket.request(sign_in()));
        let signed_in = futures::future::try_join_all(answers).await;
        signed_in.map(drop).context("an agent could not sign in")
    }

    fn new_visit(&self) -> Result<Visit> {
        self.customers.update(|count| count + 1);
        let number = person_number(&self.plan, self.customers.get());
        // The imported conversations have the lower numbers.
        let chat = Rc::new(Chat::new(
            self.assignment.seed,
            (self.plan.index + 1) << 32 | self.customers.get(),
        ));
        let host = Host::new(Rc::clone(&self.workspace.network), Role::Customer, number as usize);
        let token = self.assignment.tenant.token(token::Role::Customer, &chat.customer)?;
        let customer = Person::connect(&self.workspace, &self.queue, host, None, token);
        customer.add_chat(&chat);
        customer.select(&chat);
        self.queue.add(&chat);
        Ok(Visit {
            chat,
            customer,
            rng: self.new_rng(),
            turn: 1,
        })
    }

    /// Sends the customer's first message, and returns whether the chat has started.
    async fn start(&self, Visit { chat, customer, .. }: &Visit) -> bool {
        let attributes = [("topic", self.plan.name()), ("name", chat.name.clone())];
        chat.sent(0);
        let answer = customer.socket.request(ClientFrame::Start {
            number: 0,
            customer: None,
            channel: web_chat(),
            attributes: BTreeMap::from(attributes.map(|(name, value)| (name.to_owned(), Attribute::Text(value)))),
            message: Some(Text::plain(&chat.texts[0])),
            schedule: None,
            callback: None,
        });
        let ack = answer.await.unwrap_or_default();
        chat.id.set(ack.conversation);
        chat.answered(self.recorder(), 0, ack.seq);
        ack.conversation.is_some()
    }

    /// Waits until a chat is assigned. Its offers are accepted after `reaction`.
    async fn assignee(&self, chat: &Chat, reaction: Duration) -> (&Agent, Epoch) {
        let mut changes = chat.stage.subscribe();
        loop {
            let stage = *changes.borrow_and_update();
            match (stage, chat.id.get()) {
                (Stage::Assigned { agent, epoch }, _) => return (&self.agents[agent], epoch),
                (Stage::Offered { agent, epoch }, Some(conversation)) => {
                    self.recorder().until(Instant::now() + reaction).await;
                    let number = 0;
                    let accept = ClientFrame::Accept {
                        number,
                        conversation,
                        epoch,
                    };
                    // A refusal is counted, and the chat is offered again.
                    let _ = self.agents[agent].person.socket.request(accept).await;
                    if *chat.stage.borrow() != stage {
                        continue;
                    }
                }
                _ => {}
            }
            // The chat owns the sender.
            let _ = changes.changed().await;
        }
    }

    /// Sends a message after the same side's earlier ones, and returns whether it was acknowledged.
    async fn send(&self, chat: &Chat, author: &Person, turn: usize, epoch: Option<Epoch>) -> bool {
        chat.sent(turn);
        let _lane = chat.lanes[turn % 2].lock().await;
        let Some(conversation) = chat.id.get() else {
            return false;
        };
        let answer = author.socket.request(ClientFrame::Message {
            number: 0,
            conversation,
            body: Text::plain(&chat.texts[turn]),
            epoch,
        });
        let seq = answer.await.ok().and_then(|ack| ack.seq);
        chat.answered(self.recorder(), turn, seq);
        seq.is_some()
    }

    /// Starts a chat, and sends its messages up to a random age without pauses.
    ///
    /// # Errors
    ///
    /// Fails if the node refuses the chat or a message.
    pub(super) async fn prepare_chat(&self) -> Result<Visit> {
        let mut visit = self.new_visit()?;
        ensure!(self.start(&visit).await, "a chat could not be started");
        let (agent, epoch) = self.assignee(&visit.chat, Duration::ZERO).await;
        // The agent has had the chat on screen.
        agent.person.act(&Action::Follow, (&visit.chat).into(), Instant::now());
        visit.turn = visit.rng.random_range(1..=MESSAGES);
        for turn in 1..visit.turn {
            let is_sent = match is_customer_turn(turn as u64) {
                true => self.send(&visit.chat, &visit.customer, turn, None).await,
                false => self.send(&visit.chat, &agent.person, turn, Some(epoch)).await,
            };
            ensure!(is_sent, "a message was refused");
        }
        Ok(visit)
    }

    /// Opens a member's page, and waits until it has loaded.
    pub(super) async fn open_page(person: &Rc<Person>, screen: Phase) {
        person.set_screen(screen);
        person.perform(screen, Subject::default(), Instant::now());
        person.loaded().await;
        if let Some(chat) = person.assigned().first() {
            person.switch_to(chat, Instant::now());
            person.loaded().await;
        }
    }

    /// Starts everyone's work. `visits` are the chats in progress at `start`.
    pub(super) fn work(self: &Rc<Self>, visits: Vec<Visit>, start: Instant) {
        for visit in visits {
            visit.customer.set_screen(Phase::StartChat);
            spawn_local(Rc::clone(self).converse(visit, start));
        }
        for (person, screen) in self.staff() {
            self.use_page(&person, screen, start);
        }
        for agent in 0..self.agents.len() {
            spawn_local(Rc::clone(self).take_breaks(agent, start, self.new_rng()));
        }
        let mut rng = self.new_rng();
        if let Some((from, window)) = self.recorder().window(Period::SignIn) {
            for agent in 0..self.agents.len() {
                spawn_local(Rc::clone(self).sign_in_again(agent, from + window.ramp.mul_f64(rng.random())));
            }
        }
        if let Some((from, window)) = self.recorder().window(Period::Surge) {
            for _ in 0..self.plan.surge {
                self.arrive(from + window.ramp.mul_f64(rng.random()));
            }
        }
    }

    /// Calls `act` with the intended time, either every `gap` or at random with that mean.
    fn repeat(
        self: &Rc<Self>,
        (start, gap, is_regular): (Instant, Duration, bool),
        person: &Rc<Person>,
        act: impl Fn(&Rc<Person>, &mut ChaCha8Rng, Instant) + 'static,
    ) {
        let (team, person, mut rng) = (Rc::clone(self), Rc::clone(person), self.new_rng());
        spawn_local(async move {
            let mut due = start
                + if is_regular {
                    gap.mul_f64(rng.random())
                } else {
                    exponential(&mut rng, gap)
                };
            loop {
                team.recorder().until(due).await;
                if person.screen().is_some() {
                    act(&person, &mut rng, due);
                }
                due += if is_regular { gap } else { exponential(&mut rng, gap) };
            }
        });
    }

    /// Starts renewing a member's session.
    fn keep_session(self: &Rc<Self>, person: &Rc<Person>, start: Instant) {
        if !self.assignment.has_watches {
            return self.repeat((start, SESSION_RENEWAL_1_0, true), person, |person, _, due| {
                // The second request stands for `POST /v1/session/token`.
                (0..2).for_each(|_| person.act(&SESSION, Subject::default(), due));
            });
        }
        // Only an agent's renewal is recorded, and a supervisor's is the same.
        let renewal = self.workspace.requests.of(Role::Agent, Phase::RenewSession);
        self.repeat((start, TOKEN_RENEWAL, true), person, move |person, _, due| {
            for action in renewal {
                person.act(action, Subject::default(), due);
            }
        });
        self.repeat((start, USER_RELOAD, true), person, |person, _, due| {
            person.act(&SESSION, Subject::default(), due);
        });
    }

    /// Starts what a member and their page do apart from chatting.
    fn use_page(self: &Rc<Self>, person: &Rc<Person>, screen: Phase, start: Instant) {
        self.keep_session(person, start);
        self.repeat((start, LIST_GAP, false), person, move |person, _, due| {
            // If the page both fetches and watches its list, the watch comes last.
            if let Some(list) = person
                .actions(screen)
                .iter()
                .rfind(|action| action.is_conversation_list())
            {
                person.act(list, Subject::default(), due);
            }
        });
        if screen == Phase::OpenWallboard {
            self.repeat((start, Duration::from_secs(1), true), person, |person, _, due| {
                for action in person.actions(Phase::EverySecond) {
                    match action {
                        Action::Http(request) => person.refresh(request, due),
                        _ => person.act(action, Subject::default(), due),
                    }
                }
            });
        }
        if screen == Phase::OpenInbox && !self.assignment.has_watches {
            self.repeat((start, VIEWING_REPEAT, true), person, |person, _, due| {
                if let Some(chat) = person.selected() {
                    person.act(&Action::Viewing, (&chat).into(), due);
                }
            });
        }
        if screen == Phase::OpenInbox {
            let conversations = self.assignment.history.max(1);
            self.repeat((start, SEARCH_GAP, false), person, move |person, rng, due| {
                let (selected, text) = (person.selected(), search_term(rng, conversations));
                let chat = selected.as_deref();
                person.perform(Phase::Search, Subject { chat, text: &text }, due);
            });
        }
    }

    /// Lets a customer open the widget at `at`.
    fn arrive(self: &Rc<Self>, at: Instant) {
        let team = Rc::clone(self);
        spawn_local(async move {
            team.recorder().until(at).await;
            match team.new_visit() {
                Ok(visit) => Box::pin(team.visit(visit, at)).await,
                Err(error) => team.recorder().failure(&error.to_string()),
            }
        });
    }

    async fn visit(self: Rc<Self>, visit: Visit, at: Instant) {
        let (recorder, chat, customer) = (self.recorder(), &visit.chat, &visit.customer);
        let proceed = |needs, intended| {
            let actions = customer.actions(Phase::StartChat).iter();
            for action in actions.filter(|action| action.needs() == needs) {
                customer.act(action, chat.into(), intended);
            }
        };
        customer.set_screen(Phase::StartChat);
        proceed(Needs::Nothing, at);
        let due = at + REACTION;
        recorder.until(due).await;
        let timer = recorder.begin(Measure::StartAck, due);
        self.queue.customer_starts(recorder, due);
        let has_started = tokio::select! {
            has_started = self.start(&visit) => has_started,
            // An overloaded cluster can then deliver what it has acknowledged. The start counts as unanswered.
            () = recorder.after_end(PATIENCE) => return customer.socket.close(),
        };
        recorder.end_timer(timer, has_started);
        if !has_started {
            self.queue.remove(recorder, chat);
            return customer.socket.close();
        }
        recorder.count(Count::Acknowledged);
        proceed(Needs::Conversation, Instant::now());
        // A browser would keep these connections for a minute, which a surge has no files for.
        customer.loaded().await;
        customer.http.reset();

        let (agent, _) = self.assignee(chat, REACTION).await;
        let now = Instant::now();
        proceed(Needs::Agent, now);
        agent.person.select(chat);
        agent.person.perform(Phase::AcceptOffer, chat.into(), now);
        self.converse(visit, now).await;
    }

    /// Sends a chat's remaining messages, and ends it. The first gap counts from `due`.
    async fn converse(self: Rc<Self>, mut visit: Visit, mut due: Instant) {
        let mut gap = || MESSAGE_GAP_MIN + exponential(&mut visit.rng, MESSAGE_GAP - MESSAGE_GAP_MIN);
        let chat = &visit.chat;
        for turn in visit.turn..MESSAGES {
            let gap = gap();
            due += gap;
            let mut typing_at = due - gap.min(TYPING_PER_BYTE * chat.texts[turn].len() as u32);
            self.recorder().until(typing_at).await;
            let (agent, epoch) = self.assignee(chat, REACTION).await;
            let (author, epoch) = match is_customer_turn(turn as u64) {
                true => (&visit.customer, None),
                false => (&agent.person, Some(epoch)),
            };
            author.switch_to(chat, typing_at);
            let repeats_viewing = self.assignment.has_watches && author.screen() == Some(Phase::OpenInbox);
            // The application's timer has any phase when writing starts.
            let mut viewing_at = typing_at + VIEWING_REPEAT / 2;
            while let Some(conversation) = chat.id.get().filter(|_| typing_at < due) {
                author.set_typing(conversation, true);
                if repeats_viewing && viewing_at <= typing_at {
                    author.act(&Action::Viewing, chat.into(), typing_at);
                    viewing_at += VIEWING_REPEAT;
                }
                typing_at += TYPING_REPEAT;
                self.recorder().until(typing_at.min(due)).await;
            }
            self.recorder().took(Measure::Lag, due);
            chat.time(self.recorder(), turn, due, agent.person.watches_list());
            let timer = self.recorder().begin(Measure::MessageAck, due);
            let (team, chat, author) = (Rc::clone(&self), Rc::clone(chat), Rc::clone(author));
            spawn_local(async move {
                let sent = team.send(&chat, &author, turn, epoch);
                let accompany = async { author.perform(Phase::SendMessage, (&chat).into(), due) };
                let (is_acknowledged, ()) = futures::join!(sent, accompany);
                team.recorder().end_timer(timer, is_acknowledged);
                if is_acknowledged {
                    team.recorder().count(Count::Acknowledged);
                }
            });
        }
        due += gap();
        self.recorder().until(due).await;
        self.resolve(chat, due).await;
        sleep(LINGER).await;
        visit.customer.socket.close();
    }

    async fn resolve(self: &Rc<Self>, chat: &Rc<Chat>, mut due: Instant) {
        while !chat.is_settled() {
            due += SETTLE_POLL;
            self.recorder().until(due).await;
        }
        let (agent, _) = self.assignee(chat, REACTION).await;
        let person = &agent.person;
        let mut on_break = agent.on_break.lock().await;
        person.select(chat);
        let resolved = async {
            let timer = self.recorder().begin(Measure::Request, due);
            let target = person.target(&RESOLVE, chat.into());
            let is_resolved = person.http.send(&RESOLVE, &target, r#"{"status":"resolved"}"#).await;
            self.recorder().end_timer(timer, is_resolved);
            is_resolved
        };
        let slots = on_break.as_mut().map_or(1, |ended| {
            *ended += 1;
            0
        });
        if self.free_slots(slots, due, resolved).await {
            self.recorder().count(Count::Closed);
            person.perform(Phase::Resolve, chat.into(), Instant::now());
        }
        person.remove_chat(chat);
        self.queue.remove(self.recorder(), chat);
    }

    /// Makes `count` slots free by awaiting `change`, which returns whether it succeeded. Waiting customers take them,
    /// or else new ones.
    async fn free_slots(self: &Rc<Self>, count: usize, due: Instant, change: impl Future<Output = bool>) -> bool {
        let vacant = (0..count)
            .filter(|_| !self.queue.slot_frees(self.recorder(), due))
            .count();
        let has_changed = change.await;
        if has_changed {
            (0..vacant).for_each(|_| self.arrive(Instant::now()));
        }
        has_changed
    }

    async fn take_breaks(self: Rc<Self>, index: usize, mut due: Instant, mut rng: ChaCha8Rng) {
        let agent = &self.agents[index];
        loop {
            due += exponential(&mut rng, BREAK_GAP);
            self.recorder().until(due).await;
            {
                let mut on_break = agent.on_break.lock().await;
                // A customer who is on the way to this agent would have to wait.
                if agent.person.assigned().len() < CHATS_PER_AGENT || !set_presence(&agent.person, away()).await {
                    continue;
                }
                *on_break = Some(0);
            }
            due += exponential(&mut rng, BREAK_LENGTH);
            self.recorder().until(due).await;
            let mut on_break = agent.on_break.lock().await;
            let available = set_presence(&agent.person, RequestedPresence::Available);
            self.free_slots(on_break.take().unwrap_or(0), due, available).await;
        }
    }

    /// Reloads an agent's page, and changes their presence as a sign-in does. They keep their chats.
    async fn sign_in_again(self: Rc<Self>, index: usize, due: Instant) {
        self.recorder().until(due).await;
        let (agent, timer) = (&self.agents[index], self.recorder().begin(Measure::Reconnect, due));
        let mut on_break = agent.on_break.lock().await;
        agent.person.reload();
        // Going away would withdraw an offer.
        if agent.person.assigned().len() == CHATS_PER_AGENT {
            set_presence(&agent.person, away()).await;
        }
        let signed_in = async { agent.person.socket.request(sign_in()).await.is_ok() };
        self.free_slots(on_break.take().unwrap_or(0), due, signed_in).await;
        drop(on_break);
        Self::open_page(&agent.person, Phase::OpenInbox).await;
        self.recorder().finish(timer);
    }
}

fn sign_in() -> ClientFrame {
    ClientFrame::SignIn {
        number: 0,
        presence: RequestedPresence::Available,
    }
}

fn away() -> RequestedPresence {
    let reason = "Break".to_owned();
    RequestedPresence::Away { reason }
}

async fn set_presence(person: &Person, presence: RequestedPresence) -> bool {
    let number = 0;
    person
        .socket
        .request(ClientFrame::Presence { number, presence })
        .await
        .is_ok()
}
