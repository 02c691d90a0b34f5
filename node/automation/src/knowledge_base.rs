//! Knowledge base search, backed by a per-node index cache, and votes on articles.

use std::sync::Arc;
use std::time::Duration;

use engine::executor::list_resources;
use engine::{AppState, counters};
use policy::articles::{ArticleHit, Index};
use policy::resources::{Article, Resource, id_of};
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use utoipa::ToSchema;

/// The name of the conversation attribute that records a question the knowledge base could not answer. Storing the
/// question as an attribute ensures that it is encrypted and erased along with the conversation.
pub const UNANSWERED: &str = "unanswered";
/// The maximum number of articles that a search returns.
const RESULTS_MAX: usize = 3;
/// How long an unused search index of knowledge base articles stays in memory.
const INDEX_TTL: Duration = Duration::from_secs(3_600);

/// A search index of a tenant's articles, paired with the article versions from which it was built.
type VersionedIndex = (Arc<[u64]>, Arc<Index>);

/// A cache of the search index for each tenant's knowledge base articles. Clones share the same underlying cache.
#[derive(Clone)]
pub struct KnowledgeBase {
    /// Each tenant's search index, if it was recently confirmed to be up to date.
    current: TtlCache<TenantId, Arc<Index>>,
    /// Each tenant's most recently built search index, which is reused until an article changes.
    built: TtlCache<TenantId, VersionedIndex>,
}

impl Default for KnowledgeBase {
    fn default() -> Self {
        Self {
            current: TtlCache::default(),
            built: TtlCache::new(INDEX_TTL),
        }
    }
}

/// The votes on whether a knowledge base article was helpful.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ArticleVotes {
    /// The number of "helpful" votes for the article.
    pub helped: u64,
    /// The number of "not helpful" votes for the article.
    pub did_not_help: u64,
}

/// Updates this node's cached search index for the tenant, so that the next search sees the latest articles.
pub(crate) async fn refresh(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let index = load(state, tenant).await?;
    state.extension::<KnowledgeBase>().current.insert(tenant, index).await;
    Ok(())
}

/// Returns an up-to-date search index of the tenant's articles. The cached index is reused unless an article has
/// changed.
async fn load(state: &AppState, tenant: TenantId) -> Result<Arc<Index>, Problem> {
    let all = list_resources(&*state.backend, tenant, Article::KIND).await?;
    let versions: Arc<[u64]> = all.iter().map(|one| one.version).collect();
    let built = state.extension::<KnowledgeBase>().built.get(&tenant).await;
    let index = match built.filter(|(built_from, _)| *built_from == versions) {
        Some((_, index)) => index,
        None => {
            let read = all
                .into_iter()
                .filter_map(|one| Some((one.resource.name, serde_json::from_str::<Article>(&one.body?).ok()?)));
            Arc::new(
                spawn_blocking(|| read.collect::<Index>())
                    .await
                    .map_err(|_| Problem::internal())?,
            )
        }
    };
    state
        .extension::<KnowledgeBase>()
        .built
        .insert(tenant, (versions, Arc::clone(&index)))
        .await;
    Ok(index)
}

/// Returns the articles that best match `question`, best first. Staff-only articles are included if `internal` is
/// `true`.
pub(crate) async fn search(
    state: &AppState,
    tenant: TenantId,
    (question, language): (&str, &str),
    internal: bool,
) -> Result<Vec<ArticleHit>, Problem> {
    let index = state
        .extension::<KnowledgeBase>()
        .current
        .get_or_load(tenant, load(state, tenant))
        .await?;
    let (question, language) = (question.to_owned(), language.to_owned());
    let found = spawn_blocking(move || index.search(&question, &language, internal, RESULTS_MAX));
    found.await.map_err(|_| Problem::internal())
}

/// Records a vote on whether the article `name` was helpful.
pub(crate) async fn vote(state: &AppState, tenant: TenantId, name: &str, helped: bool) -> Result<(), Problem> {
    let count = |votes: &mut ArticleVotes| {
        votes.helped += u64::from(helped);
        votes.did_not_help += u64::from(!helped);
        true
    };
    counters::change(&*state.backend, tenant, &id_of::<Article>(name), count).await?;
    Ok(())
}
