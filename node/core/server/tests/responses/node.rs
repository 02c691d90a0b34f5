//! Performs the steps of a ledger on the real state machine and rule runner, and reads the real reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use automation::rules::Runner;
use engine::executor::CommandExecutor;
use engine::index::RatingExclusion;
use engine::measures::{Measure, MeasureConversations, Measurement, ReportMetric as Metric, Selection};
use engine::query::{self, Query};
use engine::reports::{Grouping, Intervals, ReportQuery};
use engine::service::records::Transaction;
use policy::resources::ReportDimension;
use routing::command::{
    Author, Body, Command, IdempotencyKey, PresenceChange, Principal, Timer, TransferTarget, Value,
};
use routing::conversation::channels::{ChannelAddress, OutboundStart};
use routing::conversation::files::{Blob, FileRole, SmallFile};
use routing::event::{ConversationView, EntryKind};
use routing::helpdesk::{Editor, StatusChange, Update};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, FileId, QueueId};
use routing::platform::automation::{AutomationCommand, Cursor};
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind};
use routing::report::Metrics;
use routing::response::RESPONSES_SINCE;
use routing::settings::{
    AgentSettings, BOT, Calendar, CalendarSettings, Capacity, Classification, Membership, OpenHours, Policy,
    QueueSettings, SlaPolicy, WeeklyHours, WhenClosed, WrapUp, roles,
};
use routing::state::Tenant;
use serde_json::json;
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, SUE, TestNode};

use crate::ledger::{
    Action, Content, DAY_MS, HOUR_MS, MINUTE_MS, OPEN_MS, Queue, RULE_AFTER_MS, Rule, Run, SLAS, START_MS, Sender,
    Staff, Step, time,
};
use crate::measurements::{self, By, Cell, Measurements, cell};

const OFFICE: CalendarId = CalendarId(1);
const TAG: &str = "any";
/// The number of days for which the calendar has hours. No ledger is nearly as long.
const DAYS: u64 = 7;

pub(crate) fn agent_id(staff: Staff) -> AgentId {
    match staff {
        Staff::Aiko => AIKO,
        Staff::Bert => BERT,
        Staff::Sue => SUE,
        Staff::Robo => AgentId(20),
    }
}

pub(crate) fn queue_id(queue: Queue) -> QueueId {
    match queue {
        Queue::Support => QUEUE,
        Queue::Sales => QueueId(8),
    }
}

pub(crate) fn customer(number: usize) -> CustomerId {
    CustomerId(format!("customer-{number}"))
}

pub(crate) fn address(number: usize) -> ChannelAddress {
    ChannelAddress {
        account: "pigeon".into(),
        address: format!("customer-{number}@example.com").into(),
    }
}

pub(crate) fn body() -> Body {
    Body {
        media_type: "text/plain".to_owned(),
        text: "Hello".to_owned(),
    }
}

fn principal(sender: Sender, number: usize) -> Principal {
    match sender {
        Sender::Customer => Principal::Customer(customer(number)),
        Sender::Staff(staff) => Principal::Agent(agent_id(staff)),
        Sender::ApiKey => Principal::Admin(format!("{}shop", roles::API_KEY_PREFIX)),
    }
}

fn classification(queue: Queue) -> Classification {
    Classification {
        queues: vec![queue_id(queue)],
        priority: 5,
        ..Classification::default()
    }
}

/// Returns the routing policy that the ledger describes.
pub(crate) fn routing_policy() -> Policy {
    let queues = [Queue::Support, Queue::Sales].map(|queue| {
        let settings = QueueSettings {
            sla_threshold_ms: queue.threshold_ms(),
            calendar: queue.has_hours().then_some(OFFICE),
            when_closed: WhenClosed::Wait,
            reopen_window_ms: DAYS * DAY_MS,
            wrap_up: match queue.wrap_up_ms() {
                0 => WrapUp::None,
                length_ms => WrapUp::Timed {
                    length_ms,
                    extension_max_ms: 0,
                },
            },
            ..QueueSettings::named(&format!("{queue:?}"))
        };
        (queue_id(queue), settings)
    });
    let slas = SLAS.map(|sla| {
        let [first_ms, next_ms, resolution_ms] = sla.targets_ms;
        let condition = json!({"field": "priority", "operator": "at_least", "values": [sla.priority_min.to_string()]});
        let policy = json!({
            "name": sla.name, "conditions": {"all": [condition]}, "calendar": sla.has_hours.then_some(OFFICE),
            "first_response_ms": first_ms, "next_response_ms": next_ms, "resolution_ms": resolution_ms,
        });
        serde_json::from_value::<SlaPolicy>(policy).unwrap()
    });
    let first_day = START_MS / DAY_MS;
    let hours = (first_day..first_day + DAYS).map(|day| OpenHours {
        from_ms: day * DAY_MS + OPEN_MS.start,
        to_ms: day * DAY_MS + OPEN_MS.end,
    });
    let weekly = (1..=7).map(|weekday| WeeklyHours {
        weekday,
        from_minute: (OPEN_MS.start / MINUTE_MS) as u16,
        to_minute: (OPEN_MS.end / MINUTE_MS) as u16,
    });
    let office = Calendar {
        settings: CalendarSettings {
            name: "office".to_owned(),
            time_zone: "UTC".to_owned(),
            weekly: weekly.collect(),
            exceptions: Vec::new(),
        },
        hours: hours.collect(),
        covered_until_ms: (first_day + DAYS) * DAY_MS,
        ..Calendar::default()
    };
    Policy {
        queues: queues.into(),
        fallback: Some(classification(Queue::Support)),
        slas: slas.into(),
        calendars: [(OFFICE, office)].into(),
        ..Policy::default()
    }
}

pub(crate) fn rule_name(rule: Rule) -> String {
    format!("{rule:?}").to_lowercase()
}

fn rule_definition(rule: Rule) -> serde_json::Value {
    let condition =
        |field: &str, operator: &str, value: &str| json!({"field": field, "operator": operator, "values": [value]});
    let on = |kind: &str| (json!({"type": kind}), Vec::new());
    let elapsed = |since: &str, status: &str| {
        let not_with_bot = condition("assignee", "is_not", &agent_id(Staff::Robo).to_string());
        let trigger = json!({"type": "elapsed", "since": since, "after_ms": RULE_AFTER_MS});
        (trigger, vec![condition("status", "is", status), not_with_bot])
    };
    let (trigger, mut conditions) = match rule {
        Rule::Created => on("conversation_created"),
        Rule::Received => on("message_received"),
        Rule::Replied => on("agent_replied"),
        Rule::Rated => on("rated"),
        Rule::Breached => on("sla_breached"),
        Rule::Unanswered => elapsed("customer_message", "open"),
        Rule::Silent => elapsed("agent_reply", "open"),
        Rule::OldAndUrgent => elapsed("created", "open"),
        Rule::ResolvePending => elapsed("status_change", "pending"),
    };
    if rule == Rule::OldAndUrgent {
        conditions.push(condition("priority", "is", "9"));
    }
    let action = match rule {
        Rule::Unanswered => json!({"type": "reply", "text": "We will be with you soon."}),
        Rule::ResolvePending => json!({"type": "set_status", "status": "resolved"}),
        _ => json!({"type": "add_note", "text": "The rule has run."}),
    };
    json!({"title": rule_name(rule), "trigger": trigger, "conditions": {"all": conditions}, "actions": [action]})
}

/// Moves the log's time forward. Later commands keep that time, because the state's clock never goes back.
fn set_clock(rig: &TestNode, at_ms: u64) {
    let (index, now_ms) = {
        let state = rig.node.state.read();
        (state.index(), state.at_ms())
    };
    if at_ms > now_ms {
        rig.node.began_ms.store(at_ms - index - 1, Ordering::Relaxed);
        let advance = AutomationCommand::Advance(Cursor::default());
        rig.run(OWN_TENANT, Command::Automation(Box::new(advance)));
        rig.node.began_ms.store(0, Ordering::Relaxed);
    }
}

/// A node in log version 2. It has no queue manager, so conversations are assigned only by the ledger.
pub(crate) struct Node {
    pub(crate) rig: TestNode,
    runner: Runner,
    ids: BTreeMap<usize, ConversationId>,
    /// Whether closed conversations leave memory, so that later steps have to restore them.
    pub(crate) evicts: bool,
    /// Whether every conversation starts with [`TAG`].
    pub(crate) tags: bool,
}

impl Node {
    pub(crate) async fn new(policy: Policy) -> Self {
        let rig = TestNode::new(vec![
            Arc::new(knowledge::KnowledgeFeature::default()),
            Arc::new(automation::AutomationFeature),
            Arc::new(engagement::EngagementFeature),
            Arc::new(channels::ChannelsFeature::default()),
        ])
        .await;
        rig.node.state.write().enter(RESPONSES_SINCE);
        set_clock(&rig, START_MS);
        let activate = Command::ActivatePolicy {
            policy: Box::new(policy),
            expected: None,
            by: Principal::Admin("ops".to_owned()),
            note: String::new(),
        };
        rig.run(OWN_TENANT, activate);
        for staff in [Staff::Aiko, Staff::Bert, Staff::Sue, Staff::Robo] {
            let mut settings = AgentSettings {
                name: format!("{staff:?}"),
                queues: Membership::plain([Queue::Support, Queue::Sales].map(queue_id)),
                capacity: Capacity::every_channel(100),
                ..AgentSettings::default()
            };
            match staff {
                Staff::Aiko | Staff::Bert => {}
                Staff::Sue => settings.role = roles::SUPERVISOR.to_owned(),
                Staff::Robo => _ = settings.attributes.insert(BOT.to_owned(), Value::Bool(true)),
            }
            let (agent, presence) = (agent_id(staff), PresenceChange::Available);
            rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
            rig.run(OWN_TENANT, Command::SignIn { agent, presence });
        }
        rig.with_pigeons().await;
        for rule in Rule::ALL {
            rig.resource("automation_rule", &rule_name(rule), rule_definition(rule))
                .await
                .ok();
        }
        let runner = Runner::load(rig.state.clone(), rig.node.state.clone(), OWN_TENANT).await;
        Self {
            runner: runner.unwrap(),
            rig,
            ids: BTreeMap::new(),
            evicts: false,
            tags: false,
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.rig.node.state.read().at_ms()
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Tenant) -> T) -> T {
        read(self.rig.node.state.read().tenant(OWN_TENANT).unwrap())
    }

    /// Returns a conversation's ID. Like a real one, it begins with the time at which it is first needed.
    pub(crate) fn id(&mut self, number: usize) -> ConversationId {
        let new = ConversationId((u128::from(self.now_ms()) << 80) | ((number as u128 + 1) << 32));
        *self.ids.entry(number).or_insert(new)
    }

    /// Returns a conversation, or `None` unless it is in memory.
    pub(crate) fn view(&self, number: usize) -> Option<ConversationView> {
        let id = *self.ids.get(&number)?;
        self.read(|tenant| tenant.conversation(id))
    }

    pub(crate) async fn submit(&self, key: Option<IdempotencyKey>, command: Command) -> Result<(), String> {
        match self.rig.node.command(OWN_TENANT, key, command.clone()).await {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the node rejected {command:?}: {error:?}")),
        }
    }

    async fn query<Q: Query>(&self, query: Q) -> Result<Q::Output, String> {
        let output = self.rig.state.query(OWN_TENANT, query).await;
        output.map_err(|problem| format!("a query failed: {problem:?}"))
    }

    pub(crate) async fn step(&mut self, step: Step) -> Result<(), String> {
        self.pass_time(step.at_ms).await?;
        self.perform(step.conversation, step.action).await?;
        self.run_rules().await
    }

    /// Fires each timer at its deadline, except those that only affect offers and retries.
    pub(crate) async fn pass_time(&self, until_ms: u64) -> Result<(), String> {
        let fires = |timer: Timer| match timer {
            Timer::PreferenceEnd { .. } | Timer::ExclusionEnd { .. } | Timer::ExpireIdempotency => false,
            Timer::Archive { .. } => self.evicts,
            _ => true,
        };
        loop {
            let timers = self.read(|tenant| tenant.views().timers);
            let Some(due) = timers.into_iter().find(|due| due.at_ms <= until_ms && fires(due.timer)) else {
                set_clock(&self.rig, until_ms);
                return Ok(());
            };
            set_clock(&self.rig, due.at_ms);
            self.submit(None, Command::Fire { timer: due.timer }).await?;
        }
    }

    pub(crate) async fn run_rules(&mut self) -> Result<(), String> {
        let now_ms = self.now_ms();
        // The runner learns of new feed items in one step, and reads them in the next.
        for _ in 0..2 {
            let mut is_behind = true;
            while is_behind {
                let result = self.runner.step(Vec::new(), now_ms).await;
                is_behind = result.map_err(|problem| format!("the rules failed: {problem:?}"))?;
            }
        }
        Ok(())
    }

    pub(crate) async fn perform(&mut self, number: usize, action: Action) -> Result<(), String> {
        let (conversation, now_ms) = (self.id(number), self.now_ms());
        let assignment = self.view(number).and_then(|view| Some((view.assignee?, view.epoch)));
        let assignee = || assignment.ok_or("the conversation has no assignee");
        let editor = Editor {
            by: Principal::Agent(SUE),
            supervising: true,
        };
        let update = |update: Update| Command::UpdateConversation {
            conversation,
            editor: editor.clone(),
            update: Box::new(update),
        };
        let set_status = |status: StatusChange| {
            update(Update {
                status: Some(status),
                ..Update::default()
            })
        };
        let close = |by: Author| Command::Close {
            conversation,
            by,
            disposition: None,
            resolved: None,
        };
        let (mut key, tags) = (None, BTreeSet::from_iter(self.tags.then(|| TAG.to_owned())));
        let command = match action {
            Action::Start {
                channel,
                queue,
                has_message,
            } => Command::StartConversation {
                conversation,
                channel: Channel(channel.name().to_owned()),
                customer: customer(number),
                attributes: BTreeMap::new(),
                tags,
                classification: classification(queue),
                message: has_message.then(body),
                schedule: None,
                callback: None,
            },
            Action::StartOutbound(sender, queue) => {
                // The key tells the state who writes.
                key = Some(IdempotencyKey {
                    principal: principal(sender, number),
                    instance: 1,
                    number: number as u64 + 1,
                });
                Command::StartOutbound(Box::new(OutboundStart {
                    to: address(number),
                    conversation,
                    channel: Channel("email".to_owned()),
                    customer: customer(number),
                    attributes: BTreeMap::new(),
                    tags,
                    classification: classification(queue),
                    message: Some(body()),
                    schedule: None,
                    callback: None,
                }))
            }
            Action::Post(sender, Content::Text) => {
                let author = match (principal(sender, number), assignment) {
                    (Principal::Customer(_), _) => Author::Customer,
                    (Principal::Agent(agent), Some((assignee, epoch))) if agent == assignee => {
                        Author::Agent { agent, epoch }
                    }
                    (by, _) => Author::Supervisor(by),
                };
                Command::PostMessage {
                    conversation,
                    author,
                    body: body(),
                }
            }
            Action::Post(sender, Content::File) => Command::StoreFile(Box::new(SmallFile {
                file: FileId(u128::from(now_ms) << 80),
                conversation,
                by: principal(sender, number),
                name: "invoice.txt".to_owned(),
                role: FileRole::Message,
                media_type: "text/plain".to_owned(),
                sha256: [0; 32],
                content: Blob(Arc::from(b"Paid".as_slice())),
            })),
            Action::Post(sender, Content::Note) => Command::PostNote {
                conversation,
                by: principal(sender, number),
                body: body(),
            },
            Action::Assign(staff) => Command::AssignManually {
                conversation,
                agent: agent_id(staff),
                by: Principal::Agent(SUE),
            },
            Action::Transfer(queue) => {
                let (by, epoch) = assignee()?;
                let target = TransferTarget::Queue(queue_id(queue));
                Command::Transfer {
                    conversation,
                    by,
                    epoch,
                    target,
                    supervising: false,
                }
            }
            Action::RequestHuman => Command::RequestHuman { conversation },
            Action::Move(queue) => update(Update {
                queue: Some(queue_id(queue)),
                ..Update::default()
            }),
            Action::SetPriority(priority) => update(Update {
                priority: Some(priority),
                ..Update::default()
            }),
            Action::SetPending => set_status(StatusChange::Pending),
            Action::Snooze { minutes } => set_status(StatusChange::SnoozedUntil(now_ms + minutes * MINUTE_MS)),
            Action::Wake | Action::Reopen => set_status(StatusChange::Open),
            Action::Resolve => set_status(StatusChange::Resolved),
            Action::Close => {
                let (agent, epoch) = assignee()?;
                close(Author::Agent { agent, epoch })
            }
            Action::Leave => close(Author::Customer),
            Action::MergeInto(target) => Command::MergeConversations {
                conversation: self.id(target),
                source: conversation,
                editor: editor.clone(),
            },
            Action::Rate(rating) => Command::Rate {
                conversation,
                rating,
                comment: None,
            },
            Action::AnswerSurvey(staff, rating) => {
                let kind = FeedbackKind::Survey {
                    survey: Some("follow-up".to_owned()),
                    rating: Some(rating),
                    nps: None,
                    comments: BTreeMap::new(),
                };
                let feedback = Box::new(Feedback {
                    conversation,
                    agent: staff.map(agent_id),
                    kind,
                });
                Command::UpdateContacts {
                    updates: vec![(customer(number), ContactUpdate::Feedback(feedback))],
                    by: principal(Sender::Customer, number),
                }
            }
            Action::SetRatingExcluded(excluded) => {
                let mut transaction = Transaction::with_command(Command::SetRatingExcluded { conversation, excluded });
                let entry = RatingExclusion {
                    excluded,
                    reason: None,
                    agent: None,
                };
                transaction.add_entry(conversation, &entry);
                let prepared = self.rig.state.records(OWN_TENANT).prepare(transaction).await;
                prepared.map_err(|problem| format!("a transaction failed: {problem:?}"))?
            }
            Action::Idle => return Ok(()),
        };
        self.submit(key, command).await
    }

    /// Returns the runs that the transcripts record.
    pub(crate) async fn runs(&self) -> Result<Vec<Run>, String> {
        let mut runs = Vec::new();
        for (&number, &conversation) in &self.ids {
            let mut after = 0;
            loop {
                let page = self
                    .query(query::Entries {
                        conversation,
                        after,
                        limit: 200,
                    })
                    .await?;
                let Some(last) = page.last() else { break };
                after = last.seq;
                for entry in &page {
                    if let EntryKind::Automation(record) = &entry.kind {
                        let rule = Rule::ALL.into_iter().find(|rule| rule_name(*rule) == record.name);
                        runs.extend(rule.map(|rule| (entry.at_ms, number, rule)));
                    }
                }
            }
        }
        Ok(runs)
    }

    /// Returns the measurements of the reports on conversations.
    pub(crate) async fn reports(&self) -> Result<Measurements, String> {
        let until_ms = self.now_ms() + 1;
        let hours_ms: Vec<u64> = (START_MS..until_ms).step_by(HOUR_MS as usize).collect();
        let mut cells = Measurements::new();
        for (by, dimension) in [
            (By::Agent, ReportDimension::Agent),
            (By::Queue, ReportDimension::Queue),
            (By::Channel, ReportDimension::Channel),
            (By::Sla, ReportDimension::Sla),
        ] {
            let metrics = measurements::metrics(by);
            let request = MeasureConversations {
                selection: Selection {
                    from_ms: START_MS,
                    until_ms,
                    ..Selection::default()
                },
                measures: metrics.iter().copied().map(Measure::from).collect(),
                by: Some(dimension),
                starts_ms: hours_ms.clone(),
            };
            let report = self.query(request).await?;
            if report.incomplete {
                return Err("the report is incomplete".to_owned());
            }
            let mut add = |by: By, row: &str, measurements: &[Measurement]| {
                for (metric, one) in metrics
                    .iter()
                    .zip(measurements)
                    .filter(|(_, one)| one.conversations > 0)
                {
                    cells.insert(cell(by, row, *metric), (one.value, one.conversations));
                }
            };
            for (key, measurements) in &report.rows {
                add(by, report.names.get(key).unwrap_or(key), measurements);
            }
            add(By::Total, "", &report.total);
            for (hour_ms, measurements) in hours_ms.iter().zip(&report.series) {
                add(By::Hour, &time(*hour_ms), measurements);
            }
        }
        Ok(cells)
    }

    /// Returns those of the interval KPIs that have a value and that the reports also show.
    pub(crate) async fn kpis(&self) -> Result<BTreeMap<Cell, f64>, String> {
        let mut kpis = BTreeMap::new();
        for by in [By::Total, By::Hour, By::Agent, By::Queue, By::Channel] {
            let request = ReportQuery {
                from_ms: START_MS,
                until_ms: self.now_ms() + 1,
                by: Grouping {
                    interval: by == By::Hour,
                    agent: by == By::Agent,
                    queue: by == By::Queue,
                    channel: by == By::Channel,
                    ..Grouping::default()
                },
                intervals: Intervals::Fixed(4),
                ..ReportQuery::default()
            };
            for line in self.query(query::Report(request)).await? {
                let (hour, channel) = (
                    line.key.interval_ms.map(time),
                    line.key.channel.map(|channel| channel.0),
                );
                let row = hour.or(channel).or(line.name).unwrap_or_default();
                for (metric, value) in shared_kpis(&line.metrics) {
                    kpis.extend(value.map(|value| (cell(by, &row, metric), value)));
                }
            }
        }
        Ok(kpis)
    }

    /// Returns the interval KPIs of the whole tenant, or of [`TAG`].
    pub(crate) async fn total_kpis(&self, of_tag: bool) -> Result<Metrics, String> {
        let request = ReportQuery {
            from_ms: START_MS,
            until_ms: self.now_ms() + 1,
            tag: of_tag.then(|| TAG.to_owned()),
            ..ReportQuery::default()
        };
        let line = self.query(query::Report(request)).await?.pop();
        Ok(line.map(|line| line.metrics).unwrap_or_default())
    }
}

/// Returns the measurements that both engines have, by the formulas in `docs/supervisors/kpis.md`.
pub(crate) fn shared_kpis(metrics: &Metrics) -> [(Metric, Option<f64>); 15] {
    let (visits, work) = (&metrics.visits, &metrics.work);
    let ratio = |sum: u64, count: u64| (count > 0).then(|| sum as f64 / count as f64);
    let count = |count: u64| (count > 0).then_some(count as f64);
    let (waits, resolved) = (
        visits.answered + visits.abandoned,
        work.resolved_by_agent + work.resolved_without_agent,
    );
    [
        (Metric::Answered, count(visits.answered)),
        (Metric::Abandoned, count(visits.abandoned)),
        (
            Metric::ServiceLevel,
            ratio(visits.answered_within, waits - visits.abandoned_within),
        ),
        (Metric::AverageWait, ratio(visits.answered_wait_ms, visits.answered)),
        (Metric::LongestWait, (waits > 0).then_some(metrics.wait_max_ms as f64)),
        (Metric::FirstResponseTime, ratio(work.first_reply_ms, work.replied)),
        (
            Metric::HandleTime,
            ratio(work.talk_ms + work.hold_ms + work.wrap_ms, work.handled),
        ),
        (Metric::TalkTime, ratio(work.talk_ms, work.handled)),
        (Metric::HoldTime, ratio(work.hold_ms, work.handled)),
        (Metric::WrapUpTime, ratio(work.wrap_ms, work.handled)),
        (Metric::Resolved, count(resolved)),
        (Metric::ResolutionTime, ratio(work.resolution_ms, resolved)),
        (Metric::ResolutionRate, ratio(work.resolved_by_agent, work.closed)),
        (Metric::Ratings, count(work.ratings)),
        (Metric::Csat, ratio(work.satisfied, work.ratings)),
    ]
}
