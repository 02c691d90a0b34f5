//! Questions that no published article answers.

use std::time::{Duration, Instant};

use engine::AppState;
use engine::measures::{ReportMetric, Selection};
use engine::query::Opening;
use knowledge::catalog::{self, Catalog};
use knowledge::retrieval::{self, Scope, Search};
use nlu::clustering::{Granularity, has_subject};
use protocol::access::Identity;
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::questions::{Analysis, EXAMPLES, Group, InsightCoverage, first_question};

const GAPS_MAX: usize = 100;
/// The time after which no further groups are checked against the articles.
const CHECKING_TIME: Duration = Duration::from_secs(8);

/// Which questions are checked against the articles.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum GapSource {
    /// Those that a bot could not answer, or answered with an article that did not help.
    #[default]
    Bots,
    /// Also the first question of every other conversation.
    All,
}

/// The questions of a period that the current articles do not answer.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ContentGapReport {
    /// Up to 100 gaps, most frequent first.
    gaps: Vec<ContentGap>,
    /// Whether less frequent questions were left unchecked.
    truncated: bool,
    /// What was analyzed.
    coverage: InsightCoverage,
}

/// A group of similar questions without an answer.
#[derive(Debug, Serialize, ToSchema)]
struct ContentGap {
    /// One to five wordings, most typical first.
    questions: Vec<String>,
    /// The language of the first wording, or `null` if it is unknown.
    language: Option<String>,
    /// The conversations, latest first.
    conversations: Vec<ConversationId>,
    /// The start of the latest conversation, in Unix milliseconds.
    last_asked_at_ms: u64,
    /// An article that matches, but that a customer found unhelpful after its last change.
    unhelpful_article: Option<UnhelpfulArticle>,
}

/// An article that did not help.
#[derive(Debug, Serialize, ToSchema)]
struct UnhelpfulArticle {
    /// The name of the `article` resource.
    name: String,
    /// The title.
    title: String,
}

fn unanswered_question(opening: &Opening) -> Option<String> {
    let question = opening.unanswered.clone().or_else(|| first_question(opening));
    question.filter(|text| has_subject(text))
}

fn was_rejected(catalog: &Catalog, name: &str, conversations: &[&Opening]) -> bool {
    let updated_at_ms = catalog.articles.get(name).map_or(0, |article| article.updated_at_ms);
    conversations
        .iter()
        .any(|one| one.unhelpful_article.as_deref() == Some(name) && one.started_at_ms >= updated_at_ms)
}

/// Returns the group as a gap, unless a bot would now answer most of its typical questions.
async fn check(
    state: &AppState,
    tenant: TenantId,
    catalog: &Catalog,
    group: &Group,
) -> Result<Option<ContentGap>, Problem> {
    let conversations = group.conversations();
    let (mut questions, mut unhelpful_article, mut answered, mut open) = (Vec::new(), None, 0, 0);
    for question in group.questions.iter().take(EXAMPLES) {
        let search = Search {
            limit: 1,
            scope: Scope::Answers,
            ..Search::new(&question.text, "en")
        };
        if let Some(hit) = retrieval::search(state, tenant, search).await?.pop() {
            if !was_rejected(catalog, &hit.name, &conversations) {
                answered += question.conversations.len();
                continue;
            }
            unhelpful_article.get_or_insert(UnhelpfulArticle {
                name: hit.name,
                title: hit.title,
            });
        }
        open += question.conversations.len();
        questions.push(question.text.clone());
    }
    Ok((open >= answered).then(|| ContentGap {
        language: questions
            .first()
            .and_then(|text| nlu::language::detect(text))
            .map(str::to_owned),
        questions,
        conversations: conversations.iter().map(|opening| opening.id).collect(),
        last_asked_at_ms: conversations.first().map_or(0, |latest| latest.started_at_ms),
        unhelpful_article,
    }))
}

pub(super) async fn report(
    state: &AppState,
    identity: &Identity,
    selection: Selection,
    source: GapSource,
) -> Result<ContentGapReport, Problem> {
    let analysis = Analysis {
        selections: vec![selection],
        metric: match source {
            GapSource::Bots => ReportMetric::BotUnanswered,
            GapSource::All => ReportMetric::Created,
        },
        question: unanswered_question,
        granularity: Granularity::Question,
    };
    let (groups, coverage) = analysis.run(state, identity).await?;
    let catalog = catalog::refresh(state, identity.tenant).await?;
    let (mut gaps, mut truncated, began) = (Vec::new(), false, Instant::now());
    for group in &groups {
        truncated = gaps.len() == GAPS_MAX || began.elapsed() >= CHECKING_TIME;
        if truncated {
            break;
        }
        gaps.extend(check(state, identity.tenant, &catalog, group).await?);
    }
    gaps.sort_by_key(|gap| std::cmp::Reverse((gap.conversations.len(), gap.last_asked_at_ms)));
    Ok(ContentGapReport {
        gaps,
        truncated,
        coverage,
    })
}
