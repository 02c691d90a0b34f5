//! The endpoints that describe the SCIM service (RFC 7644, section 4).

use axum::Extension;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::limits::PAGE_MAX;
use serde_json::{Value, json};

use super::directory::Context;
use super::wire::{GROUP_SCHEMA, ScimError, ScimResult, USER_SCHEMA, page, respond};

pub(super) async fn service_provider_config(Extension(context): Extension<Context>) -> Response {
    let no = json!({"supported": false});
    let body = json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"],
        "patch": {"supported": true},
        "bulk": {"supported": false, "maxOperations": 0, "maxPayloadSize": 0},
        "filter": {"supported": true, "maxResults": PAGE_MAX},
        "changePassword": no, "sort": no, "etag": no,
        "authenticationSchemes": [{
            "type": "oauthbearertoken", "name": "SCIM token", "description": "The `scim_token` in the tenant's single sign-on configuration", "primary": true,
        }],
        "meta": {"resourceType": "ServiceProviderConfig", "location": context.url("ServiceProviderConfig")},
    });
    respond(StatusCode::OK, &body)
}

fn all_resource_types(context: &Context) -> [Value; 2] {
    [("User", "An agent", USER_SCHEMA), ("Group", "A team", GROUP_SCHEMA)].map(|(name, description, schema)| {
        json!({
            "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ResourceType"],
            "id": name, "name": name, "endpoint": format!("/{name}s"), "description": description, "schema": schema,
            "meta": {"resourceType": "ResourceType", "location": context.url(&format!("ResourceTypes/{name}"))},
        })
    })
}

/// Describes an optional, writable string attribute, with `overrides` for the characteristics that differ.
fn attribute(name: &str, description: &str, overrides: Value) -> Value {
    let mut attribute = json!({
        "name": name, "description": description, "type": "string", "multiValued": false, "required": false,
        "caseExact": false, "mutability": "readWrite", "returned": "default", "uniqueness": "none",
    });
    for (key, value) in overrides.as_object().into_iter().flatten() {
        attribute[key] = value.clone();
    }
    attribute
}

fn all_schemas(context: &Context) -> [Value; 2] {
    let unique = || json!({"required": true, "uniqueness": "server"});
    let read_only = || json!({"mutability": "readOnly"});
    let list = |mutability: &str, parts: &[Value]| json!({"type": "complex", "multiValued": true, "mutability": mutability, "subAttributes": parts});
    let email = [
        attribute("value", "The email address", json!({})),
        attribute("type", "Always `work`", read_only()),
        attribute(
            "primary",
            "Always true",
            json!({"type": "boolean", "mutability": "readOnly"}),
        ),
    ];
    let membership = [
        attribute("value", "The group's ID", read_only()),
        attribute("display", "The group's name", read_only()),
    ];
    let member = [
        attribute("value", "The user's ID", json!({"caseExact": true})),
        attribute(
            "$ref",
            "The user's URL",
            json!({"type": "reference", "referenceTypes": ["User"]}),
        ),
    ];
    let user = vec![
        attribute("userName", "The agent's name in the tenant", unique()),
        attribute("active", "Whether the agent is enabled", json!({"type": "boolean"})),
        attribute(
            "emails",
            "The account's address. Only one is stored.",
            list("readWrite", &email),
        ),
        attribute("groups", "The agent's teams", list("readOnly", &membership)),
    ];
    let group = vec![
        attribute("displayName", "The group's name", unique()),
        attribute("members", "The team's agents", list("readWrite", &member)),
    ];
    [(USER_SCHEMA, "User", user), (GROUP_SCHEMA, "Group", group)].map(|(id, name, attributes)| {
        json!({
            "schemas": ["urn:ietf:params:scim:schemas:core:2.0:Schema"],
            "id": id, "name": name, "description": name, "attributes": attributes,
            "meta": {"resourceType": "Schema", "location": context.url(&format!("Schemas/{id}"))},
        })
    })
}

fn find(all: &[Value], id: &str, what: &str) -> ScimResult {
    let found = all.iter().find(|one| one["id"] == id);
    Ok(respond(
        StatusCode::OK,
        found.ok_or_else(|| ScimError::not_found(what))?,
    ))
}

pub(super) async fn resource_types(Extension(context): Extension<Context>) -> Response {
    let all = all_resource_types(&context);
    page(&all, all.len(), 1)
}

pub(super) async fn resource_type(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
) -> ScimResult {
    find(&all_resource_types(&context), &id, "resource type")
}

pub(super) async fn schemas(Extension(context): Extension<Context>) -> Response {
    let all = all_schemas(&context);
    page(&all, all.len(), 1)
}

pub(super) async fn schema(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
) -> ScimResult {
    find(&all_schemas(&context), &id, "schema")
}
