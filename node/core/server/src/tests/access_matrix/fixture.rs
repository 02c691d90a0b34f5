//! A node with marked data, which is restored after every request.

use std::sync::Arc;

use api::ApiFeature;
use api::health::NodeControl;
use api::router::Routers;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::middleware::map_response;
use axum::response::Response;
use engine::metadata::ClusterMetadata;
use engine::{AppState, Feature};
use serde_json::json;
use testing::{StoredState, TestNode, customer, supervisor};
use tower::ServiceExt;
use utoipa_axum::router::OpenApiRouter;

use super::operations::{Port, SEARCH_TERM, Subject};
use super::principals::Principal;

/// A word in each subject's messages, notes, attributes, file and contact.
pub(super) const MARKER: &str = "quokka";
/// A word in the name of each subject's company. Only teams and tenants limit who sees companies.
pub(super) const COMPANY_MARKER: &str = "numbat";

/// A response extension that proves that the request passed the route layer. The status cannot, because handlers also
/// refuse requests.
#[derive(Clone, Copy)]
struct ReachedHandler;

/// A feature whose handlers add [`ReachedHandler`] to their responses.
struct Traced(Arc<dyn Feature>);

async fn trace(mut response: Response) -> Response {
    response.extensions_mut().insert(ReachedHandler);
    response
}

impl Feature for Traced {
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        self.0.public_routes().layer(map_response(trace))
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        self.0.admin_routes().layer(map_response(trace))
    }
}

/// The result of a request.
pub(super) struct Outcome {
    pub status: u16,
    pub text: String,
    pub has_reached_handler: bool,
    pub has_changed_state: bool,
}

pub(super) struct Fixture {
    pub rig: TestNode,
    pub principals: Vec<Principal>,
    /// An assigned conversation, and a closed one of another customer, since only that can be erased.
    pub subjects: [Subject; 2],
    routers: Routers,
    saved: StoredState,
    saved_index: u64,
    saved_hash: u64,
    saved_metadata: ClusterMetadata,
}

impl Fixture {
    pub(super) async fn new() -> Self {
        let mut features = crate::tests::features();
        let rig = TestNode::new(features.clone()).await;
        let node = rig.state.extension::<NodeControl>().clone();
        features.push(Arc::new(ApiFeature { node }));
        let traced: Vec<_> = features
            .into_iter()
            .map(|feature| Arc::new(Traced(feature)) as Arc<dyn Feature>)
            .collect();
        let principals = Principal::all(&rig).await;

        let (assigned, epoch) = rig.assigned_conversation().await;
        let started = rig.post("/v1/conversations", &customer("ken"), json!({})).await.ok();
        let closed = started["receipt"]["conversation"].as_str().unwrap();
        let subjects = [
            mark(&rig, &assigned, epoch, "ann").await,
            mark(&rig, closed, 0, "ken").await,
        ];
        rig.post(&format!("/v1/conversations/{closed}/close"), &supervisor(), json!({}))
            .await
            .ok();

        let (saved, (saved_hash, saved_metadata)) = (rig.node.save_state(), rig.node.rows_hash());
        let saved_index = rig.node.state.read().index();
        Self {
            routers: Routers::new(&traced, &rig.state),
            rig,
            principals,
            subjects,
            saved,
            saved_index,
            saved_hash,
            saved_metadata,
        }
    }

    /// Sends a request, and then undoes its changes.
    pub(super) async fn send(&self, port: Port, request: Request<Body>) -> Outcome {
        let mut outcome = self.send_without_reset(port, request).await;
        outcome.has_changed_state = self.reset().await;
        outcome
    }

    /// Sends a request, and keeps its changes. The outcome's `has_changed_state` is always `false`.
    pub(super) async fn send_without_reset(&self, port: Port, request: Request<Body>) -> Outcome {
        let router = match port {
            Port::Public => &self.routers.public,
            Port::Admin => &self.routers.admin,
        };
        let (parts, body) = router.clone().oneshot(request).await.unwrap().into_parts();
        let content_type = parts.headers.get("content-type");
        // An event stream does not end.
        let body = match content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream")) {
            true => Body::empty(),
            false => body,
        };
        let bytes = to_bytes(body, usize::MAX).await.unwrap_or_default();
        Outcome {
            status: parts.status.as_u16(),
            text: String::from_utf8_lossy(&bytes).into_owned(),
            // The health routes of the admin port belong to no feature.
            has_reached_handler: parts.extensions.get::<ReachedHandler>().is_some() || parts.status.is_success(),
            has_changed_state: false,
        }
    }

    /// Restores the initial state and metadata. Returns whether either had changed.
    pub(super) async fn reset(&self) -> bool {
        // Lets tasks that a handler has spawned make their changes now, rather than during the next request.
        tokio::task::yield_now().await;
        let node = &self.rig.node;
        let mut has_changed = *self.rig.state.backend.metadata() != self.saved_metadata;
        if has_changed {
            node.restore_metadata(&self.saved_metadata);
        }
        // A rejected command also advances the index.
        if node.state.read().index() != self.saved_index {
            has_changed |= node.rows_hash().0 != self.saved_hash;
            node.restore_state(&self.saved);
        }
        has_changed
    }
}

/// Adds [`MARKER`] to a conversation and its contact.
async fn mark(rig: &TestNode, conversation: &str, epoch: u64, name: &'static str) -> Subject {
    let (path, token) = (format!("/v1/conversations/{conversation}"), customer(name));
    let message = json!({"body": {"text": format!("{SEARCH_TERM} {MARKER}")}});
    rig.post(&format!("{path}/messages"), &token, message.clone())
        .await
        .ok();
    rig.post(&format!("{path}/notes"), &supervisor(), message).await.ok();
    let attributes = json!({"attributes": {"topic": MARKER}});
    rig.call("PATCH", &format!("{path}/attributes"), &token, attributes)
        .await
        .ok();
    let address = json!({"add_addresses": [{"channel": "email", "address": format!("{name}@{MARKER}.example")}]});
    rig.call("PATCH", &format!("/v1/contacts/{name}"), &supervisor(), address)
        .await
        .ok();
    let company = json!({"name": format!("{COMPANY_MARKER} {name}")});
    let company = rig.post("/v1/companies", &supervisor(), company).await.ok();
    let membership = json!({"fields": {"company_id": company["company"]}});
    rig.call("PATCH", &format!("/v1/contacts/{name}"), &supervisor(), membership)
        .await
        .ok();
    let upload = rig
        .post(&format!("{path}/files?name={MARKER}.txt"), &token, json!(MARKER))
        .await
        .ok();
    Subject {
        conversation: conversation.to_owned(),
        epoch,
        customer: name,
        company: company["company"].as_str().unwrap().to_owned(),
        file: upload["file"].as_str().unwrap().to_owned(),
    }
}
