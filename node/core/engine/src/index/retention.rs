//! Follows retention rules. Their erasures have no feed item, so they are derived from the tenant's keys.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use routing::ids::{ConversationId, Millis};
use routing::platform::keys::{Expiry, Keys, RuleNumber};
use runtime::error::EngineError;
use search::Change;

use super::batch::Batch;
use crate::query::{Replica, dated_from};

/// The expiries that were applied to the index. After a restart, all are applied again.
#[derive(Default)]
pub(super) struct Retention {
    /// The keys that were seen last. The reference is weak, so that erased keys do not stay in memory.
    keys: Weak<Keys>,
    expiries: Vec<Expiry>,
}

impl Retention {
    pub(super) fn has_seen(&self, keys: &Weak<Keys>) -> bool {
        self.keys.ptr_eq(keys)
    }

    /// Adds the deletions that are new. They must follow the batch's documents, which were read with older keys.
    pub(super) fn collect(&mut self, replica: &Replica<'_>, batch: &mut Batch) -> Result<(), EngineError> {
        let keys = replica.with_tenant(|tenant| Arc::clone(tenant.keys()))?;
        if self.has_seen(&Arc::downgrade(&keys)) {
            return Ok(());
        }
        // Whether the last erasure before a restart was purged is not recorded.
        batch.erases |= self.keys.ptr_eq(&Weak::new()) && keys.has_erasures();
        let expiries = keys.expiries();
        for expiry in expiries.iter().filter(|expiry| !self.expiries.contains(expiry)) {
            let mut except = BTreeSet::new();
            for at_ms in &expiry.kept_ms {
                except.extend(started_at(replica, *at_ms)?);
            }
            except.retain(|id| RuleNumber::of(*id) == expiry.rule && !keys.is_erased(*id));
            batch.erases = true;
            batch.push(Change::Expire {
                rule: expiry.rule,
                before_ms: expiry.before_ms,
                except: except.into_iter().collect(),
            });
        }
        self.expiries = expiries;
        self.keys = Arc::downgrade(&keys);
        Ok(())
    }
}

/// Returns the conversations whose IDs have this timestamp.
fn started_at(replica: &Replica<'_>, at_ms: Millis) -> Result<Vec<ConversationId>, EngineError> {
    let after = dated_from(at_ms).0.checked_sub(1).map(ConversationId);
    let until = dated_from(at_ms + 1);
    let mut all: Vec<ConversationId> = replica.with_tenant(|tenant| {
        let ids = tenant.conversations(after).map(|view| view.conversation);
        ids.take_while(|id| *id < until).collect()
    })?;
    all.extend(replica.closed_ids_in((dated_from(at_ms), until), usize::MAX)?);
    Ok(all)
}
