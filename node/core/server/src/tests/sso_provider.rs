//! A stub OpenID Connect provider on loopback. `node/web/e2e/sso.spec.ts` tests with a real one.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::extract::{Form, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use protocol::token::unix_now_s;
use ring::digest::{SHA256, digest};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use routing::ids::TenantId;
use serde_json::{Value, json};
use testing::{PUBLIC_URL, TestNode, TestResponse};

/// The authorization code for which the token endpoint never responds.
pub(super) const STALLING_CODE: &str = "stall";

#[derive(Default)]
pub(super) struct Provider {
    pub(super) issuer: String,
    /// The ID of the published key, from which the key itself is derived.
    pub(super) key: Mutex<u8>,
    pub(super) key_fetches: AtomicUsize,
    pub(super) stalled: AtomicUsize,
    user_info: Mutex<Value>,
    /// The PKCE challenge and ID token of the latest authorization.
    grant: Mutex<(String, String)>,
}

/// A browser that has been sent to the provider.
pub(super) struct Visit {
    pub(super) cookie: String,
    pub(super) query: HashMap<String, String>,
}

impl Visit {
    pub(super) fn new(url: &str, response: &TestResponse) -> Self {
        let url = reqwest::Url::parse(url).unwrap();
        Self {
            cookie: cookie(response, "kaiwa_login").unwrap(),
            query: url.query_pairs().into_owned().collect(),
        }
    }

    pub(super) async fn begin(rig: &TestNode, query: &str) -> Self {
        let response = browse(rig, "GET", &format!("/v1/login?{query}"), "").await;
        Self::new(response.header("location").unwrap(), &response)
    }
}

pub(super) async fn browse(rig: &TestNode, method: &str, path: &str, cookie: &str) -> TestResponse {
    let mut request = TestNode::request(method, path, None, None);
    request.headers_mut().insert("cookie", cookie.parse().unwrap());
    TestNode::send(&rig.public, request).await
}

/// Returns `name=value` if the response sets that cookie.
pub(super) fn cookie(response: &TestResponse, name: &str) -> Option<String> {
    let lines = response.headers.get_all("set-cookie").iter();
    let mut pairs = lines.filter_map(|line| line.to_str().ok()?.split(';').next());
    pairs.find(|pair| pair.starts_with(name)).map(str::to_owned)
}

/// Adds the members of `changes` to an object, and removes those that are null.
pub(super) fn merged(mut object: Value, changes: &Value) -> Value {
    let members = object.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    object
}

fn key_pair(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

async fn discovery(State(provider): State<Arc<Provider>>) -> Json<Value> {
    let url = |path: &str| format!("{}/{path}", provider.issuer);
    Json(json!({
        "issuer": provider.issuer, "authorization_endpoint": url("authorize"), "token_endpoint": url("token"),
        "userinfo_endpoint": url("userinfo"), "jwks_uri": url("keys"), "response_types_supported": ["code"],
        "subject_types_supported": ["public"], "id_token_signing_alg_values_supported": ["EdDSA", "HS256", "none"],
    }))
}

async fn keys(State(provider): State<Arc<Provider>>) -> Json<Value> {
    provider.key_fetches.fetch_add(1, Ordering::Relaxed);
    let id = *provider.key.lock().unwrap();
    let x = URL_SAFE_NO_PAD.encode(key_pair(id).public_key());
    Json(json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "use": "sig", "x": x}]}))
}

async fn token(
    State(provider): State<Arc<Provider>>,
    Form(form): Form<HashMap<String, String>>,
) -> Result<Json<Value>, StatusCode> {
    if form["code"] == STALLING_CODE {
        provider.stalled.fetch_add(1, Ordering::Relaxed);
        std::future::pending::<()>().await;
    }
    let (challenge, id_token) = provider.grant.lock().unwrap().clone();
    if URL_SAFE_NO_PAD.encode(digest(&SHA256, form["code_verifier"].as_bytes())) != challenge {
        return Err(StatusCode::BAD_REQUEST);
    }
    Ok(Json(
        json!({"access_token": "access", "token_type": "Bearer", "id_token": id_token}),
    ))
}

async fn user_info(State(provider): State<Arc<Provider>>) -> Json<Value> {
    Json(provider.user_info.lock().unwrap().clone())
}

impl Provider {
    pub(super) async fn start() -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Arc::new(Self {
            issuer: format!("http://{}", listener.local_addr().unwrap()),
            ..Self::default()
        });
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(discovery))
            .route("/keys", get(keys))
            .route("/token", post(token))
            .route("/userinfo", get(user_info))
            .with_state(Arc::clone(&provider));
        runtime::task::spawn(async move { axum::serve(listener, router).await });
        provider
    }

    pub(super) fn settings(&self, changes: &Value) -> Value {
        merged(
            json!({"issuer": self.issuer, "client_id": "kaiwa", "client_secret": "100 %"}),
            changes,
        )
    }

    /// Saves the settings as the operator.
    pub(super) async fn configure(&self, rig: &TestNode, tenant: TenantId, changes: &Value) {
        let path = format!("/v1/admin/tenants/{tenant}/login");
        let saved = rig.admin("PUT", &path, Some(self.settings(changes))).await;
        assert_eq!(saved.status, 204, "{saved:?}");
    }

    /// Authorizes a visit with these claims, and returns the path of the callback. The pseudo-claims `alg`, `kid`,
    /// `signer`, `state` and `user_info` change other parts of the exchange.
    pub(super) fn authorize(&self, visit: &Visit, changes: &Value) -> String {
        assert_eq!(visit.query["redirect_uri"], format!("{PUBLIC_URL}/v1/login/callback"));
        let key = *self.key.lock().unwrap();
        let defaults = json!({
            "iss": self.issuer, "aud": "kaiwa", "sub": "first", "iat": unix_now_s(), "exp": unix_now_s() + 600,
            "nonce": visit.query["nonce"], "state": visit.query["state"], "alg": "EdDSA", "kid": key.to_string(),
            "signer": key, "user_info": {},
        });
        let claims = merged(defaults, changes);
        let header = json!({"alg": claims["alg"], "kid": claims["kid"]});
        let input = [&header, &claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signer = key_pair(u8::try_from(claims["signer"].as_u64().unwrap()).unwrap());
        let signature = match claims["alg"].as_str() {
            Some("none") => String::new(),
            Some("HS256") => {
                let secret = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, b"100 %");
                URL_SAFE_NO_PAD.encode(ring::hmac::sign(&secret, input.as_bytes()))
            }
            _ => URL_SAFE_NO_PAD.encode(signer.sign(input.as_bytes())),
        };
        *self.grant.lock().unwrap() = (visit.query["code_challenge"].clone(), format!("{input}.{signature}"));
        *self.user_info.lock().unwrap() = merged(json!({"sub": claims["sub"]}), &claims["user_info"]);
        format!(
            "/v1/login/callback?code=good&state={}",
            claims["state"].as_str().unwrap()
        )
    }
}
