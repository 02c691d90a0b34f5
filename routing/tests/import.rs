//! Tests of imported conversations and of counting repeat contacts.

use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::{
    Author, Body, COMMAND_SCHEMA, Command, Envelope, Import, ImportSummary, ImportedConversation, ImportedEntry,
    OpenImport, Principal,
};
use routing::event::Event;
use routing::event::feed::FeedItem;
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId, TenantId};
use routing::invariants;
use routing::limits::FCR_WINDOW_MS;
use routing::platform::keys::CustomerNumber;
use routing::platform::repeats::{self, Mark, MarkId, Resolution};
use routing::rejection::Rejection;
use routing::report::{Metrics, Subject, quarter_hour_of};
use routing::settings::{AgentSettings, Capacity, Classification, QueueSettings};
use routing::state::{State, Tenant};

const TENANT: TenantId = TenantId(1);
const QUEUE: QueueId = QueueId(1);
const NOW_MS: Millis = 100 * FCR_WINDOW_MS;

struct Shard(State);

impl Shard {
    fn new() -> Self {
        let mut shard = Self(State::new());
        let settings = QueueSettings::named("support");
        for command in [
            Command::PutTenant { name: "shop".into() },
            Command::InitializeKeys { seed: [7; 16] },
            Command::PutQueue { queue: QUEUE, settings },
        ] {
            shard.apply(command).unwrap();
        }
        shard
    }

    fn apply(&mut self, command: Command) -> Result<Vec<Event>, Rejection> {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        let (index, mut events) = (self.0.index() + 1, Vec::new());
        self.0.apply(index, NOW_MS, &envelope, &mut events)?;
        Ok(events.into_iter().map(|event| event.event).collect())
    }

    fn tenant(&self) -> &Tenant {
        self.0.tenant(TENANT).unwrap()
    }
}

fn admin() -> Principal {
    Principal::Admin("root".to_owned())
}

fn chat() -> Channel {
    Channel("chat".to_owned())
}

fn import(expected: u64, started_at_ms: Millis) -> Command {
    let body = Body {
        media_type: "text/plain".to_owned(),
        text: "hello".to_owned(),
    };
    let author = Author::Customer;
    let conversation = ImportedConversation {
        id: ConversationId(u128::from(started_at_ms) << 80),
        last_seq: 0,
        last_seq_for_customer: 0,
        entries: vec![(started_at_ms, ImportedEntry::Message { author, body })],
        summary: Some(ImportSummary {
            customer: CustomerId("ann".to_owned()),
            channel: chat(),
            queue: Some(QUEUE),
            agent: Some(AgentId(1)),
            priority: 5,
            assigned_at_ms: Some(started_at_ms + 1_000),
            first_reply_at_ms: Some(started_at_ms + 2_000),
            closed_at_ms: started_at_ms + 9_000,
            resolved: true,
            disposition: None,
            tags: ["vip".to_owned()].into(),
            attributes: BTreeMap::new(),
            rating: Some((5, None)),
            contact: Vec::new(),
            reach: None,
            open: None,
        }),
    };
    Command::Import(Box::new(Import {
        expected,
        by: admin(),
        conversations: vec![conversation],
        contacts: Vec::new(),
    }))
}

fn marks(events: &[Event]) -> Vec<(Millis, Mark)> {
    let marks = events.iter().filter_map(|event| match event {
        Event::Marked { at_ms, mark, .. } => Some((*at_ms, mark.clone())),
        _ => None,
    });
    marks.collect()
}

/// Sums the report rows of queues in `events` by interval.
fn queue_rows(events: &[Event]) -> BTreeMap<Millis, Metrics> {
    let mut rows: BTreeMap<Millis, Metrics> = BTreeMap::new();
    for event in events {
        if let Event::ReportClosed { key, metrics } = event
            && matches!(key.subject, Subject::Queue { .. } | Subject::Visits { .. })
        {
            rows.entry(key.quarter_ms).or_default().add(metrics);
        }
    }
    rows
}

fn resolution() -> Resolution {
    Resolution {
        queue: Some(QUEUE),
        channel: Arc::new(chat()),
        agent: Some(AgentId(1)),
    }
}

#[test]
fn import_counts_in_its_original_interval_and_can_be_restored() {
    let (mut shard, started_at_ms) = (Shard::new(), FCR_WINDOW_MS);
    let events = shard.apply(import(0, started_at_ms)).unwrap();
    assert_eq!(shard.tenant().conversations(None).count(), 0);
    let rows = queue_rows(&events);
    let row = &rows[&quarter_hour_of(started_at_ms)];
    assert_eq!(
        (rows.len(), row.visits.arrived, row.visits.answered_wait_ms),
        (1, 1, 1_000)
    );
    assert_eq!((row.work.first_reply_ms, row.work.talk_ms), (2_000, 8_000));
    assert_eq!((row.work.resolution_ms, row.work.rating_sum), (9_000, 5));
    let resolved = (started_at_ms + 9_000, Mark::Resolved(resolution()));
    assert_eq!(marks(&events), [(started_at_ms, Mark::Contacted), resolved]);

    let closed = events.into_iter().find_map(|event| match event {
        Event::Imported { closed, .. } => closed,
        _ => None,
    });
    let closed = *closed.unwrap();
    let view = closed.view.clone();
    assert_eq!((view.last_seq, view.last_seq_for_customer), (3, 2));
    shard.apply(closed.into_restore(NOW_MS)).unwrap();
    invariants::check(&shard.0).unwrap();
    assert_eq!(shard.tenant().conversation(view.conversation), Some(view));
}

#[test]
fn import_is_rejected_after_another_batch_or_an_erasure() {
    let mut shard = Shard::new();
    shard.apply(import(0, 1_000)).unwrap();
    let stale = Rejection::StaleVersion {
        expected: 0,
        current: 1,
    };
    assert_eq!(shard.apply(import(0, 1_000)), Err(stale));
    let erase = Command::Erase {
        conversations: vec![ConversationId(1_000 << 80)],
        customers: Vec::new(),
        by: admin(),
    };
    shard.apply(erase).unwrap();
    assert!(matches!(shard.apply(import(1, 1_000)), Err(Rejection::Invalid { .. })));
    assert!(matches!(shard.apply(import(1, NOW_MS)), Err(Rejection::Invalid { .. })));
    shard.apply(import(1, 2_000)).unwrap();
}

#[test]
fn starting_resolving_and_reopening_emit_marks() {
    let (mut shard, conversation) = (Shard::new(), ConversationId(1));
    let start = Command::StartConversation {
        conversation,
        channel: chat(),
        customer: CustomerId("ann".to_owned()),
        attributes: BTreeMap::new(),
        tags: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    };
    let by = Author::Supervisor(admin());
    let close = Command::Close {
        conversation,
        by: by.clone(),
        disposition: None,
        resolved: Some(true),
    };
    let resolved = Mark::Resolved(Resolution {
        agent: None,
        ..resolution()
    });
    let reopen = Command::Reopen { conversation, by };
    for (command, mark) in [(start, Mark::Contacted), (close, resolved), (reopen, Mark::Contacted)] {
        assert_eq!(marks(&shard.apply(command).unwrap()), [(NOW_MS, mark)]);
    }
}

#[test]
fn repeats_of_a_quarter_million_customers_are_counted_once() {
    const CUSTOMERS: u64 = 250_000;
    let (mut found, resolved) = (Vec::new(), Mark::Resolved(resolution()));
    for number in 0..CUSTOMERS {
        let id = |at_ms| MarkId {
            at_ms,
            index: number + 1,
            place: 0,
            customer: CustomerNumber(number.into()),
        };
        // One customer in 25 returns at the last moment, and the others just too late.
        let returned_ms = number + FCR_WINDOW_MS + u64::from(number % 25 > 0);
        let history = [
            (id(number), resolved.clone()),
            (id(returned_ms), Mark::Contacted),
            (id(returned_ms + 1), Mark::Contacted),
        ];
        found.extend(repeats::find(&history, FCR_WINDOW_MS));
    }
    let mut shard = Shard::new();
    let (progress, last) = (shard.tenant().repeat_progress(), shard.tenant().feed().1);
    let mut repeated = 0;
    for batch in progress.advance(last, &found) {
        let events = shard.apply(Command::CountRepeats(batch.clone())).unwrap();
        repeated += queue_rows(&events)[&0].work.repeated;
        let again = shard.apply(Command::CountRepeats(batch));
        assert!(matches!(again, Err(Rejection::StaleVersion { .. })));
    }
    assert_eq!(repeated, CUSTOMERS / 25);
    assert_eq!(shard.tenant().repeat_progress().checked, last);
}

#[test]
fn open_conversation_enters_the_state_silently_and_counts_at_its_original_time() {
    let mut shard = Shard::new();
    let settings = AgentSettings {
        name: "aiko".to_owned(),
        capacity: Capacity::every_channel(1),
        ..AgentSettings::default()
    };
    shard
        .apply(Command::PutAgent {
            agent: AgentId(1),
            settings,
        })
        .unwrap();
    let cases = [(None, false), (Some(AgentId(1)), false), (Some(AgentId(1)), true)].into_iter();
    let cases = cases.flat_map(|case| [(case, "email", true), (case, "email", false), (case, "web_chat", true)]);
    for (number, ((agent, pending), channel, is_answered)) in (0..).zip(cases) {
        let started_at_ms = FCR_WINDOW_MS + number;
        let Command::Import(mut batch) = import(number, started_at_ms) else {
            unreachable!()
        };
        let conversation = batch.conversations[0].id;
        let summary = batch.conversations[0].summary.as_mut().unwrap();
        (summary.agent, summary.rating, summary.channel) = (agent, None, Channel(channel.to_owned()));
        summary.first_reply_at_ms.take_if(|_| !is_answered);
        summary.open = Some(OpenImport {
            pending,
            awaiting_reply: !pending,
            ..OpenImport::default()
        });
        let events = shard.apply(Command::Import(batch)).unwrap();

        invariants::check(&shard.0).unwrap();
        let feed: Vec<_> = events.iter().filter_map(FeedItem::of).collect();
        assert_eq!(feed, [FeedItem::Imported { conversation }]);
        let view = shard.tenant().conversation(conversation).unwrap();
        let status = if pending {
            ConversationStatus::Pending
        } else {
            ConversationStatus::Open
        };
        assert_eq!((view.status, view.assignee), (status, agent));
        let visits = events.iter().find_map(|event| match event {
            Event::ReportClosed { key, metrics } if matches!(key.subject, Subject::Visits { .. }) => {
                Some((key.quarter_ms, metrics.visits.arrived, metrics.visits.answered))
            }
            _ => None,
        });
        assert_eq!(
            visits,
            Some((quarter_hour_of(started_at_ms), 1, u64::from(is_answered)))
        );
    }
}
