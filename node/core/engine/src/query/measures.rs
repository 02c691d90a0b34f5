//! The queries of the reports on conversations. See [`crate::measures`].

use std::collections::BTreeMap;

use routing::event::ConversationView;
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId, CustomerId, QueueId};
use routing::platform::contacts::{FeedbackKind, ReviewResult};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::page::Paged;
use super::replica::{Replica, internal};
use super::search::{PageInfo, SearchScope};
use super::summary::{FIRST_QUESTION_ENTRIES, ListReader, first_question};
use crate::measures::{Measure, Selection};
pub use crate::measures::{MeasureConversations, Measurements};

/// Returns [`Tenant::responses_since_ms`](routing::state::Tenant::responses_since_ms).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResponsesSince;

impl ResponsesSince {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<u64>, EngineError> {
        replica.with_tenant(|tenant| tenant.responses_since_ms())
    }
}

/// The order of the conversations behind a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportListOrder {
    /// The latest start first.
    #[default]
    Newest,
    /// The highest value first.
    Highest,
    /// The lowest value first.
    Lowest,
}

/// Returns a page of the conversations that a number was computed from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListMeasured {
    /// The conversations that the number covers.
    pub selection: Selection,
    /// What the number measures.
    pub measure: Measure,
    /// The conversations that the caller may read, or `None` for all.
    pub scope: Option<SearchScope>,
    /// The caller.
    pub reader: ListReader,
    /// The order of the list.
    pub order: ReportListOrder,
    /// [`PageInfo::next`] of the previous page, or `None` for the first page.
    pub cursor: Option<String>,
    /// The maximum page size.
    pub limit: usize,
}

/// The output of [`ListMeasured`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasuredPage {
    /// The conversations, in the requested order.
    pub found: Vec<ReportConversation>,
    /// The position and size of the result.
    pub page: PageInfo,
}

/// A conversation that counts toward a number in a report.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReportConversation {
    /// The conversation's ID.
    pub id: ConversationId,
    /// The conversation's number.
    pub number: u64,
    /// What it contributes: a duration in milliseconds, an amount, 1 for a count, 1 or 0 for a rate, and 100, 0 or -100
    /// for NPS. For the return on investment, it is revenue minus cost. A quality score is from 0 to 1. If a conversation
    /// contributes more than once, as after a reopening, this is its own total, average or maximum.
    pub value: f64,
    /// The subject, or else the start of the customer's first message, or else that of the latest message.
    pub title: Option<String>,
    /// The customer's name or address.
    pub contact_name: Option<String>,
    /// The current status.
    pub status: ConversationStatus,
    /// The channel.
    pub channel: String,
    /// The current or last queue.
    pub queue: Option<QueueId>,
    /// The assignee.
    pub assignee: Option<AgentId>,
    /// The start time in Unix milliseconds.
    pub started_at_ms: u64,
    /// The rating from 1 to 5.
    pub rating: Option<u8>,
    /// The Net Promoter Score answer from 0 to 10.
    pub nps: Option<u8>,
    /// The customer's comments, by question name. That of a chat rating has the key `comment`.
    pub comments: BTreeMap<String, String>,
}

impl Paged for ReportConversation {
    fn text_bytes(&self) -> usize {
        self.comments.values().chain(&self.title).map(String::len).sum()
    }
}

/// All feedback on one conversation.
#[derive(Default)]
pub(crate) struct CombinedFeedback {
    /// The latest rating. A survey's answer counts as later than a rating in the chat.
    pub rating: Option<u8>,
    /// The rating in a survey, and the agent who had the conversation last when it was given.
    pub survey_rating: Option<(Option<AgentId>, u8)>,
    /// The agent whom the latest rating or answer concerns.
    pub agent: Option<AgentId>,
    pub nps: Option<u8>,
    pub comments: BTreeMap<String, String>,
    /// The currency and the total, in thousandths, of each order.
    pub orders: Vec<(String, u64)>,
    pub review: Option<ReviewResult>,
}

impl Replica<'_> {
    pub(crate) fn report_conversation(
        &self,
        view: &ConversationView,
        reader: ListReader,
        value: f64,
    ) -> Result<ReportConversation, EngineError> {
        let summary = self.summary(view, reader)?;
        let title = match (view.subject(), summary.preview) {
            (Some(subject), _) => Some(subject.to_owned()),
            (None, Some(latest)) => {
                first_question(&self.entries(view.conversation, 0, FIRST_QUESTION_ENTRIES)?).or(Some(latest.text))
            }
            (None, None) => None,
        };
        let feedback = self.combined_feedback(view.conversation)?;
        Ok(ReportConversation {
            id: view.conversation,
            number: view.number,
            value,
            title,
            contact_name: summary.contact_name,
            status: view.status,
            channel: view.reported_channel().0.clone(),
            queue: view.queue,
            assignee: view.assignee,
            started_at_ms: view.started_at_ms,
            rating: feedback.rating.or(view.rating),
            nps: feedback.nps,
            comments: feedback.comments,
        })
    }

    pub(crate) fn combined_feedback(&self, id: ConversationId) -> Result<CombinedFeedback, EngineError> {
        let mut all = CombinedFeedback::default();
        for (_, feedback) in self.feedback(id, !self.is_active_and_local(id)?)? {
            match feedback.kind {
                FeedbackKind::Survey {
                    survey,
                    rating,
                    nps,
                    comments,
                } => {
                    if let (Some(_), Some(rating)) = (survey, rating) {
                        all.survey_rating = Some((feedback.agent, rating));
                    }
                    all.rating = rating.or(all.rating);
                    all.agent = feedback.agent.or(all.agent);
                    all.nps = nps.or(all.nps);
                    for (question, text) in comments {
                        let earlier = all.comments.remove(&question).map(|earlier| earlier + "\n");
                        all.comments.insert(question, earlier.unwrap_or_default() + &text);
                    }
                }
                FeedbackKind::Order {
                    thousandths, currency, ..
                } => all.orders.push((currency, thousandths)),
                FeedbackKind::Review(result) => all.review = result,
            }
        }
        Ok(all)
    }

    /// Returns a keyed hash that all merged IDs of a contact share.
    pub(crate) fn contact_hash(&self, customer: &CustomerId) -> Result<u64, EngineError> {
        let contacts = self.contacts();
        Ok((contacts.number(&contacts.primary(customer).map_err(internal)?).0 >> 64) as u64)
    }
}
