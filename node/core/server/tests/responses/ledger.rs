//! The workspace's settings, and the record of what a test does in it. The model and the node share only these.

use std::fmt;
use std::ops::Range;

pub(crate) const MINUTE_MS: u64 = 60_000;
pub(crate) const HOUR_MS: u64 = 60 * MINUTE_MS;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;
/// 21:00 UTC on January 6, 2025.
pub(crate) const START_MS: u64 = 20_094 * DAY_MS + 21 * HOUR_MS;
/// The business hours of each day. The night is short, so that a few hours span a closing and an opening.
pub(crate) const OPEN_MS: Range<u64> = HOUR_MS..23 * HOUR_MS;

/// Two agents, a supervisor and a bot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Staff {
    Aiko,
    Bert,
    Sue,
    Robo,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Queue {
    #[default]
    Support,
    Sales,
}

impl Queue {
    pub(crate) fn has_hours(self) -> bool {
        self == Self::Support
    }

    pub(crate) fn threshold_ms(self) -> u64 {
        match self {
            Self::Support => 2 * MINUTE_MS,
            Self::Sales => 10 * MINUTE_MS,
        }
    }

    pub(crate) fn wrap_up_ms(self) -> u64 {
        match self {
            Self::Support => MINUTE_MS,
            Self::Sales => 0,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Channel {
    Chat,
    #[default]
    Email,
}

impl Channel {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Chat => "web_chat",
            Self::Email => "email",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    FirstResponse,
    NextResponse,
    Resolution,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sla {
    pub(crate) name: &'static str,
    pub(crate) priority_min: u8,
    /// Indexed by [`Target`].
    pub(crate) targets_ms: [u64; 3],
    pub(crate) has_hours: bool,
}

/// The first policy that matches applies.
pub(crate) const SLAS: [Sla; 2] = [
    Sla {
        name: "Urgent",
        priority_min: 9,
        targets_ms: [5 * MINUTE_MS, 8 * MINUTE_MS, 45 * MINUTE_MS],
        has_hours: false,
    },
    Sla {
        name: "Standard",
        priority_min: 0,
        targets_ms: [15 * MINUTE_MS, 20 * MINUTE_MS, 2 * HOUR_MS],
        has_hours: true,
    },
];

/// The `after` of every elapsed-time rule.
pub(crate) const RULE_AFTER_MS: u64 = 10 * MINUTE_MS;

/// The automation rules. The elapsed-time rules test conversations that are open and not with the bot, unless stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    Created,
    Received,
    Replied,
    Rated,
    Breached,
    /// Replies when time has elapsed since `customer_message`.
    Unanswered,
    /// Runs when time has elapsed since `agent_reply`.
    Silent,
    /// Runs when time has elapsed since `created`, if the priority is 9.
    OldAndUrgent,
    /// Resolves a pending conversation when time has elapsed since `status_change`.
    ResolvePending,
}

impl Rule {
    pub(crate) const ALL: [Self; 9] = [
        Self::Created,
        Self::Received,
        Self::Replied,
        Self::Rated,
        Self::Breached,
        Self::Unanswered,
        Self::Silent,
        Self::OldAndUrgent,
        Self::ResolvePending,
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Customer,
    Staff(Staff),
    ApiKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Text,
    File,
    Note,
}

/// Something that happens in a conversation. Each conversation has its own customer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Start {
        channel: Channel,
        queue: Queue,
        has_message: bool,
    },
    /// Staff or an API key write the first email.
    StartOutbound(Sender, Queue),
    Post(Sender, Content),
    Assign(Staff),
    /// The assignee transfers the conversation. For the bot, this is a handoff.
    Transfer(Queue),
    RequestHuman,
    Move(Queue),
    SetPriority(u8),
    SetPending,
    Snooze {
        minutes: u64,
    },
    Wake,
    /// Staff resolve the conversation in the inbox, which they can undo.
    Resolve,
    /// The assignee ends the conversation.
    Close,
    /// The customer ends the conversation.
    Leave,
    /// Staff reopen the conversation, which is an undo if they do it soon enough.
    Reopen,
    MergeInto(usize),
    Rate(u8),
    /// The customer rates the last assignee in a survey.
    AnswerSurvey(Option<Staff>, u8),
    /// A supervisor excludes the conversation's ratings, or includes them again.
    SetRatingExcluded(bool),
    /// Only time passes.
    Idle,
}

/// One line of the ledger. Timers that are due fire before the action, and the rules run after it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) at_ms: u64,
    /// Conversations are numbered from 0 in the order of their start.
    pub(crate) conversation: usize,
    pub(crate) action: Action,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} #{} {:?}", time(self.at_ms), self.conversation, self.action)
    }
}

/// Formats a time with its day, such as `day 1 21:00:00.000`.
pub(crate) fn time(at_ms: u64) -> String {
    let day = at_ms / DAY_MS - START_MS / DAY_MS + 1;
    let (hour, minute) = (at_ms % DAY_MS / HOUR_MS, at_ms % HOUR_MS / MINUTE_MS);
    let (second, ms) = (at_ms % MINUTE_MS / 1_000, at_ms % 1_000);
    format!("day {day} {hour:02}:{minute:02}:{second:02}.{ms:03}")
}

/// A run of a rule: its time, its conversation and the rule.
pub(crate) type Run = (u64, usize, Rule);
