//! The customer feedback report, with ratings, NPS, comments and orders for the conversations that started in a time
//! range.

use std::collections::{BTreeMap, VecDeque};

use engine::http::input::moment;
use engine::query::feedback::{FeedbackRow, Position};
use engine::reports::{Grouping, ReportQuery, within};
use engine::{AppState, Reply, query};
use futures::future::try_join_all;
use protocol::access::{Identity, QueueScope};
use routing::contacts::FeedbackKind;
use routing::ids::{AgentId, ConversationId, Millis, QueueId, TenantId};
use routing::report::Ratio;
use runtime::limits::{FEEDBACK_COMMENTS_MAX, REPORT_LINES_MAX};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::history::HistoryRange;
use crate::model::report::share;

const DAY_MS: u64 = 86_400_000;
/// The number of responses whose comments are read at once.
const COMMENT_READS: usize = 8;

/// The dimension by which the feedback report is grouped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FeedbackGrouping {
    /// Groups by the conversation's last queue.
    #[default]
    Queue,
    /// Groups by the conversation's channel.
    Channel,
    /// Groups by the conversation's last assignee.
    Agent,
    /// Groups by each of the conversation's tags and by its `topic` attribute.
    Topic,
}

/// The time range and grouping of a feedback report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct FeedbackReportParams {
    /// Includes conversations that started at or after this time, in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// Includes conversations that started before this time, in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// The dimension to group by: the last queue (default), the channel, the last assignee or the topic. A
    /// conversation's topics are its tags and its `topic` attribute.
    #[param(inline)]
    #[param(inline)]
    pub by: Option<FeedbackGrouping>,
    /// Limits the report's `trend` and `comments` to one group, such as one queue. The value is the group's key in the
    /// report's `lines` field.
    pub line: Option<String>,
    /// The length of each interval in `trend`, in milliseconds. Defaults to one day.
    #[param(minimum = 1)]
    pub step_ms: Option<u64>,
}

/// The satisfaction and conversion metrics of a group of conversations.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct FeedbackMetrics {
    /// The number of ratings on the scale from 1 to 5, from both chats and surveys.
    pub ratings: u64,
    /// The number of ratings of 4 or 5.
    pub satisfied: u64,
    /// Customer satisfaction (CSAT): `satisfied / ratings`. `null` if there are no ratings.
    pub satisfaction: Option<f64>,
    /// The number of answers to the Net Promoter Score question, which uses a scale from 0 to 10.
    pub nps_answers: u64,
    /// The number of Net Promoter Score answers of 9 or 10.
    pub promoters: u64,
    /// The number of Net Promoter Score answers from 0 to 6.
    pub detractors: u64,
    /// The Net Promoter Score, from -100 to 100: `100 * (promoters - detractors) / nps_answers`, rounded. `null` if
    /// there are no answers.
    pub nps: Option<i64>,
    /// The number of orders placed within seven days of a conversation.
    pub orders: u64,
    /// The number of conversations that led to at least one order.
    pub converted: u64,
    /// The conversion rate: `converted` divided by the number of answered conversations. When grouping by queue or
    /// agent, it is divided by the number of assignments instead. It is `null` for topics, for `trend` intervals and
    /// for reports with no orders.
    pub conversion: Option<f64>,
    /// The total value of the orders, keyed by currency.
    pub revenue: BTreeMap<String, f64>,
    /// The conversation of the most recently added order. It prevents a conversation with several orders from being
    /// counted twice in `converted`.
    #[serde(skip)]
    last: Option<ConversationId>,
}

/// The comments that a customer submitted with a rating or survey response.
#[derive(Debug, Serialize, ToSchema)]
pub struct FeedbackComment {
    /// The ID of the conversation that the feedback is about.
    pub conversation: ConversationId,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_at_ms: u64,
    /// The ID of the conversation's last queue.
    pub queue: Option<QueueId>,
    /// The ID of the conversation's last assignee.
    pub agent: Option<AgentId>,
    /// The rating from 1 to 5 that accompanied the comments, if any.
    pub rating: Option<u8>,
    /// The Net Promoter Score answer from 0 to 10 that accompanied the comments, if any.
    pub nps: Option<u8>,
    /// The text of the comments, keyed by question name. A comment on a chat rating has the key `comment`.
    pub comments: BTreeMap<String, String>,
}

/// A report of customer feedback and orders for a time range.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct FeedbackReport {
    /// The combined metrics of all conversations.
    pub all: FeedbackMetrics,
    /// The metrics of each group, keyed by queue ID, agent ID, channel or topic. Conversations that belong to no group,
    /// such as those with no topic, are listed under the empty string.
    pub lines: BTreeMap<String, FeedbackMetrics>,
    /// The metrics of each interval, keyed by its start time in Unix milliseconds. Intervals without data are omitted.
    #[schema(value_type = BTreeMap<String, FeedbackMetrics>)]
    pub trend: BTreeMap<Millis, FeedbackMetrics>,
    /// The 200 most recent responses that include comments, newest first.
    pub comments: Vec<FeedbackComment>,
}

impl FeedbackMetrics {
    /// Adds a survey response or an order to the metrics. All records of one conversation must be added consecutively,
    /// or `converted` counts it more than once.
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
    /// Adds a row, and returns whether it belongs to the group that `trend` and `comments` show.
    fn add(&mut self, heard: &FeedbackRow, params: &FeedbackReportParams) -> bool {
        let lines = match params.by.unwrap_or_default() {
            FeedbackGrouping::Queue => vec![or_empty(heard.queue)],
            FeedbackGrouping::Channel => vec![heard.channel.0.clone()],
            FeedbackGrouping::Agent => vec![or_empty(heard.feedback.agent)],
            FeedbackGrouping::Topic if heard.topics.is_empty() => vec![String::new()],
            FeedbackGrouping::Topic => heard.topics.clone(),
        };
        let is_looked_at = params.line.as_ref().is_none_or(|line| lines.contains(line));
        self.all.add(heard);
        for line in lines {
            self.lines.entry(line).or_default().add(heard);
        }
        if !is_looked_at {
            return false;
        }
        let into_step_ms = (heard.started_at_ms - params.from_ms) % params.step_ms.unwrap_or(DAY_MS).max(1);
        self.trend
            .entry(heard.started_at_ms - into_step_ms)
            .or_default()
            .add(heard);
        true
    }
}

/// Reads the comments of one response. Returns `None` if they have since been erased or removed.
async fn comment(state: &AppState, tenant: TenantId, from: Position) -> Result<Option<FeedbackComment>, Problem> {
    let until = ConversationId(from.0.0.saturating_add(1));
    let page = state.query(tenant, query::Feedback { from, until }).await?;
    let Some((_, Some(row))) = page.into_iter().find(|(position, _)| *position == from) else {
        return Ok(None);
    };
    Ok(match row.feedback.kind {
        FeedbackKind::Survey {
            rating, nps, comments, ..
        } if !comments.is_empty() => Some(FeedbackComment {
            conversation: row.feedback.conversation,
            started_at_ms: row.started_at_ms,
            queue: row.queue,
            agent: row.feedback.agent,
            rating,
            nps,
            comments,
        }),
        _ => None,
    })
}

pub(crate) async fn build_report(
    state: &AppState,
    identity: &Identity,
    params: FeedbackReportParams,
) -> Reply<FeedbackReport> {
    let (tenant, scope) = (identity.tenant, &identity.queues);
    let (from_ms, until_ms) = (params.from_ms, params.until_ms);
    if from_ms >= until_ms {
        return Err(Problem::bad_request(
            "bad_parameter",
            "`from_ms` must be before `until_ms`",
        ));
    }
    let past = HistoryRange {
        state,
        tenant,
        from_ms,
        until_ms,
    };
    let (mut body, mut commented) = (FeedbackReport::default(), VecDeque::new());
    let (first, until) = past.ids();
    let mut next = Some(first);
    while let Some(from) = next {
        let page = state.query(tenant, query::FeedbackScores { from, until }).await?;
        for score in &page.scores {
            let row = &score.row;
            if past.has(row.started_at_ms) && scope.covers(row.queue) && body.add(row, &params) && score.has_comments {
                commented.push_front((row.feedback.conversation, score.number));
                commented.truncate(FEEDBACK_COMMENTS_MAX);
            }
        }
        let lines = body.lines.len().max(body.trend.len());
        within("the number of report rows for this time range", lines, REPORT_LINES_MAX)?;
        next = page.next;
    }
    for positions in commented.make_contiguous().chunks(COMMENT_READS) {
        let reads: Vec<_> = positions.iter().map(|from| comment(state, tenant, *from)).collect();
        let comments = try_join_all(reads).await?;
        body.comments.extend(comments.into_iter().flatten());
    }
    if body.all.orders > 0 {
        let of_all = answered(&past, scope, None).await?.into_values().sum();
        body.all.conversion = part(body.all.converted, body.all.converted.max(of_all));
        let by = params.by.unwrap_or_default();
        if by != FeedbackGrouping::Topic {
            let served = answered(&past, scope, Some(by)).await?;
            served
                .keys()
                .for_each(|line| _ = body.lines.entry(line.clone()).or_default());
            for (line, metrics) in &mut body.lines {
                // A conversation that started in the range may have been answered after it, so cap the rate at 1.
                let served = served.get(line).copied().unwrap_or_default();
                metrics.conversion = part(metrics.converted, served.max(metrics.converted));
            }
        }
    }
    Ok(axum::Json(body))
}

/// Counts the answered conversations in each report group, for use as the denominator of the conversion rate.
/// Assignments are counted instead when grouping by queue or agent. Groups with a count of 0 are omitted.
async fn answered(
    past: &HistoryRange<'_>,
    scope: &QueueScope,
    by: Option<FeedbackGrouping>,
) -> Result<BTreeMap<String, u64>, Problem> {
    let question = ReportQuery {
        from_ms: past.from_ms,
        until_ms: past.until_ms,
        by: Grouping {
            queue: by == Some(FeedbackGrouping::Queue),
            agent: by == Some(FeedbackGrouping::Agent),
            channel: by == Some(FeedbackGrouping::Channel),
            ..Grouping::default()
        },
        scope: scope.clone(),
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
        // An order is credited to the last queue and assignee, which may not be the ones that first answered.
        match by {
            Some(FeedbackGrouping::Queue | FeedbackGrouping::Agent) => (key.concat(), line.metrics.work.assignments),
            _ => (key.concat(), line.metrics.visits.answered),
        }
    });
    Ok(lines.filter(|(_, count)| *count > 0).collect())
}
