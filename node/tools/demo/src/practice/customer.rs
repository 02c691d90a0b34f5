//! A scripted customer for practice mode, who asks a question, answers the agent, and rates the conversation.

use std::time::{Duration, Instant};

use client::{Client, ClientEvent, ClientEvents};
use protocol::frames::{EntryContent, Party, ServerFrame};
use rand::Rng;
use routing::event::Phase;
use routing::ids::ConversationId;
use serde_json::Value;
use tokio::time::sleep_until;

use super::Customer;

/// How long a customer who has been helped waits for the agent to say goodbye.
const GOODBYE: Duration = Duration::from_secs(20);
/// The threshold for a slow reply. If the agent takes longer, the scripted customer's rating drops by one star, or by
/// two if the agent takes more than twice as long.
const SLOW: Duration = Duration::from_secs(45);
/// The number of unhelpful agent replies that costs one star in the scripted customer's rating. If the agent sends more
/// than twice as many, the customer leaves the conversation.
const WRONG_MAX: u32 = 2;
/// The range of a customer's simulated typing time, in milliseconds.
const TYPING_MS: std::ops::Range<u64> = 1_500..4_000;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The result of one conversation in a practice session.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The name of the scripted customer.
    pub name: String,
    /// The time from the customer's first message to the agent's first reply, or `None` if the agent never replied.
    pub first_reply: Option<Duration>,
    /// The total duration of the conversation.
    pub took: Duration,
    /// Whether the agent resolved the request, by a suitable reply or a transfer to the right queue.
    pub helped: bool,
    /// The customer's satisfaction rating, from 1 (worst) to 5 (best).
    pub rating: u8,
    /// The customer's comment that explains the rating.
    pub comment: String,
}

/// A REST client that observes the practice tenant as a supervisor.
pub(super) struct Coach {
    http: reqwest::Client,
    urls: Vec<String>,
    token: String,
}

impl Coach {
    pub(super) fn new(urls: Vec<String>, token: String) -> Self {
        let http = reqwest::Client::builder()
            .timeout(Duration::from_secs(5))
            .no_proxy()
            .build();
        Self {
            http: http.unwrap_or_default(),
            urls,
            token,
        }
    }

    async fn ask(&self, path: &str) -> Option<Value> {
        for url in &self.urls {
            let url = format!("{}{path}", url.trim_end_matches('/'));
            let answer = self.http.get(url).bearer_auth(&self.token).send().await;
            if let Ok(answer) = answer
                && answer.status().is_success()
            {
                return answer.json().await.ok();
            }
        }
        None
    }

    pub(super) async fn until_somebody_is_there(&self) {
        loop {
            let live = self.ask("/v1/reports/live").await.unwrap_or_default();
            if live["agents"]["available"].as_u64() > Some(0) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the name of the conversation's queue, or `None` if it cannot be determined.
    async fn queue_of(&self, conversation: ConversationId) -> Option<String> {
        let seen = self.ask(&format!("/v1/conversations/{conversation}")).await?;
        let live = self.ask("/v1/reports/live").await?;
        let mut queues = live["queues"].as_array()?.iter().map(|queue| &queue["row"]);
        let queue = queues.find(|queue| queue["queue"] == seen["queue"])?;
        queue["name"].as_str().map(str::to_owned)
    }
}

/// The state of one scripted customer's conversation.
struct Chat<'a> {
    customer: &'a Customer,
    client: &'a Client,
    conversation: ConversationId,
    began: Instant,
    first_reply: Option<Duration>,
    /// The time at which the customer began waiting for the agent's next reply.
    asked: Option<Instant>,
    slowest: Duration,
    wrong: u32,
    helped: bool,
    had_agent: bool,
}

/// Runs one customer's conversation and returns its outcome, or `None` if the conversation could not be started.
pub(super) async fn simulate(
    customer: Customer,
    client: Client,
    mut events: ClientEvents,
    coach: &Coach,
) -> Option<Outcome> {
    let started = client.start(Default::default(), Some(&customer.begins)).await.ok()?;
    let began = Instant::now();
    let mut chat = Chat {
        customer: &customer,
        client: &client,
        conversation: started.conversation?,
        began,
        first_reply: None,
        asked: Some(began),
        slowest: Duration::ZERO,
        wrong: 0,
        helped: false,
        had_agent: false,
    };
    let (closed, why) = chat.go(&mut events, coach).await;
    if !closed {
        let _ = client.close_conversation(chat.conversation).await;
    }
    let (rating, comment) = chat.judge(why);
    let _ = client.rate(chat.conversation, rating, Some(comment.clone())).await;
    let outcome = Outcome {
        name: customer.name.clone(),
        first_reply: chat.first_reply,
        took: chat.began.elapsed(),
        helped: chat.helped,
        rating,
        comment,
    };
    client.close();
    Some(outcome)
}

impl Chat<'_> {
    /// Runs the customer's script until the customer leaves or the conversation is closed. Returns a pair: whether the
    /// conversation was closed, and the complaint to submit with the rating if the customer was not helped.
    async fn go(&mut self, events: &mut ClientEvents, coach: &Coach) -> (bool, &'static str) {
        loop {
            let patience = match (self.helped, self.first_reply) {
                (true, _) => GOODBYE,
                (false, None) => self.customer.patience,
                (false, Some(_)) => 2 * self.customer.patience,
            };
            let leaves_at = self
                .asked
                .map_or_else(|| self.began + Duration::from_secs(3_600), |asked| asked + patience);
            let event = tokio::select! {
                event = events.recv() => event,
                () = sleep_until(leaves_at.into()) => {
                    return (false, if self.first_reply.is_none() { "Nobody answered me." } else { "I was left waiting." });
                }
            };
            match event {
                None | Some(ClientEvent::Refused { .. }) => return (false, "The chat broke off."),
                Some(ClientEvent::Frame(ServerFrame::Entry(entry))) if entry.conversation == self.conversation => {
                    match entry.content {
                        EntryContent::Message {
                            author: Party::Agent { .. },
                            body,
                        } => {
                            self.client.read(self.conversation, entry.seq);
                            self.heard(&body.text).await;
                            if self.wrong > 2 * WRONG_MAX {
                                return (false, "Nobody understood what I wanted.");
                            }
                        }
                        EntryContent::Closed { .. } => return (true, "I was not helped, and the chat was closed."),
                        _ => {}
                    }
                }
                Some(ClientEvent::Frame(ServerFrame::Conversation(now))) if now.conversation == self.conversation => {
                    if now.phase == Phase::Closed {
                        return (true, "I was not helped, and the chat was closed.");
                    }
                    self.had_agent |= now.phase == Phase::Assigned;
                    if self.had_agent && now.phase == Phase::Waiting && !self.helped {
                        let queue = coach.queue_of(self.conversation).await;
                        self.helped = queue.is_some() && queue == self.customer.belongs_to;
                        return (false, "I was sent to people who could not help me.");
                    }
                }
                Some(_) => {}
            }
        }
    }

    async fn heard(&mut self, text: &str) {
        let took = self.asked.take().map_or(Duration::ZERO, |asked| asked.elapsed());
        self.slowest = self.slowest.max(took);
        let is_first = self.first_reply.is_none();
        self.first_reply.get_or_insert_with(|| self.began.elapsed());
        let text = text.to_lowercase();
        let has = |words: &[String]| words.iter().any(|word| text.contains(&word.to_lowercase()));
        let answer = if self.helped {
            self.asked = Some(Instant::now());
            return;
        } else if has(&self.customer.wants) {
            self.helped = true;
            &self.customer.thanks
        } else if let Some(tells) = self.customer.tells.iter().find(|tells| has(&tells.asked)) {
            &tells.says
        } else if text.contains('?') || text.contains('？') || is_first {
            // A greeting or a question does not count as an unhelpful reply.
            "So, can you help me?"
        } else {
            self.wrong += 1;
            "That does not help me."
        };
        self.client.typing(self.conversation, true);
        let typing = Duration::from_millis(rand::rng().random_range(TYPING_MS));
        tokio::time::sleep(typing).await;
        let _ = self.client.message(self.conversation, answer).await;
        self.asked = Some(Instant::now());
    }

    fn judge(&self, why: &str) -> (u8, String) {
        if !self.helped {
            return (if self.first_reply.is_some() { 2 } else { 1 }, why.to_owned());
        }
        let mut faults = Vec::new();
        let mut rating = 5;
        if self.slowest > SLOW {
            rating -= if self.slowest > 2 * SLOW { 2 } else { 1 };
            faults.push(format!("I had to wait {} s for an answer.", self.slowest.as_secs()));
        }
        if self.wrong >= WRONG_MAX {
            rating -= 1;
            faults.push("It took you a while to understand me.".to_owned());
        }
        match faults.is_empty() {
            true => (rating, "Quick and friendly.".to_owned()),
            false => (rating, faults.join(" ")),
        }
    }
}
