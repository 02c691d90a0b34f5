//! Registers the analytics export with a node.

use std::sync::Arc;
use std::time::Duration;

use engine::{AppState, Engine, Feature};
use object_store::ObjectStore;
use runtime::config::AnalyticsSettings;
use runtime::object_store::{Timeouts, open};
use runtime::workers::Workers;
use utoipa_axum::router::OpenApiRouter;

use crate::{routes, worker};

/// The feature that exports facts as Parquet files. By default, it does so only on request.
#[derive(Default)]
pub struct AnalyticsFeature {
    /// The destination and the interval of the continuous export.
    continuous: Option<(Arc<dyn ObjectStore>, Duration)>,
}

impl AnalyticsFeature {
    /// Creates the feature, with a continuous export if `settings` name a destination.
    ///
    /// # Errors
    /// Fails if the destination is invalid, or if its directory cannot be created.
    pub fn new(settings: &AnalyticsSettings) -> anyhow::Result<Self> {
        let store = settings
            .url
            .as_ref()
            .map(|url| open(url, &settings.s3, Timeouts::BATCH));
        let interval = Duration::from_secs(settings.interval_s);
        let continuous = store.transpose()?.map(|store| (store, interval));
        Ok(Self { continuous })
    }
}

impl Feature for AnalyticsFeature {
    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
    }

    fn start(&self, engine: &Engine, state: &AppState, workers: &Workers) {
        if let Some((store, interval)) = &self.continuous {
            let arguments = (engine.clone(), state.clone(), Arc::clone(store), *interval);
            workers.spawn_with("analytics_export", arguments, worker::run);
        }
    }
}
