//! A tenant's articles on this node: their index, and whether they have helped.

use std::sync::Arc;

use policy::articles::{FoundArticle, Index};
use policy::documents::{Article, Document, id_of};
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use utoipa::ToSchema;

use crate::api::ApiState;
use crate::api::problem::Problem;
use crate::lately::Lately;
use crate::one_at_a_time::OneAtATime;
use crate::requests::documents_of;
use crate::tally;

/// The attribute with a question that no article answered. It is the conversation's, and so is sealed and forgotten with it.
pub const UNANSWERED: &str = "unanswered";
/// Articles that a search gives.
const FOUND_MAX: usize = 3;

/// Indexes that were used a moment ago, with the versions of the documents that each is made of.
pub type Articles = Lately<(Vec<u64>, Arc<Index>)>;

/// What customers have said of an article.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ArticleVotes {
    /// "Yes".
    pub helped: u64,
    /// "No".
    pub did_not_help: u64,
}

/// The index of the articles as they are now; it is made anew only when one has changed.
pub(crate) async fn refresh(state: &ApiState, tenant: TenantId) -> Result<Arc<Index>, Problem> {
    let at = (tenant, String::new());
    let all = documents_of(&*state.backend, tenant, Article::KIND).await?;
    let versions: Vec<u64> = all.iter().map(|one| one.version).collect();
    let index = match state.articles.last(&at).filter(|known| known.0 == versions) {
        Some(known) => known.1.clone(),
        None => {
            let read = all
                .into_iter()
                .filter_map(|one| Some((one.document.name, serde_json::from_str::<Article>(&one.body?).ok()?)));
            Arc::new(
                spawn_blocking(|| read.collect::<Index>())
                    .await
                    .map_err(|_| Problem::internal())?,
            )
        }
    };
    state.articles.keep(at, (versions, index.clone()));
    Ok(index)
}

/// The best first. `internal`: also those for staff alone.
pub(crate) async fn search(
    state: &ApiState,
    tenant: TenantId,
    (question, language): (&str, &str),
    internal: bool,
) -> Result<Vec<FoundArticle>, Problem> {
    // One makes the index, and the others find it made.
    static LOOKING: OneAtATime<TenantId> = OneAtATime::new();
    let alone = LOOKING.lock(tenant).await;
    let index = match state.articles.find(&(tenant, String::new())) {
        Some(known) => known.1.clone(),
        None => refresh(state, tenant).await?,
    };
    drop(alone);
    let (question, language) = (question.to_owned(), language.to_owned());
    let found = spawn_blocking(move || index.search(&question, &language, internal, FOUND_MAX));
    found.await.map_err(|_| Problem::internal())
}

/// Counts an answer to "Did this help?".
pub(crate) async fn vote(state: &ApiState, tenant: TenantId, name: &str, helped: bool) -> Result<(), Problem> {
    let count = |votes: &mut ArticleVotes| {
        votes.helped += u64::from(helped);
        votes.did_not_help += u64::from(!helped);
        true
    };
    tally::change(&*state.backend, tenant, &id_of::<Article>(name), count).await?;
    Ok(())
}
