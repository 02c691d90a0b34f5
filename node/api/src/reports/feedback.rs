//! The voice of the customer: ratings, NPS, words and orders, of the conversations that began in a period.

use std::collections::{BTreeMap, VecDeque};

use engine::feedback;
use engine::http::input::moment;
use engine::query::feedback::FeedbackRow;
use engine::reports::{Grouping, ReportQuery, within};
use engine::{AppState, Reply, query};
use routing::contacts::FeedbackKind;
use routing::ids::{AgentId, ConversationId, Millis, QueueId, TenantId};
use routing::report::Ratio;
use runtime::limits::{FEEDBACK_HOURS_MAX, FEEDBACK_WORDS, REPORT_LINES_MAX, REPORT_ROWS_READ_MAX};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::history::HistoryRange;
use crate::model::report::share;

const DAY_MS: u64 = 86_400_000;

/// By what lines are told apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum FeedbackGrouping {
    #[default]
    Queue,
    Channel,
    Agent,
    Topic,
}

/// Which report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct FeedbackReportParams {
    /// Of conversations that began from this moment on, Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// And before this one; at most 400 days later.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// Lines by the last queue (unless given), the channel, the last agent, or each topic: tags, and the attribute `topic`.
    #[param(inline)]
    #[param(inline)]
    pub by: Option<FeedbackGrouping>,
    /// `trend` and `comments` are of this line alone.
    pub line: Option<String>,
    /// Length of a step of `trend`; a day unless given.
    #[param(minimum = 1)]
    pub step_ms: Option<u64>,
}

/// What came of some conversations.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct FeedbackMetrics {
    /// Ratings from 1 to 5, in chats and in surveys.
    pub ratings: u64,
    /// Of them, 4 and 5.
    pub satisfied: u64,
    /// CSAT: satisfied / ratings.
    pub satisfaction: Option<f64>,
    /// Answers from 0 to 10 to whether they would recommend you.
    pub nps_answers: u64,
    /// Of them, 9 and 10.
    pub promoters: u64,
    /// Of them, 0 to 6.
    pub detractors: u64,
    /// Net Promoter Score, −100 to 100: 100 (promoters − detractors) / answers, rounded.
    pub nps: Option<i64>,
    /// Orders within seven days of a conversation.
    pub orders: u64,
    /// Conversations with at least one.
    pub converted: u64,
    /// Converted / `answered` of `/v1/reports`; of a queue or an agent, converted / their `assignments`. There is none for topics and for steps.
    pub conversion: Option<f64>,
    /// What the orders are worth, by currency.
    pub revenue: BTreeMap<String, f64>,
    /// The last conversation with an order.
    #[serde(skip)]
    last: Option<ConversationId>,
}

/// What a customer wrote.
#[derive(Debug, Serialize, ToSchema)]
pub struct FeedbackComment {
    /// About which.
    pub conversation: ConversationId,
    /// When that began.
    pub started_at_ms: u64,
    /// Where it was last.
    pub queue: Option<QueueId>,
    /// Who had it last.
    pub agent: Option<AgentId>,
    /// What came with the words.
    pub rating: Option<u8>,
    /// The same.
    pub nps: Option<u8>,
    /// By the name of the question; `comment` of a rating.
    pub comments: BTreeMap<String, String>,
}

/// The voice of the customer in a period.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct FeedbackReport {
    /// All together.
    pub all: FeedbackMetrics,
    /// By the id of a queue or agent, a channel or a topic; the empty text: without one.
    pub lines: BTreeMap<String, FeedbackMetrics>,
    /// By the first moment of each step that has anything.
    #[schema(value_type = BTreeMap<String, FeedbackMetrics>)]
    pub trend: BTreeMap<Millis, FeedbackMetrics>,
    /// Of the newest 200 who wrote something, the newest first.
    #[schema(value_type = Vec<FeedbackComment>)]
    pub comments: VecDeque<FeedbackComment>,
}

impl FeedbackMetrics {
    /// Rows of one conversation come one after another.
    fn add(&mut self, heard: &FeedbackRow) {
        match &heard.feedback.kind {
            FeedbackKind::Survey { rating, nps, .. } => {
                self.ratings += u64::from(rating.is_some());
                self.satisfied += u64::from(matches!(rating, Some(4..)));
                self.nps_answers += u64::from(nps.is_some());
                self.promoters += u64::from(matches!(nps, Some(9..)));
                self.detractors += u64::from(matches!(nps, Some(..=6)));
                self.satisfaction = part(self.satisfied, self.ratings);
                let net = 100.0 * (self.promoters as f64 - self.detractors as f64);
                self.nps = (self.nps_answers > 0).then(|| (net / self.nps_answers as f64).round() as i64);
            }
            FeedbackKind::Order {
                thousandths, currency, ..
            } => {
                let conversation = heard.feedback.conversation;
                self.orders += 1;
                self.converted += u64::from(self.last.replace(conversation) != Some(conversation));
                let sum = self.revenue.entry(currency.clone()).or_default();
                *sum = ((*sum * 1_000.0).round() + *thousandths as f64) / 1_000.0;
            }
        }
    }
}

fn part(of: u64, all: u64) -> Option<f64> {
    share(Ratio {
        of: of.into(),
        all: all.into(),
    })
}

fn or_empty(key: Option<impl ToString>) -> String {
    key.map(|key| key.to_string()).unwrap_or_default()
}

impl FeedbackReport {
    fn add(&mut self, heard: FeedbackRow, wanted: &FeedbackReportParams) {
        let lines = match wanted.by.unwrap_or_default() {
            FeedbackGrouping::Queue => vec![or_empty(heard.queue)],
            FeedbackGrouping::Channel => vec![heard.channel.0.clone()],
            FeedbackGrouping::Agent => vec![or_empty(heard.feedback.agent)],
            FeedbackGrouping::Topic if heard.topics.is_empty() => vec![String::new()],
            FeedbackGrouping::Topic => heard.topics.clone(),
        };
        let is_looked_at = wanted.line.as_ref().is_none_or(|line| lines.contains(line));
        self.all.add(&heard);
        for line in lines {
            self.lines.entry(line).or_default().add(&heard);
        }
        if !is_looked_at {
            return;
        }
        let into_step_ms = (heard.started_at_ms - wanted.from_ms) % wanted.step_ms.unwrap_or(DAY_MS).max(1);
        self.trend
            .entry(heard.started_at_ms - into_step_ms)
            .or_default()
            .add(&heard);
        if let FeedbackKind::Survey {
            rating,
            nps,
            comments: words,
            ..
        } = heard.feedback.kind
            && !words.is_empty()
        {
            self.comments.push_front(FeedbackComment {
                conversation: heard.feedback.conversation,
                started_at_ms: heard.started_at_ms,
                queue: heard.queue,
                agent: heard.feedback.agent,
                rating,
                nps,
                comments: words,
            });
            self.comments.truncate(FEEDBACK_WORDS);
        }
    }
}

pub(crate) async fn build_report(
    state: &AppState,
    tenant: TenantId,
    wanted: FeedbackReportParams,
) -> Reply<FeedbackReport> {
    let past = HistoryRange::new(state, tenant, (wanted.from_ms, wanted.until_ms), FEEDBACK_HOURS_MAX)?;
    let (mut body, mut read) = (FeedbackReport::default(), 0);
    let take = |heard: FeedbackRow| {
        read += 1;
        if past.has(heard.started_at_ms) {
            body.add(heard, &wanted);
        }
        let lines = body.lines.len().max(body.trend.len());
        within("lines of a report (ask for a shorter period)", lines, REPORT_LINES_MAX)?;
        Ok(within(
            "rows of a report (ask for a shorter period)",
            read,
            REPORT_ROWS_READ_MAX,
        )?)
    };
    feedback::each(state, tenant, past.ids(), take).await?;
    if body.all.orders > 0 {
        let of_all = answered(&past, None).await?.into_values().sum();
        body.all.conversion = part(body.all.converted, body.all.converted.max(of_all));
        let by = wanted.by.unwrap_or_default();
        if by != FeedbackGrouping::Topic {
            let served = answered(&past, Some(by)).await?;
            served
                .keys()
                .for_each(|line| _ = body.lines.entry(line.clone()).or_default());
            for (line, figures) in &mut body.lines {
                // One that was served after the period may have begun in it.
                let served = served.get(line).copied().unwrap_or_default();
                figures.conversion = part(figures.converted, served.max(figures.converted));
            }
        }
    }
    Ok(axum::Json(body))
}

/// How many were answered, by the lines that have any.
async fn answered(past: &HistoryRange<'_>, by: Option<FeedbackGrouping>) -> Result<BTreeMap<String, u64>, Problem> {
    let question = ReportQuery {
        from_ms: past.from_ms,
        until_ms: past.until_ms,
        by: Grouping {
            quarter: false,
            queue: by == Some(FeedbackGrouping::Queue),
            agent: by == Some(FeedbackGrouping::Agent),
            channel: by == Some(FeedbackGrouping::Channel),
        },
        ..ReportQuery::default()
    };
    let lines = past.state.query(past.tenant, query::Report(question)).await?;
    let lines = lines.into_iter().map(|line| {
        let channel = line.key.channel.map(|channel| channel.0);
        let key = [
            or_empty(line.key.queue.flatten()),
            or_empty(line.key.agent),
            or_empty(channel),
        ];
        // An order counts for who had it last, who need not be who answered.
        match by {
            Some(FeedbackGrouping::Queue | FeedbackGrouping::Agent) => (key.concat(), line.figures.work.assignments),
            _ => (key.concat(), line.figures.visits.answered),
        }
    });
    Ok(lines.filter(|(_, count)| *count > 0).collect())
}
