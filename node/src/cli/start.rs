//! `kaiwa start`: runs a single-node cluster with a generated configuration.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use reqwest::Method;
use runtime::config::NodeConfig;
use serde_json::json;

use super::admin::{Admin, AdminArgs, KeyArg};
use super::tenant::{create_empty, setup_link, tenants};
use super::{CliError, ServeArgs, print_line, serve};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const DEFAULT_API_PORT: u16 = 8000;

#[derive(Debug, Args)]
pub(super) struct StartArgs {
    /// Directory for the node's data and its generated configuration file, which contains the admin API key
    #[arg(long, value_name = "DIR", default_value = "kaiwa-data")]
    data: PathBuf,
}

pub(super) fn run(args: &StartArgs) -> Result<(), CliError> {
    let config = args.data.join("node.toml");
    if !config.exists() {
        let written = configure(&args.data, &config);
        written.map_err(|error| CliError::Usage(format!("cannot write {}: {error}", config.display())))?;
    }
    let greeting = greet(NodeConfig::load(&config)?, config.clone());
    let until_stdin_closes = false;
    serve(
        ServeArgs {
            config,
            until_stdin_closes,
        },
        greeting,
    )
}

fn configure(dir: &Path, file: &Path) -> std::io::Result<()> {
    ::cluster::private::create_directory(dir)?;
    let data_dir = json!(dir.canonicalize()?.join("node").to_string_lossy());
    let key = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
    let encryption_key = runtime::secrets::random_secret();
    let listen = std::env::var("KAIWA_NODE__API_LISTEN")
        .ok()
        .and_then(|address| address.parse::<SocketAddr>().ok());
    let port = listen.map_or(DEFAULT_API_PORT, |address| address.port());
    let text = format!(
        "# Written by `kaiwa start`. Run `kaiwa config reference` to see all settings.\n\n\
         [node]\nid = 1\ndata_dir = {data_dir}\n\n\
         # A single node has no peer traffic. Configure TLS certificates before adding nodes.\n\
         [tls]\ninsecure_plaintext = true\n\n\
         [auth]\nadmin_keys = [{{ name = \"owner\", key = \"{key}\" }}]\n\
         # Sign-in links use this URL. Passkeys need a host name, not an IP address.\n\
         public_url = \"http://localhost:{port}\"\n\n\
         # Tenants can use only public addresses. Uncomment this to reach services on this machine.\n\
         # [egress]\n# allow = [\"127.0.0.0/8\", \"::1\"]\n\n\
         # Keep a copy of this key. A backup cannot be used without it.\n\
         [encryption]\nkeys = [{{ name = \"first\", key = \"{encryption_key}\" }}]\n\n\
         [limits]\nconnections = 10000\n\n\
         [log]\nfilter = \"warn,openraft=error\"\n"
    );
    ::cluster::private::write_file(file, &text)
}

/// Waits for the node to start, initializes the cluster on the first run, and prints how to sign in.
async fn greet(config: NodeConfig, file: PathBuf) -> Result<(), CliError> {
    let url = super::admin::local_url(&config.node);
    let key = config.auth.admin_keys.first().map(|key| key.key.clone());
    let admin = Admin::new(&AdminArgs {
        admin: url.clone(),
        key: KeyArg { key },
    })?;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = match admin.call(Method::GET, "/v1/admin/cluster/status", None).await {
            Err(CliError::Unreachable { .. }) => continue,
            answer => answer?,
        };
        if status["cluster"].is_null() {
            let node = json!({"id": config.node.id.0, "address": config.node.cluster_listen.to_string()});
            admin
                .call(Method::POST, "/v1/admin/cluster/init", Some(&json!({"nodes": [node]})))
                .await?;
        } else if status["public_urls"].as_object().is_some_and(|nodes| !nodes.is_empty()) {
            break;
        }
    }
    let tenant = match tenants(&admin).await?.iter().map(|row| row.id).min() {
        Some(tenant) => tenant,
        None => create_empty(&admin, "My workspace").await?,
    };
    let link = match setup_link(&admin, tenant).await? {
        Some(link) => format!("Set up your workspace  {link}"),
        None => format!("Sign in  {}/sign-in", config.auth.public_url),
    };
    print_line(&format!(
        "kaiwa is running as a single node, configured by {}\n\n  {link}\n\n\
         For operators, {url}/system shows the node's status. It asks for the admin key in that file.\n\
         Press Ctrl-C to stop. Run the same command to restart with the same data.",
        file.display(),
    ));
    Ok(())
}
