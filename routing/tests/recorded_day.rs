//! Simulates varied days in a contact center and compares the reports with KPIs recomputed from the transcripts alone
//! (`oracle/recount.rs`).

#[path = "oracle/recount.rs"]
mod recount;

use std::collections::{BTreeMap, BTreeSet};

use self::recount::{Rules, Totals, Transcript, recount};
use routing::command::{
    Author, Body, COMMAND_SCHEMA, Command, Envelope, Explanation, Override, PresenceChange, Principal, Role, Schedule,
    ScheduleUntil, TransferTarget,
};
use routing::event::{ConversationView, EntryKind, Event, OfferOutcome, Phase};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, Millis, QueueId, TenantId};
use routing::report::{Metrics, RowKey, Subject};
use routing::settings::{
    AgentSettings, Calendar, CalendarSettings, ChannelCapacity, Classification, EscalateAction, EscalateWhen,
    Escalation, Membership, NoReply, OpenHours, QueueSettings, WhenClosed, WrapUp,
};
use routing::state::{State, Tenant};

const TENANT: TenantId = TenantId(1);
const HOUR_MS: u64 = 3_600_000;
const SUPPORT: QueueId = QueueId(1);
const BILLING: QueueId = QueueId(2);
const MAIL: QueueId = QueueId(3);
const QUEUES: [QueueId; 3] = [SUPPORT, BILLING, MAIL];
const AGENTS: u64 = 8;
const TARGET_MS: u64 = 40_000;
/// The time at which the support queue opens (09:00).
const OPENS_MS: Millis = 9 * HOUR_MS;

/// The number of simulated days, each with its own seed.
const DAYS: u64 = 8;
/// The actions and outcomes that the simulated days must cover. Each must occur more than once in total.
const EVERYTHING: [&str; 28] = [
    "accepted",
    "arrived",
    "customer message",
    "invited",
    "closed",
    "closed by the customer",
    "declined",
    "ended abandoned",
    "ended answered",
    "ended canceled",
    "ended silent",
    "ended short abandoned",
    "expired",
    "assigned manually",
    "cold transfer",
    "warm transfer",
    "left",
    "moved",
    "offered",
    "paused",
    "pulled",
    "snoozed",
    "rated",
    "reopened",
    "agent message",
    "participant message",
    "signed out",
    "callback requested",
];

struct Day {
    state: State,
    index: u64,
    now_ms: Millis,
    /// The state of the seeded random number generator.
    chance: u64,
    transcripts: BTreeMap<ConversationId, Transcript>,
    /// The report rows that the state has emitted and no longer stores.
    rows: BTreeMap<RowKey, Metrics>,
    /// The number of times that each action or outcome occurred.
    seen: BTreeMap<&'static str, u32>,
}

impl Day {
    fn begin(chance: u64) -> Self {
        let mut day = Self {
            state: State::new(),
            index: 0,
            now_ms: 8 * HOUR_MS,
            chance,
            transcripts: BTreeMap::new(),
            rows: BTreeMap::new(),
            seen: BTreeMap::new(),
        };
        let name = "acme".to_owned();
        day.must(Command::PutTenant { name });
        let calendar = CalendarId(1);
        let hours = OpenHours {
            from_ms: OPENS_MS,
            to_ms: 24 * HOUR_MS,
        };
        let settings = CalendarSettings {
            name: "office".to_owned(),
            time_zone: "UTC".to_owned(),
            ..CalendarSettings::default()
        };
        let given = Calendar {
            zones_release: String::new(),
            settings,
            hours: vec![hours],
            covered_until_ms: 24 * HOUR_MS,
        };
        day.must(Command::PutCalendar { calendar, given });
        for (queue, name) in QUEUES.into_iter().zip(["support", "billing", "mail"]) {
            let mut settings = QueueSettings::named(name);
            settings.sla_threshold_ms = TARGET_MS;
            settings.short_abandon_ms = 5_000;
            settings.abandon_hold_ms = 0;
            settings.offer_timeout_ms = 60_000;
            settings.reoffer_delay_ms = 10_000;
            settings.reopen_window_ms = HOUR_MS;
            settings.auto_accept = queue == MAIL;
            settings.silent_abandon_ms = if queue == BILLING { 100_000 } else { 0 };
            settings.idle_pause_ms = if queue == MAIL { 300_000 } else { 0 };
            if queue == SUPPORT {
                (settings.calendar, settings.when_closed) = (Some(calendar), WhenClosed::Wait);
                settings.wrap_up = WrapUp::Timed {
                    length_ms: 15_000,
                    extension_max_ms: 0,
                };
                settings.no_reply = Some(NoReply {
                    after_ms: 90_000,
                    exclude_ms: 0,
                });
            }
            day.must(Command::PutQueue { queue, settings });
        }
        let mut support = day.tenant().queue(SUPPORT).expect("a queue").settings.as_ref().clone();
        support.escalations = vec![Escalation {
            when: EscalateWhen::WaitedMs(400_000),
            action: EscalateAction::MoveQueue(BILLING),
        }];
        day.must(Command::PutQueue {
            queue: SUPPORT,
            settings: support,
        });
        for n in 1..=AGENTS {
            let mut settings = AgentSettings {
                name: format!("agent {n}"),
                can_self_assign: n.is_multiple_of(2),
                role: if n == AGENTS { "supervisor" } else { "agent" }.to_owned(),
                ..AgentSettings::default()
            };
            let queues = QUEUES.into_iter().filter(|queue| (u128::from(n) + queue.0) % 3 != 0);
            settings.queues = queues.map(|queue| (queue, Membership::default())).collect();
            settings.capacity.total = 4;
            for channel in ["chat", "voice"] {
                let one = ChannelCapacity {
                    concurrent_max: 4,
                    cost: 1,
                    exclusive: false,
                    interruptible: false,
                };
                settings.capacity.channels.insert(Channel(channel.to_owned()), one);
            }
            let (agent, presence) = (AgentId(n.into()), PresenceChange::Available);
            day.must(Command::PutAgent { agent, settings });
            day.must(Command::SignIn { agent, presence });
        }
        day
    }

    fn tenant(&self) -> &Tenant {
        self.state.tenant(TENANT).expect("the tenant exists")
    }

    fn must(&mut self, command: Command) {
        assert!(self.does(command.clone()), "{command:?}");
    }

    /// Applies a command and returns whether it succeeded.
    fn does(&mut self, command: Command) -> bool {
        self.index += 1;
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        let mut events = Vec::new();
        let result = self.state.apply(self.index, self.now_ms, &envelope, &mut events);
        for emitted in events {
            match emitted.event {
                Event::Started {
                    conversation,
                    channel,
                    queue,
                    ..
                } => {
                    let transcript = Transcript {
                        entered: queue.expect("every conversation starts in a queue"),
                        channel: channel.0,
                        started_at_ms: self.now_ms,
                        entries: Vec::new(),
                    };
                    self.transcripts.insert(conversation, transcript);
                }
                Event::Entry(entry) => {
                    if let EntryKind::Closed { outcome } = &entry.kind {
                        *self.seen.entry(name_of(*outcome)).or_default() += 1;
                    }
                    let of = self.transcripts.get_mut(&entry.conversation);
                    of.expect("the conversation has started").entries.push(entry);
                }
                Event::OfferEnded {
                    outcome: OfferOutcome::Expired,
                    ..
                } => *self.seen.entry("expired").or_default() += 1,
                Event::ReportClosed { key, metrics } => self.rows.entry(key).or_default().add(&metrics),
                _ => {}
            }
        }
        result.is_ok()
    }

    /// Advances the clock by `ms`, firing each timer exactly when it is due.
    fn pass(&mut self, ms: u64) {
        let until_ms = self.now_ms + ms;
        let mut refused = BTreeSet::new();
        loop {
            let dues = self.tenant().views().timers;
            let dues = dues.into_iter().filter(|due| due.at_ms <= until_ms);
            let next = dues
                .filter(|due| !refused.contains(&format!("{due:?}")))
                .min_by_key(|due| due.at_ms);
            let Some(due) = next else { break };
            self.now_ms = self.now_ms.max(due.at_ms);
            let timer = due.timer;
            if !self.does(Command::Fire { timer }) {
                refused.insert(format!("{due:?}"));
            }
        }
        self.now_ms = until_ms;
    }

    fn below(&mut self, n: u64) -> u64 {
        self.chance = self
            .chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.chance >> 33) % n
    }

    fn anybody(&mut self) -> AgentId {
        AgentId((self.below(AGENTS) + 1).into())
    }

    fn one_of(&mut self, phases: &[Phase]) -> Option<ConversationView> {
        let there = |view: &ConversationView| phases.contains(&view.phase);
        let all: Vec<_> = self.tenant().conversations(None).filter(there).collect();
        let at = self.below(all.len().max(1) as u64) as usize;
        all.into_iter().nth(at)
    }

    fn say(&mut self, conversation: ConversationId, author: Author) -> bool {
        let body = Body {
            media_type: "text/plain".to_owned(),
            text: "…".to_owned(),
        };
        self.does(Command::PostMessage {
            conversation,
            author,
            body,
        })
    }

    fn arrive(&mut self) -> bool {
        let conversation = ConversationId(self.index.into());
        let queue = QUEUES[self.below(3) as usize];
        let channel = Channel(if self.below(12) == 0 { "voice" } else { "chat" }.to_owned());
        self.does(Command::StartConversation {
            conversation,
            channel,
            customer: CustomerId(format!("customer {}", self.index % 97)),
            attributes: BTreeMap::new(),
            tags: Default::default(),
            message: None,
            classification: Classification {
                queues: vec![queue],
                priority: 5,
                ..Classification::default()
            },
            schedule: None,
            callback: None,
        })
    }

    /// Attempts a random action and returns its label, or `None` if the action is not possible now.
    fn something(&mut self) -> Option<&'static str> {
        let dice = self.below(100);
        let waiting = [Phase::Waiting];
        let owned = [Phase::Assigned, Phase::Paused];
        let phases: &[Phase] = match dice {
            0..5 => return self.arrive().then_some("arrived"),
            5..38 => &waiting,
            38..50 => &[Phase::Offered],
            50..56 => &[Phase::Waiting, Phase::Offered, Phase::Assigned],
            56..62 => &[Phase::Closed],
            62..66 => &[Phase::Waiting, Phase::Assigned],
            _ => &owned,
        };
        let view = self.one_of(phases)?;
        let (conversation, epoch) = (view.conversation, view.epoch);
        let (agent, other) = (view.agent.unwrap_or(AgentId(1)), self.anybody());
        let author = Author::Agent { agent, epoch };
        let (what, command) = match dice {
            5..34 => {
                let explanation = Explanation::default();
                (
                    "offered",
                    Command::Offer {
                        conversation,
                        agent: other,
                        explanation,
                    },
                )
            }
            34..36 => (
                "pulled",
                Command::Pull {
                    conversation,
                    agent: other,
                    supervising: false,
                },
            ),
            36..38 => {
                let by = Principal::Agent(AgentId(AGENTS.into()));
                (
                    "assigned manually",
                    Command::AssignManually {
                        conversation,
                        agent: other,
                        by,
                    },
                )
            }
            38..48 => (
                "accepted",
                Command::AcceptOffer {
                    conversation,
                    agent,
                    epoch,
                },
            ),
            48..50 => {
                let reason = "busy".to_owned();
                (
                    "declined",
                    Command::DeclineOffer {
                        conversation,
                        agent,
                        epoch,
                        reason,
                    },
                )
            }
            // Only unassigned customers disconnect. Assigned customers close the conversation instead.
            50..53 if view.phase != Phase::Assigned => ("left", Command::CustomerLeft { conversation }),
            50..56 => {
                let (by, disposition, resolved) = (Author::Customer, None, None);
                (
                    "closed by the customer",
                    Command::Close {
                        conversation,
                        by,
                        disposition,
                        resolved,
                    },
                )
            }
            56..59 => (
                "reopened",
                Command::Reopen {
                    conversation,
                    by: Author::Customer,
                },
            ),
            59..62 => {
                let (rating, comment) = (self.below(5) as u8 + 1, None);
                (
                    "rated",
                    Command::Rate {
                        conversation,
                        rating,
                        comment,
                    },
                )
            }
            62..64 => {
                let at_ms = self.now_ms.max(OPENS_MS) + 1_000 * (1 + self.below(600));
                let until = ScheduleUntil::At { at_ms };
                let (by, schedule) = (
                    Author::System,
                    Schedule {
                        until,
                        keep_age: at_ms.is_multiple_of(2),
                    },
                );
                (
                    "snoozed",
                    Command::Schedule {
                        conversation,
                        by,
                        schedule,
                    },
                )
            }
            64 if view.phase == Phase::Waiting => {
                let contact = "+81".to_owned();
                (
                    "callback requested",
                    Command::RequestCallback {
                        conversation,
                        by: Author::System,
                        contact,
                    },
                )
            }
            65 if view.phase == Phase::Waiting => {
                let (by, change) = (Principal::Admin("root".to_owned()), Override::Move(BILLING));
                (
                    "moved",
                    Command::OverrideConversation {
                        conversation,
                        by,
                        change,
                    },
                )
            }
            66..78 => return self.say(conversation, author).then_some("agent message"),
            78..81 => return self.say(conversation, Author::Customer).then_some("customer message"),
            81..83 => (
                "paused",
                Command::Pause {
                    conversation,
                    agent,
                    epoch,
                },
            ),
            83..88 => match view.participants.first().copied() {
                Some((guest, _)) if dice < 85 => (
                    "warm transfer",
                    Command::CompleteTransfer {
                        conversation,
                        by: agent,
                        epoch,
                        to: guest,
                    },
                ),
                Some((agent, _)) => {
                    return self
                        .say(conversation, Author::Participant { agent })
                        .then_some("participant message");
                }
                None => {
                    let role = if dice.is_multiple_of(2) {
                        Role::Consult
                    } else {
                        Role::Conference
                    };
                    self.does(Command::Invite {
                        conversation,
                        by: agent,
                        epoch,
                        agent: other,
                        role,
                    });
                    (
                        "invited",
                        Command::AnswerInvitation {
                            conversation,
                            agent: other,
                            accept: true,
                        },
                    )
                }
            },
            88..91 => {
                let target = match dice {
                    88 => TransferTarget::Agent {
                        agent: other,
                        wait_ms: 20_000,
                    },
                    _ => TransferTarget::Queue(QUEUES[self.below(3) as usize]),
                };
                (
                    "cold transfer",
                    Command::Transfer {
                        conversation,
                        by: agent,
                        epoch,
                        target,
                        supervising: false,
                    },
                )
            }
            91 => {
                self.does(Command::SignOut { agent });
                let presence = PresenceChange::Available;
                ("signed out", Command::SignIn { agent, presence })
            }
            _ => {
                let (disposition, resolved) = (None, None);
                (
                    "closed",
                    Command::Close {
                        conversation,
                        by: author,
                        disposition,
                        resolved,
                    },
                )
            }
        };
        self.does(command).then_some(what)
    }

    fn report(&self) -> BTreeMap<RowKey, Metrics> {
        let mut rows = self.rows.clone();
        for (key, row) in self.tenant().report() {
            rows.entry(key.clone()).or_default().add(row);
        }
        rows
    }
}

fn name_of(outcome: routing::event::CloseOutcome) -> &'static str {
    use routing::event::CloseOutcome::*;
    match outcome {
        Answered => "ended answered",
        Abandoned => "ended abandoned",
        ShortAbandoned => "ended short abandoned",
        Offline => "ended offline",
        Canceled => "ended canceled",
        SilentAbandoned => "ended silent",
    }
}

/// Sums the report rows selected by the predicate `pass`, for comparison with the totals recomputed from transcripts.
fn reported_totals(rows: &BTreeMap<RowKey, Metrics>, pass: impl Fn(&Subject) -> bool) -> Totals {
    let mut all = Metrics::default();
    rows.iter()
        .filter(|(key, _)| pass(&key.subject))
        .for_each(|(_, row)| all.add(row));
    Totals {
        offered: all.offered(),
        answered: all.visits.answered,
        answered_in_time: all.visits.answered_within,
        waited_ms: all.visits.answered_wait_ms,
        abandoned: all.visits.abandoned,
        abandoned_in_time: all.visits.abandoned_within,
        abandoned_after_ms: all.visits.abandoned_wait_ms,
        replied: all.work.replied,
        reply_ms: all.work.first_reply_ms,
        closed: all.work.closed,
        solved: all.resolved(),
        solved_after_ms: all.work.resolution_ms,
        cold: all.work.transferred_cold,
        warm: all.work.transferred_warm,
        ratings: all.work.ratings,
        satisfied: all.work.satisfied,
    }
}

#[test]
fn reports_match_a_recount_from_transcripts() {
    let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
    for chance in 1..=DAYS {
        let mut day = Day::begin(chance);
        while day.now_ms < 18 * HOUR_MS {
            let ms = 500 + day.below(10_000);
            day.pass(ms);
            if let Some(what) = day.something() {
                *day.seen.entry(what).or_default() += 1;
            }
        }
        agree(&day);
        for (what, often) in day.seen {
            *seen.entry(what).or_default() += often;
        }
    }
    for what in EVERYTHING {
        assert!(
            seen.get(what).is_some_and(|often| *often > 1),
            "{what} occurred fewer than twice: {seen:?}"
        );
    }
}

fn agree(day: &Day) {
    let rules = QUEUES.into_iter().map(|queue| {
        let closed = if queue == SUPPORT {
            vec![(0, OPENS_MS)]
        } else {
            Vec::new()
        };
        let target_ms = TARGET_MS;
        (queue, Rules { target_ms, closed })
    });
    let counted = recount(day.transcripts.values(), &rules.collect(), day.now_ms);
    let rows = day.report();
    for queue in QUEUES {
        let of_queue = |subject: &Subject| match subject {
            Subject::Queue { queue: of, .. } | Subject::Visits { queue: of, .. } => *of == Some(queue),
            _ => false,
        };
        assert_eq!(
            reported_totals(&rows, of_queue),
            counted.queues[&queue],
            "queue {queue}"
        );
    }
    let of_all = |subject: &Subject| matches!(subject, Subject::Queue { .. } | Subject::Customers { .. });
    assert_eq!(reported_totals(&rows, of_all), counted.all, "all customers");
}
