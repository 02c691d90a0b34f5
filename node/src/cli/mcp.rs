//! `kaiwa mcp`: serves the tools of the `mcp` crate on standard input and output, through a cluster's public API.

use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use futures::future::BoxFuture;
use mcp::{Api, ApiRequest, Server};
use reqwest::{Client, StatusCode};

use super::{CliError, block_on};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub(super) struct McpArgs {
    /// URL of a node's public API. Several comma-separated URLs are tried in order until one is reachable
    #[arg(long, value_name = "URL", env = "KAIWA_URL", value_delimiter = ',', required = true)]
    url: Vec<String>,
    /// Name of the environment variable that contains an API key or a staff token
    #[arg(long, value_name = "NAME", default_value = "KAIWA_TOKEN")]
    token_env: String,
    /// Allow the AI assistant to send messages to customers. By default, it can only save drafts
    #[arg(long)]
    allow_send: bool,
}

struct RemoteApi {
    nodes: Vec<String>,
    token: String,
    http: Client,
}

pub(super) fn run(args: McpArgs) -> Result<(), CliError> {
    let missing = |_| {
        CliError::Usage(format!(
            "the environment variable {} is not set: set it to an API key or to a token from `kaiwa token issue`",
            args.token_env
        ))
    };
    let token = std::env::var(&args.token_env).map_err(missing)?;
    Ok(block_on(async {
        let http = Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .connect_timeout(CONNECT_TIMEOUT)
            .build()?;
        let api = RemoteApi {
            nodes: args.url,
            token,
            http,
        };
        Server::new(api, args.allow_send).serve_stdio().await
    })??)
}

impl Api for RemoteApi {
    fn send(&self, call: ApiRequest) -> BoxFuture<'_, anyhow::Result<(StatusCode, String)>> {
        Box::pin(async move {
            // A node may execute the request and then fail. The idempotency key makes it safe to retry on the next node.
            let key = format!("{}-1", rand::random::<u64>() >> 1);
            let mut failed = anyhow!("no node URL was given: pass --url");
            for node in &self.nodes {
                let url = format!("{}{}", node.trim_end_matches('/'), call.path);
                let mut request = self.http.request(call.method.clone(), url).bearer_auth(&self.token);
                if let Some(body) = &call.body {
                    request = request.header("idempotency-key", &key).json(body);
                }
                match request.send().await {
                    Ok(response) => return Ok((response.status(), response.text().await?)),
                    Err(error) => failed = error.into(),
                }
            }
            Err(failed)
        })
    }
}
