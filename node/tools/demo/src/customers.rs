//! Simulated customers. They arrive at random and chat with an agent, or abandon the queue if they wait too long.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::Rng;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use routing::event::Phase;
use routing::ids::ConversationId;
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

use super::fixture::{Connected, Fixture, between, percent};
use super::scenario::{Customer, Dialog};
use super::ticker::Kind;
use client::{Client, ClientEvent};
use local_cluster::ledger::Side;
use protocol::frames::{Attribute, EntryContent, Party, ServerFrame};
use protocol::token::Role;

/// The number of customers that arrive immediately, so that the inbox shows activity from the start.
const FIRST: u64 = 4;
/// The mean time between the next customers, in seconds, and the factor by which it grows with each of them.
const FIRST_GAP_S: f64 = 6.0;
const GAP_GROWTH: f64 = 1.15;
/// The mean time between two conversations of the history, in seconds.
const HISTORY_GAP_S: f64 = 4_500.0;
/// The number of chats that are kept going while the cluster panel is open.
const WATCHED_MIN: usize = 3;
/// The maximum number of simulated customers that are active at once.
const CUSTOMERS_MAX: usize = 200;
/// The maximum time that a simulated customer stays in a conversation.
const STAY_MAX: Duration = Duration::from_secs(180);
/// The minimum time that a simulated customer waits for an agent before leaving, in milliseconds. Each customer's limit
/// is between one and three times this value.
const PATIENCE_MS: u64 = 25_000;

/// Returns the mean time before the next customer, in seconds, after `arrived` have come.
///
/// Without a fixed rate it grows until it is that of the history. Otherwise an hour of the demo would outweigh a month.
fn mean_gap_s(per_minute: Option<u32>, arrived: u64) -> f64 {
    match per_minute {
        Some(rate) => 60.0 / f64::from(rate),
        None => (FIRST_GAP_S * GAP_GROWTH.powf(arrived.saturating_sub(FIRST) as f64)).min(HISTORY_GAP_S),
    }
}

/// Spawns simulated customers at random intervals. When the demo begins to shut down, stops spawning and waits for them
/// to finish.
pub(super) async fn run(fixture: Arc<Fixture>, per_minute: Option<u32>) {
    let mut rng = SmallRng::from_os_rng();
    let mut there = JoinSet::new();
    let (mut number, mut recent) = (0, VecDeque::new());
    if per_minute == Some(0) {
        return fixture.draining.cancelled().await;
    }
    'arrivals: loop {
        if number >= FIRST {
            // Poisson arrivals: interarrival times are exponentially distributed.
            let mean_s = mean_gap_s(per_minute, number);
            let gap_s = (-mean_s * (1.0 - rng.random::<f64>()).ln()).min(10.0 * mean_s);
            let due = Instant::now() + Duration::from_secs_f64(gap_s);
            loop {
                let is_quiet = per_minute.is_none() && there.len() < WATCHED_MIN;
                tokio::select! {
                    () = sleep_until(due.into()) => break,
                    () = fixture.watched.notified(), if is_quiet => break,
                    Some(_) = there.join_next() => {}
                    () = fixture.draining.cancelled() => break 'arrivals,
                }
            }
        }
        while there.try_join_next().is_some() {}
        number += 1;
        if there.len() < CUSTOMERS_MAX {
            let dialog = Dialog::choose(&mut rng);
            // Prefer a customer who is not in another chat.
            let mut candidates = (0..10).map(|_| dialog.choose_customer(&mut rng));
            let unused = candidates.find(|customer| !recent.contains(customer));
            let customer = unused.unwrap_or_else(|| dialog.choose_customer(&mut rng));
            recent.push_front(customer.clone());
            recent.truncate(2 * there.len() + 1);
            let dialog = dialog.personalize(&customer, &mut rng);
            there.spawn(simulate(Arc::clone(&fixture), customer, dialog));
        }
    }
    while there.join_next().await.is_some() {}
}

async fn simulate(fixture: Arc<Fixture>, customer: Customer, dialog: Dialog) {
    let text = |(name, value): (&str, &str)| (name.to_owned(), Attribute::Text(value.to_owned()));
    let signed = [("name", &*customer.name), ("email", &*customer.email)].map(text);
    let attributes = [
        ("topic", &*dialog.queue),
        ("language", dialog.language.as_deref().unwrap_or("en")),
    ]
    .map(text);
    let (client, events) = match fixture.client(Role::Customer, &customer.id(), signed.into()) {
        Ok(connected) => connected,
        Err(error) => {
            return fixture
                .ticker
                .log_activity(Kind::Fault, format!("Cannot issue a customer token: {error}"));
        }
    };
    let mut lines: VecDeque<&str> = dialog.turns.iter().step_by(2).map(String::as_str).collect();
    let (first, thanks) = (lines.pop_front().unwrap_or_default(), lines.pop_back());
    let sent = Instant::now();
    let started = timeout(Duration::from_secs(30), client.start(attributes.into(), Some(first)));
    match started.await {
        Ok(Ok(ack)) => {
            let Some(conversation) = ack.conversation else {
                return fixture.ticker.log_activity(
                    Kind::Fault,
                    "The acknowledgment of a new conversation has no conversation ID",
                );
            };
            fixture.tracker.started(conversation, first, sent.elapsed());
            let replies = dialog.turns.iter().skip(1).step_by(2).cloned().collect();
            fixture.replies.lock().insert(conversation, replies);
            let chat = Chat {
                fixture: &fixture,
                client: &client,
                conversation,
                lines,
                still_there: dialog.still_there(),
                nudge: None,
                thanks,
                answered: false,
                speak_at: None,
                leave_at: Instant::now() + between(PATIENCE_MS, 3 * PATIENCE_MS),
            };
            chat.run(events).await;
            fixture.replies.lock().remove(&conversation);
        }
        Ok(Err(error)) => fixture.ticker.log_activity(
            Kind::Fault,
            format!("{} could not start a chat: {error}", customer.name),
        ),
        Err(_) => fixture.ticker.log_activity(
            Kind::Fault,
            format!("{} could not start a chat: timed out after 30 s", customer.name),
        ),
    }
    client.close();
}

/// The state of one simulated customer's conversation.
struct Chat<'a> {
    fixture: &'a Fixture,
    client: &'a Client,
    conversation: ConversationId,
    lines: VecDeque<&'a str>,
    still_there: &'static str,
    /// Set when a node is killed, to make the customer send an extra message that measures the failover delay. The
    /// value is the number of kills so far, and is appended to the message to keep its text unique.
    nudge: Option<u64>,
    thanks: Option<&'a str>,
    answered: bool,
    speak_at: Option<Instant>,
    leave_at: Instant,
}

impl Chat<'_> {
    async fn run(mut self, mut events: Connected) {
        let mut nudges = self.fixture.nudge.subscribe();
        let draining = self.fixture.draining.clone();
        let stay_until = Instant::now() + STAY_MAX;
        let mut hurried = false;
        loop {
            let speak_at = self.speak_at.unwrap_or(stay_until);
            tokio::select! {
                event = events.next(self.fixture) => match event {
                    None | Some(ClientEvent::Refused { .. }) => return,
                    Some(ClientEvent::Frame(frame)) => if self.heard(frame) { return },
                    Some(_) => {}
                },
                () = sleep_until(speak_at.min(stay_until).into()), if self.answered || self.speak_at.is_some() => {
                    if Instant::now() >= stay_until {
                        return self.close().await;
                    }
                    if self.speak().await {
                        return;
                    }
                }
                () = sleep_until(self.leave_at.into()), if !self.answered => {
                    self.fixture.tracker.gave_up();
                    return self.close().await;
                }
                _ = nudges.changed() => {
                    self.nudge = Some(*nudges.borrow_and_update());
                    self.speak_at = Some(Instant::now() + between(0, 1_000));
                }
                () = draining.cancelled(), if !hurried => {
                    hurried = true;
                    self.lines.clear();
                    self.leave_at = Instant::now() + Duration::from_secs(4);
                    self.speak_at = self.answered.then(|| Instant::now() + between(200, 1_500));
                }
                () = self.fixture.shutdown.cancelled() => return self.close().await,
            }
        }
    }

    /// Handles a frame from the server. Returns `true` if the conversation has ended.
    fn heard(&mut self, frame: ServerFrame) -> bool {
        match frame {
            ServerFrame::Entry(entry) if entry.conversation == self.conversation => match entry.content {
                EntryContent::Message {
                    author: Party::Agent { .. },
                    ..
                } => {
                    self.answered();
                    self.client.read(self.conversation, entry.seq);
                    self.client.typing(self.conversation, true);
                    self.speak_at = Some(Instant::now() + between(4_000, 9_000));
                    false
                }
                EntryContent::Joined { .. } => {
                    self.answered();
                    false
                }
                EntryContent::Closed { .. } => {
                    self.fixture.tracker.closed(self.conversation);
                    true
                }
                _ => false,
            },
            ServerFrame::Conversation(frame)
                if frame.conversation == self.conversation && frame.phase == Phase::Closed =>
            {
                self.fixture.tracker.closed(self.conversation);
                true
            }
            _ => false,
        }
    }

    fn answered(&mut self) {
        self.answered = true;
        self.fixture.tracker.answered(self.conversation);
    }

    /// Sends the customer's next message. Returns `true` if the customer then closed the conversation.
    async fn speak(&mut self) -> bool {
        self.speak_at = None;
        if let Some(nudge) = self.nudge.take() {
            // The number keeps the text unique within the conversation.
            let line = format!("{} ({nudge})", self.still_there);
            self.fixture
                .say(self.client, self.conversation, Side::Customer, &line)
                .await;
            return false;
        }
        if let Some(line) = self.lines.pop_front() {
            self.fixture
                .say(self.client, self.conversation, Side::Customer, line)
                .await;
            return false;
        }
        let Some(thanks) = self.thanks.take() else {
            return false;
        };
        self.fixture
            .say(self.client, self.conversation, Side::Customer, thanks)
            .await;
        // Half of the customers let the agent close the conversation.
        let closes = percent(50) || self.fixture.draining.is_cancelled();
        if closes {
            self.close().await;
        }
        closes
    }

    async fn close(&self) {
        // This fails if the agent closed the conversation first.
        let _ = self
            .fixture
            .done(self.client.close_conversation(self.conversation))
            .await;
        self.fixture.tracker.closed(self.conversation);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_live_customers_is_small_beside_a_month_of_history() {
        let (mut arrived, mut elapsed_s) = (FIRST, 0.0);
        while elapsed_s < 86_400.0 {
            elapsed_s += mean_gap_s(None, arrived);
            arrived += 1;
        }
        assert!((20..80).contains(&arrived), "{arrived}");
        assert_eq!(mean_gap_s(Some(30), arrived), 2.0);
    }
}
