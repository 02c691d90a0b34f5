//! What each member wants to be notified of, where and when.

use engine::notifications::NotificationKind as Kind;
use engine::service::records::{Collection, RecordStore};
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use routing::ids::{AgentId, Millis, SessionId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Each member's settings, by agent ID.
pub(crate) const PEOPLE: Collection<Person> = Collection::new("notifications.people");

const DAY_MINUTES: u16 = 24 * 60;

/// A member's settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Person {
    /// The events for which they have made a choice. The others follow the defaults.
    pub events: Vec<NotificationChoice>,
    pub language: Option<String>,
    pub time_zone: Option<String>,
    pub quiet_hours: QuietHours,
    pub digest: EmailDigest,
    pub devices: Vec<Device>,
}

/// A browser's Web Push subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Device {
    pub id: String,
    pub name: String,
    pub endpoint: String,
    pub p256dh: String,
    pub auth: String,
    pub added_at_ms: Millis,
    /// The session in which it subscribed, and the time at which that expires.
    pub session: Option<(SessionId, Millis)>,
}

/// A group of notifications that a member can turn on or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NotificationEvent {
    /// A conversation is offered or assigned to you or returns from a snooze, or your work is reassigned.
    Assigned,
    /// A note mentions you.
    Mention,
    /// The time of a reminder that you set has come.
    Reminder,
    /// The customer or a third party writes in your conversation.
    Reply,
    /// A conversation that you follow has a new message or note, or a colleague adds you as a follower.
    Followed,
    /// A conversation waits while nobody in its queue is available.
    Unattended,
    /// Any conversation starts waiting in your queues. It is off by default.
    Waiting,
    /// A message or an automated action fails in your conversation.
    Failure,
    /// An SLA deadline is near.
    SlaWarning,
    /// An SLA deadline has passed.
    SlaBreach,
    /// Something awaits your decision.
    Approval,
    /// Your shifts change, your request is decided, or a supervisor changes your status or reviews your work.
    Schedule,
    /// An automation rule notifies you.
    Rule,
    /// The workspace has a problem that you can fix.
    Alert,
}

impl NotificationEvent {
    pub(crate) const ALL: [Self; 14] = [
        Self::Assigned,
        Self::Mention,
        Self::Reminder,
        Self::Reply,
        Self::Followed,
        Self::Unattended,
        Self::Waiting,
        Self::Failure,
        Self::SlaWarning,
        Self::SlaBreach,
        Self::Approval,
        Self::Schedule,
        Self::Rule,
        Self::Alert,
    ];

    /// Returns `None` for the failure of a notification, which is always shown in the application and never sent.
    fn of(kind: Kind) -> Option<Self> {
        Some(match kind {
            Kind::Waiting => Self::Waiting,
            Kind::Unattended => Self::Unattended,
            Kind::Assigned | Kind::Offer | Kind::SnoozeEnded | Kind::WorkReassigned => Self::Assigned,
            Kind::Mention => Self::Mention,
            Kind::Reminder => Self::Reminder,
            Kind::Reply => Self::Reply,
            Kind::Followed | Kind::FollowerAdded => Self::Followed,
            Kind::DeliveryFailed | Kind::ScheduledReplyStopped | Kind::AutomationFailed => Self::Failure,
            Kind::SlaWarning => Self::SlaWarning,
            Kind::SlaBreach => Self::SlaBreach,
            Kind::TimeOffRequested
            | Kind::SwapRequested
            | Kind::SwapProposed
            | Kind::AiApproval
            | Kind::ArticleSuggested
            | Kind::ReviewDisputed => Self::Approval,
            Kind::RequestApproved
            | Kind::RequestDenied
            | Kind::ScheduleChanged
            | Kind::StatusChanged
            | Kind::Reviewed
            | Kind::DisputeResolved => Self::Schedule,
            Kind::Rule => Self::Rule,
            Kind::Alert => Self::Alert,
            Kind::PushFailed | Kind::EmailFailed => return None,
        })
    }
}

/// Where a member is notified of one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NotificationChoice {
    /// The event.
    pub event: NotificationEvent,
    /// Whether it is listed in the application.
    pub app: bool,
    /// Whether it is pushed to the member's devices while it is unread.
    pub push: bool,
    /// Whether it is sent by email while it is unread.
    pub email: bool,
}

/// The times at which no push notification or email is sent. What is still unread follows afterward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuietHours {
    /// Whether the quiet hours apply.
    pub enabled: bool,
    /// Their start on each day, in minutes after local midnight.
    #[schema(maximum = 1439)]
    pub start_minute: u16,
    /// Their end, in minutes after local midnight. A value below `start_minute` is on the next day.
    #[schema(maximum = 1439)]
    pub end_minute: u16,
    /// The days that are quiet from midnight to midnight, from 0 (Monday) to 6 (Sunday).
    #[schema(max_items = 6)]
    pub days: Vec<u16>,
}

impl Default for QuietHours {
    fn default() -> Self {
        Self {
            enabled: false,
            start_minute: 22 * 60,
            end_minute: 8 * 60,
            days: Vec::new(),
        }
    }
}

impl QuietHours {
    pub(crate) fn is_valid(&self) -> bool {
        self.start_minute.max(self.end_minute) < DAY_MINUTES
            && self.days.len() < 7
            && self.days.iter().all(|day| *day < 7)
    }

    /// Returns the minute of the day at which to look again, or `None` if `at` is not quiet.
    fn quiet_until(&self, at: &Zoned) -> Option<u16> {
        let (start, end, minute) = (
            self.start_minute,
            self.end_minute,
            at.hour() as u16 * 60 + at.minute() as u16,
        );
        let is_within = match start <= end {
            true => (start..end).contains(&minute),
            false => !(end..start).contains(&minute),
        };
        match self.days.contains(&(at.weekday().to_monday_zero_offset() as u16)) {
            true => Some(0),
            false => is_within.then_some(end),
        }
    }
}

/// How often emails are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmailDigest {
    /// How long unread notifications are collected for one email.
    pub frequency: DigestFrequency,
    /// The time of a daily digest, in minutes after local midnight.
    #[schema(maximum = 1439)]
    pub minute: u16,
}

impl Default for EmailDigest {
    fn default() -> Self {
        Self {
            frequency: DigestFrequency::Off,
            minute: 9 * 60,
        }
    }
}

impl EmailDigest {
    pub(crate) fn is_valid(self) -> bool {
        self.minute < DAY_MINUTES
    }
}

/// How long unread notifications are collected for one email.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DigestFrequency {
    /// Each is sent when it is due, with at most one email in two minutes.
    Off,
    /// Until the next full hour.
    Hourly,
    /// Until the digest's time of day.
    Daily,
}

/// Returns the first time after `at` at which the clock shows `minute`, in Unix milliseconds.
fn next_time(at: &Zoned, minute: u16) -> Millis {
    let now_ms = at.timestamp().as_millisecond();
    let days = [Ok(at.date()), at.date().tomorrow()].into_iter().flatten();
    let times = days.filter_map(|day| {
        let local = day.at((minute / 60) as i8, (minute % 60) as i8, 0, 0);
        local.to_zoned(at.time_zone().clone()).ok()
    });
    let next_ms = times
        .map(|time| time.timestamp().as_millisecond())
        .find(|ms| *ms > now_ms);
    next_ms.unwrap_or(now_ms) as u64
}

impl Person {
    /// Returns a member's settings, or `None` if they have never saved any.
    pub(crate) async fn load(store: &RecordStore, agent: AgentId) -> Result<Option<Self>, Problem> {
        Ok(store.get(PEOPLE, &agent.to_string()).await?.map(|record| record.value))
    }

    pub(crate) fn choice(&self, event: NotificationEvent) -> NotificationChoice {
        let is_on = event != NotificationEvent::Waiting;
        let is_minor = matches!(event, NotificationEvent::Followed | NotificationEvent::SlaWarning);
        let own = self.events.iter().find(|choice| choice.event == event);
        own.copied().unwrap_or(NotificationChoice {
            event,
            app: is_on,
            push: is_on,
            email: is_on && !is_minor,
        })
    }

    /// Returns whether they want `kind` in the application, by push and by email.
    pub(crate) fn wants(&self, kind: Kind) -> (bool, bool, bool) {
        let choice = NotificationEvent::of(kind).map(|event| self.choice(event));
        if kind == Kind::Offer {
            // The application has its own card for an offer, and needs the item only to cancel the push.
            let push = choice.is_some_and(|choice| choice.push) && !self.devices.is_empty();
            return (push, push, false);
        }
        choice.map_or((true, false, false), |choice| (choice.app, choice.push, choice.email))
    }

    pub(crate) fn language(&self) -> &str {
        self.language.as_deref().unwrap_or("en")
    }

    fn local(&self, at_ms: Millis) -> Zoned {
        let zone = self.time_zone.as_deref();
        let zone = zone.and_then(|name| policy::time_zones::current().get(name));
        let at = Timestamp::from_millisecond(at_ms as i64).unwrap_or(Timestamp::UNIX_EPOCH);
        at.to_zoned(zone.unwrap_or(TimeZone::UTC))
    }

    /// Returns the first time from `at_ms` that is not quiet, in Unix milliseconds.
    pub(crate) fn after_quiet_hours(&self, mut at_ms: Millis) -> Millis {
        if self.quiet_hours.enabled {
            // Each day of a week takes at most two steps.
            for _ in 0..16 {
                let at = self.local(at_ms);
                match self.quiet_hours.quiet_until(&at) {
                    Some(minute) => at_ms = next_time(&at, minute),
                    None => break,
                }
            }
        }
        at_ms
    }

    /// Returns the time of the digest for something that happened at `at_ms`, in Unix milliseconds.
    pub(crate) fn digest_time(&self, at_ms: Millis) -> Millis {
        match self.digest.frequency {
            DigestFrequency::Off => at_ms,
            DigestFrequency::Daily => next_time(&self.local(at_ms), self.digest.minute),
            DigestFrequency::Hourly => {
                let at = self.local(at_ms);
                at_ms - at_ms % 60_000 + (60 - at.minute() as u64) * 60_000
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> Millis {
        time.parse::<Timestamp>().unwrap().as_millisecond() as u64
    }

    #[test]
    fn quiet_hours_follow_the_local_clock_over_a_weekend_with_a_change_of_time() {
        let person = Person {
            time_zone: Some("Europe/Berlin".to_owned()),
            quiet_hours: QuietHours {
                enabled: true,
                days: vec![5, 6],
                ..QuietHours::default()
            },
            ..Person::default()
        };
        for (at, until) in [
            ("2026-03-26T21:59+01:00", "2026-03-26T21:59+01:00"),
            ("2026-03-26T22:00+01:00", "2026-03-27T08:00+01:00"),
            ("2026-03-27T23:00+01:00", "2026-03-30T08:00+02:00"),
        ] {
            assert_eq!(person.after_quiet_hours(ms(at)), ms(until), "{at}");
        }
    }

    #[test]
    fn digests_are_due_at_local_times() {
        let mut person = Person {
            time_zone: Some("Asia/Kolkata".to_owned()),
            ..Person::default()
        };
        let at_ms = ms("2026-03-26T09:10:30+05:30");
        for (frequency, due) in [
            (DigestFrequency::Off, "2026-03-26T09:10:30+05:30"),
            (DigestFrequency::Hourly, "2026-03-26T10:00+05:30"),
            (DigestFrequency::Daily, "2026-03-27T09:00+05:30"),
        ] {
            person.digest.frequency = frequency;
            assert_eq!(person.digest_time(at_ms), ms(due), "{frequency:?}");
        }
    }
}
