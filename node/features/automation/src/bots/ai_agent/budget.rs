//! An AI agent's daily token count, which is replicated in the checkpoint of its resource.

use engine::{AppState, counters};
use policy::resources::{AiAgent, id_of};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const DAY_MS: u64 = 86_400_000;

/// The tokens that an AI agent has used on one UTC day.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
pub(super) struct AiUsage {
    /// The number of days since the Unix epoch.
    day: u64,
    /// The input and output tokens of all conversations.
    tokens: u64,
    /// The part of `tokens` that unverified customers caused.
    unverified_tokens: u64,
}

impl AiUsage {
    pub(super) async fn read(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let (stored, _) = counters::read::<Self>(&*state.backend, tenant, &id_of::<AiAgent>(name)).await?;
        Ok(stored.on(now_ms() / DAY_MS))
    }

    pub(super) async fn add(
        state: &AppState,
        tenant: TenantId,
        name: &str,
        tokens: u64,
        is_verified: bool,
    ) -> Result<(), Problem> {
        let add = |usage: &mut Self| {
            *usage = usage.on(now_ms() / DAY_MS);
            usage.tokens += tokens;
            usage.unverified_tokens += if is_verified { 0 } else { tokens };
            tokens > 0
        };
        counters::change(&*state.backend, tenant, &id_of::<AiAgent>(name), add).await?;
        Ok(())
    }

    fn on(self, day: u64) -> Self {
        match self.day < day {
            true => Self { day, ..Self::default() },
            false => self,
        }
    }

    /// Returns the tokens that are left of `limit`. Anyone can be a visitor, so a fifth is reserved for others.
    pub(super) fn left(self, limit: u64, is_verified: bool) -> u64 {
        let left = limit.saturating_sub(self.tokens);
        match is_verified {
            true => left,
            false => left.min((limit - limit / 5).saturating_sub(self.unverified_tokens)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::AiUsage;

    #[test]
    fn visitors_leave_a_reserve_until_the_next_day() {
        let usage = AiUsage {
            day: 7,
            tokens: 850,
            unverified_tokens: 800,
        };
        assert_eq!([usage.left(1000, true), usage.left(1000, false)], [150, 0]);
        assert_eq!([usage.on(6).left(1000, false), usage.on(8).left(1000, false)], [0, 800]);
    }
}
