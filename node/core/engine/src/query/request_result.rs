//! The query for the result of an earlier request.

use routing::command::IdempotencyKey;
use routing::event::Receipt;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::Replica;

/// Returns the receipt of the command that was applied under an opaque idempotency key. Fails with `key_reused` if the
/// key belongs to a different request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestResult(pub IdempotencyKey);

impl RequestResult {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Receipt>, EngineError> {
        let at_ms = replica.state.read().at_ms();
        let result = replica.with_tenant(|tenant| tenant.request_result(&self.0, at_ms))?;
        result.map_err(EngineError::Rejected)
    }
}
