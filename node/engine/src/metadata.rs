//! Shard 0: which tenants there are and in which shard, whose keys sign whose tokens, where nodes are reached.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::Arc;

use cluster::codec::{self, CodecError};
use cluster::state_machine::{Applied, Batch, ShardId, SnapshotWriter, StateMachine, Validator};
use parking_lot::RwLock;
use protocol::access::RightsVersion;
use protocol::login::Login;
use protocol::token::TenantKey;
use routing::ids::{AgentId, TenantId};
use routing::rejection::Rejection;
use runtime::limits::REQUEST_MAX_BYTES;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// A tenant's place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantRecord {
    /// Which.
    pub tenant: TenantId,
    /// Its name.
    pub name: String,
    /// The shard that holds it.
    pub shard: u32,
    /// Grows when it moves.
    pub epoch: u64,
}

/// What the directory holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMetadata {
    /// Tenants.
    pub tenants: BTreeMap<TenantId, TenantRecord>,
    /// Keys by kid.
    pub keys: BTreeMap<String, (TenantId, TenantKey)>,
    /// Public addresses (URL) of nodes, by node id.
    pub nodes: BTreeMap<u64, String>,
    /// Nodes that drain: clients are not sent there.
    pub draining: BTreeSet<u64>,
    /// How the staff of tenants signs in, where that is by an OpenID provider.
    pub logins: Logins,
    /// What the directories of companies say of their people, where that is more than their names.
    pub staff: Staff,
    /// Numbers of nodes that were removed. Another node with one of them would be believed to know what that one knew.
    pub retired: BTreeSet<u64>,
    /// Which nodes are to hold what.
    pub placement: Placement,
}

/// How shards are placed on nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// So many nodes hold each shard; `None`: as they were added, and nothing moves.
    pub replicas: Option<u16>,
    /// The zones of nodes that have said one.
    pub zones: BTreeMap<u64, String>,
    /// Nodes that are being removed.
    pub leaving: BTreeSet<u64>,
}

type Logins = BTreeMap<TenantId, Login>;
type Staff = BTreeMap<(TenantId, AgentId), Member>;

/// An agent, as the company's directory knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// They may do nothing any more.
    pub disabled: bool,
    /// What they are called there.
    pub external_id: Option<String>,
}

/// Input to shard 0's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum MetadataCommand {
    /// Makes a tenant in the shard with the fewest (of 1..=shards), or renames it.
    PutTenant {
        tenant: TenantId,
        name: String,
        shards: u32,
    },
    PutKey {
        tenant: TenantId,
        key: TenantKey,
    },
    RemoveKey {
        tenant: TenantId,
        kid: String,
    },
    /// A node says where clients reach it.
    PutNode {
        node: u64,
        url: String,
    },
    SetDraining {
        node: u64,
        draining: bool,
    },
    /// `None`: there is none any more.
    PutLogin {
        tenant: TenantId,
        login: Option<Login>,
    },
    /// Changes what is given.
    PutMember {
        tenant: TenantId,
        agent: AgentId,
        disabled: Option<bool>,
        external_id: Option<Option<String>>,
    },
    /// Removes a node. Its id is never used again.
    RetireNode {
        node: u64,
    },
    SetReplicas {
        replicas: u16,
    },
    /// A node says where it stands; empty: nowhere in particular.
    SetZone {
        node: u64,
        zone: String,
    },
    SetLeaving {
        node: u64,
        leaving: bool,
    },
}

impl MetadataCommand {
    fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(bytes, REQUEST_MAX_BYTES)
    }

    /// Returns the first log version that has this command, like [`routing::command::Command::since`].
    pub fn since(&self) -> u16 {
        1
    }
}

/// What shard 0 answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataReply {
    /// Done.
    Done,
    /// The tenant's place.
    Placed(TenantRecord),
    /// Refused.
    Refused(Rejection),
}

impl ClusterMetadata {
    /// The shard that holds a tenant.
    pub fn shard_of(&self, tenant: TenantId) -> Option<ShardId> {
        self.tenants.get(&tenant).map(|place| ShardId(place.shard))
    }

    /// Whether an agent may do nothing any more.
    pub fn is_disabled(&self, tenant: TenantId, agent: AgentId) -> bool {
        self.staff.get(&(tenant, agent)).is_some_and(|member| member.disabled)
    }

    /// Applies one command.
    pub fn apply(&mut self, command: MetadataCommand) -> MetadataReply {
        match command {
            MetadataCommand::PutTenant { tenant, name, shards } => self.put_tenant(tenant, name, shards),
            MetadataCommand::PutKey { tenant, key } => self.put_key(tenant, key),
            MetadataCommand::RemoveKey { tenant, kid } => {
                if self.keys.get(&kid).is_none_or(|(owner, _)| *owner != tenant) {
                    return MetadataReply::Refused(Rejection::Invalid {
                        what: "kid".into(),
                        why: format!("the tenant has no key `{kid}`"),
                    });
                }
                self.keys.remove(&kid);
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
                let member = self.staff.entry((tenant, agent)).or_default();
                member.disabled = disabled.unwrap_or(member.disabled);
                if let Some(external_id) = external_id {
                    member.external_id = external_id;
                }
                if *member == Member::default() {
                    self.staff.remove(&(tenant, agent));
                }
                MetadataReply::Done
            }
        }
    }

    fn put_tenant(&mut self, tenant: TenantId, name: String, shards: u32) -> MetadataReply {
        if let Some(place) = self.tenants.get_mut(&tenant) {
            place.name = name;
            return MetadataReply::Placed(place.clone());
        }
        let mut held = vec![0usize; shards.max(1) as usize];
        for place in self.tenants.values() {
            if let Some(count) = held.get_mut(place.shard as usize - 1) {
                *count += 1;
            }
        }
        let fewest = held
            .iter()
            .enumerate()
            .min_by_key(|&(_, count)| count)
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
        if self.keys.get(&key.kid).is_some_and(|(owner, _)| *owner != tenant) {
            return MetadataReply::Refused(Rejection::AlreadyExists {
                what: format!("key `{}`", key.kid),
            });
        }
        self.keys.insert(key.kid.clone(), (tenant, key));
        MetadataReply::Done
    }
}

/// The directory as a cluster state machine. Readers share `state`; it is replaced whole with every batch.
pub struct MetadataStateMachine {
    /// Its own, from the first entry on: a replica that is opened again must not begin with what the one before it knew.
    own: Arc<ClusterMetadata>,
    state: SharedMetadata,
    rights: RightsVersion,
    changes: watch::Sender<()>,
    digest: u64,
}

/// The applied directory, for readers.
pub type SharedMetadata = Arc<RwLock<Arc<ClusterMetadata>>>;

impl MetadataStateMachine {
    /// A host whose readers share `state`; `rights` grow with each change of a key, and with who is disabled.
    pub fn new(state: SharedMetadata, rights: RightsVersion) -> Self {
        Self {
            own: Arc::default(),
            state,
            rights,
            changes: watch::Sender::new(()),
            digest: 0,
        }
    }

    /// Signals `changes` whenever readers see a new state.
    pub fn notifying(self, changes: watch::Sender<()>) -> Self {
        Self { changes, ..self }
    }

    fn show(&mut self, next: ClusterMetadata) {
        let same_rights = next.keys == self.own.keys && next.staff == self.own.staff;
        self.own = Arc::new(next);
        *self.state.write() = self.own.clone();
        self.changes.send_replace(());
        if !same_rights {
            self.rights.grow();
        }
    }
}

impl StateMachine for MetadataStateMachine {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        let mut next = ClusterMetadata::clone(&self.own);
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

    fn validator(&self) -> Validator {
        Arc::new(|bytes| MetadataCommand::decode(bytes).map(|command| command.since()))
    }

    fn digest(&self) -> u64 {
        self.digest
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        let (state, digest) = (self.own.clone(), self.digest);
        Box::new(move |to| to.write_all(&codec::encode(&(digest, state))))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let (digest, state) = codec::decode(&bytes, usize::MAX >> 1).map_err(io::Error::other)?;
        self.digest = digest;
        self.show(state);
        Ok(())
    }
}

/// What [`MetadataStateMachine`] wrote into a snapshot.
///
/// # Errors
/// It is no such state.
pub fn read_state(from: &mut dyn Read) -> io::Result<Arc<ClusterMetadata>> {
    let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
    host.restore(from)?;
    Ok(host.own)
}

/// Writes the same with one tenant alone.
///
/// # Errors
/// Either side fails, or it is no such state.
pub fn write_single_tenant(tenant: TenantId, whole: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    let mut host = MetadataStateMachine::new(SharedMetadata::default(), RightsVersion::default());
    host.restore(whole)?;
    let mut state = ClusterMetadata::clone(&host.own);
    state.tenants.retain(|id, _| *id == tenant);
    state.keys.retain(|_, (owner, _)| *owner == tenant);
    state.logins.retain(|id, _| *id == tenant);
    state.staff.retain(|(id, _), _| *id == tenant);
    host.show(state);
    host.snapshot()(to)
}

fn xxh3(first: &[u8], then: &[u8]) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    hasher.update(first);
    hasher.update(then);
    hasher.digest()
}

/// The directory's shard.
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
    fn tenants_spread_over_the_shards_and_keep_their_place() {
        let mut directory = ClusterMetadata::default();
        let put = |directory: &mut ClusterMetadata, n: u128| match directory.apply(MetadataCommand::PutTenant {
            tenant: TenantId(n),
            name: "t".into(),
            shards: 2,
        }) {
            MetadataReply::Placed(place) => place.shard,
            other => panic!("{other:?}"),
        };
        assert_eq!(
            [put(&mut directory, 1), put(&mut directory, 2), put(&mut directory, 3)],
            [1, 2, 1]
        );
        assert_eq!(put(&mut directory, 2), 2);
    }

    #[test]
    fn rights_are_looked_at_again_when_a_key_has_changed_and_only_then() {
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
            shards: 1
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
    fn snapshots_are_read_back() {
        let login: Login =
            serde_json::from_str(r#"{"issuer": "https://login.example", "client_id": "kaiwa"}"#).unwrap();
        let (tenant, name) = (TenantId(1), "t".to_owned());
        let put = MetadataCommand::PutTenant {
            tenant,
            name,
            shards: 1,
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
        let login = Some(login);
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
    fn a_key_belongs_to_one_tenant() {
        let mut directory = ClusterMetadata::default();
        for n in [1, 2] {
            directory.apply(MetadataCommand::PutTenant {
                tenant: TenantId(n),
                name: "t".into(),
                shards: 1,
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
        assert!(matches!(
            directory.apply(put(2)),
            MetadataReply::Refused(Rejection::AlreadyExists { .. })
        ));
        assert!(matches!(
            directory.apply(put(9)),
            MetadataReply::Refused(Rejection::UnknownTenant)
        ));
    }
}
