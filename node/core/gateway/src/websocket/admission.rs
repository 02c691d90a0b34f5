//! Limits the number of WebSocket connections per authenticated user. The total and per-address limits are enforced by
//! [`crate::listener`].

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use parking_lot::Mutex;
use routing::command::Principal;
use routing::ids::TenantId;

use crate::listener::ClientInfo;

/// Counts open connections per tenant and principal. Clones share the counts.
#[derive(Clone, Default)]
pub(super) struct ConnectionAdmission {
    principals: Arc<Mutex<HashMap<(TenantId, Principal), u64>>>,
}

/// A guard that counts an authenticated connection toward its user's connection limit until it is dropped.
pub(super) struct AdmissionPermit {
    admission: ConnectionAdmission,
    visitor: Option<ClientInfo>,
    principal: Option<(TenantId, Principal)>,
}

impl ConnectionAdmission {
    /// Creates a permit for an unauthenticated connection. It is not counted until [`AdmissionPermit::greeted`]
    /// succeeds.
    pub(super) fn place(&self, visitor: Option<ClientInfo>) -> AdmissionPermit {
        AdmissionPermit {
            admission: self.clone(),
            visitor,
            principal: None,
        }
    }
}

impl AdmissionPermit {
    /// Returns the listener's connection of a WebSocket that has not authenticated yet.
    pub(super) fn client_info(&self) -> Option<ClientInfo> {
        self.visitor.clone()
    }

    /// Counts a newly authenticated connection toward its user's connection limit, and exempts it from eviction. If the
    /// user is already at the limit, returns the limit's name as the error.
    pub(super) fn greeted(
        &mut self,
        tenant: TenantId,
        principal: Principal,
        principal_max: u64,
    ) -> Result<(), &'static str> {
        let mut principals = self.admission.principals.lock();
        let count = principals.entry((tenant, principal.clone())).or_default();
        if *count >= principal_max {
            return Err("connections_per_principal");
        }
        *count += 1;
        drop(principals);
        if let Some(visitor) = self.visitor.take() {
            visitor.settled();
            if !matches!(principal, Principal::Customer(_)) {
                visitor.assign_to_tenant(tenant);
            }
        }
        self.principal = Some((tenant, principal));
        Ok(())
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        let Some(principal) = self.principal.take() else { return };
        if let Entry::Occupied(mut count) = self.admission.principals.lock().entry(principal) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use routing::ids::AgentId;

    #[test]
    fn permits_are_counted_per_principal_and_released_on_drop() {
        let admission = ConnectionAdmission::default();
        let greeted = |tenant| {
            let mut place = admission.place(None);
            let agent = Principal::Agent(AgentId(1));
            place.greeted(TenantId(tenant), agent, 1).map(|()| place)
        };
        let first = greeted(1).unwrap();
        assert_eq!(greeted(1).err(), Some("connections_per_principal"));
        let _other = greeted(2).expect("each tenant is counted separately");
        drop(first);
        assert_eq!(admission.principals.lock().len(), 1);
        assert!(greeted(1).is_ok());
    }
}
