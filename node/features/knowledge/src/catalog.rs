//! Each node's in-memory copy of a tenant's published articles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine::{AppState, query};
use jiff::Timestamp;
use policy::resources::{Article, Resource};
use routing::ids::TenantId;
use routing::settings::resources::ResourceVersion;
use runtime::cache::TtlCache;
use runtime::keyed_mutex::KeyedMutex;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;

use crate::images;

/// How long an unused catalog stays in memory.
const IDLE_TTL: Duration = Duration::from_secs(24 * 3_600);
/// The maximum number of articles that one query reads.
const PAGE_ARTICLES: usize = 200;
/// Starts the note of a version that only moved an article. The time of its last edit follows. A note commits with its
/// version, so the catalog need not read the history.
const MOVED_NOTE: &str = "Moved. Last edited at ";

/// The current version of an `article` resource.
#[derive(Clone, Debug)]
pub struct Published {
    /// The resource's name, which is also the last segment of the article's URL.
    pub name: String,
    /// The resource's version.
    pub version: u64,
    /// The time at which the content was published, in Unix milliseconds. Moving the article keeps it.
    pub updated_at_ms: u64,
    /// The content.
    pub article: Article,
}

impl Published {
    pub(crate) fn decode(stored: ResourceVersion) -> Result<Self, Problem> {
        let article = serde_json::from_str(stored.body.as_deref().unwrap_or_default()).map_err(|error| {
            tracing::error!(resource = %stored.resource, %error, "failed to decode an article");
            Problem::internal()
        })?;
        let edited = stored.note.strip_prefix(MOVED_NOTE);
        let edited = edited.and_then(|time| time.parse::<Timestamp>().ok());
        let edited_ms = edited.and_then(|time| u64::try_from(time.as_millisecond()).ok());
        Ok(Self {
            name: stored.resource.name,
            version: stored.version,
            updated_at_ms: edited_ms.map_or(stored.at_ms, |edited_ms| edited_ms.min(stored.at_ms)),
            article,
        })
    }

    /// Returns the note for the version `next`, if that differs from this one only in its category and position.
    pub(crate) fn note_of_move(&self, next: &Article) -> Option<String> {
        let moved = Article {
            category: next.category.clone(),
            position: next.position,
            ..self.article.clone()
        };
        let edited = Timestamp::from_millisecond(self.updated_at_ms.cast_signed()).ok()?;
        (moved == *next).then(|| format!("{MOVED_NOTE}{edited}"))
    }
}

/// The public articles of one language in display order, by category.
pub(crate) type Sections = BTreeMap<Option<String>, Vec<Arc<Published>>>;

/// A snapshot of a tenant's published articles.
#[derive(Debug, Default)]
pub struct Catalog {
    /// All articles by name, including internal ones.
    pub articles: BTreeMap<String, Arc<Published>>,
    /// The help center's table of contents, by language code.
    pub(crate) contents: BTreeMap<String, Sections>,
    /// The IDs of the images that public articles show.
    pub(crate) public_images: BTreeSet<String>,
}

impl Catalog {
    /// Creates a catalog of articles that are keyed by name.
    pub fn new(articles: BTreeMap<String, Arc<Published>>) -> Self {
        let mut contents = BTreeMap::<String, Sections>::new();
        let mut public_images = BTreeSet::new();
        for published in articles.values().filter(|published| !published.article.internal) {
            for text in published.article.text.values() {
                public_images.extend(images::ids_in(text).map(str::to_owned));
            }
            for language in published.article.title.keys() {
                let sections = contents.entry(language.clone()).or_default();
                let section = sections.entry(published.article.category.clone()).or_default();
                section.push(Arc::clone(published));
            }
        }
        for (language, sections) in &mut contents {
            for section in sections.values_mut() {
                section.sort_by_cached_key(|published| {
                    let Article { position, title, .. } = &published.article;
                    (position.unwrap_or(u32::MAX), translate(title, language).to_lowercase())
                });
            }
        }
        Self {
            articles,
            contents,
            public_images,
        }
    }

    /// Returns an article, unless it is internal.
    pub fn public(&self, name: &str) -> Option<&Arc<Published>> {
        self.articles.get(name).filter(|published| !published.article.internal)
    }
}

/// The catalogs of all tenants on this node.
#[derive(Clone)]
pub(crate) struct Catalogs {
    /// The catalogs that were recently compared with the replicated state.
    fresh: TtlCache<TenantId, Arc<Catalog>>,
    /// The catalogs from which the next load takes unchanged articles.
    loaded: TtlCache<TenantId, Arc<Catalog>>,
    loading: Arc<KeyedMutex<TenantId>>,
}

impl Default for Catalogs {
    fn default() -> Self {
        Self {
            fresh: TtlCache::default(),
            loaded: TtlCache::new(IDLE_TTL),
            loading: Arc::new(KeyedMutex::new()),
        }
    }
}

/// Returns a catalog that is at most five seconds old. It is the same allocation until an article changes.
///
/// # Errors
/// Fails if the tenant is unknown or the cluster is unavailable.
pub async fn current(state: &AppState, tenant: TenantId) -> Result<Arc<Catalog>, Problem> {
    let catalogs = state.extension::<Catalogs>();
    if let Some(catalog) = catalogs.fresh.get(&tenant).await {
        return Ok(catalog);
    }
    let _loading = catalogs.loading.lock(tenant).await;
    match catalogs.fresh.get(&tenant).await {
        Some(catalog) => Ok(catalog),
        None => Box::pin(load(state, tenant)).await,
    }
}

/// Like [`current`], but reflects every change that was acknowledged before the call.
///
/// # Errors
/// Fails if the tenant is unknown or the cluster is unavailable.
pub async fn refresh(state: &AppState, tenant: TenantId) -> Result<Arc<Catalog>, Problem> {
    let _loading = state.extension::<Catalogs>().loading.lock(tenant).await;
    Box::pin(load(state, tenant)).await
}

async fn load(state: &AppState, tenant: TenantId) -> Result<Arc<Catalog>, Problem> {
    let catalogs = state.extension::<Catalogs>();
    let mut catalog = catalogs.loaded.get(&tenant).await.unwrap_or_default();
    let kind = Article::KIND.to_owned();
    let heads = state.query(tenant, query::ResourceHeads { kind }).await?;
    let is_current = (catalog.articles.values().map(|known| (&known.name, known.version)))
        .eq(heads.iter().map(|(name, version)| (name, *version)));
    if !is_current {
        let articles = read_changes(state, tenant, &catalog, &heads).await?;
        let built = spawn_blocking(move || Catalog::new(articles)).await;
        catalog = Arc::new(built.map_err(|_| Problem::internal())?);
    }
    catalogs.loaded.insert(tenant, Arc::clone(&catalog)).await;
    catalogs.fresh.insert(tenant, Arc::clone(&catalog)).await;
    Ok(catalog)
}

/// Returns the articles of `heads`. Each run of consecutive articles that `old` lacks is read in pages.
async fn read_changes(
    state: &AppState,
    tenant: TenantId,
    old: &Catalog,
    heads: &[(String, u64)],
) -> Result<BTreeMap<String, Arc<Published>>, Problem> {
    let unchanged: Vec<Option<&Arc<Published>>> = heads
        .iter()
        .map(|(name, version)| old.articles.get(name).filter(|known| known.version == *version))
        .collect();
    let (mut articles, mut after, mut index) = (BTreeMap::new(), String::new(), 0);
    while index < heads.len() {
        if let Some(known) = unchanged[index] {
            after.clone_from(&known.name);
            articles.insert(known.name.clone(), Arc::clone(known));
        } else {
            let page = query::Resources {
                kind: Article::KIND.to_owned(),
                after: after.clone(),
                limit: (unchanged[index..].iter().take(PAGE_ARTICLES).position(Option::is_some))
                    .unwrap_or(PAGE_ARTICLES),
            };
            let page = state.query(tenant, page).await?;
            if page.is_empty() {
                break;
            }
            for stored in page {
                after.clone_from(&stored.resource.name);
                articles.insert(after.clone(), Arc::new(Published::decode(stored)?));
            }
        }
        index = heads.partition_point(|(name, _)| *name <= after);
    }
    Ok(articles)
}

/// Returns the entry for `language`, or else one for the same language in another region or script.
pub(crate) fn find_language<'a, T>(
    by_language: &'a BTreeMap<String, T>,
    language: &str,
) -> Option<(&'a String, &'a T)> {
    let primary = language.split('-').next();
    let exact = by_language.iter().find(|(tag, _)| tag.eq_ignore_ascii_case(language));
    exact.or_else(|| by_language.iter().find(|(tag, _)| tag.split('-').next() == primary))
}

/// Returns the key that suits a reader of `language` best. Falls back to English, and then to the first key.
pub(crate) fn best_language<'a, T>(by_language: &'a BTreeMap<String, T>, language: &str) -> &'a str {
    let found = find_language(by_language, language).or_else(|| find_language(by_language, "en"));
    found
        .or(by_language.first_key_value())
        .map_or("en", |(tag, _)| tag.as_str())
}

/// Returns the text in the [`best_language`], or an empty string if there is none.
pub(crate) fn translate<'a>(texts: &'a BTreeMap<String, String>, language: &str) -> &'a str {
    texts.get(best_language(texts, language)).map_or("", String::as_str)
}

pub(crate) fn unknown_article(name: &str) -> Problem {
    Problem::not_found("unknown_article", format!("article `{name}` was not found"))
}
