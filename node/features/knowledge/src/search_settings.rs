//! The parts of a tenant's `assistant` resource that search uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::AppState;
use engine::executor::list_resources;
use policy::resources::{Assistant, RedactionRule, Resource};
use routing::ids::TenantId;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::Deserialize;

pub(crate) type Cache = TtlCache<TenantId, Arc<SearchSettings>>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SearchSettings {
    confidence_threshold: Option<u8>,
    pub intent_examples: BTreeMap<String, Vec<String>>,
    pub redact: Vec<RedactionRule>,
}

impl SearchSettings {
    /// Returns the confidence from which a match counts as an answer, from 0 to 1.
    pub(crate) fn threshold(&self) -> f32 {
        self.confidence_threshold
            .map_or(nlu::ranking::DEFAULT_THRESHOLD, |percent| f32::from(percent) / 100.0)
    }
}

/// Returns settings that are at most five seconds old.
pub(crate) async fn current(state: &AppState, tenant: TenantId) -> Result<Arc<SearchSettings>, Problem> {
    match state.extension::<Cache>().get(&tenant).await {
        Some(settings) => Ok(settings),
        None => refresh(state, tenant).await,
    }
}

/// Like [`current`], but reflects every change that was acknowledged before the call.
pub(crate) async fn refresh(state: &AppState, tenant: TenantId) -> Result<Arc<SearchSettings>, Problem> {
    let assistants = list_resources(&*state.backend, tenant, Assistant::KIND).await?;
    let body = assistants.first().and_then(|first| first.body.as_deref());
    let settings: SearchSettings = serde_json::from_str(body.unwrap_or("{}")).map_err(|_| Problem::internal())?;
    let settings = Arc::new(settings);
    state.extension::<Cache>().insert(tenant, Arc::clone(&settings)).await;
    Ok(settings)
}
