//! The cluster metadata in shard 0: tenants and their shards, token keys, accounts, SSO settings, node addresses and
//! replica placement.

pub mod accounts;
mod author;
mod backups;
mod balancing;
mod growth;
pub(crate) mod moves;
mod restores;
pub mod sign_in;
mod sso;
mod staff;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::log_archive::Timeline;
use cluster::state_machine::{Applied, Batch, ShardId, SnapshotWriter, StateMachine, Validator};
use cluster::status::ClusterId;
use parking_lot::RwLock;
use protocol::access::RightsVersion;
use protocol::login::SamlSettings;
use protocol::token::{TenantKey, reserved_key};
use routing::ids::{AgentId, TenantId};
use routing::rejection::Rejection;
use runtime::encryption::WrappedKey;
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::quotas::Quotas;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use self::accounts::{AccountCommand, Accounts};
pub use self::author::Author;
pub use self::backups::{BackupHistory, BackupRun};
pub use self::balancing::{BalancerSettings, BalancerUpdate, PlacementMode};
pub use self::growth::{Growth, PendingShards, SHARDS_MAX};
pub use self::moves::{MoveChange, MovePhase, TenantMove};
pub use self::restores::Restores;
use self::sign_in::{SignInCommand, SignInPolicy};
pub use self::sso::SsoConfig;
pub use self::staff::{Member, Staff};

/// The ID under which [`ClusterMetadata::data_keys`] holds the cluster's own key, for data that belongs to no tenant. It
/// is wrapped and rotated like the others. No tenant can have this ID.
pub const CLUSTER_KEY_OWNER: TenantId = TenantId(u128::MAX);

/// The maximum number of token keys that a tenant can add. Every node holds all keys in memory.
pub const TOKEN_KEYS_MAX: usize = 32;

/// A tenant's entry in the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantRecord {
    /// The tenant's ID.
    pub tenant: TenantId,
    /// The tenant's display name.
    pub name: String,
    /// The number of the shard that stores the tenant, starting at 1.
    pub shard: u32,
    /// The generation of the tenant's shard assignment. It starts at 1 and increases with each move.
    pub epoch: u64,
}

/// The cluster-wide state that shard 0 replicates to every node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMetadata {
    /// All tenants, by ID.
    pub tenants: BTreeMap<TenantId, TenantRecord>,
    /// The keys that verify tokens, by tenant and key ID (`kid`). HS256 material is sealed, so read it through
    /// `Unsealer::token_key`.
    pub keys: BTreeMap<(TenantId, String), TenantKey>,
    /// The key that seals each tenant's secrets, and the key of [`CLUSTER_KEY_OWNER`].
    pub data_keys: BTreeMap<TenantId, WrappedKey>,
    /// The quotas that the operator has set for individual tenants.
    pub quotas: BTreeMap<TenantId, Quotas>,
    /// The deleted tenants, each with the number of its shard. Their IDs cannot be reused, because a replica or a
    /// backup may still hold their rows.
    pub deleted: BTreeMap<TenantId, u32>,
    /// The public URL of each node, by node ID.
    pub nodes: BTreeMap<u64, String>,
    /// The IDs of draining nodes. Clients are not redirected to them.
    pub draining: BTreeSet<u64>,
    /// The settings of each tenant whose staff use single sign-on. A snapshot appends their SAML parts last, if there are any.
    pub logins: Logins,
    /// The provisioning data of agents: whether each is disabled, and the agent's ID in the identity provider. Agents
    /// with neither are omitted.
    pub staff: Staff,
    /// The accounts, sessions and API keys of all tenants.
    pub accounts: Accounts,
    /// The IDs of removed nodes. They cannot be reused, because Raft would assume that the new node has the old node's
    /// log.
    pub retired: BTreeSet<u64>,
    /// The desired placement of shard replicas.
    pub placement: Placement,
    /// The recent backup runs. A restored cluster starts with none, because it needs backups of its own.
    pub backups: BackupHistory,
    /// The operator's settings for load balancing.
    pub balancer: BalancerSettings,
    /// Each tenant's latest move between shards.
    pub moves: BTreeMap<TenantId, TenantMove>,
    /// The shards that were added after initialization.
    pub growth: Growth,
    /// The restores, recoveries and promotions in this cluster's history. From log version 2, a snapshot appends them if there are any.
    #[serde(skip)]
    pub restores: Restores,
    /// The sign-in policy of each tenant that has ever set one. A snapshot appends them after `restores` if there are any.
    #[serde(skip)]
    pub sign_in_policies: BTreeMap<TenantId, Arc<SignInPolicy>>,
    /// When each person's sessions were last ended, in Unix microseconds. A snapshot stores them after the policies.
    #[serde(skip)]
    pub token_cutoffs: Arc<BTreeMap<(TenantId, AgentId), u64>>,
}

/// The settings that determine which nodes hold replicas of tenant shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The number of replicas per shard. With `None`, replicas are never moved automatically.
    pub replicas: Option<u16>,
    /// The availability zone of each node that has reported one, by node ID.
    pub zones: BTreeMap<u64, String>,
    /// The IDs of nodes that are being removed, whose replicas are moved to other nodes.
    pub leaving: BTreeSet<u64>,
}

type Logins = BTreeMap<TenantId, SsoConfig>;

/// An idempotent change to the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataCommand {
    /// Creates a tenant on the shard with the fewest tenants, or renames an existing tenant.
    PutTenant {
        /// The tenant's ID.
        tenant: TenantId,
        /// The tenant's display name.
        name: String,
        /// The number of tenant shards. A new tenant is placed on one of `1..=shards`.
        shards: u32,
        /// The shards to avoid, unless there is no other. The proposer measures them, so that replicas agree.
        busy: BTreeSet<u32>,
    },
    /// Adds or replaces a token key. Rejected if the tenant is unknown or has too many keys.
    /// A key with a reserved ID is never replaced, so the first write wins.
    PutKey {
        /// The tenant that owns the key.
        tenant: TenantId,
        /// The key's ID, algorithm and material.
        key: TenantKey,
    },
    /// Removes a token key. Rejected if the tenant has no key with this ID.
    RemoveKey {
        /// The tenant that owns the key.
        tenant: TenantId,
        /// The ID of the key to remove.
        kid: String,
    },
    /// Stores a tenant's data key if the current one equals `replaces`, and otherwise does nothing. The first key
    /// therefore wins, and can only be replaced by a rewrapped copy.
    PutDataKey {
        /// The tenant that owns the key.
        tenant: TenantId,
        /// The key to store.
        key: WrappedKey,
        /// The key that the tenant is expected to have.
        replaces: Option<WrappedKey>,
    },
    /// Replaces a tenant's quotas. Rejected if the tenant is unknown.
    PutQuotas {
        /// The tenant to limit.
        tenant: TenantId,
        /// The quotas that override the nodes' defaults.
        quotas: Quotas,
    },
    /// Removes a tenant with its keys and accounts, and marks it for removal from its shard.
    DeleteTenant {
        /// The tenant to delete.
        tenant: TenantId,
    },
    /// Records a node's public URL and clears its draining flag.
    PutNode {
        /// The node's ID.
        node: u64,
        /// The URL at which clients reach the node.
        url: String,
    },
    /// Sets whether a node is draining. Clients are not redirected to a draining node.
    SetDraining {
        /// The node's ID.
        node: u64,
        /// Whether the node is draining.
        draining: bool,
    },
    /// Sets or removes a tenant's single sign-on (OpenID Connect) settings.
    PutLogin {
        /// The tenant whose staff use these settings.
        tenant: TenantId,
        /// The new settings, or `None` to turn single sign-on off.
        login: Option<SsoConfig>,
    },
    /// Updates an agent's provisioning data. Fields that are `None` stay unchanged. Disabling an agent ends their
    /// sessions.
    PutMember {
        /// The agent's tenant.
        tenant: TenantId,
        /// The agent to update.
        agent: AgentId,
        /// Whether the agent is denied all access, or `None` to keep the current value.
        disabled: Option<bool>,
        /// The agent's ID in the identity provider. `Some(None)` clears it, and `None` keeps it.
        external_id: Option<Option<String>>,
    },
    /// Changes a tenant's accounts, sessions or API keys. Rejected if the tenant is unknown.
    Accounts {
        /// The tenant that owns them.
        tenant: TenantId,
        /// The change.
        command: AccountCommand,
    },
    /// Removes a node from the metadata and prevents reuse of its ID.
    RetireNode {
        /// The ID of the removed node.
        node: u64,
    },
    /// Sets the number of replicas per tenant shard, which enables automatic placement.
    SetReplicas {
        /// The desired number of nodes that hold each tenant shard.
        replicas: u16,
    },
    /// Records a node's availability zone, which placement uses to spread replicas.
    SetZone {
        /// The node's ID.
        node: u64,
        /// The zone's name, or an empty string for no zone.
        zone: String,
    },
    /// Sets whether a node is being removed. Placement moves replicas away from such a node.
    SetLeaving {
        /// The node's ID.
        node: u64,
        /// Whether the node is being removed.
        leaving: bool,
    },
    /// Adds a run to the backup history.
    RecordBackup {
        /// The time at which the run finished, in Unix milliseconds.
        finished_at_ms: u64,
        /// The run's outcome.
        run: BackupRun,
    },
    /// Starts, advances or ends a tenant's move between shards.
    Move {
        /// The tenant that moves.
        tenant: TenantId,
        /// The change.
        change: MoveChange,
    },
    /// Updates the balancer's settings. Fields that are `None` stay unchanged.
    SetBalancer(BalancerUpdate),
    /// Sets how the balancer treats a tenant. Rejected if the tenant is unknown.
    SetPlacementMode {
        /// The tenant's ID.
        tenant: TenantId,
        /// The new mode.
        mode: PlacementMode,
    },
    /// Starts to create shards. Does nothing if they exist, or if others are being created.
    AddShards {
        /// The number of tenant shards so far.
        existing: u32,
        /// The shards to create.
        pending: PendingShards,
    },
    /// Opens the pending shards to tenants.
    ActivateShards {
        /// The highest pending shard. With any other number, the command does nothing.
        last: u32,
    },
    /// Begins the [timeline](crate::sites) of a recovered cluster. Only [`recovery_command`] creates it.
    BeginTimeline {
        /// The ID of the cluster that was lost.
        cluster: u128,
        /// The site epoch of that cluster.
        epoch: u64,
        /// The time from which events belong to the new timeline, in Unix milliseconds.
        from_ms: u64,
    },
    /// Copies the cluster's promotions into the metadata, so that a restore or a recovery keeps their timelines.
    RecordPromotions {
        /// The site epoch that the last promotion began.
        epoch: u64,
        /// The time of each promotion, in ascending Unix milliseconds.
        times_ms: Vec<u64>,
    },
    /// Changes a tenant's sign-in policy, or a session under it. Rejected if the tenant is unknown.
    SignIn {
        /// The tenant's ID.
        tenant: TenantId,
        /// The change.
        command: SignInCommand,
    },
}

/// Returns the encoded command that ends the timeline `ended` in a recovery at `at_ms`, in Unix milliseconds. Returns
/// `None` if the log `version` has no such command.
pub fn recovery_command(ended: Timeline, version: u16, at_ms: u64) -> Option<Bytes> {
    let command = MetadataCommand::BeginTimeline {
        cluster: ended.cluster.0,
        epoch: ended.epoch,
        from_ms: at_ms,
    };
    (command.since() <= version).then(|| codec::encode(&command))
}

impl MetadataCommand {
    /// Returns the command that stores a tenant's single sign-on settings. SAML needs log version 2.
    pub fn put_login(tenant: TenantId, mut login: SsoConfig) -> Self {
        match login.settings.saml.take() {
            Some(saml) => Self::SignIn {
                tenant,
                command: SignInCommand::PutSamlLogin { login, saml },
            },
            None => Self::PutLogin {
                tenant,
                login: Some(login),
            },
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(bytes, REQUEST_MAX_BYTES)
    }

    /// Returns the log version that introduced this command. The cluster must have enabled that version before it can
    /// use the command. See [`routing::command::Command::since`].
    pub fn since(&self) -> u16 {
        match self {
            Self::Move {
                change: MoveChange::Revert { .. },
                ..
            } => moves::REVERT_SINCE,
            Self::Move {
                change: MoveChange::Adopt { .. },
                ..
            } => moves::ADOPT_SINCE,
            Self::BeginTimeline { .. } | Self::RecordPromotions { .. } => routing::state::TIMELINES_SINCE,
            Self::SignIn { .. } => sign_in::SIGN_IN_POLICY_SINCE,
            _ => 1,
        }
    }
}

/// The result of applying a [`MetadataCommand`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataReply {
    /// The command was applied.
    Done,
    /// The tenant was created or renamed. Holds its record, which names its shard.
    Placed(TenantRecord),
    /// The command was rejected and changed nothing.
    Refused(Rejection),
}

impl ClusterMetadata {
    /// Returns the shard that stores `tenant`, or `None` if the tenant is unknown.
    pub fn shard_of(&self, tenant: TenantId) -> Option<ShardId> {
        self.tenants.get(&tenant).map(|place| ShardId(place.shard))
    }

    /// Returns the shard that will store a tenant if its running move, if any, completes.
    pub fn destination(&self, record: &TenantRecord) -> u32 {
        match self.moves.get(&record.tenant) {
            Some(last) if !matches!(last.phase, MovePhase::RollingBack | MovePhase::RolledBack) => last.to,
            _ => record.shard,
        }
    }

    /// Returns the shards that hold an isolated tenant or are about to.
    pub fn reserved_shards(&self) -> BTreeSet<u32> {
        let modes = self.balancer.modes.iter();
        modes
            .filter(|(_, mode)| **mode == PlacementMode::Isolated)
            .filter_map(|(tenant, _)| Some(self.destination(self.tenants.get(tenant)?)))
            .collect()
    }

    /// Returns a tenant's token keys, ordered by ID.
    pub fn keys_of(&self, tenant: TenantId) -> impl Iterator<Item = &TenantKey> {
        let from = self.keys.range((tenant, String::new())..);
        from.take_while(move |((owner, _), _)| *owner == tenant)
            .map(|(_, key)| key)
    }

    /// Returns whether a tenant has a token key with the ID `kid`.
    pub fn has_key(&self, tenant: TenantId, kid: &str) -> bool {
        self.keys.contains_key(&(tenant, kid.to_owned()))
    }

    /// Returns whether an agent is disabled and must be denied all access.
    pub fn is_disabled(&self, tenant: TenantId, agent: AgentId) -> bool {
        self.staff.get(&(tenant, agent)).is_some_and(|member| member.disabled)
    }

    /// Applies one command to this copy of the metadata. A rejected command changes nothing.
    pub fn apply(&mut self, command: MetadataCommand) -> MetadataReply {
        match command {
            MetadataCommand::PutTenant {
                tenant,
                name,
                shards,
                busy,
            } => self.put_tenant(tenant, name, shards, &busy),
            MetadataCommand::Move { tenant, change } => self
                .change_move(tenant, change)
                .map_or_else(MetadataReply::Refused, |()| MetadataReply::Done),
            MetadataCommand::PutKey { tenant, key } => self.put_key(tenant, key),
            MetadataCommand::RemoveKey { tenant, kid } => {
                if self.keys.remove(&(tenant, kid.clone())).is_none() {
                    return MetadataReply::Refused(Rejection::Invalid {
                        what: "kid".into(),
                        why: format!("signing key `{kid}` was not found"),
                    });
                }
                MetadataReply::Done
            }
            MetadataCommand::PutDataKey { tenant, key, replaces } => {
                if tenant != CLUSTER_KEY_OWNER && !self.tenants.contains_key(&tenant) {
                    return MetadataReply::Refused(Rejection::UnknownTenant);
                }
                if self.data_keys.get(&tenant) == replaces.as_ref() {
                    self.data_keys.insert(tenant, key);
                }
                MetadataReply::Done
            }
            MetadataCommand::Accounts { tenant, command } => self.change_accounts(tenant, command),
            MetadataCommand::SignIn { tenant, command } => self.change_sign_in(tenant, command),
            MetadataCommand::PutQuotas { tenant, quotas } => {
                if !self.tenants.contains_key(&tenant) {
                    return MetadataReply::Refused(Rejection::UnknownTenant);
                }
                self.quotas.insert(tenant, quotas);
                MetadataReply::Done
            }
            MetadataCommand::DeleteTenant { tenant } => {
                if let Some(record) = self.tenants.get(&tenant) {
                    self.deleted.insert(tenant, record.shard);
                    self.retain_tenants(|id| id != tenant);
                    self.end_move_if_deleted(tenant);
                }
                MetadataReply::Done
            }
            MetadataCommand::PutNode { node, url } => {
                self.nodes.insert(node, url);
                self.draining.remove(&node);
                MetadataReply::Done
            }
            MetadataCommand::RetireNode { node } => {
                self.retired.insert(node);
                self.placement.zones.remove(&node);
                self.placement.leaving.remove(&node);
                self.nodes.remove(&node);
                self.draining.remove(&node);
                MetadataReply::Done
            }
            MetadataCommand::SetReplicas { replicas } => {
                self.placement.replicas = Some(replicas);
                MetadataReply::Done
            }
            MetadataCommand::RecordBackup { finished_at_ms, run } => {
                self.backups.record(finished_at_ms, run);
                MetadataReply::Done
            }
            MetadataCommand::SetBalancer(update) => {
                self.balancer.update(update);
                MetadataReply::Done
            }
            MetadataCommand::SetPlacementMode { tenant, mode } => {
                if !self.tenants.contains_key(&tenant) {
                    return MetadataReply::Refused(Rejection::UnknownTenant);
                }
                match mode {
                    PlacementMode::Auto => _ = self.balancer.modes.remove(&tenant),
                    _ => _ = self.balancer.modes.insert(tenant, mode),
                }
                MetadataReply::Done
            }
            MetadataCommand::AddShards { existing, pending } => {
                self.growth.begin(existing, pending);
                MetadataReply::Done
            }
            MetadataCommand::ActivateShards { last } => {
                self.growth.activate(last);
                MetadataReply::Done
            }
            MetadataCommand::BeginTimeline {
                cluster,
                epoch,
                from_ms,
            } => {
                let cluster = ClusterId(cluster);
                self.begin_timeline(Timeline { cluster, epoch }, from_ms);
                MetadataReply::Done
            }
            MetadataCommand::RecordPromotions { epoch, times_ms } => {
                self.restores.record_promotions(epoch, times_ms);
                MetadataReply::Done
            }
            MetadataCommand::SetZone { node, zone } => {
                match zone.is_empty() {
                    true => _ = self.placement.zones.remove(&node),
                    false => _ = self.placement.zones.insert(node, zone),
                }
                MetadataReply::Done
            }
            MetadataCommand::SetLeaving { node, leaving } => {
                match leaving {
                    true => _ = self.placement.leaving.insert(node),
                    false => _ = self.placement.leaving.remove(&node),
                }
                MetadataReply::Done
            }
            MetadataCommand::SetDraining { node, draining } => {
                if draining {
                    self.draining.insert(node);
                } else {
                    self.draining.remove(&node);
                }
                MetadataReply::Done
            }
            MetadataCommand::PutLogin { tenant, login } => {
                match login {
                    Some(login) if self.tenants.contains_key(&tenant) => _ = self.logins.insert(tenant, login),
                    Some(_) => return MetadataReply::Refused(Rejection::UnknownTenant),
                    None => _ = self.logins.remove(&tenant),
                }
                MetadataReply::Done
            }
            MetadataCommand::PutMember {
                tenant,
                agent,
                disabled,
                external_id,
            } => {
                if self.deleted.contains_key(&tenant) {
                    return MetadataReply::Refused(Rejection::UnknownTenant);
                }
                if disabled == Some(true) {
                    self.accounts.end_sessions(tenant, agent);
                }
                let staff = self.staff.make_mut();
                let member = staff.entry((tenant, agent)).or_default();
                member.disabled = disabled.unwrap_or(member.disabled);
                if let Some(external_id) = external_id {
                    member.external_id = external_id;
                }
                if *member == Member::default() {
                    staff.remove(&(tenant, agent));
                }
                MetadataReply::Done
            }
        }
    }

    fn begin_timeline(&mut self, ended: Timeline, from_ms: u64) {
        self.restores.push(ended, from_ms);
        // Every node then registers again, and the first of these entries names the timeline.
        self.nodes.clear();
    }

    fn change_accounts(&mut self, tenant: TenantId, mut command: AccountCommand) -> MetadataReply {
        if !self.tenants.contains_key(&tenant) {
            return MetadataReply::Refused(Rejection::UnknownTenant);
        }
        if matches!(&command, AccountCommand::StartSession(session) if self.is_disabled(tenant, session.agent)) {
            let why = "this agent is disabled".to_owned();
            return MetadataReply::Refused(Rejection::NotPermitted { why });
        }
        if let AccountCommand::StartSession(session) = &mut command {
            let policy = self.sign_in_policy(tenant);
            session.expires_at_ms = policy.end_ms(session, session.created_at_ms, session.expires_at_ms);
        }
        match self.accounts.apply(tenant, command) {
            Ok(()) => MetadataReply::Done,
            Err(rejection) => MetadataReply::Refused(rejection),
        }
    }

    /// Removes everything that belongs to the tenants for which `keep` returns `false`.
    fn retain_tenants(&mut self, keep: impl Fn(TenantId) -> bool) {
        self.quotas.retain(|id, _| keep(*id));
        self.balancer.modes.retain(|id, _| keep(*id));
        self.tenants.retain(|id, _| keep(*id));
        self.keys.retain(|(id, _), _| keep(*id));
        self.data_keys.retain(|id, _| keep(*id));
        self.logins.retain(|id, _| keep(*id));
        self.sign_in_policies.retain(|id, _| keep(*id));
        Arc::make_mut(&mut self.token_cutoffs).retain(|(id, _), _| keep(*id));
        self.staff.make_mut().retain(|(id, _), _| keep(*id));
        self.accounts.retain_tenants(keep);
    }

    fn put_tenant(&mut self, tenant: TenantId, name: String, shards: u32, busy: &BTreeSet<u32>) -> MetadataReply {
        if tenant == CLUSTER_KEY_OWNER {
            return MetadataReply::Refused(Rejection::Invalid {
                what: "tenant".into(),
                why: "this ID is reserved".into(),
            });
        }
        if self.deleted.contains_key(&tenant) {
            return MetadataReply::Refused(Rejection::AlreadyExists {
                what: format!("a deleted tenant with the ID {tenant}"),
            });
        }
        if let Some(place) = self.tenants.get_mut(&tenant) {
            place.name = name;
            return MetadataReply::Placed(place.clone());
        }
        let reserved = self.reserved_shards();
        let mut held = vec![0usize; self.growth.active_or(shards).max(1) as usize];
        for place in self.tenants.values() {
            if let Some(count) = held.get_mut(place.shard as usize - 1) {
                *count += 1;
            }
        }
        let fewest = held
            .iter()
            .enumerate()
            .min_by_key(|&(at, count)| {
                let shard = at as u32 + 1;
                (reserved.contains(&shard), busy.contains(&shard), count)
            })
            .map_or(0, |(at, _)| at);
        let place = TenantRecord {
            tenant,
            name,
            shard: fewest as u32 + 1,
            epoch: 1,
        };
        self.tenants.insert(tenant, place.clone());
        MetadataReply::Placed(place)
    }

    fn put_key(&mut self, tenant: TenantId, key: TenantKey) -> MetadataReply {
        if !self.tenants.contains_key(&tenant) {
            return MetadataReply::Refused(Rejection::UnknownTenant);
        }
        let reserved_for = reserved_key(&key.kid).map(|(_, owner)| owner);
        let is_foreign = reserved_for.is_some_and(|owner| owner.parse::<TenantId>().ok() != Some(tenant));
        if is_foreign {
            return MetadataReply::Refused(Rejection::AlreadyExists {
                what: format!("key `{}`", key.kid),
            });
        }
        let (is_reserved, is_new) = (reserved_for.is_some(), !self.has_key(tenant, &key.kid));
        let count = self
            .keys_of(tenant)
            .filter(|key| reserved_key(&key.kid).is_none())
            .count();
        if is_new && !is_reserved && count >= TOKEN_KEYS_MAX {
            return MetadataReply::Refused(Rejection::TooLarge {
                what: "number of token keys".into(),
                is: count as u64 + 1,
                max: TOKEN_KEYS_MAX as u64,
            });
        }
        if is_new || !is_reserved {
            self.keys.insert((tenant, key.kid.clone()), key);
        }
        MetadataReply::Done
    }
}

/// The Raft state machine of the metadata shard. It publishes a new immutable [`ClusterMetadata`] after applying each
/// batch of commands.
pub struct MetadataStateMachine {
    /// The metadata built from this replica's log. It is separate from the published copy so that a reopened replica
    /// starts empty instead of inheriting earlier metadata.
    own: Arc<ClusterMetadata>,
    state: SharedMetadata,
    rights: RightsVersion,
    changes: watch::Sender<()>,
    digest: u64,
}

/// A shared reference to the most recently applied cluster metadata.
pub type SharedMetadata = Arc<RwLock<Arc<ClusterMetadata>>>;

impl MetadataStateMachine {
    /// Creates an empty state machine that publishes to `state`. It increments `rights` whenever a token key or an
    /// agent's provisioning data changes, and whenever a session or API key is revoked.
    pub fn new(state: SharedMetadata, rights: RightsVersion) -> Self {
        Self {
            own: Arc::default(),
            state,
            rights,
            changes: watch::Sender::new(()),
            digest: 0,
        }
    }

    /// Makes the state machine signal `changes` whenever it publishes new metadata.
    pub fn notifying(self, changes: watch::Sender<()>) -> Self {
        Self { changes, ..self }
    }

    fn show(&mut self, next: ClusterMetadata) {
        let same_rights =
            next.keys == self.own.keys && next.deleted.len() == self.own.deleted.len() && next.staff == self.own.staff;
        let same_rights = same_rights && next.token_cutoffs == self.own.token_cutoffs;
        let has_revocations = next.accounts.revocations() != self.own.accounts.revocations();
        self.own = Arc::new(next);
        *self.state.write() = self.own.clone();
        self.changes.send_replace(());
        if !same_rights {
            self.rights.grow();
        }
        if has_revocations {
            self.rights.revoke();
        }
    }
}

impl MetadataStateMachine {
    fn apply_to_copy(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        let mut next = ClusterMetadata::clone(&self.own);
        next.restores.begin(batch.at_ms);
        let mut applied = Applied::default();
        let decoded = batch.commands.iter().map(|bytes| MetadataCommand::decode(bytes));
        let decoded: Vec<_> = decoded.collect::<Result<_, _>>()?;
        for (command, bytes) in decoded.into_iter().zip(batch.commands) {
            let reply = codec::encode(&next.apply(command));
            let mut chain = xxh3(&self.digest.to_le_bytes(), bytes);
            chain = xxh3(&chain.to_le_bytes(), &reply);
            self.digest = chain;
            applied.replies.push(reply);
        }
        self.show(next);
        Ok(applied)
    }
}

impl StateMachine for MetadataStateMachine {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        // The copy takes longer with every tenant.
        cluster::scheduling::block_in_place(|| self.apply_to_copy(batch))
    }

    fn validator(&self) -> Validator {
        Arc::new(|bytes| MetadataCommand::decode(bytes).map(|command| command.since()))
    }

    fn digest(&self) -> u64 {
        self.digest
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        let (state, digest) = (self.own.clone(), self.digest);
        let logins = state.logins.iter();
        let saml: BTreeMap<TenantId, SamlSettings> = logins
            .filter_map(|(tenant, login)| Some((*tenant, login.settings.saml.clone()?)))
            .collect();
        Box::new(move |to| match state.restores == Restores::default() {
            _ if !state.sign_in_policies.is_empty() || !state.token_cutoffs.is_empty() || !saml.is_empty() => {
                let sign_in = (&state.sign_in_policies, &*state.token_cutoffs, &saml);
                let whole = (digest, &*state, &state.restores, sign_in);
                to.write_all(&codec::encode(&whole))
            }
            true => to.write_all(&codec::encode(&(digest, &*state))),
            false => to.write_all(&codec::encode(&(digest, &*state, &state.restores))),
        })
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let decoded: Result<(u64, ClusterMetadata, Restores), _> = codec::decode(&bytes, usize::MAX >> 1)
            .map(|(digest, state): (u64, ClusterMetadata)| (digest, state, Restores::default()))
            .or_else(|_| codec::decode(&bytes, usize::MAX >> 1));
        let no_saml = BTreeMap::<TenantId, SamlSettings>::new();
        let (digest, mut state, restores, (sign_in_policies, token_cutoffs, saml)) = decoded
            .map(|(digest, state, restores)| (digest, state, restores, (BTreeMap::new(), BTreeMap::new(), no_saml)))
            .or_else(|_| codec::decode(&bytes, usize::MAX >> 1))
            .map_err(io::Error::other)?;
        for (tenant, login) in &mut state.logins {
            login.settings.saml = saml.get(tenant).cloned();
        }
        self.digest = digest;
        self.show(ClusterMetadata {
            restores,
            sign_in_policies,
            token_cutoffs: Arc::new(token_cutoffs),
            ..state
        });
        Ok(())
    }
}

/// Reads the cluster metadata from a snapshot of [`MetadataStateMachine`].
///
/// # Errors
/// Returns an error if reading fails or the snapshot is malformed.
pub fn read_state(from: &mut dyn Read) -> io::Result<Arc<ClusterMetadata>> {
    let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
    host.restore(from)?;
    Ok(host.own)
}

/// Copies the metadata snapshot in `whole` to `to` for a restored cluster. It leaves out the backup history, and the
/// sessions, which may have been revoked since. `only` selects a tenant, and `deleted` are deleted again. `ended` is
/// the timeline that the restore ends, with the time from which events belong to the new one.
pub(crate) fn write_restored(
    only: Option<TenantId>,
    deleted: &BTreeSet<TenantId>,
    ended: Option<(Timeline, u64)>,
    whole: &mut dyn Read,
    to: &mut dyn Write,
) -> io::Result<()> {
    let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
    host.restore(whole)?;
    let mut state = ClusterMetadata::clone(&host.own);
    if let Some(tenant) = only {
        state.retain_tenants(|id| id == tenant);
        state.moves.retain(|id, _| *id == tenant);
    }
    for &tenant in deleted {
        state.apply(MetadataCommand::DeleteTenant { tenant });
    }
    state.accounts.end_all_sessions();
    state.backups = BackupHistory::default();
    if let Some((source, from_ms)) = ended {
        state.begin_timeline(source, from_ms);
    }
    host.show(state);
    host.snapshot()(to)
}

fn xxh3(first: &[u8], then: &[u8]) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    hasher.update(first);
    hasher.update(then);
    hasher.digest()
}

/// The shard that stores the cluster metadata. Every node has a replica of it.
pub const METADATA_SHARD: ShardId = ShardId(0);

#[cfg(test)]
mod tests {
    use protocol::token::KeyAlgorithm;

    use super::*;

    fn disable(agent: AgentId) -> MetadataCommand {
        MetadataCommand::PutMember {
            tenant: TenantId(1),
            agent,
            disabled: Some(true),
            external_id: None,
        }
    }

    #[test]
    fn tenants_are_spread_over_shards_and_do_not_move() {
        let mut directory = ClusterMetadata::default();
        let put = |directory: &mut ClusterMetadata, n: u128| match directory.apply(MetadataCommand::PutTenant {
            tenant: TenantId(n),
            name: "t".into(),
            shards: 2,
            busy: BTreeSet::new(),
        }) {
            MetadataReply::Placed(place) => place.shard,
            other => panic!("{other:?}"),
        };
        assert_eq!(
            [put(&mut directory, 1), put(&mut directory, 2), put(&mut directory, 3)],
            [1, 2, 1]
        );
        assert_eq!(put(&mut directory, 2), 2);
        directory.apply(MetadataCommand::PutTenant {
            tenant: TenantId(4),
            name: "t".into(),
            shards: 2,
            busy: BTreeSet::from([2]),
        });
        assert_eq!(directory.shard_of(TenantId(4)), Some(ShardId(1)));
    }

    #[test]
    fn rights_version_increases_only_when_keys_or_members_change() {
        let rights = RightsVersion::default();
        let mut host = MetadataStateMachine::new(SharedMetadata::default(), rights.clone());
        let mut index = 0;
        let mut grows = |command: MetadataCommand| {
            let before = rights.now();
            index += 1;
            host.apply(Batch {
                index,
                term: 1,
                at_ms: index,
                version: routing::command::VERSION,
                commands: &[codec::encode(&command)],
            })
            .unwrap();
            rights.now() > before
        };
        let (tenant, kid) = (TenantId(1), "k".to_owned());
        let key = |material: &str| TenantKey {
            kid: "k".into(),
            algorithm: KeyAlgorithm::Hs256,
            material: material.into(),
        };
        let name = "t".to_owned();
        assert!(!grows(MetadataCommand::PutTenant {
            tenant,
            name,
            shards: 1,
            busy: BTreeSet::new(),
        }));
        let put = |material| MetadataCommand::PutKey {
            tenant,
            key: key(material),
        };
        assert!(grows(put("one")) && !grows(put("one")) && grows(put("two")));
        assert!(grows(MetadataCommand::RemoveKey { tenant, kid }));
        assert!(grows(disable(AgentId(5))));
    }

    #[test]
    fn snapshots_round_trip() {
        let login: protocol::login::Login =
            serde_json::from_str(r#"{"issuer": "https://login.example", "client_id": "kaiwa"}"#).unwrap();
        let (tenant, name) = (TenantId(1), "t".to_owned());
        let put = MetadataCommand::PutTenant {
            tenant,
            name,
            shards: 1,
            busy: BTreeSet::new(),
        };
        let mut state = ClusterMetadata::default();
        state.apply(put);
        let snapshot = |state: &ClusterMetadata| {
            let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
            host.show(state.clone());
            let mut bytes = Vec::new();
            host.snapshot()(&mut bytes).unwrap();
            let mut restored = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
            restored.restore(&mut &bytes[..]).unwrap();
            assert_eq!(*restored.own, *state);
        };
        snapshot(&state);
        let login = Some(SsoConfig::new(
            login,
            Author::Operator,
            protocol::access::Permissions::ALL,
        ));
        assert_eq!(
            state.apply(MetadataCommand::PutLogin { tenant, login }),
            MetadataReply::Done
        );
        let agent = AgentId(5);
        state.apply(disable(agent));
        state.apply(MetadataCommand::RetireNode { node: 3 });
        state.apply(MetadataCommand::SetReplicas { replicas: 3 });
        let zone = "a".to_owned();
        state.apply(MetadataCommand::SetZone { node: 1, zone });
        snapshot(&state);
    }

    #[test]
    fn each_tenant_has_its_own_key_ids_and_a_limited_number_of_keys() {
        let mut directory = ClusterMetadata::default();
        for n in [1, 2] {
            directory.apply(MetadataCommand::PutTenant {
                tenant: TenantId(n),
                name: "t".into(),
                shards: 1,
                busy: BTreeSet::new(),
            });
        }
        let key = TenantKey {
            kid: "k".into(),
            algorithm: KeyAlgorithm::Hs256,
            material: "s".into(),
        };
        let put = |tenant| MetadataCommand::PutKey {
            tenant: TenantId(tenant),
            key: key.clone(),
        };
        assert_eq!(directory.apply(put(1)), MetadataReply::Done);
        assert_eq!(directory.apply(put(2)), MetadataReply::Done);
        for number in 1..=TOKEN_KEYS_MAX {
            let (tenant, kid) = (TenantId(1), number.to_string());
            let key = TenantKey { kid, ..key.clone() };
            let reply = directory.apply(MetadataCommand::PutKey { tenant, key });
            assert_eq!(reply == MetadataReply::Done, number < TOKEN_KEYS_MAX);
        }
        assert_eq!(
            directory.apply(put(1)),
            MetadataReply::Done,
            "a key can still be replaced"
        );
        assert_eq!(directory.keys_of(TenantId(2)).count(), 1);
        assert!(matches!(
            directory.apply(put(9)),
            MetadataReply::Refused(Rejection::UnknownTenant)
        ));
    }
}
