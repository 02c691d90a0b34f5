//! Generates the past conversations. Those of a day depend only on its date, so a later run adds only new ones.

use protocol::attribute::Attribute;
use protocol::attribute::reserved::{HANDOFF_REASON, UNANSWERED};
use protocol::import::{ImportAuthor, ImportContact, ImportConversation, ImportMessage};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use routing::ids::Millis;

use super::{DAY_MS, DAYS, MINUTE_MS, weekday};
use crate::fixture::Personas;
use crate::scenario::{BotChat, Customer, Dialog, STORIES, Staff};

/// The customers who want a person, from Monday to Sunday. They write only if someone who can help is on a shift.
const WEEK_PROFILE: [u64; 7] = [22, 20, 19, 19, 18, 13, 11];
/// The relative volume of each hour of the day, in UTC.
const DAY_PROFILE: [(u64, u32); 8] = [(9, 6), (10, 10), (11, 10), (12, 7), (13, 7), (14, 9), (15, 8), (16, 4)];
const SURGE_DAYS: u64 = 4;
const SURGE_PER_DAY: u64 = 4;
/// The numbers of a working day's orders that are out of stock. They stay open overnight, and so make up the backlog.
const BACK_ORDERS: [u64; 2] = [900, 901];

/// Returns the conversations that have ended by `now_ms`.
pub(super) fn generate(personas: &Personas, now_ms: Millis) -> Vec<ImportConversation> {
    let (today, mut all) = (now_ms / DAY_MS, Vec::new());
    for day in today - DAYS..=today {
        let arrival = |number: u64| Arrival {
            personas,
            day,
            number,
            random: StdRng::seed_from_u64(day * 1_000 + number),
        };
        let count = WEEK_PROFILE[weekday(day) as usize - 1] + arrival(999).random.random_range(0..7_u64) - 3;
        all.extend((0..count).filter_map(|number| arrival(number).with_person()));
        let back_orders = BACK_ORDERS.into_iter().filter(|_| weekday(day) <= 5);
        all.extend(back_orders.filter_map(|number| arrival(number).with_back_order()));
        for (subject, chat) in (1_u64..).zip(&STORIES.bot_chats) {
            let count = match chat.every_days {
                Some(days) => u64::from((day + subject).is_multiple_of(days)),
                None if today - day <= SURGE_DAYS => SURGE_PER_DAY,
                None => 0,
            };
            let first = 100 + subject * SURGE_PER_DAY;
            all.extend((first..first + count).filter_map(|number| arrival(number).with_bot(chat)));
        }
    }
    all.retain(|line| line.closed_at_ms.is_some_and(|at_ms| at_ms + MINUTE_MS < now_ms));
    all
}

/// A customer who writes to the shop.
struct Arrival<'a> {
    personas: &'a Personas,
    day: u64,
    /// A number that is unique within the day.
    number: u64,
    random: StdRng,
}

impl Arrival<'_> {
    /// Chooses a time, and an agent who can take the dialog then. Returns `None` if there is none.
    fn meet(&mut self, dialog: &Dialog) -> Option<(Millis, &'static Staff)> {
        let (hour, _) = DAY_PROFILE.choose_weighted(&mut self.random, |hour| hour.1).ok()?;
        let minute = hour * 60 + self.random.random_range(0..60_u64);
        let skill = format!("language.{}", dialog.language.as_deref().unwrap_or("en"));
        let is_able = |staff: &&Staff| {
            let abilities = self.personas.abilities.get(&staff.name);
            staff.works_at(weekday(self.day), minute)
                && abilities.is_some_and(|all| all.contains(&dialog.queue) && all.contains(&skill))
        };
        let able: Vec<&'static Staff> = STORIES.staff.iter().filter(is_able).collect();
        let at_ms = self.day * DAY_MS + minute * MINUTE_MS + self.random.random_range(0..MINUTE_MS);
        Some((at_ms, *able.choose(&mut self.random)?))
    }

    fn start(&self, customer: Customer, queue: &str, started_at_ms: Millis) -> ImportConversation {
        let id = customer.id();
        let fields = [("email", customer.email), ("name", customer.name)];
        let fields = fields.map(|(field, value)| (field.to_owned(), Attribute::Text(value)));
        ImportConversation {
            external_id: format!("sample-{}-{}", self.day, self.number),
            contact: ImportContact {
                id,
                fields: fields.into(),
            },
            queue: Some(queue.to_owned()),
            started_at_ms,
            ..ImportConversation::default()
        }
    }

    fn with_person(mut self) -> Option<ImportConversation> {
        let dialog = Dialog::choose(&mut self.random);
        let (started_at_ms, staff) = self.meet(dialog)?;
        // Customers with an assigned ticket are regulars, so that their profiles have a history.
        let regulars = (STORIES.tickets.iter()).filter(|ticket| ticket.assignee.is_some() && ticket.name.is_ascii());
        let customer = match dialog.language.is_none() && self.number == 0 {
            true => regulars.cycle().nth(self.day as usize % 100)?.customer(),
            false => dialog.choose_customer(&mut self.random),
        };
        let dialog = dialog.personalize(&customer, &mut self.random);
        let mut line = self.start(customer, &dialog.queue, started_at_ms);
        let random = &mut self.random;
        let messaging = match (dialog.queue.as_str(), dialog.language.as_deref()) {
            ("Support", Some("ja")) => "line",
            ("Support", _) => "whatsapp",
            _ => "web_chat",
        };
        let channel = *["web_chat", "web_chat", "email", messaging].choose(random)?;
        let pause_ms = match channel {
            "web_chat" => 15_000..100_000_u64,
            _ => 60_000..300_000,
        };
        let assigned_at_ms = started_at_ms + 2_000 + (random.random::<f64>().powi(4) * 80_000.0) as u64;
        let mut at_ms = started_at_ms;
        let authors = [ImportAuthor::Customer, ImportAuthor::Agent];
        for (author, text) in authors.into_iter().cycle().zip(dialog.turns) {
            line.messages.push(ImportMessage {
                author,
                at_ms,
                text,
                ..ImportMessage::default()
            });
            at_ms = at_ms.max(assigned_at_ms) + random.random_range(pause_ms.clone());
        }
        if random.random_ratio(45, 100) {
            let (ratings, comments) = match random.random_ratio(staff.satisfied_percent, 100) {
                true => ([5, 5, 4], &STORIES.praise),
                false => ([3, 2, 1], &STORIES.complaints),
            };
            line.rating = ratings.choose(random).copied();
            if random.random_ratio(1, 3) {
                line.rating_comment = comments.choose(random).cloned();
            }
        }
        Some(ImportConversation {
            channel: Some(channel.to_owned()),
            tags: dialog.tags,
            attributes: [("subject".to_owned(), Attribute::Text(dialog.subject))].into(),
            agent: Some(staff.name.clone()),
            assigned_at_ms: Some(assigned_at_ms),
            closed_at_ms: Some(at_ms),
            disposition: Some(dialog.disposition.unwrap_or_else(|| "Answered".to_owned())),
            ..line
        })
    }

    /// Nobody replies in writing, because an imported reply would count all of its days as handle time.
    fn with_back_order(mut self) -> Option<ImportConversation> {
        let dialog = Dialog {
            queue: "Support".to_owned(),
            ..Dialog::default()
        };
        let (started_at_ms, staff) = self.meet(&dialog)?;
        let tea = ["Gyokuro", "Hojicha", "Genmaicha", "Matcha"].choose(&mut self.random)?;
        let customer = dialog.choose_customer(&mut self.random);
        let closed_at_ms = started_at_ms + (1 + (self.day + self.number) % 3) * DAY_MS;
        let message = |author: ImportAuthor, at_ms: Millis, text: String| ImportMessage {
            author,
            note: author == ImportAuthor::Agent,
            at_ms,
            text,
            ..ImportMessage::default()
        };
        let question = format!("Please reserve a tin of {tea} for me when it is back in stock.");
        let note = "Confirmed by phone. Waiting for the next delivery.".to_owned();
        let notice = format!("{tea} is back in stock, and your tin has shipped.");
        Some(ImportConversation {
            channel: Some("email".to_owned()),
            attributes: [("subject".to_owned(), Attribute::Text(format!("Reserve {tea}")))].into(),
            agent: Some(staff.name.clone()),
            closed_at_ms: Some(closed_at_ms),
            resolved: Some(true),
            messages: vec![
                message(ImportAuthor::Customer, started_at_ms, question),
                message(ImportAuthor::Agent, started_at_ms + 5 * MINUTE_MS, note),
                message(ImportAuthor::System, closed_at_ms, notice),
            ],
            ..self.start(customer, &dialog.queue, started_at_ms)
        })
    }

    fn with_bot(mut self, chat: &BotChat) -> Option<ImportConversation> {
        let dialog = Dialog {
            queue: "Support".to_owned(),
            ..Dialog::default()
        };
        let (started_at_ms, staff) = self.meet(&dialog)?;
        let question = chat.questions.choose(&mut self.random)?;
        let customer = dialog.choose_customer(&mut self.random);
        let mut line = self.start(customer, &dialog.queue, started_at_ms);
        let message = |agent: Option<&str>, seconds: u64, text: &str| ImportMessage {
            author: agent.map_or(ImportAuthor::Customer, |_| ImportAuthor::Agent),
            agent: agent.map(str::to_owned),
            at_ms: started_at_ms + seconds * 1_000,
            text: text.to_owned(),
            ..ImportMessage::default()
        };
        (line.closed_at_ms, line.rating) = (Some(started_at_ms + 2 * MINUTE_MS), chat.rating);
        line.messages.push(message(None, 0, question));
        let bot = Some(chat.bot.as_str());
        let Some(reason) = &chat.handoff else {
            line.messages.push(message(bot, 2, &chat.answer));
            return Some(line);
        };
        line.messages.push(message(bot, 2, "I'll pass you to a colleague."));
        line.messages.push(message(Some(staff.name.as_str()), 60, &chat.answer));
        line.attributes
            .insert(HANDOFF_REASON.to_owned(), Attribute::Text(reason.clone()));
        if reason == "no_answer" {
            line.attributes
                .insert(UNANSWERED.to_owned(), Attribute::Text(question.clone()));
        }
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn personas() -> Personas {
        let abilities = ["Sales", "Support", "Billing", "language.en"].map(str::to_owned);
        let staff = STORIES.staff.iter();
        Personas {
            abilities: staff.map(|it| (it.name.clone(), abilities.clone().into())).collect(),
            ..Personas::default()
        }
    }

    #[test]
    fn a_later_run_repeats_the_conversations_and_continues_them() {
        let noon_ms = 20_000 * DAY_MS + DAY_MS / 2;
        let [first, next] = [noon_ms, noon_ms + DAY_MS / 4].map(|now_ms| generate(&personas(), now_ms));
        assert!(first.iter().all(|line| line.closed_at_ms.unwrap() < noon_ms));
        assert!(first.len() < next.len());
        let repeated = next
            .iter()
            .filter(|line| line.closed_at_ms.unwrap() + MINUTE_MS < noon_ms);
        assert!(first.iter().eq(repeated));
    }

    #[test]
    fn the_last_month_resembles_the_one_before_on_any_weekday() {
        for today in 20_000..20_007 {
            let all = generate(&personas(), today * DAY_MS);
            let [current, previous] = [today - 30, today - 60].map(|first| {
                let days = first..first + 30;
                let started = all.iter().filter(|it| days.contains(&(it.started_at_ms / DAY_MS)));
                started.count() as f64
            });
            assert!((0.8..1.25).contains(&(current / previous)), "{current} and {previous}");
        }
    }
}
