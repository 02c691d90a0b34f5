//! The sample shop's customers and what they say.

use std::sync::LazyLock;

use rand::Rng;
use serde::Deserialize;

/// The contents of `shop/stories.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Stories {
    /// The request bodies that create the companies.
    pub companies: Vec<serde_json::Value>,
    pub staff: Vec<Staff>,
    /// The comments of satisfied customers.
    pub praise: Vec<String>,
    /// The comments of the others.
    pub complaints: Vec<String>,
    pub dialogs: Vec<Dialog>,
    pub tickets: Vec<Ticket>,
    pub bot_chats: Vec<BotChat>,
}

pub(super) static STORIES: LazyLock<Stories> =
    LazyLock::new(|| toml::from_str(include_str!("shop/stories.toml")).expect("the tests parse this file"));

/// The length of every shift.
pub(super) const SHIFT_MINUTES: u64 = 270;

/// An agent who works by the schedule.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Staff {
    pub name: String,
    /// The name of the contract. Agents who share it have the same shifts.
    pub contract: String,
    /// The days with a shift, from 1 (Monday) to 7.
    pub weekdays: Vec<u64>,
    /// The start of each shift, in minutes after midnight in UTC.
    pub start_minute: u64,
    /// The most minutes by which the agent misses each start and end of a shift or break.
    pub slack_minutes: u64,
    /// The share of the agent's ratings that are good.
    pub satisfied_percent: u32,
}

impl Staff {
    /// Returns whether the agent is on a shift, with time left for another conversation.
    pub(super) fn works_at(&self, weekday: u64, minute: u64) -> bool {
        let minutes = self.start_minute..self.start_minute + SHIFT_MINUTES - 15;
        self.weekdays.contains(&weekday) && minutes.contains(&minute)
    }
}

/// A complete conversation, for the history and for live chats.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Dialog {
    pub queue: String,
    /// The language's code, or `None` for English.
    pub language: Option<String>,
    pub subject: String,
    pub tags: Vec<String>,
    pub disposition: Option<String>,
    /// The messages of the customer and the agent in turn. The customer writes the first and the last.
    pub turns: Vec<String>,
}

/// A subject of a bot's conversations in the history.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct BotChat {
    /// The name of the bot.
    pub bot: String,
    /// Different wordings of the question.
    pub questions: Vec<String>,
    /// The bot's answer or, after a handoff, the agent's.
    pub answer: String,
    /// The reason for the handoff, if there is one.
    pub handoff: Option<String>,
    pub rating: Option<u8>,
    /// The number of days between two such conversations, or `None` for a surge in the last days.
    pub every_days: Option<u64>,
}

/// An open email or messaging conversation.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Ticket {
    /// Whether it arrives while the demo runs, instead of before.
    pub later: bool,
    pub name: String,
    pub email: String,
    /// The messaging channel, or `None` for email.
    pub channel: Option<String>,
    /// The customer's address on the messaging channel.
    pub address: String,
    pub subject: Option<String>,
    pub queue: Option<String>,
    pub assignee: Option<String>,
    pub team: Option<String>,
    pub status: Option<String>,
    pub priority: Option<u8>,
    pub tags: Vec<String>,
    pub turns: Vec<String>,
    /// Whether the supervisor logged it. Its only turn is then their note.
    pub logged: bool,
    /// A reply that the assignee has scheduled for tomorrow.
    pub scheduled_reply: Option<String>,
    /// A note in which the supervisor mentions the person who runs the demo.
    pub mention: Option<String>,
    /// Additional header lines of each email, such as `Cc`.
    pub headers: Vec<String>,
    /// The HTML form of the first email.
    pub html: Option<String>,
    /// A CSV file that is attached to the first email, as (name, content).
    pub csv: Option<(String, String)>,
    /// Whether the mail server marks the email as spam, so that it is quarantined.
    pub spam: bool,
}

/// A simulated customer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Customer {
    pub name: String,
    pub email: String,
}

impl Customer {
    /// Returns the customer ID, which is the same on all channels.
    pub(super) fn id(&self) -> String {
        self.email.replace('@', ".")
    }
}

impl Ticket {
    pub(super) fn customer(&self) -> Customer {
        Customer {
            name: self.name.clone(),
            email: self.email.clone(),
        }
    }
}

impl Dialog {
    pub(super) fn choose(random: &mut impl Rng) -> &'static Self {
        &STORIES.dialogs[random.random_range(0..STORIES.dialogs.len())]
    }

    /// Returns one of the shop's customers who speak the dialog's language.
    pub(super) fn choose_customer(&self, random: &mut impl Rng) -> Customer {
        let (given, family) = match self.language.as_deref() {
            Some("ja") => (
                "Haruto Keiko Sota Yui Ren Mei Riku Nana Kenji Emi",
                "Sato Ito Kobayashi Watanabe Suzuki Kato Yamada Inoue Kimura Abe",
            ),
            Some("de") => (
                "Jonas Lena Felix Marie Paul Anke Lukas Nele",
                "Becker Fischer Wagner Vogel Braun Krause Winter",
            ),
            _ => (
                "Amara Chen Dalia Elif Farid Grace Ines Liam Maya Noah Olga Ada Cleo Dev Esme Finn Gita Iris Joel \
                 Kira Leo Mateo Nina Omar Pia Quinn Rosa Theo Uma Victor Wendy Zara",
                "Adeyemi Costa Dubois Evans Garcia Khan Novak Abbott Berg Castro Diaz Ellis Fontaine Gill \
                 Ivanov Jansen Lopez Murphy Nguyen Olsen Patel Rossi Silva Turner Walsh Young Zhang",
            ),
        };
        let [given, family] = [given, family].map(|names| {
            let names: Vec<&str> = names.split(' ').collect();
            names[random.random_range(0..names.len())]
        });
        Customer {
            name: format!("{given} {family}"),
            email: format!("{given}.{family}@mail.example").to_lowercase(),
        }
    }

    /// Returns the dialog with its placeholders filled in.
    pub(super) fn personalize(&self, customer: &Customer, random: &mut impl Rng) -> Self {
        let order = random.random_range(40_000..49_000_u32).to_string();
        let given_name = customer.name.split(' ').next().unwrap_or_default();
        let fill = |text: &String| text.replace("{order}", &order).replace("{name}", given_name);
        Self {
            subject: fill(&self.subject),
            turns: self.turns.iter().map(fill).collect(),
            ..self.clone()
        }
    }

    /// Returns the message that the customer sends after a node is killed, to measure the failover delay.
    pub(super) fn still_there(&self) -> &'static str {
        match self.language.as_deref() {
            Some("ja") => "まだいらっしゃいますか？",
            Some("de") => "Sind Sie noch da?",
            _ => "Are you still there?",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn dialogs_end_with_the_customer_and_repeat_no_text() {
        let random = &mut rand::rng();
        for dialog in &STORIES.dialogs {
            let Dialog { turns, .. } = dialog.personalize(&dialog.choose_customer(random), random);
            assert!(turns.len() >= 3 && turns.len() % 2 == 1, "{turns:?}");
            assert_eq!(turns.iter().collect::<HashSet<_>>().len(), turns.len());
            assert!(!turns.concat().contains('{'), "{turns:?}");
        }
    }
}
