//! `kaiwa cluster …`.

use std::path::{Path, PathBuf};

use ::cluster::recovery::{RecoveryError, SurvivingLog, force_new_cluster, inspect};
use ::cluster::transport::certificates::{CertificateError, issue_node, make_authority};
use ::cluster::transport::{NoAddress, NodeId, PeerAddress};
use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;

use super::admin::{Admin, AdminArgs};
use super::{CliError, block_on, print_line, status};
use runtime::config::NodeConfig;

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Makes a cluster of nodes that run with empty disks; once
    Init(InitArgs),
    /// Shows nodes, shards, leaders, terms, indexes, lag and digests
    Status(status::StatusArgs),
    /// Says how many nodes hold each shard; replicas then move by themselves
    Replicas {
        /// Three or more, or `all`
        #[arg(value_name = "N|all", value_parser = replicas)]
        replicas: Replicas,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Makes a node, which runs with an empty disk, a voter of every shard, or of those that are to be placed there
    AddNode {
        /// Its number
        id: u64,
        /// Where the other nodes reach it: host:port
        address: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Takes a node out of every shard
    RemoveNode {
        /// Its number
        id: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Hands a shard's leadership to another node
    TransferLeader {
        /// The shard; 0 is the directory
        shard: u32,
        /// A voter of it
        node: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Switches on what came with newer builds, once every node runs one; after that no node can go back to an older build
    Upgrade {
        /// The version; the newest that the node which is asked reads if not given
        #[arg(long, value_name = "VERSION")]
        to: Option<u16>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Drains the node that is asked: no leaderships, no clients
    Drain {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// A majority is lost for good: a stopped node that is left goes on alone, as a new cluster to which others are added
    Recover {
        /// Its configuration
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Does it; without this it is only said what the node has
        #[arg(long)]
        accept_data_loss: bool,
    },
    /// Makes an authority (if there is none) and certificates for nodes
    Certs(CertsArgs),
}

/// `None`: all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Replicas(Option<u16>);

fn replicas(text: &str) -> Result<Replicas, String> {
    match text {
        "all" => Ok(Replicas(None)),
        _ => match text.parse() {
            Ok(count @ 3..) => Ok(Replicas(Some(count))),
            _ => Err("a number from 3, or `all`".to_owned()),
        },
    }
}

#[derive(Debug, Args)]
pub(super) struct InitArgs {
    /// A node and where the others reach it, `1=10.0.0.1:7000` or `1=kaiwa-1.example:7000`; once for each
    #[arg(long = "node", value_name = "ID=HOST:PORT", required = true)]
    nodes: Vec<String>,
    /// Shards beside the directory, which cannot be changed later; `cluster.shard_count` of the node that is asked if not given
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1024))]
    shards: Option<u32>,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Debug, Args)]
pub(super) struct CertsArgs {
    /// Folder for the files; made if missing
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// A node, with names and addresses for its certificate if wanted: `1` or `1=10.0.0.1,chat-1.example`; once for each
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

async fn change(command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Init(args) => init(&args).await,
        ClusterCommand::AddNode { id, address, admin } => {
            let body = json!({ "id": id, "address": reached_at(&address)?.to_string() });
            Admin::new(&admin)?
                .call(Method::POST, "/v1/admin/cluster/nodes", Some(&body))
                .await?;
            print_line(&format!("node {id} is a member"));
            Ok(())
        }
        ClusterCommand::RemoveNode { id, admin } => {
            let path = format!("/v1/admin/cluster/nodes/{id}");
            Admin::new(&admin)?.call(Method::DELETE, &path, None).await?;
            print_line(&format!(
                "node {id} is in no shard any more; stop it, and never use its number again"
            ));
            Ok(())
        }
        ClusterCommand::Replicas { replicas, admin } => {
            let body = json!({ "replicas": replicas.0 });
            Admin::new(&admin)?
                .call(Method::PUT, "/v1/admin/cluster/replicas", Some(&body))
                .await?;
            let held = replicas
                .0
                .map_or_else(|| "every node".to_owned(), |count| format!("{count} nodes"));
            print_line(&format!(
                "each shard is to be held by {held}: `kaiwa cluster status` shows where they are"
            ));
            Ok(())
        }
        ClusterCommand::TransferLeader { shard, node, admin } => {
            let path = format!("/v1/admin/cluster/shards/{shard}/leader");
            Admin::new(&admin)?
                .call(Method::POST, &path, Some(&json!({ "node": node })))
                .await?;
            print_line(&format!("node {node} leads shard {shard}"));
            Ok(())
        }
        ClusterCommand::Upgrade { to, admin } => {
            let switched = Admin::new(&admin)?
                .call(Method::POST, "/v1/admin/cluster/version", Some(&json!({ "to": to })))
                .await?;
            print_line(&format!("version {} is on", switched["version"]));
            Ok(())
        }
        ClusterCommand::Drain { admin } => {
            let admin = Admin::new(&admin)?;
            admin
                .call(Method::POST, "/v1/admin/node/drain", Some(&json!({})))
                .await?;
            print_line(&format!("the node at {} drains", admin.url()));
            Ok(())
        }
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
        "cluster {cluster}: {} nodes, {} shards and the directory",
        nodes.len(),
        made["shards"]
    ));
    if nodes.len() < 3 {
        print_line("note: fewer than three nodes survive the loss of none; good for development");
    }
    Ok(())
}

/// A node and where the others reach it, `1=10.0.0.1:7000`; a host name is kept as it is.
pub(super) fn node_at(text: &str) -> Result<(NodeId, PeerAddress), CliError> {
    let pair = text
        .split_once('=')
        .and_then(|(id, address)| Some((NodeId(id.parse().ok()?), address)));
    let (id, address) =
        pair.ok_or_else(|| CliError::Usage(format!("`{text}` is not a node: write 1=10.0.0.1:7000")))?;
    Ok((id, reached_at(address)?))
}

fn reached_at(address: &str) -> Result<PeerAddress, CliError> {
    address
        .parse()
        .map_err(|error: NoAddress| CliError::Usage(error.to_string()))
}

fn recover(file: &Path, accept_data_loss: bool) -> Result<(), CliError> {
    let failed = |error: RecoveryError| CliError::Failed(error.into());
    let config = NodeConfig::load(file)?;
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
            "shard {shard}: entries up to {last_index}, of which {committed_index} are known to be at a majority"
        ));
    }
    if !accept_data_loss {
        print_line(
            "\nNothing was changed. Of the servers that are left, take the one with the highest numbers; what only the lost ones had will be gone.",
        );
        print_line(&format!(
            "With --accept-data-loss node {node} goes on alone, as a new cluster."
        ));
        return Ok(());
    }
    let cluster = force_new_cluster(&config).map_err(failed)?;
    print_line(&format!(
        "\nnode {node} is cluster {cluster}, alone: start it, and add others with empty disks and new numbers"
    ));
    print_line("(`kaiwa cluster add-node`). Never start the others of before again.");
    Ok(())
}

fn certs(args: &CertsArgs) -> Result<(), CliError> {
    let failed = |error: CertificateError| CliError::Failed(error.into());
    if args.dir.join("ca.pem").exists() {
        print_line(&format!(
            "{}: the authority that is there",
            args.dir.join("ca.pem").display()
        ));
    } else {
        make_authority(&args.dir).map_err(failed)?;
        print_line(&format!(
            "{}: a new authority; keep ca.key away from the nodes",
            args.dir.join("ca.pem").display()
        ));
    }
    for node in &args.nodes {
        let (id, names) = node.split_once('=').unwrap_or((node, ""));
        let id = id.parse().ok().filter(|id| *id > 0);
        let id = id.ok_or_else(|| CliError::Usage(format!("`{node}` is not a node: write 1, or 1=name,name")))?;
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
