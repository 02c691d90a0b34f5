//! The supervisor's quality reviews of past conversations.

use anyhow::{Context, Result};
use protocol::import::ImportConversation;
use reqwest::Method;
use routing::ids::ConversationId;
use serde_json::{Value, json};

use crate::fixture::Fixture;

/// About one in this many conversations is reviewed.
const SAMPLE_ONE_IN: u64 = 14;
/// Agents have not yet responded to the reviews of this many days.
const UNANSWERED_DAYS: u64 = 7;
/// A verdict has the ratings for the questions of the scorecard in `shop/tenant.toml`, and a comment.
type Verdict = ([u8; 5], &'static str);
const GOOD: [Verdict; 4] = [
    (
        [2, 1, 5, 1, 1],
        "Quick, warm and correct. I will share this one with the team.",
    ),
    (
        [2, 1, 4, 1, 1],
        "Solved in one go. A short greeting would round it off.",
    ),
    (
        [2, 1, 4, 0, 1],
        "The right answer. Next time, also say what happens next.",
    ),
    (
        [2, 1, 3, 1, 1],
        "Correct, but a little brief for a first-time customer.",
    ),
];
const POOR: Verdict = (
    [1, 1, 3, 0, 1],
    "The customer left unsure. Ask whether anything is still open.",
);

/// A client of the quality API.
pub(super) struct Reviewer<'a> {
    fixture: &'a Fixture,
    scorecard: Value,
}

impl<'a> Reviewer<'a> {
    pub(super) async fn new(fixture: &'a Fixture) -> Result<Self> {
        let all = fixture
            .supervise(Method::GET, "/v1/quality/scorecards", Value::Null)
            .await?;
        let mut all = all["scorecards"].as_array().into_iter().flatten();
        let scorecard = all.find(|scorecard| scorecard["id"]["name"] == "support");
        let scorecard = scorecard.context("the sample scorecard was deleted")?["id"].clone();
        Ok(Self { fixture, scorecard })
    }

    /// Reviews a conversation if it is in the sample. The score agrees with the customer's rating.
    pub(super) async fn sample(&self, id: ConversationId, line: &ImportConversation, age_in_days: u64) -> Result<()> {
        let is_sampled = line.assigned_at_ms.is_some() && line.started_at_ms.is_multiple_of(SAMPLE_ONE_IN);
        let Some(agent) = line.agent.as_ref().filter(|_| is_sampled) else {
            return Ok(());
        };
        let mut review = answers(match line.rating {
            Some(..=3) => POOR,
            _ => GOOD[(line.started_at_ms / 1_000) as usize % GOOD.len()],
        });
        review["scorecard"] = self.scorecard.clone();
        let path = format!("/v1/quality/reviews/{id}");
        let review = self.fixture.supervise(Method::PUT, &path, review).await?;
        if age_in_days >= UNANSWERED_DAYS {
            let (path, read) = (format!("{path}/acknowledge"), json!({"version": review["version"]}));
            self.fixture.call(agent, Method::POST, &path, read).await?;
        }
        Ok(())
    }

    /// Lets an agent dispute the lowest recent score, and asks the user for a second opinion. Does nothing if there is
    /// a calibration.
    pub(super) async fn open_dispute_and_calibration(&self) -> Result<()> {
        let (fixture, personas) = (self.fixture, &self.fixture.personas);
        if !self.get("/v1/quality/calibrations").await?["calibrations"][0].is_null() {
            return Ok(());
        }
        let reviews = self.get("/v1/quality/reviews?status=submitted").await?;
        let reviews = reviews["reviews"].as_array().context("expected a list of reviews")?;
        let percent = |review: &&Value| review["score"]["percent"].as_f64().unwrap_or_default() as u32;
        let Some(lowest) = reviews.iter().min_by_key(percent) else {
            return Ok(());
        };
        let id = lowest["conversation"]["id"].as_str().context("the review has no ID")?;
        let agent = &lowest["conversation"]["agent"];
        let author = personas.agents.iter().find(|(_, id)| json!(id) == *agent);
        let (author, _) = author.context("the review is about an unknown agent")?;
        let path = format!("/v1/quality/reviews/{id}");
        let version = self.get(&path).await?["version"].clone();
        let dispute = json!({"version": version, "comment": "The customer thanked me and did not write again."});
        fixture
            .call(author, Method::POST, &format!("{path}/dispute"), dispute)
            .await?;

        let reviewers = [&personas.supervisor, &personas.yours].map(|name| personas.agents.get(name));
        let calibration = json!({"scorecard": self.scorecard, "reviewers": reviewers});
        let path = format!("/v1/quality/calibrations/{id}");
        fixture.supervise(Method::PUT, &path, calibration).await?;
        let path = format!("{path}/answers");
        fixture.supervise(Method::PUT, &path, answers(GOOD[2])).await.map(drop)
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.fixture.supervise(Method::GET, path, Value::Null).await
    }
}

fn answers((ratings, comment): Verdict) -> Value {
    let answers = ratings.map(|rating| json!({"rating": rating}));
    json!({"answers": answers, "comment": comment})
}
