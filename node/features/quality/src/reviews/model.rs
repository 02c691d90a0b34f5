//! A review and its life cycle.

use engine::AppState;
use protocol::access::{Identity, Permission};
use routing::ids::AgentId;
use routing::platform::contacts::ReviewResult;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::{ReviewedConversation, wrong_state};
use crate::evaluation::{QualityEvaluation, QualityScore};
use crate::scorecards::ScorecardRef;

/// The length of a review's history from which it can no longer be edited.
const HISTORY_MAX: usize = 50;

/// The stage of a review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReviewStatus {
    /// A sampling rule selected the conversation. The agent does not see the review yet.
    Queued,
    /// A reviewer scored the conversation, and the agent has not responded.
    Submitted,
    /// The agent accepted the review.
    Acknowledged,
    /// The agent disputes the review.
    Disputed,
    /// A quality manager decided the dispute. The review is final.
    Resolved,
}

impl ReviewStatus {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Submitted => "submitted",
            Self::Acknowledged => "acknowledged",
            Self::Disputed => "disputed",
            Self::Resolved => "resolved",
        }
    }
}

/// A request that changes a review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReviewAction {
    Submit,
    Acknowledge,
    Dispute,
    Resolve,
    Delete,
}

impl ReviewAction {
    pub(crate) const ALL: [Self; 5] = [
        Self::Submit,
        Self::Acknowledge,
        Self::Dispute,
        Self::Resolve,
        Self::Delete,
    ];
}

/// A step in the history of a review.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ReviewStep {
    /// The status that the step led to.
    pub status: ReviewStatus,
    /// The person who took the step.
    pub by: AgentId,
    /// The time in Unix milliseconds.
    pub at_ms: u64,
    /// The agent's response or the manager's decision.
    pub comment: String,
    /// The score after the step.
    pub score: Option<QualityScore>,
}

/// The sampling rule that queued a review.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ReviewSource {
    /// The rule's title.
    pub title: String,
    /// The name of the rule's scorecard.
    pub scorecard: String,
}

/// The quality review of a conversation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct QualityReview {
    /// The conversation and its agent.
    pub conversation: ReviewedConversation,
    /// The current stage.
    pub status: ReviewStatus,
    /// The sampling rule, or `null` if a reviewer picked the conversation.
    pub rule: Option<ReviewSource>,
    /// The version of the scorecard that was answered, or `null` while the review is queued.
    pub scorecard: Option<ScorecardRef>,
    /// The current answers, or `null` while the review is queued.
    pub evaluation: Option<QualityEvaluation>,
    /// The steps so far, oldest first.
    pub history: Vec<ReviewStep>,
}

impl QualityReview {
    pub(crate) fn new(conversation: ReviewedConversation, rule: Option<ReviewSource>) -> Self {
        Self {
            conversation,
            status: ReviewStatus::Queued,
            rule,
            scorecard: None,
            evaluation: None,
            history: Vec::new(),
        }
    }

    pub(crate) fn score(&self) -> Option<QualityScore> {
        self.evaluation.as_ref().map(|evaluation| evaluation.score)
    }

    /// Returns the last submission.
    pub(crate) fn submission(&self) -> Option<&ReviewStep> {
        self.history.iter().rfind(|step| step.status == ReviewStatus::Submitted)
    }

    /// Returns the person who submitted the review last.
    pub(crate) fn reviewer(&self) -> Option<AgentId> {
        self.submission().map(|step| step.by)
    }

    pub(crate) fn result(&self) -> Option<ReviewResult> {
        self.score().map(|score| ReviewResult {
            agent: self.conversation.agent,
            permille: (score.percent * 10.0).round() as u16,
            passed: score.passed,
            critical_failure: score.critical_failure,
            disputed: matches!(self.status, ReviewStatus::Disputed | ReviewStatus::Resolved),
        })
    }

    pub(crate) async fn is_visible_to(&self, state: &AppState, caller: &Identity) -> Result<bool, Problem> {
        match self.conversation.belongs_to(caller) {
            true => Ok(self.status != ReviewStatus::Queued),
            false => self.conversation.is_open_to(state, caller).await,
        }
    }

    /// Checks that a caller who may see the review may perform `action` now.
    pub(crate) fn permit(&self, caller: &Identity, action: ReviewAction) -> Result<(), Problem> {
        use ReviewStatus::{Acknowledged, Disputed, Queued, Submitted};
        let is_response = matches!(action, ReviewAction::Acknowledge | ReviewAction::Dispute);
        match (is_response, self.conversation.belongs_to(caller)) {
            (true, false) => return Err(Problem::forbidden("only the reviewed agent can respond to a review")),
            (false, true) => {
                return Err(Problem::forbidden(
                    "you cannot change the review of your own conversation",
                ));
            }
            _ => {}
        }
        match (action, self.status) {
            (ReviewAction::Submit, _) if self.history.len() >= HISTORY_MAX => {
                Err(wrong_state("the review has been edited too often"))
            }
            (ReviewAction::Submit | ReviewAction::Delete, Queued)
            | (ReviewAction::Acknowledge | ReviewAction::Dispute, Submitted) => Ok(()),
            (ReviewAction::Submit, Submitted | Acknowledged) if self.reviewer() == caller.agent() => Ok(()),
            (ReviewAction::Submit, Submitted | Acknowledged)
            | (ReviewAction::Resolve, Disputed)
            | (ReviewAction::Delete, _) => Ok(caller.require(Permission::QualityManage)?),
            (_, status) => Err(wrong_state(&format!(
                "this is not possible for a review that is {}",
                status.as_str()
            ))),
        }
    }
}
