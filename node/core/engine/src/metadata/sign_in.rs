//! A workspace's rules for staff access: a second factor, session limits and allowed networks.
//!
//! Both session limits act through [`Session::expires_at_ms`], so whatever honors that time honors them. Only a report of
//! the person's activity moves it. Requests and open connections do not.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use protocol::login::SamlSettings;
use routing::ids::{AgentId, Millis, SessionId, TenantId};
use routing::rejection::Rejection;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::accounts::{Session, SignInMethod};
use super::sso::SsoConfig;
use super::{ClusterMetadata, MetadataReply};

/// The log version that introduced [`SignInCommand`].
pub(super) const SIGN_IN_POLICY_SINCE: u16 = 2;
/// The most renewals of one session within one idle timeout. Each is a write to the cluster metadata.
const RENEWALS_PER_TIMEOUT: Millis = 5;

/// A workspace's rules for staff access. They never apply to customers or the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SignInPolicy {
    /// Whether a session needs an authenticator app, a passkey or single sign-on.
    pub require_second_factor: bool,
    /// The minutes without activity after which a session ends, or `null` for no limit.
    #[schema(minimum = 10, maximum = 20160)]
    pub idle_timeout_minutes: Option<u32>,
    /// The hours after sign-in at which a session ends at the latest, or `null` for no additional limit.
    #[schema(minimum = 1, maximum = 336)]
    pub session_max_hours: Option<u32>,
    /// The IP addresses and CIDR ranges from which staff and API keys have access. An empty list allows all.
    #[schema(max_items = 100)]
    pub allowed_networks: Vec<String>,
}

/// Parses a CIDR range or a single IP address.
pub fn parse_network(text: &str) -> Option<IpNet> {
    text.parse()
        .ok()
        .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

impl SignInPolicy {
    /// Returns whether staff may connect from `address`.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let mut networks = self.allowed_networks.iter().filter_map(|text| parse_network(text));
        self.allowed_networks.is_empty() || networks.any(|network| network.contains(&address))
    }

    /// Returns whether a session that was started with `method` has full access.
    pub fn accepts(&self, method: SignInMethod) -> bool {
        !self.require_second_factor || !method.is_single_factor()
    }

    fn idle_ms(&self) -> Option<Millis> {
        self.idle_timeout_minutes.map(|minutes| Millis::from(minutes) * 60_000)
    }

    /// Returns the time that no activity can move a session's end beyond. Without a policy it would end at `until_ms`.
    fn latest_end_ms(&self, session: &Session, until_ms: Millis) -> Millis {
        let max_ms = self
            .session_max_hours
            .map_or(Millis::MAX, |hours| Millis::from(hours) * 3_600_000);
        until_ms.min(session.created_at_ms.saturating_add(max_ms))
    }

    /// Returns when a session ends if its last activity is at `at_ms`.
    pub(super) fn end_ms(&self, session: &Session, at_ms: Millis, until_ms: Millis) -> Millis {
        let idle_end_ms = at_ms.saturating_add(self.idle_ms().unwrap_or(Millis::MAX));
        self.latest_end_ms(session, until_ms).min(idle_end_ms)
    }

    /// Returns whether a [`SignInCommand::Renew`] with these times would gain enough to be worth a write.
    pub fn is_renewal_due(&self, session: &Session, at_ms: Millis, until_ms: Millis) -> bool {
        let end_ms = self.end_ms(session, at_ms, until_ms);
        let gain_ms = end_ms.saturating_sub(session.expires_at_ms);
        let is_last = end_ms == self.latest_end_ms(session, until_ms);
        gain_ms > 0 && (is_last || gain_ms >= self.idle_ms().unwrap_or_default() / RENEWALS_PER_TIMEOUT)
    }
}

/// An idempotent change to a tenant's [`SignInPolicy`] or SAML provider, or to what a session has proved. Times are in
/// Unix milliseconds, unless their name says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SignInCommand {
    /// Replaces the policy, and shortens the sessions that exceed it.
    PutPolicy {
        /// The new policy.
        policy: SignInPolicy,
        /// The time from which existing sessions count as idle.
        at_ms: Millis,
    },
    /// Extends a session as far as the policy allows. Does nothing if the session had ended by `at_ms`.
    Renew {
        /// The session's ID.
        id: SessionId,
        /// The time of the person's activity.
        at_ms: Millis,
        /// The time at which the session would end without a policy.
        until_ms: Millis,
    },
    /// Records that a session with a single factor has enrolled, and thereby proved, a second one.
    ProveSecondFactor {
        /// The session's ID.
        id: SessionId,
        /// The session's method from now on.
        method: SignInMethod,
    },
    /// Replaces the single sign-on settings with those of a SAML provider.
    PutSamlLogin {
        /// The new settings.
        login: SsoConfig,
        /// The part of them that the encoding of `login` leaves out.
        saml: SamlSettings,
    },
    /// Ends the tokens and links that a person got until now.
    EndTokens {
        /// The person.
        agent: AgentId,
        /// The current time, in Unix microseconds.
        at_us: u64,
    },
}

impl ClusterMetadata {
    /// Returns whether a person's sessions were ended after `issued_at_us`, in Unix microseconds. A credential that they
    /// got at that time must then be refused.
    pub fn has_signed_out_since(&self, tenant: TenantId, agent: AgentId, issued_at_us: u64) -> bool {
        let cutoff_us = self.token_cutoffs.get(&(tenant, agent));
        cutoff_us.is_some_and(|cutoff_us| issued_at_us < *cutoff_us)
    }

    /// Returns a tenant's sign-in policy. It restricts nothing unless the tenant has set one.
    pub fn sign_in_policy(&self, tenant: TenantId) -> &SignInPolicy {
        static UNRESTRICTED: SignInPolicy = SignInPolicy {
            require_second_factor: false,
            idle_timeout_minutes: None,
            session_max_hours: None,
            allowed_networks: Vec::new(),
        };
        self.sign_in_policies.get(&tenant).map_or(&UNRESTRICTED, Arc::as_ref)
    }

    pub(super) fn change_sign_in(&mut self, tenant: TenantId, command: SignInCommand) -> MetadataReply {
        if !self.tenants.contains_key(&tenant) {
            return MetadataReply::Refused(Rejection::UnknownTenant);
        }
        match command {
            SignInCommand::PutPolicy { policy, at_ms } => {
                self.accounts.limit_sessions(tenant, &|session: &Session| {
                    policy.end_ms(session, at_ms, session.expires_at_ms)
                });
                self.sign_in_policies.insert(tenant, Arc::new(policy));
            }
            SignInCommand::Renew { id, at_ms, until_ms } => {
                let stored = self.accounts.session(tenant, id);
                if let Some(stored) = stored.filter(|session| at_ms < session.expires_at_ms) {
                    let mut session = Session::clone(stored);
                    let end_ms = self.sign_in_policy(tenant).end_ms(&session, at_ms, until_ms);
                    session.expires_at_ms = session.expires_at_ms.max(end_ms);
                    self.accounts.replace_session(tenant, session);
                }
            }
            SignInCommand::EndTokens { agent, at_us } => {
                let cutoff_us = Arc::make_mut(&mut self.token_cutoffs)
                    .entry((tenant, agent))
                    .or_default();
                *cutoff_us = at_us.max(*cutoff_us);
            }
            SignInCommand::ProveSecondFactor { id, method } => {
                let stored = self.accounts.session(tenant, id);
                if let Some(stored) = stored.filter(|session| session.method.is_single_factor()) {
                    let mut session = Session::clone(stored);
                    session.method = method;
                    self.accounts.replace_session(tenant, session);
                }
            }
            SignInCommand::PutSamlLogin { mut login, saml } => {
                login.settings.saml = Some(saml);
                self.logins.insert(tenant, login);
            }
        }
        MetadataReply::Done
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cluster::state_machine::StateMachine;
    use protocol::access::{Permissions, RightsVersion};
    use routing::ids::AgentId;

    use super::*;
    use crate::metadata::accounts::{AccountCommand, TokenHash};
    use crate::metadata::{Author, MetadataCommand, MetadataStateMachine, SharedMetadata, read_state};

    const TENANT: TenantId = TenantId(1);
    const ID: SessionId = SessionId(1);
    const MINUTE: Millis = 60_000;
    const LIFETIME_MS: Millis = 1_000 * MINUTE;

    /// Returns a tenant whose sessions last one hour, or 20 minutes without activity. One session started at time 0.
    fn limited(is_policy_first: bool) -> ClusterMetadata {
        let policy = SignInPolicy {
            idle_timeout_minutes: Some(20),
            session_max_hours: Some(1),
            ..SignInPolicy::default()
        };
        let session = Session {
            id: ID,
            agent: AgentId(1),
            cookie_hash: TokenHash::of(""),
            signing_key: String::new(),
            method: SignInMethod::Password,
            created_at_ms: 0,
            expires_at_ms: LIFETIME_MS,
            address: String::new(),
            user_agent: String::new(),
        };
        let mut commands = [
            MetadataCommand::PutTenant {
                tenant: TENANT,
                name: "t".into(),
                shards: 1,
                busy: BTreeSet::new(),
            },
            MetadataCommand::Accounts {
                tenant: TENANT,
                command: AccountCommand::StartSession(session),
            },
            MetadataCommand::SignIn {
                tenant: TENANT,
                command: SignInCommand::PutPolicy { policy, at_ms: 0 },
            },
        ];
        if is_policy_first {
            commands.swap(1, 2);
        }
        let mut metadata = ClusterMetadata::default();
        for command in commands {
            metadata.apply(command);
        }
        metadata
    }

    fn renew(metadata: &mut ClusterMetadata, at_ms: Millis) {
        metadata.change_sign_in(
            TENANT,
            SignInCommand::Renew {
                id: ID,
                at_ms,
                until_ms: LIFETIME_MS,
            },
        );
    }

    fn session(metadata: &ClusterMetadata) -> &Session {
        metadata.accounts.session(TENANT, ID).unwrap()
    }

    #[test]
    fn an_idle_session_ends_for_good() {
        for is_policy_first in [false, true] {
            let mut metadata = limited(is_policy_first);
            renew(&mut metadata, 20 * MINUTE);
            let policy = SignInPolicy::default();
            metadata.change_sign_in(
                TENANT,
                SignInCommand::PutPolicy {
                    policy,
                    at_ms: 21 * MINUTE,
                },
            );
            renew(&mut metadata, 22 * MINUTE);
            assert_eq!(session(&metadata).expires_at_ms, 20 * MINUTE);
        }
    }

    #[test]
    fn activity_extends_a_session_to_its_absolute_limit_with_few_writes() {
        let (mut metadata, mut writes) = (limited(true), 0);
        for at_ms in (0..90 * MINUTE).step_by(1_000) {
            if metadata
                .sign_in_policy(TENANT)
                .is_renewal_due(session(&metadata), at_ms, LIFETIME_MS)
            {
                renew(&mut metadata, at_ms);
                writes += 1;
            }
        }
        assert_eq!((session(&metadata).expires_at_ms, writes), (60 * MINUTE, 10));
    }

    #[test]
    fn saml_settings_survive_the_log_and_a_snapshot() {
        let mut metadata = limited(true);
        metadata.sign_in_policies.clear();
        let saml = r#"{"issuer": "urn:idp", "client_id": "kaiwa", "saml": {"metadata_url": "https://login.example"}}"#;
        let oidc = r#"{"issuer": "https://login.example", "client_id": "kaiwa"}"#;
        for (json, since) in [(saml, 2), (oidc, 1)] {
            let login = SsoConfig::new(serde_json::from_str(json).unwrap(), Author::Operator, Permissions::ALL);
            let bytes = cluster::codec::encode(&MetadataCommand::put_login(TENANT, login.clone()));
            let command = MetadataCommand::decode(&bytes).unwrap();
            assert_eq!(command.since(), since);
            metadata.apply(command);
            assert_eq!(metadata.logins[&TENANT], login);

            let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
            host.show(metadata.clone());
            let mut bytes = Vec::new();
            host.snapshot()(&mut bytes).unwrap();
            assert_eq!(*read_state(&mut &bytes[..]).unwrap(), metadata);
        }
    }

    #[test]
    fn a_snapshot_keeps_the_policy() {
        let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
        host.show(limited(true));
        let mut bytes = Vec::new();
        host.snapshot()(&mut bytes).unwrap();
        assert_eq!(*read_state(&mut &bytes[..]).unwrap(), limited(true));
    }
}
