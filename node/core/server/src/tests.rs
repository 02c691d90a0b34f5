//! API tests that run the routes of all features against an in-memory backend.

mod abuse;
mod access_matrix;
mod access_review;
mod admin;
mod api_contract;
mod api_keys;
mod api_reference;
mod archived_reads;
mod audit;
pub(crate) mod authorization;
mod automation;
mod bad_input;
mod changes;
mod conditions;
mod contact_directory;
mod corrections;
mod customers;
mod deleted_queue;
mod display_names;
mod erasure;
mod escalation;
mod eviction;
mod feature_state;
mod feed;
mod idempotency;
mod import;
mod inbox;
mod interactive;
mod lifecycle;
mod mentions;
mod message_schemas;
mod openapi;
mod participants;
mod permissions;
mod policy;
mod policy_edit;
mod privacy;
mod references;
mod reserved_attributes;
mod resources;
mod retention;
mod roles;
mod saved_pages;
mod scim;
mod scoping;
mod search;
mod search_index;
mod secrets;
mod sessions;
mod shared_inbox;
mod sso;
mod sso_provider;
mod stored_kinds;
mod supervision;
mod supervisor_edits;
mod tags;
mod tenant_lifecycle;
mod tickets;
mod transactions;
mod triage;
mod unroutable;
mod untrusted_tenants;
mod views;
mod watches;

use std::sync::{Arc, LazyLock};

use api::ApiFeature;
use api::health::NodeControl;
use api::openapi::OpenApiSpec;
use engine::Feature;
use engine::feature::install_all;
use runtime::config::settings;
use serde_json::Value;
use testing::TestNode;

fn features() -> Vec<Arc<dyn Feature>> {
    let mut config = settings::blank();
    config.auth.audience = "kaiwa".to_owned();
    crate::features::all(&config, None).unwrap()
}

async fn rig() -> TestNode {
    TestNode::new(features()).await
}

/// Returns a test node that also serves the routes of other protocols, such as SCIM.
async fn rig_with_protocols() -> TestNode {
    let features = features();
    let mut rig = TestNode::new(features.clone()).await;
    for feature in &features {
        rig.public = rig.public.clone().merge(feature.protocol_routes(&rig.state));
    }
    rig
}

/// Returns the OpenAPI document without the gateway's routes, which a [`TestNode`] does not serve.
fn openapi_document() -> &'static Value {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
        let mut document = complete_openapi_document().clone();
        let paths = document["paths"].as_object_mut().unwrap();
        paths.retain(|path, _| !path.starts_with("/v1/connections"));
        document
    });
    &DOCUMENT
}

/// Returns the strict OpenAPI document of both ports.
fn complete_openapi_document() -> &'static Value {
    api_spec().document()
}

fn api_spec() -> &'static OpenApiSpec {
    static DESCRIPTION: LazyLock<OpenApiSpec> = LazyLock::new(|| {
        let rig = futures::executor::block_on(TestNode::new(Vec::new()));
        let node = rig.state.extension::<NodeControl>().clone();
        let mut features = features();
        features.push(Arc::new(ApiFeature { node }));
        OpenApiSpec::new(features)
    });
    &DESCRIPTION
}

#[tokio::test]
async fn a_missing_dependency_fails_at_start() {
    let rig = rig().await;
    let node = rig.state.extension::<NodeControl>().clone();
    let mut all = features();
    all.push(Arc::new(ApiFeature { node }));
    install_all(&all).unwrap();

    let error_without = |index: usize| {
        let mut rest = all.clone();
        rest.remove(index);
        install_all(&rest).err().map(|error| error.to_string())
    };
    let errors: Vec<String> = (0..all.len()).filter_map(error_without).collect();
    for missing in ["FeedCache", "FileService", "ChannelDrivers"] {
        assert!(
            errors.iter().any(|error| error.contains(missing)),
            "{missing}: {errors:?}"
        );
    }
}
