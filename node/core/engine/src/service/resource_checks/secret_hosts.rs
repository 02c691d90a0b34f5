//! Checks that the secrets of webhook headers and OAuth clients are limited to the hosts that receive them.
//!
//! Changing a secret's `hosts` requires its value. A member who cannot read a secret therefore cannot obtain it by
//! pointing a URL at another server.

use policy::resources::{AiTool, Flow, Integration, McpServer, OAuthClient, Secret, Webhook};
use routing::ids::TenantId;
use routing::settings::resources::ResourceChange;
use runtime::problem::Problem;
use runtime::template_secrets::check_destination;

use super::{AppState, changed, fixed_url};

/// A setting that sends a secret, or a token obtained with it, to some URLs.
struct SecretUse {
    /// A JSON pointer to the setting within its resource.
    pointer: String,
    secret: String,
    urls: Vec<String>,
    is_header: bool,
}

impl SecretUse {
    /// `urls` may be expressions. Those whose host is not fixed are checked only when a request is sent.
    fn of_oauth(parent: &str, oauth: Option<OAuthClient>, urls: &[&String]) -> Option<Self> {
        let oauth = oauth?;
        let fixed = urls
            .iter()
            .filter_map(|url| fixed_url(url))
            .filter(|url| url.starts_with("http"));
        Some(Self {
            pointer: format!("{parent}/oauth/client_secret"),
            secret: oauth.client_secret,
            urls: fixed.map(str::to_owned).chain([oauth.token_url]).collect(),
            is_header: false,
        })
    }

    fn error(&self, secret: &Secret) -> Option<Problem> {
        let name = &self.secret;
        if self.is_header && secret.value.contains(char::is_control) {
            let detail =
                format!("the secret `{name}` cannot be a header value, because it contains a control character");
            return Some(Problem::unprocessable("invalid_value", detail));
        }
        let is_unlisted = |url: &&String| secret.hosts.is_empty() || check_destination(secret, url).is_err();
        let url = self.urls.iter().find(is_unlisted)?;
        let detail = format!(
            "the `hosts` of the secret `{name}` must list the host of {url}; save the secret again with that host"
        );
        Some(Problem::unprocessable("secret_host_mismatch", detail))
    }
}

fn uses_in(change: &ResourceChange) -> Vec<SecretUse> {
    let (one, mut uses) = (std::slice::from_ref(change), Vec::new());
    for webhook in changed::<Webhook>(one).into_values().flatten() {
        for (index, header) in webhook.headers.into_iter().enumerate() {
            uses.extend(header.secret.map(|secret| SecretUse {
                pointer: format!("/headers/{index}/secret"),
                secret,
                urls: vec![webhook.url.clone()],
                is_header: true,
            }));
        }
        uses.extend(SecretUse::of_oauth("", webhook.oauth, &[&webhook.url]));
    }
    for integration in changed::<Integration>(one).into_values().flatten() {
        let mut urls = vec![&integration.lookup.url];
        urls.extend(integration.notes.as_ref().map(|notes| &notes.url));
        uses.extend(SecretUse::of_oauth("", integration.oauth, &urls));
    }
    for server in changed::<McpServer>(one).into_values().flatten() {
        uses.extend(SecretUse::of_oauth("", server.oauth, &[&server.url]));
    }
    for http in changed::<AiTool>(one).into_values().filter_map(|tool| tool?.http) {
        uses.extend(SecretUse::of_oauth("/http", http.oauth, &[&http.url]));
    }
    let steps = changed::<Flow>(one).into_values().flatten().flat_map(|flow| flow.steps);
    for (index, step) in steps.enumerate() {
        if let Some(http) = step.http_request {
            let parent = format!("/steps/{index}/http_request");
            uses.extend(SecretUse::of_oauth(&parent, http.oauth, &[&http.url]));
        }
    }
    uses
}

/// Checks the resources that `changes` save. A secret that does not exist is left for the state machine to reject.
pub(super) async fn check(state: &AppState, tenant: TenantId, changes: &[ResourceChange]) -> Result<(), Problem> {
    let secrets = changed::<Secret>(changes);
    for (index, change) in changes.iter().enumerate() {
        for used in uses_in(change) {
            let secret = match secrets.get(&used.secret) {
                Some(secret) => secret.clone(),
                None => state.resource(tenant, &used.secret).await?,
            };
            if let Some(problem) = secret.and_then(|secret| used.error(&secret)) {
                return Err(problem.at(format!("/changes/{index}/resource{}", used.pointer)));
            }
        }
    }
    Ok(())
}
