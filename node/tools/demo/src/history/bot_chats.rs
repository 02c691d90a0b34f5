//! The bot's part of the history.

use protocol::attribute::Attribute;
use protocol::attribute::reserved::{HANDOFF_REASON, UNANSWERED};
use protocol::import::{ImportAuthor, ImportContact, ImportConversation, ImportMessage};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::{DAY_MS, DAYS, HOUR_MS};
use crate::fixture::Personas;
use crate::scenario::{BotChat, STORIES};

/// The name of the bot in `shop/tenant.toml`.
pub(super) const BOT: &str = "Chai";
const SURGE_DAYS: u64 = 4;
const SURGE_PER_DAY: u64 = 4;
/// These customers are not those of the other conversations, because a repeat contact cancels a bot's resolution.
const GIVEN_NAMES: [&str; 12] = [
    "Ada", "Bruno", "Cleo", "Dev", "Esme", "Finn", "Gita", "Hugo", "Iris", "Joel", "Kira", "Leo",
];
const FAMILY_NAMES: [&str; 10] = [
    "Abbott", "Berg", "Castro", "Diaz", "Ellis", "Fontaine", "Gill", "Haddad", "Ivanov", "Jansen",
];

pub(super) fn generate(personas: &Personas, today: u64) -> Vec<ImportConversation> {
    let mut all = Vec::new();
    for day in today - DAYS..today {
        for (subject, chat) in (0_u64..).zip(&STORIES.bot_chats) {
            let count = match chat.every_days {
                Some(days) => u64::from(day.is_multiple_of(days)),
                None if today - day <= SURGE_DAYS => SURGE_PER_DAY,
                None => 0,
            };
            all.extend(
                (0..count).filter_map(|number| conversation(personas, chat, day, subject * SURGE_PER_DAY + number)),
            );
        }
    }
    all
}

fn conversation(personas: &Personas, chat: &BotChat, day: u64, number: u64) -> Option<ImportConversation> {
    let random = &mut StdRng::seed_from_u64(day * 1_000 + number);
    let name = format!("{} {}", GIVEN_NAMES.choose(random)?, FAMILY_NAMES.choose(random)?);
    let question = chat.questions.choose(random)?;
    let started_at_ms = day * DAY_MS + random.random_range(8 * HOUR_MS..18 * HOUR_MS);
    let message = |agent: Option<&str>, seconds: u64, text: &str| ImportMessage {
        author: agent.map_or(ImportAuthor::Customer, |_| ImportAuthor::Agent),
        agent: agent.map(str::to_owned),
        at_ms: started_at_ms + seconds * 1_000,
        text: text.to_owned(),
        ..ImportMessage::default()
    };
    let mut line = ImportConversation {
        external_id: format!("demo-bot-{day}-{number}"),
        contact: ImportContact {
            id: name.to_lowercase().replace(' ', "."),
            fields: [("name".to_owned(), Attribute::Text(name))].into(),
        },
        queue: Some("Support".to_owned()),
        started_at_ms,
        closed_at_ms: Some(started_at_ms + 120_000),
        rating: chat.rating,
        messages: vec![message(None, 0, question)],
        ..ImportConversation::default()
    };
    let Some(reason) = &chat.handoff else {
        line.messages.push(message(Some(BOT), 2, &chat.answer));
        return Some(line);
    };
    line.messages
        .push(message(Some(BOT), 2, "I'll pass you to a colleague."));
    line.messages.push(message(
        Some(personas.played.choose(random)?.as_str()),
        60,
        &chat.answer,
    ));
    line.attributes
        .insert(HANDOFF_REASON.to_owned(), Attribute::Text(reason.clone()));
    if reason == "no_answer" {
        line.attributes
            .insert(UNANSWERED.to_owned(), Attribute::Text(question.clone()));
    }
    Some(line)
}
