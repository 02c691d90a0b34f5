//! OAuth 2.0 for mailboxes: the authorization code flow (RFC 6749) with PKCE (RFC 7636), and token refresh.

use std::time::Duration;

use futures::future::BoxFuture;
use oauth2::basic::{BasicClient, BasicErrorResponseType, BasicRequestTokenError, BasicTokenResponse};
use oauth2::{
    AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet,
    EndpointSet, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken,
    RequestTokenError, Scope, TokenResponse, TokenUrl,
};
use policy::resources::{EmailService, MailboxOAuth, OAuthProvider};
use protocol::mailbox::{MailboxError, MailboxErrorCode as Code};
use runtime::clock::now_ms;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use runtime::metrics;
use runtime::secrets::hash_token;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::connection::secret_for;
use super::state::{MailboxState, MailboxStore, OAuthGrant, PendingSignIn, unavailable};
use crate::Account;

/// How long one node may take to refresh the tokens and store them.
const LEASE_MS: u64 = 60_000;
/// How long to wait for another task's refresh.
const LEASE_WAIT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The longest time for which an access token is used.
const ACCESS_TOKEN_LIFETIME: Duration = Duration::from_secs(3_600);
/// The maximum size of a token response. The sealed tokens must fit in a checkpoint.
const RESPONSE_MAX_BYTES: usize = 24 << 10;

/// Returns a hash of every setting that determines where a mailbox's tokens are sent.
fn binding(settings: &EmailService) -> String {
    hash_token(&json!([settings.oauth, settings.imap, settings.smtp]).to_string())
}

/// Returns whether the mailbox uses OAuth and has no grant for its current settings.
pub(super) fn needs_sign_in(settings: &EmailService, state: &MailboxState) -> bool {
    settings.oauth.is_some()
        && state
            .grant
            .as_ref()
            .is_none_or(|grant| grant.binding != binding(settings))
}

fn sign_in_required() -> MailboxError {
    Code::SignInRequired.because("access to the mailbox was not granted, has expired or was revoked; sign in again")
}

fn invalid_url(error: oauth2::url::ParseError) -> MailboxError {
    Code::InvalidSettings.because(format!("an OAuth URL is invalid: {error}"))
}

/// The OAuth client of one mailbox.
#[derive(Clone)]
pub(super) struct OAuthClient {
    client: BasicClient<EndpointSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointSet>,
    application: MailboxOAuth,
    http: HttpClient,
    store: MailboxStore,
    pub binding: String,
}

impl OAuthClient {
    pub(super) fn new(settings: &EmailService, account: &Account) -> Result<Self, MailboxError> {
        let application = settings.oauth.clone();
        let application = application.ok_or_else(|| Code::InvalidSettings.because("the mailbox does not use OAuth"))?;
        let token_url = application.token_endpoint();
        let mut client = BasicClient::new(ClientId::new(application.client_id.clone()))
            .set_auth_uri(AuthUrl::new(application.authorization_endpoint()).map_err(invalid_url)?)
            .set_token_uri(TokenUrl::new(token_url.clone()).map_err(invalid_url)?)
            .set_auth_type(match application.provider {
                OAuthProvider::Google | OAuthProvider::Microsoft => AuthType::RequestBody,
                OAuthProvider::Custom => AuthType::BasicAuth,
            });
        if let Some(name) = &application.client_secret {
            client = client.set_client_secret(ClientSecret::new(secret_for(account, name, &token_url)?));
        }
        Ok(Self {
            client,
            application,
            http: HttpClient(account.egress.clone()),
            store: account.store.clone().ok_or_else(sign_in_required)?,
            binding: binding(settings),
        })
    }

    /// Returns the URL of the provider's sign-in page, and the PKCE verifier that belongs to it.
    pub(super) fn authorization_url(
        &self,
        state: &str,
        redirect_uri: &str,
        user: &str,
    ) -> Result<(String, String), MailboxError> {
        let redirect_uri = RedirectUrl::new(redirect_uri.to_owned()).map_err(invalid_url)?;
        let client = self.client.clone().set_redirect_uri(redirect_uri);
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let scopes = self.application.requested_scopes().into_iter();
        let request = client
            .authorize_url(|| CsrfToken::new(state.to_owned()))
            .set_pkce_challenge(challenge)
            .add_scopes(scopes.map(|scope| Scope::new(scope.to_owned())))
            .add_extra_param("login_hint", user);
        // Google and OpenID Connect providers issue a refresh token only after a consent screen. Microsoft does not
        // need one, and forcing it locks out users whose directory requires an administrator's consent.
        let request = match self.application.provider {
            OAuthProvider::Google => request
                .add_extra_param("access_type", "offline")
                .add_extra_param("prompt", "consent"),
            OAuthProvider::Microsoft => request,
            OAuthProvider::Custom => request.add_extra_param("prompt", "consent"),
        };
        Ok((request.url().0.into(), verifier.into_secret()))
    }

    /// Exchanges an authorization code for tokens, and stores them.
    pub(super) async fn finish_sign_in(&self, pending: &PendingSignIn, code: String) -> Result<(), MailboxError> {
        if pending.binding != self.binding {
            return Err(Code::SignInRequired.because("the mailbox's servers changed during the sign-in; sign in again"));
        }
        let verifier = self.store.unseal(&pending.sealed_verifier).await.map_err(unavailable)?;
        let redirect_uri = RedirectUrl::new(pending.redirect_uri.clone()).map_err(invalid_url)?;
        let client = self.client.clone().set_redirect_uri(redirect_uri);
        let request = client
            .exchange_code(AuthorizationCode::new(code))
            .set_pkce_verifier(PkceCodeVerifier::new(verifier));
        let response = request.request_async(&self.http).await.map_err(describe)?;
        let grant = self.seal_grant(&response, None).await?;
        let stored = self.store.update(|state| {
            state.grant = Some(grant.clone());
            (state.health.receiving, state.health.sending) = (None, None);
            true
        });
        stored.await.map(drop).map_err(unavailable)
    }

    /// Returns an access token, and refreshes it first if it is about to expire or equals `rejected`.
    ///
    /// One task in the cluster refreshes at a time, because a provider may revoke the grant if a rotated refresh token
    /// is used twice (RFC 9700, section 4.14.2).
    pub(super) async fn access_token(&self, rejected: Option<&str>) -> Result<String, MailboxError> {
        let deadline = Instant::now() + LEASE_WAIT;
        while Instant::now() < deadline {
            let grant = self.store.read().await.map_err(unavailable)?.grant;
            let grant = grant
                .filter(|grant| grant.binding == self.binding)
                .ok_or_else(sign_in_required)?;
            let token = self
                .store
                .unseal(&grant.sealed_access_token)
                .await
                .map_err(unavailable)?;
            if now_ms() < grant.refresh_at_ms && rejected != Some(token.as_str()) {
                return Ok(token);
            }
            if grant.leased_until_ms <= now_ms() {
                // A separate task, because canceling the caller must not lose a rotated refresh token.
                let refreshed = runtime::task::spawn(self.clone().refresh(grant)).await;
                if let Some(token) =
                    refreshed.map_err(|_| Code::Unavailable.because("the token refresh was interrupted"))??
                {
                    return Ok(token);
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err(Code::Unavailable.because("another node is still refreshing the access token"))
    }

    /// Refreshes `grant` and returns the new access token, or `None` if another task got the lease.
    async fn refresh(self, grant: OAuthGrant) -> Result<Option<String>, MailboxError> {
        let token = RefreshToken::new(
            self.store
                .unseal(&grant.sealed_refresh_token)
                .await
                .map_err(unavailable)?,
        );
        let leased = OAuthGrant {
            leased_until_ms: now_ms() + LEASE_MS,
            ..grant.clone()
        };
        if !self.replace_grant(&grant, Some(&leased)).await? {
            return Ok(None);
        }
        let request = self.client.exchange_refresh_token(&token);
        let response = request.request_async(&self.http).await.map_err(describe);
        let (outcome, next) = match &response {
            Ok(response) => ("refreshed", Some(self.seal_grant(response, Some(&token)).await?)),
            Err(error) if error.code == Code::SignInRequired => ("revoked", None),
            Err(_) => ("failed", Some(grant)),
        };
        metrics::mailbox_token_refresh(outcome);
        // This may be the only copy of the new refresh token, so the write has to outlast an election.
        while let Err(error) = self.replace_grant(&leased, next.as_ref()).await {
            if now_ms() >= leased.leased_until_ms {
                return Err(error);
            }
            sleep(RETRY_INTERVAL).await;
        }
        response.map(|response| Some(response.access_token().secret().clone()))
    }

    /// Replaces the stored grant if it equals `expected`, and returns whether it did.
    async fn replace_grant(&self, expected: &OAuthGrant, next: Option<&OAuthGrant>) -> Result<bool, MailboxError> {
        let replaced = self
            .store
            .update(|state| std::mem::replace(&mut state.grant, next.cloned()).as_ref() == Some(expected));
        replaced.await.map_err(unavailable)
    }

    /// Builds a grant from a token response. `previous` stays in use unless the provider rotates it.
    async fn seal_grant(
        &self,
        response: &BasicTokenResponse,
        previous: Option<&RefreshToken>,
    ) -> Result<OAuthGrant, MailboxError> {
        let Some(refresh_token) = response.refresh_token().or(previous) else {
            return Err(Code::OauthFailed
                .because("the OAuth provider issued no refresh token; request the `offline_access` scope"));
        };
        let lifetime = response
            .expires_in()
            .unwrap_or(Duration::MAX)
            .min(ACCESS_TOKEN_LIFETIME);
        Ok(OAuthGrant {
            binding: self.binding.clone(),
            sealed_refresh_token: self.store.seal(refresh_token.secret()).await.map_err(unavailable)?,
            sealed_access_token: self
                .store
                .seal(response.access_token().secret())
                .await
                .map_err(unavailable)?,
            // After 90% of the lifetime.
            refresh_at_ms: now_ms() + lifetime.as_secs() * 900,
            leased_until_ms: 0,
        })
    }
}

/// Describes a failed token request without the provider's own text, which can repeat a token.
fn describe(error: BasicRequestTokenError<EgressError>) -> MailboxError {
    let reason = match error {
        RequestTokenError::ServerResponse(response) => match response.error() {
            BasicErrorResponseType::InvalidGrant => return sign_in_required(),
            // Microsoft reports this when a policy demands a new second factor.
            BasicErrorResponseType::Extension(code) if code == "interaction_required" => return sign_in_required(),
            BasicErrorResponseType::Extension(_) => "refused the request".to_owned(),
            BasicErrorResponseType::InvalidClient => {
                "refused the client ID or secret, which may have expired".to_owned()
            }
            standard => format!("refused the request ({standard})"),
        },
        RequestTokenError::Request(error) => format!("cannot be reached: {error}"),
        RequestTokenError::Parse(..) | RequestTokenError::Other(_) => "sent an invalid response".to_owned(),
    };
    Code::OauthFailed.because(format!("the OAuth provider {reason}"))
}

/// Sends the library's requests through the egress client, which follows no redirects.
#[derive(Clone)]
struct HttpClient(Egress);

impl<'c> AsyncHttpClient<'c> for HttpClient {
    type Error = EgressError;
    type Future = BoxFuture<'c, Result<HttpResponse, EgressError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let request = self.0.request(parts.method, &parts.uri.to_string())?;
            let received = request.headers(parts.headers).body(body).send().await?;
            let (status, headers) = (received.status(), received.headers().clone());
            let body = read_limited(received, RESPONSE_MAX_BYTES).await;
            let mut response = HttpResponse::new(body.map_err(EgressError::NoResponse)?);
            *response.status_mut() = status;
            *response.headers_mut() = headers;
            Ok(response)
        })
    }
}
