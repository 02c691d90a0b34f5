//! Runs a script against a state and a queue manager, on a clock that the script controls.
//!
//! In addition to the state machine commands in `parse.rs`, a script can use:
//!
//! - `version 2` enables a log version.
//! - `wait 5s` advances the clock without firing any timers.
//! - `due` fires all due timers in order, as a queue manager would.
//! - `run [limit=N]` applies the queue manager's decisions until it has no more.
//! - `quiet all|people|decisions` prints all events, hides those meant for the queue manager, or hides all events.
//! - `reports on|off` prints each report row that the state emits, or only their number.
//! - `restart` restores the state from a snapshot and starts a new queue manager, as a new leader would.
//! - `show conversations|inbox|agents|queues|demands|timers|report|mentions` and `show stream AGENT [after=N]` print the
//!   state.
//! - `show why|words CONVERSATION [AGENT]` explains a conversation's routing as raw data or in sentences.
//! - `show estimate|decision CONVERSATION` prints its position and estimated wait, or the reasons for its last offer.
//! - `show results CONVERSATION` prints since when its customer is waiting, and the results that count in reports.
//! - `show audit` prints the audit records added since the last call. Their hashes are always verified but not printed.
//! - `show outlook CHANNEL queues=QUEUE [required=…]` prints the staffing and the estimate for a new conversation.
//! - `draft`, `activate`, `show policies` and `show policy VERSION` are described in `policy.rs`.
//!
//! Any state machine command accepts an idempotency key, `key=PRINCIPAL/INSTANCE/NUMBER`. Examples are
//! `customer@bob/1/7`, `mia/1/7` and `admin@root/1/7`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;

use goldenscript::{Command as Line, Context};
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Timer, WaitEstimate};
use routing::event::audit::AuditVerifier;
use routing::event::{ClosedConversation, Event, Receipt, TenantEvent};
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, QueueId, TenantId};
use routing::invariants::results::ResultHistory;
use routing::invariants::{self, History};
use routing::queue_manager::explanation;
use routing::queue_manager::{DecisionOutcome, QueueManager};
use routing::rejection::Rejection;
use routing::settings::Policy;
use routing::state::State;
use routing::view::Views;

use super::parse::{self, Arguments, Names};
use super::{policy, results, trace, triage};

const TENANT: TenantId = TenantId(1);
/// The maximum number of loop iterations in the `run` and `due` script commands. Exceeding it is treated as an infinite
/// loop.
const ROUNDS_MAX: usize = 1_000;

type Fallible<T> = Result<T, Box<dyn Error>>;

fn through_bytes(state: &State) -> Fallible<State> {
    let mut bytes = Vec::new();
    state.capture().write(&mut bytes)?;
    let back = State::read(&mut bytes.as_slice())?;
    invariants::check(&back)?;
    if back.full_hash() != state.full_hash() || back.digest() != state.digest() {
        return Err("the state restored from a snapshot differs from the original".into());
    }
    Ok(back)
}

struct ScriptNames<'a>(&'a Names);

impl explanation::Names for ScriptNames<'_> {
    fn agent(&self, agent: AgentId) -> String {
        self.0.a(agent).to_owned()
    }

    fn queue(&self, queue: QueueId) -> String {
        self.0.q(queue).to_owned()
    }
}

#[derive(PartialEq)]
enum Show {
    All,
    People,
    Decisions,
}

/// The interpreter for one script, which operates on a single tenant.
pub(super) struct Runner {
    state: State,
    history: History,
    results: ResultHistory,
    names: Names,
    queue_manager: Option<QueueManager>,
    index: u64,
    now_ms: Millis,
    show: Show,
    drafted: Option<Policy>,
    /// Whether emitted report rows are printed individually.
    reports: bool,
    /// Whether each `run` starts a new queue manager, as after a failover.
    leaders_change: bool,
    /// Whether every offer carries the same estimate, instead of the queue manager's.
    fixed_estimates: bool,
    audit: AuditVerifier,
    /// The audit records that `show audit` has not printed yet.
    noted: Vec<String>,
    /// The evicted conversations, which are restored on demand as a node would.
    stored: BTreeMap<ConversationId, ClosedConversation>,
}

impl Runner {
    pub(super) fn new() -> Self {
        Self {
            state: State::new(),
            history: History::default(),
            results: ResultHistory::default(),
            names: Names::default(),
            queue_manager: None,
            index: 0,
            now_ms: 0,
            show: Show::All,
            drafted: None,
            reports: false,
            leaders_change: false,
            fixed_estimates: false,
            audit: AuditVerifier::default(),
            noted: Vec::new(),
            stored: BTreeMap::new(),
        }
    }

    /// Gives every offer the same estimate, so that the final state does not depend on the queue manager's estimator.
    pub(super) fn with_fixed_estimates() -> Self {
        Self {
            fixed_estimates: true,
            ..Self::new()
        }
    }

    /// Creates a runner in which each `run` starts a new queue manager from the replicated state alone.
    pub(super) fn with_new_leaders() -> Self {
        Self {
            leaders_change: true,
            ..Self::new()
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    fn views(&self) -> Views {
        self.state
            .tenant(TENANT)
            .map(|tenant| tenant.views())
            .unwrap_or_default()
    }

    fn apply(
        &mut self,
        key: Option<IdempotencyKey>,
        command: Command,
        out: &mut String,
    ) -> Fallible<Result<Receipt, Rejection>> {
        self.index += 1;
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key,
            command,
        };
        let (rows, mut events) = (self.state.rows_hash(), Vec::new());
        let result = self.state.apply(self.index, self.now_ms, &envelope, &mut events);
        let mut rows_left = 0;
        for TenantEvent { event, .. } in &events {
            if let Event::Audit(record) = event {
                self.audit.read(&record.line)?;
                self.noted.push(record.line.clone());
                continue;
            }
            self.history.observe(event)?;
            if let Event::Archived { view, record, .. } = event {
                let (view, record) = ((**view).clone(), record.clone());
                self.stored
                    .insert(view.conversation, ClosedConversation { view, record });
            }
            if let Some(queue_manager) = &mut self.queue_manager {
                queue_manager.observe(self.index, event);
            }
            let shown = match self.show {
                // It repeats what the conversation's view shows.
                _ if matches!(event, Event::Updated { .. }) => false,
                // These repeat that a conversation started, reopened or closed. `tests/import.rs` covers them.
                _ if matches!(event, Event::Marked { .. }) => false,
                Show::All => true,
                Show::People => !trace::for_queue_manager(event),
                Show::Decisions => false,
            };
            if matches!(event, Event::ReportClosed { key, .. } if !has_counters(key)) {
                continue;
            }
            // These only keep the expiry times of grants, and only from log version 2.
            if matches!(event, Event::Records(_)) {
                continue;
            }
            let row = matches!(event, Event::ReportClosed { .. });
            rows_left += usize::from(row && shown);
            if shown && (self.reports || !row) {
                writeln!(out, "{}", self.names.event(event))?;
            }
        }
        if rows_left > 0 && !self.reports {
            writeln!(out, "report rows emitted: {rows_left}")?;
        }
        if result.is_err() && (rows != self.state.rows_hash() || !events.is_empty()) {
            return Err("a rejected command changed the state or emitted events".into());
        }
        self.check(&events)?;
        Ok(result)
    }

    /// Checks the invariants, compares the event history with the state, and verifies a snapshot round trip.
    fn check(&mut self, _events: &[TenantEvent]) -> Fallible<()> {
        invariants::check(&self.state)?;
        if let Some(tenant) = self.state.tenant(TENANT) {
            self.history.check(tenant)?;
            self.results.check(tenant)?;
        }
        through_bytes(&self.state).map(drop)
    }

    fn refusal(&self, rejection: &Rejection) -> String {
        let mut text = rejection.to_string();
        for id in text
            .clone()
            .split(' ')
            .filter(|word| word.contains('_') && word.len() > 32)
        {
            if let Ok(agent) = id.parse() {
                text = text.replace(id, self.names.a(agent));
            } else if let Ok(queue) = id.parse() {
                text = text.replace(id, self.names.q(queue));
            } else if let Ok(conversation) = id.parse() {
                text = text.replace(id, self.names.c(conversation));
            }
        }
        format!("refused {}: {text}", rejection.code())
    }

    fn command(&mut self, line: &Line, out: &mut String) -> Fallible<()> {
        let mut words = Arguments::of(line);
        let key = words.key("key").map(|text| self.key(text)).transpose()?;
        let command = if line.name == "activate" {
            policy::activate(self.drafted.take(), &mut self.names, &mut words)?
        } else {
            parse::command(&mut self.names, &line.name, &mut words)?
                .ok_or_else(|| format!("unknown command `{}`", line.name))?
        };
        words.end()?;
        let mut result = self.apply(key.clone(), command.clone(), out)?;
        while let Err(Rejection::Evicted { conversation, at_ms }) = result
            && let Some(closed) = self.stored.remove(&conversation)
        {
            self.apply(None, closed.into_restore(at_ms), out)??;
            result = self.apply(key.clone(), command.clone(), out)?;
        }
        match result {
            Err(rejection) => writeln!(out, "{}", self.refusal(&rejection))?,
            Ok(receipt) if receipt.repeated => {
                let at = trace::time(receipt.at_ms);
                writeln!(
                    out,
                    "repeated: at {at} seq={:?} epoch={:?}",
                    receipt.seq,
                    receipt.epoch.map(|e| e.0)
                )?;
            }
            Ok(_) if out.is_empty() && self.show == Show::All => writeln!(out, "nothing changed")?,
            Ok(_) => {}
        }
        Ok(())
    }

    fn key(&mut self, text: &str) -> Fallible<IdempotencyKey> {
        let parts: Vec<&str> = text.split('/').collect();
        let [who, instance, number] = parts[..] else {
            return Err("expected key=PRINCIPAL/INSTANCE/NUMBER".into());
        };
        let principal = match who.split_once('@') {
            Some(("customer", name)) => Principal::Customer(CustomerId(name.to_owned())),
            Some(("admin", name)) => Principal::Admin(name.to_owned()),
            _ => Principal::Agent(self.names.agent(who)),
        };
        Ok(IdempotencyKey {
            principal,
            instance: instance.parse()?,
            number: number.parse()?,
        })
    }

    /// Fires all due timers, earliest first. A timer is suspended while its queue is closed. It is retried whenever
    /// another timer fires, in case that one opened the queue.
    fn due(&mut self, out: &mut String) -> Fallible<()> {
        let mut standing = 0;
        for _ in 0..ROUNDS_MAX {
            let next = self.views().timers.get(standing).copied();
            let Some(due) = next.filter(|due| due.at_ms <= self.now_ms) else {
                return Ok(());
            };
            standing = match self.fire(due.timer, out)? {
                Err(Rejection::NotDue { .. }) => standing + 1,
                _ => 0,
            };
        }
        Err("timers keep firing without end".into())
    }

    fn fire(&mut self, timer: Timer, out: &mut String) -> Fallible<Result<Receipt, Rejection>> {
        writeln!(out, "fire {}", self.names.timer(&timer))?;
        let done = self.apply(None, Command::Fire { timer }, out)?;
        if let Err(rejection) = &done {
            writeln!(out, "{}", self.refusal(rejection))?;
        }
        Ok(done)
    }

    /// Applies the queue manager's decisions and feeds the results back to it, as a leader would, until it has no more
    /// decisions.
    fn run_queue_manager(&mut self, limit: usize, out: &mut String) -> Fallible<()> {
        if self.queue_manager.is_none() || self.leaders_change {
            self.queue_manager = Some(QueueManager::starting_at(self.index, self.views()));
        }
        for _ in 0..ROUNDS_MAX {
            let now_ms = self.now_ms;
            let decisions = self
                .queue_manager
                .as_mut()
                .map(|qm| qm.decide(now_ms, limit))
                .unwrap_or_default();
            if decisions.is_empty() {
                return Ok(());
            }
            for mut decision in decisions {
                if self.fixed_estimates
                    && let Command::Offer { explanation, .. } | Command::OfferToMany { explanation, .. } =
                        &mut decision.command
                {
                    explanation.estimate = Some(WaitEstimate {
                        p50_ms: 1_000,
                        p90_ms: 5_000,
                    });
                }
                match &decision.command {
                    Command::Offer {
                        conversation,
                        agent,
                        explanation,
                    } => {
                        let (c, a) = (self.names.c(*conversation), self.names.a(*agent));
                        writeln!(out, "decided: offer {c} to {a} ({})", explanation.tie_break)?;
                    }
                    Command::OfferToMany {
                        conversation,
                        agents,
                        explanation,
                    } => {
                        let agents: Vec<&str> = agents.iter().map(|agent| self.names.a(*agent)).collect();
                        let (c, all) = (self.names.c(*conversation), agents.join(", "));
                        writeln!(out, "decided: offer {c} to {all} ({})", explanation.tie_break)?;
                    }
                    Command::Fire { timer } => writeln!(out, "decided: fire {}", self.names.timer(timer))?,
                    Command::ShareRing {
                        queue,
                        ring,
                        shared,
                        why,
                    } => {
                        let (verb, queue) = (if *shared { "share" } else { "end sharing" }, self.names.q(*queue));
                        writeln!(out, "decided: {verb} ring {ring} of {queue} ({why})")?;
                    }
                    other => writeln!(out, "decided: {other:?}")?,
                }
                let settled = match self.apply(None, decision.command, out)? {
                    Ok(_) => DecisionOutcome::Applied,
                    Err(rejection) => {
                        writeln!(out, "{}", self.refusal(&rejection))?;
                        DecisionOutcome::Rejected(rejection)
                    }
                };
                if let Some(queue_manager) = &mut self.queue_manager {
                    queue_manager.settle(decision.id, settled);
                }
            }
        }
        Err("the queue manager never becomes idle".into())
    }

    fn restart(&mut self) -> Fallible<()> {
        self.state = through_bytes(&self.state)?;
        if self.queue_manager.is_some() {
            self.queue_manager = Some(QueueManager::starting_at(self.index, self.views()));
        }
        Ok(())
    }

    fn show(&mut self, args: &mut Arguments<'_>, out: &mut String) -> Fallible<()> {
        let what = args.next("subject")?;
        if what == "why" {
            return self.why(args, out);
        }
        if what == "words" || what == "estimate" {
            return self.print_explanation(what, args, out);
        }
        if what == "outlook" {
            let channel = routing::ids::Channel(args.next("channel")?.to_owned());
            let asked = parse::classification(&mut self.names, args)?;
            let queue = *asked.queues.first().ok_or("queues= is missing")?;
            let queue_manager = self.queue_manager.as_ref().ok_or("no queue manager yet")?;
            let (staffed, wait) = queue_manager.outlook(queue, Some((&channel, &asked)));
            return Ok(writeln!(out, "staffed={staffed} {wait:?}")?);
        }
        if what == "decision" {
            return self.decision(args, out);
        }
        if what == "audit" {
            for line in self.noted.drain(..) {
                writeln!(out, "{}", line.split(",\"prev_hash\"").next().unwrap_or_default())?;
            }
            return Ok(());
        }
        let tenant = self.state.tenant(TENANT).ok_or("no tenant yet")?;
        match what {
            "conversations" => {
                for view in tenant.conversations(None) {
                    let (last, read) = (view.last_seq, &view.read);
                    writeln!(out, "{} last={last} read={}", self.names.view(&view), read.len())?;
                }
            }
            "inbox" => {
                for view in tenant.conversations(None) {
                    writeln!(out, "{}", triage::inbox_row(&self.names, &view))?;
                }
            }
            "agents" => {
                for supply in tenant.views().supplies {
                    writeln!(out, "{}", self.names.supply(&supply))?;
                }
            }
            "queues" => {
                for queue in tenant.queues() {
                    let counts = tenant.queue_counts(queue.queue);
                    writeln!(
                        out,
                        "{} version={} {counts:?}",
                        self.names.q(queue.queue),
                        queue.version
                    )?;
                }
            }
            "demands" => {
                for demand in tenant.views().demands {
                    writeln!(out, "{}", self.names.demand(&demand))?;
                }
            }
            "report" => {
                for (key, metrics) in tenant.report().filter(|(key, _)| has_counters(key)) {
                    writeln!(out, "{}", self.names.report(key, metrics))?;
                }
            }
            "mentions" => {
                for view in tenant.agents() {
                    for seen in tenant.mentions(view.agent) {
                        let (who, by) = (self.names.a(view.agent), self.names.a(seen.by));
                        let (of, c) = (seen.agent_seq, self.names.c(seen.conversation));
                        writeln!(out, "{who} #{of}: {c} #{} by {by}", seen.seq)?;
                    }
                }
            }
            "timers" => {
                for due in tenant.views().timers {
                    writeln!(out, "{} {}", trace::time(due.at_ms), self.names.timer(&due.timer))?;
                }
            }
            "stream" => {
                let agent = self.names.agent(args.next("agent")?);
                match self
                    .state
                    .tenant(TENANT)
                    .ok_or("no tenant")?
                    .agent_stream(agent, args.number("after", 0)?)
                {
                    Ok(items) => {
                        for item in items {
                            writeln!(out, "{}", self.names.event(&Event::Agent(item)))?;
                        }
                    }
                    Err(gap) => writeln!(out, "{gap}")?,
                }
            }
            "sla" => {
                let id = self.names.conversation(args.next("conversation")?);
                let view = tenant.conversation(id).ok_or("no such conversation")?;
                writeln!(out, "{} {}", self.names.c(id), super::sla::describe(&view))?;
            }
            "results" => {
                let id = self.names.conversation(args.next("conversation")?);
                writeln!(out, "{}", results::describe(tenant, &self.names, id)?)?;
            }
            "policies" => {
                for version in tenant.policies() {
                    writeln!(out, "{}", policy::version(&self.names, version))?;
                }
            }
            "policy" => match tenant.policy_of(args.next("version")?.parse()?) {
                Some(whole) => writeln!(out, "{}", policy::whole(&self.names, &whole))?,
                None => writeln!(out, "not stored")?,
            },
            other => return Err(format!("cannot show `{other}`").into()),
        }
        Ok(())
    }

    /// Prints the explanation of a conversation's last offer.
    fn decision(&mut self, args: &mut Arguments<'_>, out: &mut String) -> Fallible<()> {
        let conversation = self.names.conversation(args.next("conversation")?);
        let tenant = self.state.tenant(TENANT).ok_or("no tenant yet")?;
        let view = tenant.conversation(conversation).ok_or("no such conversation")?;
        let Some(why) = view.explanation else {
            writeln!(out, "never offered")?;
            return Ok(());
        };
        let best: Vec<String> = why
            .best
            .iter()
            .map(|(agent, score)| format!("{}={score}", self.names.a(*agent)))
            .collect();
        let (version, considered, tie_break) = (why.policy_version, why.considered, &why.tie_break);
        writeln!(
            out,
            "policy={version} considered={considered} removed={:?}",
            why.removed
        )?;
        writeln!(out, "best: {} by {tie_break}", best.join(" "))?;
        if why.batch > 0 {
            writeln!(out, "batch of {}, share of the gain {}", why.batch, why.batch_gain)?;
        }
        Ok(())
    }

    /// Checks that one estimator for all waiting conversations gives the same results as one for each.
    fn check_shared_estimates(&self) {
        let Some(queue_manager) = &self.queue_manager else {
            return;
        };
        let mut waiting = Vec::from_iter(self.views().demands.iter().map(|demand| demand.conversation));
        let mut shared = queue_manager.wait_estimator();
        shared.group(&mut waiting);
        for conversation in waiting {
            assert_eq!(shared.estimate(conversation), queue_manager.estimate(conversation));
        }
    }

    /// Prints a conversation's queue position and estimated wait if `what` is `estimate`. Otherwise prints its routing
    /// explanation in sentences.
    fn print_explanation(&mut self, what: &str, args: &mut Arguments<'_>, out: &mut String) -> Fallible<()> {
        let conversation = self.names.conversation(args.next("conversation")?);
        let agent = args.more().map(|name| self.names.agent(name));
        let queue_manager = self.queue_manager.as_mut().ok_or("no queue manager yet")?;
        queue_manager.pass_time(self.now_ms);
        if what == "estimate" {
            let (place, wait) = (
                queue_manager.position(conversation),
                queue_manager.estimate(conversation),
            );
            writeln!(out, "position {place:?} {wait:?}")?;
            return Ok(());
        }
        let names = ScriptNames(&self.names);
        let text = match queue_manager.explain(conversation, agent) {
            Some(why) => explanation::explain_waiting(&why, self.now_ms, &names),
            None => {
                let tenant = self.state.tenant(TENANT).ok_or("no tenant yet")?;
                let view = tenant.conversation(conversation).ok_or("no such conversation")?;
                match (view.explanation, view.agent, view.queue) {
                    (Some(why), Some(agent), Some(queue)) => {
                        let (tier, relaxed) = (0, view.relaxed);
                        let offer = explanation::Offer {
                            agent,
                            queue,
                            tier,
                            relaxed,
                        };
                        explanation::explain_assignment(&offer, &why, &names)
                    }
                    _ => vec!["not assigned".to_owned()],
                }
            }
        };
        for sentence in text {
            writeln!(out, "{sentence}")?;
        }
        Ok(())
    }

    fn why(&mut self, args: &mut Arguments<'_>, out: &mut String) -> Fallible<()> {
        let conversation = self.names.conversation(args.next("conversation")?);
        let agent = args.more().map(|name| self.names.agent(name));
        let queue_manager = self
            .queue_manager
            .as_ref()
            .ok_or("no queue manager yet: `run` starts one")?;
        match queue_manager.explain(conversation, agent) {
            None => writeln!(out, "not waiting")?,
            Some(why) => {
                let (ahead, considered, eligible) = (why.ahead, why.considered, why.eligible);
                writeln!(
                    out,
                    "in {} ahead={ahead} considered={considered} eligible={eligible}",
                    self.names.q(why.queue)
                )?;
                writeln!(out, "withheld={:?} removed={:?}", why.withheld, why.removed)?;
                if let Some(one) = why.agent {
                    writeln!(out, "{} fails {:?}", self.names.a(one.agent), one.failed)?;
                }
            }
        }
        Ok(())
    }
}

impl goldenscript::Runner for Runner {
    type Command = Line;

    fn run(&mut self, line: &Line, _context: &Context) -> Fallible<String> {
        let mut out = String::new();
        let mut words = Arguments::of(line);
        match line.name.as_str() {
            "wait" => {
                self.now_ms += parse::millis(words.next("duration")?)?;
                writeln!(out, "it is {}", trace::time(self.now_ms))?;
            }
            "version" => self.state.enter(words.next("version")?.parse()?),
            "due" => self.due(&mut out)?,
            "run" => {
                let limit = words.number("limit", 64)?;
                self.run_queue_manager(limit, &mut out)?;
                self.check_shared_estimates();
                if out.is_empty() {
                    writeln!(out, "nothing to decide")?;
                }
            }
            "reports" => {
                self.reports = match words.next("on or off")? {
                    "on" => true,
                    "off" => false,
                    other => return Err(format!("unknown reports mode `{other}`").into()),
                }
            }
            "quiet" => {
                self.show = match words.next("level")? {
                    "all" => Show::All,
                    "people" => Show::People,
                    "decisions" => Show::Decisions,
                    other => return Err(format!("unknown quiet level `{other}`").into()),
                }
            }
            "restart" => self.restart()?,
            "draft" => {
                let tenant = self.state.tenant(TENANT);
                policy::draft(&mut self.drafted, tenant, &mut self.names, &mut words)?;
                words.end()?;
            }
            "show" => self.show(&mut words, &mut out)?,
            _ => self.command(line, &mut out)?,
        }
        Ok(out)
    }
}

/// Returns whether a report row has counters that a trace can show.
fn has_counters(key: &routing::report::RowKey) -> bool {
    !matches!(key.subject, routing::report::Subject::Load { .. })
}
