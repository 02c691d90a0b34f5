//! The cached settings, categories and URLs of a tenant's help center.

use std::sync::Arc;

use engine::AppState;
use engine::executor::list_resources;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use policy::resources::{ArticleCategory, HelpCenter, Resource};
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::problem::Problem;

use crate::catalog::{self, best_language};

/// All characters except the unreserved ones of RFC 3986.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

pub(crate) type Sites = TtlCache<TenantId, Arc<Site>>;

pub(crate) struct Site {
    /// The settings. A tenant without any has the defaults, which are not published.
    pub settings: HelpCenter,
    /// The categories with their names, in display order.
    pub categories: Vec<(String, ArticleCategory)>,
    /// The absolute URL of the site, without a trailing slash.
    pub url: String,
}

impl Site {
    /// Returns a copy that is at most five seconds old.
    pub(crate) async fn current(state: &AppState, tenant: TenantId) -> Result<Arc<Self>, Problem> {
        let load = Box::pin(Self::load(state, tenant));
        state.extension::<Sites>().get_or_load(tenant, load).await
    }

    /// Reads the site, and replaces this node's cached copy.
    pub(crate) async fn refresh(state: &AppState, tenant: TenantId) -> Result<Arc<Self>, Problem> {
        let site = Self::load(state, tenant).await?;
        state.extension::<Sites>().insert(tenant, Arc::clone(&site)).await;
        Ok(site)
    }

    async fn load(state: &AppState, tenant: TenantId) -> Result<Arc<Self>, Problem> {
        let (_, settings) = all::<HelpCenter>(state, tenant)
            .await?
            .into_iter()
            .next()
            .unwrap_or_default();
        let mut categories = all::<ArticleCategory>(state, tenant).await?;
        categories.sort_by_key(|(_, category)| category.position.unwrap_or(u32::MAX));
        let url = match &settings.base_url {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => format!("{}/help/{tenant}", state.public_url),
        };
        Ok(Arc::new(Self {
            settings,
            categories,
            url,
        }))
    }

    /// Returns the URL of the home page, or `None` if the site is offline.
    pub(crate) fn home_url(&self, language: &str) -> Option<String> {
        (self.settings.published).then(|| format!("{}/{language}", self.url))
    }

    /// Returns the URL that an article has if it is public, or `None` if the site is offline.
    pub(crate) fn article_url(&self, name: &str, language: &str) -> Option<String> {
        (self.settings.published).then(|| format!("{}/{language}{}", self.url, article_path(name)))
    }
}

async fn all<T: Resource>(state: &AppState, tenant: TenantId) -> Result<Vec<(String, T)>, Problem> {
    let stored = list_resources(&*state.backend, tenant, T::KIND).await?;
    let mut resources = Vec::new();
    for version in stored {
        let resource = serde_json::from_str(version.body.as_deref().unwrap_or_default());
        resources.push((version.resource.name, resource.map_err(|_| Problem::internal())?));
    }
    Ok(resources)
}

/// Returns the part of an article's URL that follows the language.
pub(crate) fn article_path(name: &str) -> String {
    format!("/articles/{}", utf8_percent_encode(name, SEGMENT))
}

/// Returns the part of a category's URL that follows the language. `None` stands for the articles without a category.
pub(crate) fn category_path(name: Option<&str>) -> String {
    match name {
        Some(name) => format!("/categories/{}", utf8_percent_encode(name, SEGMENT)),
        None => "/articles".to_owned(),
    }
}

/// Returns the absolute URL of an article in the translation that suits `language` best. Returns `None` if the article
/// is not public or the help center is offline.
///
/// # Errors
/// Fails if the tenant is unknown or the cluster is unavailable.
pub async fn article_url(
    state: &AppState,
    tenant: TenantId,
    name: &str,
    language: &str,
) -> Result<Option<String>, Problem> {
    let site = Site::current(state, tenant).await?;
    let catalog = catalog::current(state, tenant).await?;
    let found = catalog.public(name);
    Ok(found.and_then(|found| site.article_url(name, best_language(&found.article.title, language))))
}
