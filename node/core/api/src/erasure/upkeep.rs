//! The background work on which erasure, legal holds and retention depend. It runs on the leader of a tenant's shard.
//!
//! It completes the address index after an upgrade, adds the older data of new IDs and addresses to legal holds, and
//! removes the copies of expired conversations. Each part can be repeated, so a new leader simply does them all. An
//! unchanged tenant costs no query.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::service::{address_index, privacy};
use engine::{AppState, Engine, query};
use protocol::access::Identity;
use routing::command::{Command, PrivacyCommand};
use routing::ids::{CustomerId, TenantId};
use routing::limits::ERASE_BATCH_MAX;
use routing::platform::appearances::APPEARANCES_SINCE;
use routing::platform::holds::HoldTarget;
use routing::platform::keys::{Expiry, Keys};
use routing::state::Tenant;
use runtime::limits::MERGED_MAX;
use runtime::problem::Problem;
use tokio::time::Instant;

use super::copies;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The number of steps of one tenant's backfill between two checks.
const BACKFILL_STEPS: usize = 10;
/// The name under which the audit log records the removal of copies.
const ACTOR: &str = "retention";

/// The parts of a tenant's state that decide what is due.
struct Observed {
    /// It points elsewhere after every erasure, and does not keep erased seeds in memory.
    keys: Weak<Keys>,
    /// The number of IDs and addresses in the hold on each contact.
    holds: BTreeMap<CustomerId, usize>,
    are_holds_pending: bool,
}

impl Observed {
    fn of(tenant: &Tenant) -> Self {
        let holds = tenant.holds().iter().filter_map(|(target, hold)| match target {
            HoldTarget::Contact(contact) => Some((contact.clone(), hold.customers.len())),
            HoldTarget::Conversation(_) => None,
        });
        Self {
            keys: Arc::downgrade(tenant.keys()),
            holds: holds.collect(),
            are_holds_pending: query::are_holds_pending(tenant),
        }
    }
}

/// What this leader has done for a tenant.
#[derive(Default)]
struct Done {
    is_indexed: bool,
    keys: Weak<Keys>,
    /// The expired periods when the copies were last removed.
    expiries: Option<Vec<Expiry>>,
    holds: BTreeMap<CustomerId, usize>,
    retry_at: Option<Instant>,
}

/// Does the work that is due on the shards that this node leads, until the future is dropped.
pub(crate) async fn run(engine: Engine, state: AppState) {
    let mut all: HashMap<TenantId, Done> = HashMap::new();
    loop {
        runtime::ticks::sleep_to_tick(CHECK_INTERVAL).await;
        let mut previous = std::mem::take(&mut all);
        let led = engine.read_led_tenants(|version, of| (version >= APPEARANCES_SINCE).then(|| Observed::of(of)));
        for (tenant, observed) in led {
            let Some(observed) = observed else { continue };
            let mut done = previous.remove(&tenant).unwrap_or_default();
            if done.retry_at.is_none_or(|at| Instant::now() >= at)
                && let Err(problem) = done.advance(&state, tenant, observed).await
            {
                // The tenant is being created, moved or deleted.
                if problem.code != "unknown_tenant" {
                    tracing::warn!(%tenant, why = %problem.detail, "failed to index, hold or expire data; will retry");
                }
                done.retry_at = Some(Instant::now() + RETRY_DELAY);
            }
            all.insert(tenant, done);
        }
    }
}

impl Done {
    async fn advance(&mut self, state: &AppState, tenant: TenantId, observed: Observed) -> Result<(), Problem> {
        // The holds come first. From then on, the backfill extends them with each address that it finds.
        for (contact, size) in &observed.holds {
            if self.holds.get(contact) != Some(size) {
                extend_hold(state, tenant, contact).await?;
                self.holds.insert(contact.clone(), *size);
            }
        }
        self.holds = observed.holds;
        for _ in 0..BACKFILL_STEPS {
            self.is_indexed = self.is_indexed || address_index::backfill_step(state, tenant).await?;
        }
        if self.is_indexed && observed.are_holds_pending {
            // The backfill can add a conversation to a hold after it has indexed what derives from it.
            for contact in self.holds.keys() {
                extend_hold(state, tenant, contact).await?;
            }
            address_index::confirm_holds(state, tenant).await?;
        }
        if !self.is_indexed || self.keys.ptr_eq(&observed.keys) {
            return Ok(());
        }
        let Some((has_erasures, expiries)) = observed
            .keys
            .upgrade()
            .map(|keys| (keys.has_erasures(), keys.expiries()))
        else {
            return Ok(());
        };
        if has_erasures && self.expiries.as_ref() != Some(&expiries) {
            remove_expired_copies(state, tenant).await?;
        }
        (self.keys, self.expiries) = (observed.keys, Some(expiries));
        Ok(())
    }
}

/// Adds all that is about a held contact to their hold. The state machine does that only for what is written later.
///
/// # Errors
/// Fails if the cluster or the archive is unavailable.
pub async fn extend_hold(state: &AppState, tenant: TenantId, contact: &CustomerId) -> Result<(), Problem> {
    let Some(known) = state.query(tenant, query::Contact(contact.clone())).await? else {
        return Ok(());
    };
    let (customers, conversations) = privacy::data_to_hold(state, tenant, &known).await?;
    let (mut customers, mut conversations) = (customers.chunks(MERGED_MAX), conversations.chunks(ERASE_BATCH_MAX));
    while customers.len() + conversations.len() > 0 {
        let command = Command::Privacy(PrivacyCommand::ExtendHold {
            contact: contact.clone(),
            customers: customers.next().unwrap_or_default().to_vec(),
            conversations: conversations.next().unwrap_or_default().to_vec(),
        });
        state.backend.command(tenant, None, command).await?;
    }
    Ok(())
}

/// Removes the emailed transcripts and survey invitations of the conversations that have expired.
///
/// # Errors
/// Fails if the cluster or the archive is unavailable.
pub async fn remove_expired_copies(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    copies::remove_outliving(state, &Identity::operator(tenant, ACTOR)).await
}
