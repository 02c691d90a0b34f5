//! Tests of this crate's routes on the in-memory backend.

mod routes;

use std::sync::Arc;

use testing::Rig;

async fn rig() -> Rig {
    Rig::new(vec![Arc::new(crate::AutomationFeature)]).await
}
