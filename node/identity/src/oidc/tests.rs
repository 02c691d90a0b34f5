//! Tests against a mock identity provider on loopback. `chaos-tests/browser/login.mjs` tests with a real provider.

use std::sync::Arc;

use axum::extract::Form;
use axum::http::HeaderMap;
use axum::routing::{get, post};
use axum::{Json, Router};
use engine::service::signed::{new_key, tenant_of};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use parking_lot::Mutex;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;

const TENANT: TenantId = TenantId(7);
const REDIRECT_URI: &str = "http://chat.example/v1/login/callback";

struct Signer {
    key: EncodingKey,
    keys: Value,
}

fn signer(kid: &str) -> Signer {
    let key = Ed25519KeyPair::generate_pkcs8(&ring::rand::SystemRandom::new()).unwrap();
    let public = Ed25519KeyPair::from_pkcs8(key.as_ref()).unwrap();
    let x = URL_SAFE_NO_PAD.encode(public.public_key().as_ref());
    Signer {
        key: EncodingKey::from_ed_der(key.as_ref()),
        keys: json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": kid, "use": "sig", "x": x}]}),
    }
}

impl Signer {
    fn sign(&self, claims: &Value) -> String {
        let mut header = Header::new(Algorithm::EdDSA);
        header.kid = Some("one".to_owned());
        encode(&header, claims, &self.key).unwrap()
    }
}

fn login(issuer: &str) -> Login {
    let login = json!({"issuer": issuer, "client_id": "a client", "client_secret": "100 %", "supervisors": ["leads"], "agents": ["support"]});
    serde_json::from_value(login).unwrap()
}

#[test]
fn id_token_signature_and_claims_are_validated() {
    let (ours, other) = (signer("one"), signer("one"));
    let login = login("https://login.example");
    let good = json!({
        "iss": "https://login.example", "aud": ["a client"], "sub": "1", "exp": unix_now_s() + 60, "nonce": "n", "azp": "a client",
    });
    let keys = |of: &Signer| serde_json::from_value(of.keys.clone()).unwrap();
    let accepts = |claims: &Value| verify_id_token(&ours.sign(claims), &keys(&ours), &login, Some("n")).is_ok();
    assert!(accepts(&good));
    for (claim, wrong) in [
        ("iss", json!("https://other.example")),
        ("aud", json!("other")),
        ("exp", json!(unix_now_s() - 3_600)),
        ("nonce", json!("m")),
        ("azp", json!("other")),
        ("sub", Value::Null),
    ] {
        let mut claims = good.clone();
        claims[claim] = wrong;
        assert!(!accepts(&claims), "{claim}");
    }
    assert!(verify_id_token(&ours.sign(&good), &keys(&other), &login, Some("n")).is_err());
    // Symmetric keys are rejected, because anyone who knows the client secret could forge tokens.
    let shared = json!({"keys": [{"kty": "oct", "kid": "one", "k": URL_SAFE_NO_PAD.encode("100 %")}]});
    let mut header = Header::new(Algorithm::HS256);
    header.kid = Some("one".to_owned());
    let forged = encode(&header, &good, &EncodingKey::from_secret(b"100 %")).unwrap();
    assert!(verify_id_token(&forged, &serde_json::from_value(shared).unwrap(), &login, Some("n")).is_err());
}

#[test]
fn groups_determine_access_and_role() {
    let login = login("https://login.example");
    let who = |claims: Value| {
        let Value::Object(claims) = claims else {
            panic!("the claims must be a JSON object")
        };
        who(&claims, &login).map_err(|why| why.to_string())
    };
    let ann = |role| Ok(("ann@shop".to_owned(), role));
    assert_eq!(
        who(json!({"email": "ann@shop", "groups": ["support"]})),
        ann(Role::Agent)
    );
    assert_eq!(
        who(json!({"email": "ann@shop", "groups": ["support", "leads"]})),
        ann(Role::Supervisor)
    );
    assert_eq!(
        who(json!({"email": "ann@shop", "groups": "leads"})),
        ann(Role::Supervisor)
    );
    assert!(
        who(json!({"email": "ann@shop", "groups": ["sales"]}))
            .unwrap_err()
            .contains("not a member of any group")
    );
    let unconfirmed = json!({"email": "ann@shop", "email_verified": false, "groups": ["support"]});
    assert!(who(unconfirmed).unwrap_err().contains("not verified"));
    assert_eq!(
        who(json!({"email": "ann@shop", "email_verified": "true", "groups": ["support"]})),
        ann(Role::Agent)
    );
    assert!(who(json!({"groups": ["support"]})).unwrap_err().contains("`email`"));
}

#[tokio::test]
async fn authorization_code_flow_issues_renewable_token() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let signer = Arc::new(signer("one"));
    // The nonce from the authorization URL, and the parameters of the latest token request.
    let (nonce, exchanged) = (Arc::new(Mutex::new(String::new())), Arc::new(Mutex::new(Vec::new())));
    let provider = {
        let described = json!({
            "issuer": issuer, "authorization_endpoint": format!("{issuer}/auth?theme=dark"), "token_endpoint": format!("{issuer}/token"),
            "userinfo_endpoint": format!("{issuer}/me"), "jwks_uri": format!("{issuer}/keys"),
        });
        let (keys, issuer) = (signer.keys.clone(), issuer.clone());
        let (nonce, exchanged) = (Arc::clone(&nonce), Arc::clone(&exchanged));
        let token = move |headers: HeaderMap, Form(form): Form<Vec<(String, String)>>| async move {
            let basic = headers["authorization"].to_str().unwrap().to_owned();
            *exchanged.lock() = [form, vec![("basic".to_owned(), basic)]].concat();
            let renews = exchanged
                .lock()
                .contains(&("grant_type".to_owned(), "refresh_token".to_owned()));
            let mut claims = json!({"iss": issuer, "aud": "a client", "sub": "1", "exp": unix_now_s() + 60});
            if !renews {
                claims["nonce"] = json!(*nonce.lock());
            }
            let refresh_token = if renews { "second" } else { "first" };
            let mut tokens =
                json!({"id_token": signer.sign(&claims), "access_token": "access", "token_type": "Bearer"});
            tokens["refresh_token"] = json!(refresh_token);
            Json(tokens)
        };
        Router::new()
            .route("/.well-known/openid-configuration", get(|| async { Json(described) }))
            .route("/keys", get(|| async { Json(keys) }))
            .route(
                "/me",
                get(|| async { Json(json!({"sub": "1", "email": "ann@shop", "groups": ["support"]})) }),
            )
            .route("/token", post(token))
    };
    tokio::spawn(async { axum::serve(listener, provider).await });

    let logins = OidcClient::new("kaiwa".to_owned(), None, "http");
    let login = login(&issuer);
    let (to, attempt) = logins.begin(TENANT, &login, REDIRECT_URI.to_owned()).await.unwrap();
    let to = reqwest::Url::parse(&to).unwrap();
    let asked: std::collections::BTreeMap<_, _> = to.query_pairs().into_owned().collect();
    assert_eq!(asked["theme"], "dark", "existing query parameters must be preserved");
    assert_eq!(
        [&asked["redirect_uri"], &asked["client_id"]],
        [REDIRECT_URI, "a client"]
    );
    nonce.lock().clone_from(&asked["nonce"]);

    let key = || new_key(login_key_id(TENANT));
    let (key, other_key) = (key(), key());
    let cookie = attempt.sign(TENANT, &key).unwrap();
    let (tenant, signed) = tenant_of(&cookie).unwrap();
    assert_eq!(tenant, TENANT);
    assert!(
        LoginAttempt::read(signed, &other_key).is_none(),
        "an attempt signed with another key must be rejected"
    );
    let attempt = LoginAttempt::read(signed, &key).unwrap();
    let other = logins.finish(&attempt, ("another", "code"), &login, &key).await;
    assert!(matches!(other, Err(LoginError::InvalidState)));
    let before_s = unix_now_s();
    let signed_in = logins.finish(&attempt, (&asked["state"], "code"), &login, &key).await;
    let SignedIn { token, session } = signed_in.unwrap();
    let read = |token: &str| -> IdTokenClaims {
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap()).unwrap()
    };
    let claims = read(&token);
    assert_eq!([&claims["sub"], &claims["role"]], ["ann@shop", "agent"]);
    let lasts = |claims: &IdTokenClaims| claims["exp"].as_u64().unwrap() - claims["nbf"].as_u64().unwrap();
    assert_eq!(lasts(&claims), session::TOKEN_TTL_S);

    let exchanged_for = exchanged.lock().clone();
    let session = session.unwrap();
    assert!((before_s..=claims["nbf"].as_u64().unwrap()).contains(&(session.until_s - 10 * 3_600)));
    let renewed = logins.renew((TENANT, &key), session.clone(), &login).await.unwrap();
    assert_eq!(
        [&read(&renewed.token)["sub"], &read(&renewed.token)["role"]],
        ["ann@shop", "agent"]
    );
    let next = renewed.session.unwrap();
    assert_eq!((&next.refresh_token[..], next.until_s), ("second", session.until_s));
    assert!(
        exchanged
            .lock()
            .contains(&("refresh_token".to_owned(), "first".to_owned()))
    );
    let near_its_end = LoginSession {
        until_s: unix_now_s() + 60,
        ..next.clone()
    };
    let last = logins.renew((TENANT, &key), near_its_end, &login).await.unwrap();
    assert!(lasts(&read(&last.token)) <= 60, "a token must not outlive its session");
    let of_another = LoginSession {
        subject: "bob@shop".to_owned(),
        ..next
    };
    assert!(logins.renew((TENANT, &key), of_another, &login).await.is_err());

    let exchanged = exchanged_for;
    let sent = |name: &str| {
        exchanged
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.clone())
            .unwrap()
    };
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(sent("code_verifier")));
    assert_eq!(challenge, asked["code_challenge"]);
    let basic = base64::engine::general_purpose::STANDARD.encode("a+client:100+%25");
    assert_eq!(sent("basic"), format!("Basic {basic}"));
}
