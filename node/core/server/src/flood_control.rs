//! The worker that throttles flooding tenants and marks them for isolation, while this node leads the metadata shard.

mod controller;

use std::collections::BTreeMap;
use std::time::Duration;

use engine::Engine;
use engine::metadata::{MetadataCommand, PlacementMode};
use routing::ids::TenantId;
use runtime::error::EngineError;

use self::controller::FloodController;

const ROUND: Duration = Duration::from_secs(1);

/// Exchanges traffic reports and limits with all nodes every second, until the future is dropped.
pub(crate) async fn run(engine: Engine) {
    let (mut controller, mut limits) = (FloodController::default(), BTreeMap::new());
    loop {
        tokio::time::sleep(ROUND).await;
        if !engine.leads_metadata() {
            (controller, limits) = (FloodController::default(), BTreeMap::new());
            continue;
        }
        if controller.is_new() {
            // Keep the previous leader's limits in force, so that the flood is not mistaken for the normal load.
            let reports = engine.survey_traffic(None).await;
            controller.inherit(&reports);
            limits = controller.limits(&reports);
        }
        let reports = engine.survey_traffic(Some(&limits)).await;
        controller.observe(&reports, &engine.metadata());
        limits = controller.limits(&reports);
        for tenant in controller.persistent() {
            if let Err(error) = isolate(&engine, tenant).await {
                tracing::warn!(%tenant, %error, "failed to mark a tenant for isolation; will retry");
            }
        }
    }
}

async fn isolate(engine: &Engine, tenant: TenantId) -> Result<(), EngineError> {
    engine.refresh_metadata().await?;
    let metadata = engine.metadata();
    if !metadata.balancer.disabled && metadata.balancer.mode(tenant) == PlacementMode::Auto {
        let mode = PlacementMode::Isolated;
        engine
            .update_metadata(MetadataCommand::SetPlacementMode { tenant, mode })
            .await?;
        tracing::warn!(%tenant, "the tenant keeps flooding its shard and will be isolated");
    }
    Ok(())
}
