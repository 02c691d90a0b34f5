//! The witness: a process at a third site that grants leases to the current epoch. It stores no application data.
//!
//! It needs no clock, and writes to disk only during a promotion. Nodes measure their own leases, and a promotion waits
//! for a whole lease after the witness has promised to grant no more.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use rand::Rng;
use serde::{Deserialize, Serialize};

use super::messages::{WITNESS, WITNESS_VERSION, WitnessRequest, WitnessResponse, decode};
use super::plan::{Epoch, Plan};
use crate::codec;
use crate::environment::IdentityFile;
use crate::error::StartError;
use crate::format::prepare_data_dir;
use crate::state_machine::ShardId;
use crate::status::ClusterId;
use crate::storage::durable_file::replace;
use crate::transport::tcp::TcpTransport;
use crate::transport::tls::{TlsError, TlsFiles};
use crate::transport::{Caller, Handler, NodeId, Purpose, Reply};
use crate::version::NON_VOTING_NODES;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    promised: Epoch,
    plan: Option<Plan>,
}

impl Record {
    fn apply(&mut self, request: &WitnessRequest) {
        if let Some(plan) = request.plan.as_ref().filter(|plan| plan.epoch >= self.promised) {
            (self.promised, self.plan) = (plan.epoch, Some(plan.clone()));
        }
        if let Some((epoch, site)) = &request.claim {
            let has_missed = |plan: &Plan| plan.epoch > request.epoch && plan.report.site != *site;
            if !self.plan.as_ref().is_some_and(has_missed) {
                self.promised = self.promised.max(*epoch);
            }
        }
    }
}

#[derive(Default)]
struct State {
    records: BTreeMap<ClusterId, Record>,
    /// The highest applied indexes, for the report of a promotion. They are not stored.
    applied: BTreeMap<(ClusterId, Epoch), BTreeMap<ShardId, u64>>,
}

/// The file of a witness. It has the name of a node's identity file, so that neither can use the other's directory.
struct RecordFile {
    folder: PathBuf,
}

impl IdentityFile for RecordFile {
    fn load(&self) -> io::Result<Option<Bytes>> {
        match std::fs::read(self.folder.join("identity")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => Ok(Some(read?.into())),
        }
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        replace(&self.folder, "identity", bytes)
    }
}

/// The request handler of a witness. [`WitnessServer`] runs it on a real disk and network.
pub struct Witness {
    file: Arc<dyn IdentityFile>,
    state: Mutex<State>,
}

impl Witness {
    /// Loads a witness from `file`, which may not exist yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or is damaged.
    pub fn open(file: Arc<dyn IdentityFile>) -> io::Result<Self> {
        let mut state = State::default();
        if let Some(bytes) = file.load()? {
            let records = match bytes.split_first_chunk() {
                Some((sum, content)) if u32::from_le_bytes(*sum) == crc32fast::hash(content) => decode(content),
                _ => None,
            };
            let damaged = "the witness's `identity` file is damaged, or belongs to a node";
            state.records = records.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, damaged))?;
        }
        let state = Mutex::new(state);
        Ok(Self { file, state })
    }

    fn respond(&self, request: WitnessRequest) -> io::Result<WitnessResponse> {
        let mut state = self.state.lock();
        let before = state.records.get(&request.cluster).cloned().unwrap_or_default();
        let mut record = before.clone();
        record.apply(&request);
        if record != before {
            let mut records = state.records.clone();
            records.insert(request.cluster, record.clone());
            let content = codec::encode(&records);
            let sum = crc32fast::hash(&content).to_le_bytes();
            self.file.save(&[&sum[..], &content[..]].concat())?;
            state.records = records;
            tracing::warn!(cluster = %request.cluster, epoch = record.promised.number, "refusing leases to older epochs");
        }
        let applied = state.applied.entry((request.cluster, request.epoch)).or_default();
        for (shard, index) in request.applied {
            let highest = applied.entry(shard).or_default();
            *highest = index.max(*highest);
        }
        Ok(WitnessResponse {
            promised: record.promised,
            plan: record.plan.filter(|plan| plan.epoch > request.epoch),
            applied: applied.clone(),
        })
    }
}

impl Handler for Witness {
    fn on_call(&self, _: Caller, _: Purpose, kind: u16, body: Bytes, reply: Reply) {
        if kind == WITNESS_VERSION {
            return reply.send(codec::encode(&NON_VOTING_NODES));
        }
        // Blocking on the disk is intended: no lease may be granted while a promise is being saved.
        if kind == WITNESS
            && let Some(request) = decode::<WitnessRequest>(&body)
        {
            let epoch = request.epoch;
            let outcome = match self.respond(request) {
                Ok(response) => {
                    reply.send(codec::encode(&response));
                    if response.promised <= epoch {
                        "granted"
                    } else {
                        "refused"
                    }
                }
                Err(error) => {
                    tracing::error!(%error, "cannot save the witness's state");
                    "failed"
                }
            };
            counter!("kaiwa_site_witness_requests_total", "outcome" => outcome).increment(1);
        }
    }

    fn on_send(&self, _: Caller, _: Purpose, _: u16, _: Bytes) {}
}

/// A running witness.
pub struct WitnessServer(Arc<TcpTransport>);

impl WitnessServer {
    /// Starts a witness that accepts nodes with the data format `format`. Must be called within a Tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the data directory or the certificates are unusable, or if `listen` cannot be bound.
    pub fn start(
        node: NodeId,
        format: u16,
        listen: SocketAddr,
        tls: Option<&TlsFiles>,
        data_dir: &Path,
    ) -> Result<Self, StartError> {
        prepare_data_dir(data_dir, format)?;
        let folder = data_dir.to_owned();
        let witness = Arc::new(Witness::open(Arc::new(RecordFile { folder }))?);
        let transport = TcpTransport::start(node, format, listen, tls, rand::rng().random(), witness);
        transport
            .map(Self)
            .map_err(|error| StartError::Links(error.to_string()))
    }

    /// Returns the address that the witness listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    /// Returns when the TLS certificate expires, in Unix seconds, or `None` without TLS.
    pub fn certificate_expiry_unix(&self) -> Option<i64> {
        self.0.not_after_unix()
    }

    /// Reloads the TLS certificates for new connections.
    ///
    /// # Errors
    ///
    /// Returns an error if the files are unreadable or invalid. The previous certificates then remain in use.
    pub fn renew_certificates(&self) -> Result<(), TlsError> {
        self.0.reload()
    }

    /// Closes all connections and releases the port.
    pub async fn stop(&self) {
        self.0.stop().await;
    }
}
