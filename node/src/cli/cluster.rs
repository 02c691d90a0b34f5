//! `kaiwa cluster`: initialization, membership, upgrades, disaster recovery and certificates.

use std::path::{Path, PathBuf};

use ::cluster::recovery::{RecoveryError, SurvivingLog, force_new_cluster_with, inspect};
use ::cluster::transport::certificates::{CertificateError, issue_node, make_authority};
use ::cluster::transport::{NoAddress, NodeId, PeerAddress};
use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;

use super::admin::{Admin, AdminArgs, read};
use super::catch_up::call_with_progress;
use super::{CliError, balance, block_on, drain, print_line, sharding, status};
use runtime::config::NodeConfig;

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Form a new cluster from running nodes that have empty data directories. Run this only once per cluster
    Init(InitArgs),
    /// Show the nodes and each replica's role, leader, term, log indexes, replication lag and state digest
    Status(status::StatusArgs),
    /// Succeed if the node at `--admin` is ready for traffic, or print why it is not. Intended for container health checks
    Ready(AdminArgs),
    /// Show the load of nodes, shards and tenants, and explain the balancer's plan.
    ///
    /// Without options, this is a dry run that changes nothing.
    Balance(balance::BalanceArgs),
    /// Show the number of tenant shards, or add shards and wait until they accept tenants
    Shards {
        /// New total number of tenant shards. Shards cannot be removed
        #[arg(value_name = "N")]
        count: Option<u32>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List each tenant's running or latest move between shards
    Moves {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Set the number of replicas per shard. The cluster then rebalances automatically
    Replicas {
        /// Number of replicas (at least 3), or `all` for a replica on every node
        #[arg(value_name = "N|all", value_parser = replicas)]
        replicas: Replicas,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Add a running node with an empty data directory to the cluster.
    ///
    /// The node becomes a voting replica of every shard. If the number of replicas per shard is limited, it joins only
    /// the shards that the cluster assigns to it. The command shows the progress, and fails if there is none for two
    /// minutes.
    AddNode {
        /// ID of the new node, as set in its `node.id`
        id: u64,
        /// Address that the other nodes use to connect to the new node, as `host:port`
        address: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Remove a node from the cluster. Its ID must never be reused
    RemoveNode {
        /// ID of the node to remove
        id: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Transfer the leadership of a shard to another node
    TransferLeader {
        /// Shard number. Shard 0 holds the cluster metadata
        shard: u32,
        /// ID of the node to make leader. It must be a voting replica of the shard
        node: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Finalize a rolling upgrade by enabling a new version of the replicated log's format.
    ///
    /// Every node must support the version. Afterward, nodes cannot be rolled back to a build that does not support it.
    Upgrade {
        /// Log format version to enable. Defaults to the newest version supported by the node that receives the request
        #[arg(long, value_name = "VERSION")]
        to: Option<u16>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Encrypt all tenants' data keys with the first key in `encryption.keys`, and list the keys that are still in use.
    ///
    /// Every node must have that key beforehand.
    RotateKey {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Gradually move leadership and clients off the node at `--admin`, and wait until it is safe to stop.
    ///
    /// The command fails if stopping the node would leave a shard without a quorum. Interrupting it does not cancel the
    /// drain.
    Drain(drain::DrainArgs),
    /// Recover from a permanent loss of quorum by turning a surviving node into a new single-node cluster.
    ///
    /// Stop the node first. Any writes that were not replicated to this node are lost. Afterward, add new nodes with
    /// `kaiwa cluster add-node`.
    Recover {
        /// Configuration file of the surviving node
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Perform the recovery even though recent writes may be lost. Without this flag, the command only reports the
        /// node's log indexes
        #[arg(long)]
        accept_data_loss: bool,
    },
    /// Issue TLS certificates for nodes, and create a certificate authority (CA) if the directory has none
    Certs(CertsArgs),
}

/// The number of replicas per shard, or `None` for a replica on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Replicas(Option<u16>);

fn replicas(text: &str) -> Result<Replicas, String> {
    match text {
        "all" => Ok(Replicas(None)),
        _ => match text.parse() {
            Ok(count @ 3..) => Ok(Replicas(Some(count))),
            _ => Err("expected a replica count of at least 3, or `all`".to_owned()),
        },
    }
}

#[derive(Debug, Args)]
pub(super) struct InitArgs {
    /// ID and cluster address of a node, such as `1=10.0.0.1:7000` or `1=kaiwa-1.example:7000`. Repeat for each node
    #[arg(long = "node", value_name = "ID=HOST:PORT", required = true)]
    nodes: Vec<String>,
    /// Number of shards for tenant data. More can be added later. Defaults to the `cluster.shard_count` setting
    /// of the node that receives the request
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1024))]
    shards: Option<u32>,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(super) struct CertsArgs {
    /// Directory for the certificates and keys. It is created if missing
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// Node ID, optionally with host names and IP addresses for its certificate, such as `1` or
    /// `1=10.0.0.1,chat-1.example`. Repeat for each node
    #[arg(long = "node", value_name = "ID[=NAME,…]", required = true)]
    nodes: Vec<String>,
}

pub(super) fn run(command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Certs(args) => certs(&args),
        ClusterCommand::Recover {
            config,
            accept_data_loss,
        } => recover(&config, accept_data_loss),
        ClusterCommand::Status(args) => block_on(status::run(&args))?,
        other => block_on(change(other))?,
    }
}

async fn rotate_key(admin: &AdminArgs) -> Result<(), CliError> {
    let result = Admin::new(admin)?
        .call(Method::POST, "/v1/admin/cluster/rotate-key", None)
        .await?;
    print_line(&format!(
        "data keys encrypted with {}: {}",
        result["primary"], result["rewrapped"]
    ));
    for (name, tenants) in result["keys_in_use"].as_object().into_iter().flatten() {
        print_line(&format!("tenants that need the key {name:?}: {tenants}"));
    }
    match result["unavailable"].as_array().filter(|tenants| !tenants.is_empty()) {
        Some(_) => Err(CliError::Failed(anyhow::anyhow!(
            "this node lacks the key of these tenants: {}; add it to `encryption.keys` and run the command again",
            result["unavailable"]
        ))),
        None => Ok(()),
    }
}

async fn change(command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Init(args) => init(&args).await,
        ClusterCommand::Ready(admin) => Admin::new(&admin)?.call(Method::GET, "/readyz", None).await.map(drop),
        ClusterCommand::Balance(args) => balance::run(&args).await,
        ClusterCommand::Shards { count, admin } => sharding::shards(&admin, count).await,
        ClusterCommand::Moves { admin } => sharding::list_moves(&admin).await,
        ClusterCommand::RotateKey { admin } => rotate_key(&admin).await,
        ClusterCommand::AddNode { id, address, admin } => {
            let body = json!({ "id": id, "address": reached_at(&address)?.to_string() });
            call_with_progress(&admin, Method::POST, "/v1/admin/cluster/nodes", Some(&body)).await?;
            print_line(&format!("node {id} was added to the cluster"));
            Ok(())
        }
        ClusterCommand::RemoveNode { id, admin } => {
            let path = format!("/v1/admin/cluster/nodes/{id}");
            call_with_progress(&admin, Method::DELETE, &path, None).await?;
            print_line(&format!(
                "node {id} was removed from the cluster; stop it, and never reuse its ID"
            ));
            Ok(())
        }
        ClusterCommand::Replicas { replicas, admin } => {
            let (admin, body) = (Admin::new(&admin)?, json!({ "replicas": replicas.0 }));
            let answer = admin.call(Method::GET, "/v1/admin/cluster/status", None).await?;
            let held = status::placement(&read(answer)?, replicas.0);
            admin
                .call(Method::PUT, "/v1/admin/cluster/replicas", Some(&body))
                .await?;
            print_line(&format!(
                "each shard will be replicated on {held}; run `kaiwa cluster status` to see the placement"
            ));
            Ok(())
        }
        ClusterCommand::TransferLeader { shard, node, admin } => {
            let path = format!("/v1/admin/cluster/shards/{shard}/leader");
            Admin::new(&admin)?
                .call(Method::POST, &path, Some(&json!({ "node": node })))
                .await?;
            print_line(&format!("node {node} is now the leader of shard {shard}"));
            Ok(())
        }
        ClusterCommand::Upgrade { to, admin } => {
            let switched = Admin::new(&admin)?
                .call(Method::POST, "/v1/admin/cluster/version", Some(&json!({ "to": to })))
                .await?;
            print_line(&format!("version {} is enabled", switched["version"]));
            Ok(())
        }
        ClusterCommand::Drain(args) => drain::run(&args).await,
        ClusterCommand::Status(args) => status::run(&args).await,
        ClusterCommand::Certs(args) => certs(&args),
        ClusterCommand::Recover {
            config,
            accept_data_loss,
        } => recover(&config, accept_data_loss),
    }
}

async fn init(args: &InitArgs) -> Result<(), CliError> {
    let mut nodes = Vec::new();
    for node in &args.nodes {
        let (id, address) = node_at(node)?;
        nodes.push(json!({ "id": id.0, "address": address.to_string() }));
    }
    let mut body = json!({ "nodes": nodes });
    if let Some(shards) = args.shards {
        body["shards"] = json!(shards);
    }
    let admin = Admin::new(&args.admin)?;
    let made = admin.call(Method::POST, "/v1/admin/cluster/init", Some(&body)).await?;
    let cluster = made["cluster"].as_str().unwrap_or("?");
    print_line(&format!(
        "cluster {cluster}: {} nodes, {} tenant shards and the metadata shard",
        nodes.len(),
        made["shards"]
    ));
    if nodes.len() < 3 {
        print_line(
            "note: a cluster with fewer than three nodes cannot tolerate a node failure; use it only for development",
        );
    }
    Ok(())
}

/// Parses a node ID and cluster address, such as `1=10.0.0.1:7000`. Host names are not resolved.
pub(super) fn node_at(text: &str) -> Result<(NodeId, PeerAddress), CliError> {
    let pair = text
        .split_once('=')
        .and_then(|(id, address)| Some((NodeId(id.parse().ok()?), address)));
    let (id, address) = pair.ok_or_else(|| {
        CliError::Usage(format!(
            "invalid node `{text}`: expected ID=HOST:PORT, such as 1=10.0.0.1:7000"
        ))
    })?;
    Ok((id, reached_at(address)?))
}

fn reached_at(address: &str) -> Result<PeerAddress, CliError> {
    address
        .parse()
        .map_err(|error: NoAddress| CliError::Usage(error.to_string()))
}

fn recover(file: &Path, accept_data_loss: bool) -> Result<(), CliError> {
    let failed = |error: RecoveryError| CliError::Failed(error.into());
    let mut config = NodeConfig::load(file)?;
    config.unlock()?;
    let node = config.node.id;
    let config = config.to_cluster_config();
    for (
        shard,
        SurvivingLog {
            last_index,
            committed_index,
        },
    ) in inspect(&config).map_err(failed)?
    {
        print_line(&format!(
            "shard {shard}: last log index {last_index}, last known committed index {committed_index}"
        ));
    }
    if !accept_data_loss {
        print_line(
            "\nNothing was changed. Recover from the surviving node with the highest indexes. Writes that only the other nodes had will be lost.",
        );
        print_line(&format!(
            "Pass --accept-data-loss to turn node {node} into a new single-node cluster."
        ));
        return Ok(());
    }
    let now_ms = runtime::clock::now_ms();
    let cluster = force_new_cluster_with(&config, |ended, version| {
        engine::metadata::recovery_command(ended, version, now_ms).map(|command| (now_ms, command))
    })
    .map_err(failed)?;
    print_line(&format!(
        "\nNode {node} is now the only member of the new cluster {cluster}. Start it, then add nodes with empty data directories and new IDs"
    ));
    print_line("(`kaiwa cluster add-node`). Never start the other nodes of the old cluster again.");
    Ok(())
}

fn certs(args: &CertsArgs) -> Result<(), CliError> {
    let failed = |error: CertificateError| CliError::Failed(error.into());
    if args.dir.join("ca.pem").exists() {
        print_line(&format!(
            "{}: using the existing certificate authority",
            args.dir.join("ca.pem").display()
        ));
    } else {
        make_authority(&args.dir).map_err(failed)?;
        print_line(&format!(
            "{}: created a certificate authority; do not copy ca.key to the nodes",
            args.dir.join("ca.pem").display()
        ));
    }
    for node in &args.nodes {
        let (id, names) = node.split_once('=').unwrap_or((node, ""));
        let id = id.parse().ok().filter(|id| *id > 0);
        let id = id.ok_or_else(|| CliError::Usage(format!("invalid node `{node}`: expected a positive ID and optional names, such as 1 or 1=10.0.0.1,chat-1.example")))?;
        let names: Vec<String> = names
            .split(',')
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
            .collect();
        let files = issue_node(&args.dir, NodeId(id), &names).map_err(failed)?;
        print_line(&format!("{}, {}", files.certificate.display(), files.key.display()));
    }
    Ok(())
}
