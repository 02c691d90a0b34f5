//! Checks each cell of the table in `docs/concepts/responses.md` against [`Effect::of`] and against every consumer.

use std::collections::{BTreeMap, BTreeSet};

use engine::measures::ReportMetric as Metric;
use routing::command::{Author, Command, Principal, Timer};
use routing::conversation::turn::{BotActions, Turn};
use routing::ids::{Channel as ChannelName, ConversationId, Epoch};
use routing::platform::automation::{
    AutomationCommand, Cause, ElapsedSince, Operation, Plan, ProactiveStart, RuleRun, Step as RuleStep,
};
use routing::queue_manager::QueueManager;
use routing::response::{Action as Column, Effect, Party};
use routing::settings::{Classification, NoReply, Order, Policy, SlaPolicy};
use serde_json::{Value, json};
use testing::{API_KEY, OWN_TENANT, TestNode};

use crate::ledger::{Action, Channel, Content, MINUTE_MS, Queue, RULE_AFTER_MS, Rule, START_MS, Sender, Staff, Step};
use crate::measurements::{By, cell};
use crate::node::{Node, address, agent_id, body, customer, queue_id, routing_policy};
use crate::{FAILPOINTS, block_on};

const DOCUMENT: &str = include_str!("../../../../../docs/concepts/responses.md");
const COLUMNS: [(&str, Column); 5] = [
    ("Text", Column::Text),
    ("File", Column::File),
    ("Note", Column::Note),
    ("Outbound start", Column::OutboundStart),
    ("Call", Column::Call),
];
const ROWS: [(&str, Row); 8] = [
    ("Customer", Row::Customer),
    ("Agent", Row::Agent),
    ("Supervisor", Row::Supervisor),
    ("Bot", Row::Bot),
    ("AI agent", Row::AiAgent),
    ("Rule", Row::Rule),
    ("API key", Row::ApiKey),
    ("Import", Row::Import),
];

/// The conversation under test.
const SUBJECT: usize = 0;
/// A later conversation in the same queue, which is owed a response.
const RIVAL: usize = 1;
/// A conversation in another queue, whose start is the cause of a rule's run.
const CAUSE: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Row {
    Customer,
    Agent,
    Supervisor,
    Bot,
    AiAgent,
    Rule,
    ApiKey,
    Import,
}

impl Row {
    fn is_bot(self) -> bool {
        matches!(self, Self::Bot | Self::AiAgent)
    }

    fn party(self) -> Party {
        let (agent, epoch) = (agent_id(Staff::Aiko), Epoch(1));
        let author = match self {
            Self::Customer => Author::Customer,
            Self::Agent | Self::Bot | Self::AiAgent => Author::Agent { agent, epoch },
            Self::Supervisor => Author::Supervisor(Principal::Agent(agent)),
            Self::Rule => Author::System,
            Self::ApiKey | Self::Import => Author::Supervisor(Principal::Admin("ops".to_owned())),
        };
        Party::of(&author, |_| self.is_bot())
    }

    fn sender(self) -> Sender {
        match self {
            Self::Customer => Sender::Customer,
            Self::Agent => Sender::Staff(Staff::Aiko),
            Self::Supervisor => Sender::Staff(Staff::Sue),
            Self::Bot | Self::AiAgent => Sender::Staff(Staff::Robo),
            Self::Rule | Self::ApiKey | Self::Import => Sender::ApiKey,
        }
    }
}

/// Returns the text of each cell of the document's first table.
fn printed_cells() -> Vec<(Row, Column, &'static str)> {
    let lines = DOCUMENT
        .lines()
        .skip_while(|line| !line.starts_with('|'))
        .take_while(|line| line.starts_with('|'));
    let table: Vec<Vec<&str>> = lines
        .map(|line| line.trim_matches('|').split('|').map(str::trim).collect())
        .collect();
    assert_eq!(table[0][1..], COLUMNS.map(|(name, _)| name));
    assert_eq!(
        Vec::from_iter(table[2..].iter().map(|cells| cells[0])),
        ROWS.map(|(name, _)| name)
    );
    let mut cells = Vec::new();
    for ((_, row), texts) in ROWS.into_iter().zip(&table[2..]) {
        for (index, (_, column)) in COLUMNS.into_iter().enumerate() {
            cells.push((row, column, texts[index + 1]));
        }
    }
    cells
}

/// Returns the cells that can occur and that name an effect.
fn printed_effects() -> Vec<(Row, Column, Effect)> {
    let effects = printed_cells().into_iter().filter_map(|(row, column, text)| {
        let effect = match text {
            "Asks" => Effect::Asks,
            "Responds" => Effect::Responds,
            "Bot replies" => Effect::BotReplies,
            "Nothing" => Effect::None,
            "n/a" => return None,
            "As its author" if row == Row::Import => return None,
            other => panic!("`{other}` is not an effect"),
        };
        Some((row, column, effect))
    });
    effects.collect()
}

#[test]
fn the_document_shows_the_table() {
    for (row, column, effect) in printed_effects() {
        assert_eq!(Effect::of(row.party(), column), effect, "{row:?} {column:?}");
    }
}

/// What the consumers show after an action.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    /// The rules for messages and replies that the action triggered.
    triggered: Vec<Rule>,
    has_no_reply_timer: bool,
    /// Whether `nearest_sla_breach` serves the conversation before the rival.
    is_first_in_queue: bool,
    /// Whether the rule that counts from `customer_message` runs.
    is_unanswered_for_rules: bool,
    breaches_sla: bool,
    is_answered_in_report: bool,
    has_first_response_time: bool,
    /// Whether a person's reply to one more message is a next response, and not the first.
    has_next_response_time: bool,
}

/// `was_owed` tells whether a response was owed before the action.
fn expected(row: Row, column: Column, effect: Effect, was_owed: bool) -> Seen {
    let (is_call, is_outbound) = (column == Column::Call, column == Column::OutboundStart);
    let is_due = effect == Effect::Asks || (was_owed && effect == Effect::None);
    // Each scenario with a bot ends with its handoff.
    let is_owed = is_due || row.is_bot();
    let has_response = effect == Effect::Responds || !(was_owed || is_outbound);
    Seen {
        triggered: match effect {
            _ if is_call => Vec::new(),
            Effect::Asks => vec![Rule::Received],
            Effect::Responds | Effect::BotReplies => vec![Rule::Replied],
            Effect::None => Vec::new(),
        },
        has_no_reply_timer: is_due && !is_call,
        is_first_in_queue: is_owed,
        is_unanswered_for_rules: is_owed,
        breaches_sla: is_owed,
        is_answered_in_report: has_response && !is_outbound,
        has_first_response_time: has_response && !is_outbound && !is_call,
        has_next_response_time: has_response,
    }
}

/// Returns a policy with only response targets, in which the sales queue has `no_reply` and serves the nearest breach first.
fn policy() -> Policy {
    let mut policy = routing_policy();
    let sla = json!({"name": "Standard", "first_response_ms": RULE_AFTER_MS, "next_response_ms": RULE_AFTER_MS});
    policy.slas = vec![serde_json::from_value::<SlaPolicy>(sla).unwrap()];
    let sales = policy.queues.get_mut(&queue_id(Queue::Sales)).unwrap();
    sales.order = Order::NearestSlaBreach;
    sales.no_reply = Some(NoReply {
        after_ms: 5 * MINUTE_MS,
        exclude_ms: 0,
    });
    policy
}

async fn after(node: &mut Node, pause_ms: u64, conversation: usize, action: Action) {
    let at_ms = node.now_ms() + pause_ms;
    node.step(Step {
        at_ms,
        conversation,
        action,
    })
    .await
    .unwrap();
}

async fn then(node: &mut Node, conversation: usize, action: Action) {
    after(node, 1_000, conversation, action).await;
}

fn chat(queue: Queue) -> Action {
    Action::Start {
        channel: Channel::Chat,
        queue,
        has_message: true,
    }
}

/// Proposes a run with one operation, as the runner would for a rule with that action.
async fn run_as_rule(node: &mut Node, column: Column) -> Result<(), String> {
    let conversation = node.id(SUBJECT);
    let (action, operation) = match column {
        Column::Text => ("reply", Operation::Reply(body())),
        Column::Note => ("add_note", Operation::Note(body())),
        Column::OutboundStart => {
            let start = ProactiveStart {
                conversation,
                customer: customer(SUBJECT),
                channel: ChannelName("email".to_owned()),
                to: address(SUBJECT),
                queue: queue_id(Queue::Sales),
                attributes: BTreeMap::new(),
                body: body(),
                open: true,
            };
            ("start_conversation", Operation::Start(Box::new(start)))
        }
        Column::File | Column::Call => return Err(format!("a rule has no action for {column:?}")),
    };
    let idle = json!({"title": "Manual", "trigger": {"type": "queue_changed"}, "actions": [{"type": "add_note", "text": "Moved"}]});
    node.rig.resource("automation_rule", "manual", idle).await.ok();
    node.perform(CAUSE, chat(Queue::Support)).await?;
    let (version, event) = node.read(|tenant| {
        let mut rules = tenant.resources("automation_rule", "");
        (rules.find(|(id, _)| id.name == "manual").unwrap().1, tenant.feed().1)
    });
    let run = RuleRun {
        plan: Plan {
            name: "manual".to_owned(),
            title: "Manual".to_owned(),
            steps: vec![RuleStep {
                action: action.to_owned(),
                operation,
            }],
        },
        version,
        cause: Cause::Event(event),
        customer: customer(SUBJECT),
        conversation: (column != Column::OutboundStart).then_some(conversation),
        runs_max: None,
    };
    node.submit(None, Command::Automation(Box::new(AutomationCommand::RunRule(run))))
        .await?;
    let stats = node.read(|tenant| tenant.automation_rules()["manual"].clone());
    assert_eq!((stats.runs, stats.failures), (1, 0), "{stats:?}");
    Ok(())
}

/// Performs the action of a cell.
async fn act(node: &mut Node, row: Row, column: Column) -> Result<(), String> {
    let (conversation, sender) = (node.id(SUBJECT), row.sender());
    let action = match (row, column) {
        (Row::Rule, _) => return run_as_rule(node, column).await,
        // An AI agent writes in turns.
        (Row::AiAgent, Column::Text | Column::Note) => {
            let actions = BotActions {
                messages: Vec::from_iter((column == Column::Text).then(body)),
                note: (column == Column::Note).then(body),
                ..BotActions::default()
            };
            let turn = Turn {
                conversation,
                after: None,
                attributes: BTreeMap::new(),
                tags: BTreeSet::new(),
                priority: None,
                owner: Some((agent_id(Staff::Robo), node.view(SUBJECT).unwrap().epoch, actions)),
            };
            return node.submit(None, Command::ApplyTurn(Box::new(turn))).await;
        }
        (_, Column::Text) => Action::Post(sender, Content::Text),
        (_, Column::File) => Action::Post(sender, Content::File),
        (_, Column::Note) => Action::Post(sender, Content::Note),
        (_, Column::OutboundStart) => Action::StartOutbound(sender, Queue::Sales),
        (_, Column::Call) => {
            let call = Command::StartConversation {
                conversation,
                channel: ChannelName("voice".to_owned()),
                customer: customer(SUBJECT),
                attributes: BTreeMap::new(),
                tags: BTreeSet::new(),
                classification: Classification {
                    queues: vec![queue_id(Queue::Sales)],
                    ..Classification::default()
                },
                message: None,
                schedule: None,
                callback: None,
            };
            node.submit(None, call).await?;
            match sender {
                Sender::Staff(staff) => Action::Assign(staff),
                Sender::Customer | Sender::ApiKey => Action::Idle,
            }
        }
    };
    node.perform(SUBJECT, action).await
}

/// Returns which of `metrics` the report has a value for in the sales queue.
async fn reported<const N: usize>(node: &Node, metrics: [Metric; N]) -> [bool; N] {
    let measurements = node.reports().await.unwrap();
    metrics.map(|metric| measurements.contains_key(&cell(By::Queue, "Sales", metric)))
}

async fn observe(row: Row, column: Column, was_owed: bool) -> Seen {
    let node = &mut Node::new(policy()).await;
    if matches!(column, Column::Text | Column::File | Column::Note) {
        then(node, SUBJECT, chat(Queue::Sales)).await;
        let assignee = if row.is_bot() { Staff::Robo } else { Staff::Aiko };
        then(node, SUBJECT, Action::Assign(assignee)).await;
        if !was_owed {
            then(node, SUBJECT, Action::Post(Sender::Staff(Staff::Sue), Content::Text)).await;
        }
    }
    let acted_ms = node.now_ms() + 1_000;
    node.pass_time(acted_ms).await.unwrap();
    act(node, row, column).await.unwrap();
    node.run_rules().await.unwrap();
    let id = node.id(SUBJECT);
    let timers = node.read(|tenant| tenant.views().timers);
    let has_no_reply_timer = timers.iter().any(|due| matches!(due.timer, Timer::NoReply { .. }));

    if node.view(SUBJECT).unwrap().assignee.is_some() {
        then(node, SUBJECT, Action::Transfer(Queue::Sales)).await;
    }
    then(node, RIVAL, chat(Queue::Sales)).await;
    let position = QueueManager::new(node.read(|tenant| tenant.views())).position(id);
    then(node, RIVAL, Action::Resolve).await;

    after(node, RULE_AFTER_MS, SUBJECT, Action::Idle).await;
    let mut runs = node.runs().await.unwrap();
    runs.retain(|(_, number, _)| *number == SUBJECT);
    let triggered = runs
        .iter()
        .filter(|(at_ms, _, rule)| *at_ms == acted_ms && matches!(rule, Rule::Received | Rule::Replied));
    let metrics = [
        Metric::SlaBreached,
        Metric::Answered,
        Metric::FirstResponseTime,
        Metric::NextResponseTime,
    ];
    let [
        breaches_sla,
        is_answered_in_report,
        has_first_response_time,
        had_next_response,
    ] = reported(node, metrics).await;
    assert!(
        !had_next_response,
        "{row:?} {column:?} gave a next response that was not owed"
    );

    for sender in [Sender::Customer, Sender::Staff(Staff::Sue)] {
        then(node, SUBJECT, Action::Post(sender, Content::Text)).await;
    }
    let [has_next_response_time] = reported(node, [Metric::NextResponseTime]).await;
    Seen {
        triggered: triggered.map(|(.., rule)| *rule).collect(),
        has_no_reply_timer,
        is_first_in_queue: position.expect("the conversation is waiting") == 1,
        is_unanswered_for_rules: runs.iter().any(|(.., rule)| *rule == Rule::Unanswered),
        breaches_sla,
        is_answered_in_report,
        has_first_response_time,
        has_next_response_time,
    }
}

#[test]
fn every_consumer_follows_the_table() {
    let _shared = FAILPOINTS.read();
    let mut failures = Vec::new();
    for (row, column, effect) in printed_effects().into_iter().filter(|(row, ..)| *row != Row::Import) {
        let states: &[bool] = match column {
            Column::Text | Column::File | Column::Note => &[true, false],
            Column::OutboundStart => &[false],
            Column::Call => &[true],
        };
        for &was_owed in states {
            let (seen, expected) = (
                block_on(observe(row, column, was_owed)),
                expected(row, column, effect, was_owed),
            );
            if seen != expected {
                failures.push(format!(
                    "{row:?} {column:?}, owed before: {was_owed}\n  expected {expected:?}\n  got      {seen:?}"
                ));
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// Imports a conversation of the sales queue. Each message is an author, and whether it is a note.
async fn import(node: &Node, messages: &[(&str, bool)], details: &Value) -> ConversationId {
    let at_ms = node.now_ms() - MINUTE_MS;
    let messages = messages
        .iter()
        .map(|(author, is_note)| json!({"author": author, "note": is_note, "at_ms": at_ms, "text": "Hello"}));
    let mut line = json!({
        "external_id": "1", "contact": {"id": "ann"}, "channel": "web_chat", "queue": "Sales", "status": "open",
        "agent": "Aiko", "started_at_ms": at_ms, "messages": Vec::from_iter(messages),
    });
    line.as_object_mut()
        .unwrap()
        .extend(details.as_object().unwrap().clone());
    let path = protocol::import::path(OWN_TENANT);
    let request = TestNode::request("POST", &path, Some(API_KEY), Some(line.to_string()));
    let report = TestNode::send(&node.rig.admin, request).await.ok();
    assert_eq!(report["results"][0]["status"], "imported", "{report}");
    report["results"][0]["conversation"].as_str().unwrap().parse().unwrap()
}

/// An import triggers no rule and has no SLA results. Its files belong to its messages, so they have no case of their own.
#[test]
fn an_import_counts_as_its_author() {
    let _shared = FAILPOINTS.read();
    for (_, column, text) in printed_cells().into_iter().filter(|(row, ..)| *row == Row::Import) {
        assert_eq!(
            text,
            if column == Column::Note {
                "Nothing"
            } else {
                "As its author"
            }
        );
    }
    let [asks, responds, note, automatic] = [
        ("customer", false),
        ("agent", false),
        ("agent", true),
        ("system", false),
    ];
    let now_ms = START_MS + 2 * MINUTE_MS;
    let call = json!({"channel": "voice", "status": "resolved", "assigned_at_ms": now_ms - 1, "closed_at_ms": now_ms});
    // The last two values are whether a response is owed, and whether the report counts an answer. The latter is not defined
    // for an outbound start, which an import cannot tell from a chat that the customer opened without a message.
    for (messages, details, is_owed, is_answered) in [
        (vec![asks], json!({}), true, Some(false)),
        (vec![asks, note], json!({}), true, Some(false)),
        (vec![asks, automatic], json!({}), true, Some(false)),
        (vec![asks, responds], json!({}), false, Some(true)),
        (vec![asks, responds, note], json!({}), false, Some(true)),
        (vec![asks, responds, asks], json!({}), true, Some(true)),
        (vec![responds], json!({}), false, None),
        (vec![], call, false, Some(true)),
    ] {
        block_on(async {
            let node = Node::new(policy()).await;
            node.pass_time(now_ms).await.unwrap();
            let id = import(&node, &messages, &details).await;
            let since_ms = node.read(|tenant| tenant.period_start_ms(id, ElapsedSince::CustomerMessage));
            assert_eq!(since_ms.is_some(), is_owed, "{messages:?}");
            let [has_answer] = reported(&node, [Metric::Answered]).await;
            assert!(
                is_answered.is_none_or(|expected| expected == has_answer),
                "{messages:?}"
            );
        });
    }
}
