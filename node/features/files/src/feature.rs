//! Registers this crate's state, routes and cleanup worker with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::{AppState, Engine, Feature};
use runtime::config::FileSettings;
use runtime::workers::Workers;
use utoipa_axum::router::OpenApiRouter;

use crate::{FileService, erased, orphans, routes};

/// The node feature that provides file attachments.
pub struct FilesFeature {
    files: Arc<FileService>,
}

impl FilesFeature {
    /// Creates the feature with the virus scanner and object store that `settings` configures, if any.
    ///
    /// # Errors
    ///
    /// Returns an error if the object store's address is invalid.
    pub fn new(settings: &FileSettings) -> anyhow::Result<Self> {
        let files = Arc::new(FileService::new(settings)?);
        Ok(Self { files })
    }
}

impl Feature for FilesFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(Arc::clone(&self.files));
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes().merge(crate::email_routes::routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        crate::import::routes()
    }

    fn start(&self, engine: &Engine, _: &AppState, workers: &Workers) {
        if let Some((store, hook)) = self.files.store.as_ref().zip(engine.archive().before_delete().get()) {
            store.before_delete.get_or_init(|| hook.clone());
        }
        let arguments = (engine.clone(), Arc::clone(&self.files));
        workers.spawn_with("tenant_files", arguments.clone(), |(engine, files)| {
            crate::deleted_tenants::run(engine, files)
        });
        workers.spawn_with("erased_files", arguments.clone(), |(engine, files)| {
            erased::run(engine, files)
        });
        workers.spawn_with("upload_cleanup", arguments, |(engine, files)| {
            orphans::run(engine, files)
        });
    }
}
