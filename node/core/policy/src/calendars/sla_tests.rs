//! Checks the state's SLA clocks against a model that counts minute by minute.
//!
//! The model shares no code with the clocks or the calendar expansion. It converts each minute to local time and looks
//! it up in the weekly hours, whereas the state converts the hours to intervals and computes deadlines in advance.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use routing::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope, Principal, Timer};
use routing::conditions::{Condition, Field, Operator};
use routing::event::{ConversationView, EntryKind, Event};
use routing::helpdesk::{ConversationStatus, Editor, StatusChange, Update};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, CustomerId, Millis, QueueId, TenantId};
use routing::settings::{
    AgentSettings, CalendarException, CalendarSettings, Classification, Membership, Policy, QueueSettings, SlaPolicy,
    WeeklyHours,
};
use routing::sla::{SlaAlert, SlaMetric};
use routing::state::State;

use crate::settings::AgentBody;

const MINUTE_MS: u64 = 60_000;
const TENANT: TenantId = TenantId(1);
const TICKET: ConversationId = ConversationId(1);
const OFFICE: CalendarId = CalendarId(1);

/// Time zones, each with a time that is about a day before one of its changes of offset.
const STARTS: [(&str, &str); 6] = [
    ("Europe/Berlin", "2025-03-29T00:00Z"),
    ("Europe/Berlin", "2025-10-25T00:00Z"),
    ("America/New_York", "2025-03-08T06:00Z"),
    ("America/New_York", "2025-11-01T06:00Z"),
    ("Australia/Lord_Howe", "2025-04-04T12:00Z"),
    ("Australia/Lord_Howe", "2025-10-03T12:00Z"),
];

#[derive(Clone, Copy, Default)]
struct ModelClock {
    minutes: u64,
    is_warned: bool,
    is_breached: bool,
}

struct Scenario {
    rng: ChaCha8Rng,
    zone_name: &'static str,
    zone: TimeZone,
    now_ms: Millis,
    state: State,
    policy: Policy,
    next_timer_ms: Millis,
    view: Option<ConversationView>,
    actual: Vec<(Millis, SlaMetric, SlaAlert)>,
    expected: Vec<(Millis, SlaMetric, SlaAlert)>,
    clocks: [ModelClock; 3],
    first_breached_policy: Option<String>,
    has_first_response: bool,
    awaits_next_response: bool,
}

fn admin() -> Principal {
    Principal::Admin("root".to_owned())
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let (zone_name, start) = STARTS[seed as usize % STARTS.len()];
        let mut scenario = Self {
            rng: ChaCha8Rng::seed_from_u64(seed),
            zone_name,
            zone: super::zone(zone_name).unwrap(),
            now_ms: start.parse::<Timestamp>().unwrap().as_millisecond().cast_unsigned(),
            state: State::new(),
            policy: Policy::default(),
            next_timer_ms: 0,
            view: None,
            actual: Vec::new(),
            expected: Vec::new(),
            clocks: Default::default(),
            first_breached_policy: None,
            has_first_response: false,
            awaits_next_response: false,
        };
        assert!(scenario.apply(Command::PutTenant {
            name: "acme".to_owned()
        }));
        let queues = [QueueId(1), QueueId(2)];
        scenario.policy.queues = queues.map(|id| (id, QueueSettings::named(&id.to_string()))).into();
        scenario.change_hours();
        scenario.change_targets();
        for agent in [AgentId(1), AgentId(2)] {
            let settings = AgentSettings {
                name: agent.to_string(),
                queues: Membership::plain(queues),
                ..AgentBody::default().into()
            };
            assert!(scenario.apply(Command::PutAgent { agent, settings }));
        }
        assert!(scenario.apply(Command::StartConversation {
            conversation: TICKET,
            channel: Channel("email".to_owned()),
            customer: CustomerId("hana".to_owned()),
            attributes: Default::default(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![QueueId(1)],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        }));
        scenario
    }

    /// Applies a command and then the timers that are due. Returns whether the command was accepted.
    fn apply(&mut self, command: Command) -> bool {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        let (index, mut events) = (self.state.index() + 1, Vec::new());
        if self.state.apply(index, self.now_ms, &envelope, &mut events).is_err() {
            return false;
        }
        for event in events {
            if let Event::Entry(entry) = event.event
                && let EntryKind::Sla {
                    alert, metric, due_ms, ..
                } = entry.kind
            {
                assert_eq!(alert == SlaAlert::Breach, due_ms == entry.at_ms);
                self.actual.push((entry.at_ms, metric, alert));
            }
        }
        self.fire_timers();
        true
    }

    fn fire_timers(&mut self) {
        let tenant = self.state.tenant(TENANT).unwrap();
        self.view = tenant.conversation(TICKET);
        let next = tenant.views().timers.into_iter().find(|due| {
            matches!(
                due.timer,
                Timer::Sla { .. } | Timer::SlaReview { .. } | Timer::CalendarEdge { .. } | Timer::Scheduled { .. }
            )
        });
        self.next_timer_ms = next.map_or(Millis::MAX, |due| due.at_ms);
        if let Some(due) = next.filter(|due| due.at_ms <= self.now_ms) {
            assert!(self.apply(Command::Fire { timer: due.timer }));
        }
    }

    fn activate(&mut self) {
        assert!(self.apply(Command::ActivatePolicy {
            policy: Box::new(self.policy.clone()),
            expected: None,
            by: admin(),
            note: String::new(),
        }));
    }

    fn local_time(&self, at_ms: Millis) -> jiff::civil::DateTime {
        self.zone
            .to_datetime(Timestamp::from_millisecond(at_ms.cast_signed()).unwrap())
    }

    /// Sets random hours with a holiday. Most include the change of offset, but none begins or ends during it.
    fn change_hours(&mut self) {
        let weekly = (1..=7).map(|weekday| WeeklyHours {
            weekday,
            from_minute: [0, 0, 30, 540][self.rng.random_range(0..4)],
            to_minute: [725, 1_020, 1_440][self.rng.random_range(0..3)],
        });
        let weekly = weekly.collect();
        let holiday_ms = self.now_ms + self.rng.random_range(0..5_000_u64) * MINUTE_MS;
        let settings = CalendarSettings {
            name: "office".to_owned(),
            time_zone: self.zone_name.to_owned(),
            weekly,
            exceptions: vec![CalendarException {
                date: self.local_time(holiday_ms).date().to_string(),
                name: String::new(),
                hours: Vec::from_iter(self.rng.random_bool(0.3).then_some((600, 720))),
            }],
        };
        self.policy
            .calendars
            .insert(OFFICE, super::build(&settings, self.now_ms).unwrap());
        self.activate();
    }

    /// Sets a policy for the second queue and high priorities, and one for the rest.
    fn change_targets(&mut self) {
        let slas = ["urgent", "standard"].map(|name| SlaPolicy {
            first_response_ms: Some(self.rng.random_range(10..1_500_u64) * MINUTE_MS),
            next_response_ms: Some(self.rng.random_range(10..400_u64) * MINUTE_MS),
            resolution_ms: Some(self.rng.random_range(500..3_000_u64) * MINUTE_MS),
            calendar: self.rng.random_bool(0.8).then_some(OFFICE),
            warning_percent: self.rng.random_range(50..=90),
            ..SlaPolicy::named(name)
        });
        self.policy.slas = slas.into();
        self.policy.slas[0].conditions.any = vec![
            Condition::new(Field::Queue, Operator::Is, [QueueId(2)]),
            Condition::new(Field::Priority, Operator::AtLeast, [8]),
        ];
        self.activate();
    }

    fn post(&mut self, author: Author) -> bool {
        let body = Body {
            media_type: "text/plain".to_owned(),
            text: "Hello".to_owned(),
        };
        self.apply(Command::PostMessage {
            conversation: TICKET,
            author,
            body,
        })
    }

    fn act(&mut self) {
        let before = self.view.clone().unwrap();
        let mut update = Update::default();
        match self.rng.random_range(0..16) {
            0 => self.change_hours(),
            1 => self.change_targets(),
            2..=4 => self.awaits_next_response |= self.post(Author::Customer) && self.has_first_response,
            5 | 6 => {
                let epoch = before.epoch;
                if before
                    .assignee
                    .is_some_and(|agent| self.post(Author::Agent { agent, epoch }))
                {
                    (self.has_first_response, self.awaits_next_response) = (true, false);
                }
            }
            7 | 8 => update.assignee = Some(Some(AgentId(self.rng.random_range(1..=2)))),
            9 => update.queue = Some(QueueId(self.rng.random_range(1..=2))),
            10 => update.priority = Some(self.rng.random_range(6..=9)),
            11 => update.status = Some(StatusChange::Pending),
            12 => update.status = Some(StatusChange::SnoozedUntil(self.now_ms + 200 * MINUTE_MS)),
            13 => update.status = Some(StatusChange::Resolved),
            _ => update.status = Some(StatusChange::Open),
        }
        if update != Update::default() {
            self.apply(Command::UpdateConversation {
                conversation: TICKET,
                editor: Editor {
                    by: admin(),
                    supervising: true,
                },
                update: Box::new(update),
            });
            // Resolving drops an unanswered message, and reopening brings it back.
            self.awaits_next_response = self.has_first_response && self.view.as_ref().unwrap().awaiting_reply;
        }
        if !self.awaits_next_response {
            self.clocks[SlaMetric::NextResponse as usize] = ModelClock::default();
        }
    }

    fn is_business_minute(&self) -> bool {
        let (settings, local) = (&self.policy.calendars[&OFFICE].settings, self.local_time(self.now_ms));
        let minute = local.hour() as u16 * 60 + local.minute() as u16;
        let holiday = &settings.exceptions[0];
        if holiday.date == local.date().to_string() {
            return holiday.hours.iter().any(|(from, to)| (*from..*to).contains(&minute));
        }
        let hours = settings.weekly[local.weekday().to_monday_zero_offset() as usize];
        (hours.from_minute..hours.to_minute).contains(&minute)
    }

    /// Advances the model by `minutes`, which is 0 or 1, and notes the alerts that are due.
    fn count(&mut self, minutes: u64) {
        let view = self.view.as_ref().unwrap();
        let is_urgent = view.queue == Some(QueueId(2)) || view.priority >= 8;
        let sla = &self.policy.slas[usize::from(!is_urgent)];
        let is_running = view.status == ConversationStatus::Open;
        let counts = is_running && (sla.calendar.is_none() || self.is_business_minute());
        self.now_ms += minutes * MINUTE_MS;
        let unfinished = [!self.has_first_response, self.awaits_next_response, true];
        for (metric, clock) in SlaMetric::ALL.into_iter().zip(&mut self.clocks) {
            if !unfinished[metric as usize] || view.status == ConversationStatus::Resolved || clock.is_breached {
                continue;
            }
            clock.minutes += minutes * u64::from(counts);
            let target = sla.target_ms(metric).unwrap() / MINUTE_MS;
            if clock.minutes >= target {
                clock.is_breached = true;
                self.first_breached_policy.get_or_insert_with(|| sla.name.clone());
                self.expected.push((self.now_ms, metric, SlaAlert::Breach));
            } else if is_running {
                let is_near = clock.minutes * 100 >= target * u64::from(sla.warning_percent);
                if is_near && !clock.is_warned {
                    self.expected.push((self.now_ms, metric, SlaAlert::Warning));
                }
                clock.is_warned = is_near;
            }
        }
    }
}

#[test]
fn sla_alerts_match_a_count_of_minutes() {
    let mut breaches = [0_u32; 3];
    for seed in 0..48 {
        let mut scenario = Scenario::new(seed);
        for _ in 0..4 * 24 * 60 {
            scenario.count(1);
            if scenario.next_timer_ms <= scenario.now_ms {
                scenario.fire_timers();
                scenario.count(0);
            }
            if scenario.rng.random_ratio(1, 150) {
                scenario.act();
                scenario.count(0);
            }
        }
        scenario.actual.sort_unstable();
        scenario.expected.sort_unstable();
        assert_eq!(scenario.actual, scenario.expected, "seed {seed}");
        if let Some(policy) = scenario.first_breached_policy {
            assert_eq!(
                scenario.view.unwrap().sla.unwrap().reported_policy(),
                policy,
                "seed {seed}"
            );
        }
        for (_, metric, alert) in scenario.actual {
            breaches[metric as usize] += u32::from(alert == SlaAlert::Breach);
        }
    }
    assert!(
        breaches.iter().all(|count| *count >= 8),
        "too few breaches: {breaches:?}"
    );
}
