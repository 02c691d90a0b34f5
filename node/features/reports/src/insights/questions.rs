//! Reads what a sample of customers asked, and groups their questions.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::AppState;
use engine::measures::{ReportMetric, Selection};
use engine::query::{ConversationSample, Opening, Openings, SampleConversations, SearchScope};
use engine::service::cpu_slots::CpuSlots;
use engine::service::scope::search_scope;
use knowledge::embeddings::{self, Priority};
use nlu::clustering::{self, Document, Granularity, has_subject};
use protocol::access::Identity;
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::Serialize;
use sha2::{Digest, Sha256};
use utoipa::ToSchema;

/// The most conversations that one request analyzes. Clustering is quadratic in this number.
const SAMPLE_MAX: usize = 3_000;
/// The time after which a request continues with the part of its sample that it has read and embedded.
const READING_TIME: Duration = Duration::from_secs(10);
const BATCH: usize = 64;
/// The length above which a message is probably an email, which its subject summarizes.
const SHORT_MESSAGE_CHARS: usize = 200;
const EMBEDDING_TTL: Duration = Duration::from_secs(3_600);
/// The number of typical questions that represent a group.
pub(super) const EXAMPLES: usize = 5;

/// A node clusters on one thread at most.
static CLUSTERING: CpuSlots = CpuSlots::new(1);

type Embedding = Arc<[f32]>;

/// Embeddings by tenant and SHA-256 of the text, so an entry can be found only while its text exists.
#[derive(Clone)]
pub(crate) struct EmbeddingCache(TtlCache<(TenantId, [u8; 32]), Embedding>);

impl Default for EmbeddingCache {
    fn default() -> Self {
        Self(TtlCache::new(EMBEDDING_TTL))
    }
}

/// Which conversations an analysis covers, and how it compared them.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct InsightCoverage {
    /// The number of matching conversations that the caller may read, including those of a comparison period.
    total: u64,
    /// How many of them were analyzed. If it is below `total`, all counts are those of a uniform sample.
    analyzed: usize,
    /// Whether the time limit reduced the sample. Repeating the request usually enlarges it.
    timed_out: bool,
    /// The embedding model, or `null` if questions were compared only by their words.
    model: Option<String>,
    /// Whether conversations may be missing, because the search index is being rebuilt or cannot read some of them.
    incomplete: bool,
}

/// A distinct question, with the conversations in which it was asked.
#[derive(Default)]
pub(super) struct Question {
    pub text: String,
    pub conversations: Vec<Opening>,
    embedding: Option<Embedding>,
}

/// Similar questions, with the most typical one first.
pub(super) struct Group {
    pub label: String,
    pub questions: Vec<Question>,
}

impl Group {
    /// Returns the conversations, latest first.
    pub(super) fn conversations(&self) -> Vec<&Opening> {
        let mut all: Vec<&Opening> = self
            .questions
            .iter()
            .flat_map(|question| &question.conversations)
            .collect();
        all.sort_by_key(|opening| Reverse(opening.started_at_ms));
        all
    }

    pub(super) fn examples(&self) -> Vec<String> {
        self.questions
            .iter()
            .take(EXAMPLES)
            .map(|question| question.text.clone())
            .collect()
    }
}

/// Returns what a conversation is about. A typed sentence says more than a button, or a name that a bot asked for.
pub(super) fn first_question(opening: &Opening) -> Option<String> {
    let is_sentence =
        |text: &str| text.split_whitespace().count() >= 3 || text.chars().filter(|c| !c.is_ascii()).count() >= 5;
    let mut messages = opening.messages.iter().filter(|(text, _)| has_subject(text));
    let typed = messages
        .clone()
        .find(|(text, is_choice)| !is_choice && is_sentence(text));
    match (typed, opening.subject.as_ref().filter(|subject| has_subject(subject))) {
        (Some((text, _)), Some(subject)) if text.chars().count() > SHORT_MESSAGE_CHARS => {
            Some(format!("{subject}\n{text}"))
        }
        (Some((text, _)), _) | (None, Some(text)) => Some(text.clone()),
        (None, None) => messages.next().map(|(text, _)| text.clone()),
    }
}

/// A request to group the questions of conversations.
pub(super) struct Analysis {
    /// The periods and filters. They are sampled at the same rate, so their counts can be compared.
    pub selections: Vec<Selection>,
    /// The metric that a conversation must count toward.
    pub metric: ReportMetric,
    pub question: fn(&Opening) -> Option<String>,
    pub granularity: Granularity,
}

impl Analysis {
    async fn sample(
        &self,
        state: &AppState,
        tenant: TenantId,
        scope: Option<&SearchScope>,
    ) -> Result<ConversationSample, Problem> {
        let mut all = ConversationSample::default();
        for selection in &self.selections {
            let request = SampleConversations {
                selection: selection.clone(),
                measure: self.metric.into(),
                scope: scope.cloned(),
                limit: SAMPLE_MAX,
            };
            let sample = state.query(tenant, request).await?;
            all.ids.extend(sample.ids);
            all.total += sample.total;
            all.incomplete |= sample.incomplete;
        }
        all.ids.sort_unstable();
        all.ids.truncate(SAMPLE_MAX);
        Ok(all)
    }

    /// Returns the groups, largest first.
    pub(super) async fn run(
        self,
        state: &AppState,
        identity: &Identity,
    ) -> Result<(Vec<Group>, InsightCoverage), Problem> {
        let (tenant, scope) = (identity.tenant, search_scope(&*state.backend, identity).await?);
        let sample = self.sample(state, tenant, scope.as_ref()).await?;
        let (mut questions, mut positions) = (Vec::<Question>::new(), HashMap::<String, usize>::new());
        let (mut analyzed, mut model, began) = (0, embeddings::model_name(state), Instant::now());
        while analyzed < sample.ids.len() && began.elapsed() < READING_TIME {
            let ids = sample.ids[analyzed..].iter().take(BATCH).map(|(_, id)| *id).collect();
            let page = state
                .query(
                    tenant,
                    Openings {
                        ids,
                        scope: scope.clone(),
                    },
                )
                .await?;
            analyzed += page.len();
            let known = questions.len();
            for opening in page.into_iter().flatten() {
                let Some(text) = (self.question)(&opening) else {
                    continue;
                };
                // Questions that differ only in an order number are the same question.
                let key = text.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
                let position = *positions.entry(key).or_insert(questions.len());
                if position == questions.len() {
                    questions.push(Question {
                        text,
                        ..Question::default()
                    });
                }
                questions[position].conversations.push(opening);
            }
            if model.is_some() && !embed(state, tenant, &mut questions[known..]).await {
                model = None;
                questions.iter_mut().for_each(|question| question.embedding = None);
            }
        }
        let coverage = InsightCoverage {
            total: sample.total,
            analyzed,
            timed_out: analyzed < sample.ids.len(),
            model,
            incomplete: sample.incomplete,
        };
        let baseline = embeddings::baseline(state);
        let groups = CLUSTERING
            .run(tenant, move || group(questions, self.granularity, baseline))
            .await?;
        Ok((groups, coverage))
    }
}

/// Adds the embeddings to questions. Returns `false` if the model is unavailable.
async fn embed(state: &AppState, tenant: TenantId, questions: &mut [Question]) -> bool {
    let (cache, mut missing, mut texts) = (&state.extension::<EmbeddingCache>().0, Vec::new(), Vec::new());
    for question in questions {
        let key: (TenantId, [u8; 32]) = (tenant, Sha256::digest(&question.text).into());
        question.embedding = cache.get(&key).await;
        if question.embedding.is_none() && embeddings::reads(state, &question.text) {
            texts.push(question.text.clone());
            missing.push((key, question));
        }
    }
    if missing.is_empty() {
        return true;
    }
    let Ok(Some(vectors)) = embeddings::embed(state, tenant, texts, Priority::Background).await else {
        return false;
    };
    for ((key, question), vector) in missing.into_iter().zip(vectors) {
        let embedding = Embedding::from(vector);
        question.embedding = Some(Arc::clone(&embedding));
        cache.insert(key, embedding).await;
    }
    true
}

fn group(mut questions: Vec<Question>, granularity: Granularity, baseline: f32) -> Vec<Group> {
    let documents = questions.iter().map(|question| Document {
        text: &question.text,
        embedding: question.embedding.as_deref(),
        count: question.conversations.len(),
    });
    let clusters = clustering::cluster(&documents.collect::<Vec<_>>(), granularity, baseline);
    let groups = clusters.into_iter().map(|cluster| Group {
        label: cluster.label,
        questions: cluster
            .members
            .into_iter()
            .map(|member| std::mem::take(&mut questions[member]))
            .collect(),
    });
    groups.collect()
}
