//! The operation IDs and tags, from which generators name their functions and modules.

use serde_json::{Value, json};

use super::schemas::{operations, operations_mut};

/// The tags and their descriptions, in the order of the API reference.
#[rustfmt::skip]
const TAGS: &[(&str, &str)] = &[
    ("conversations", "Start, list, search and update conversations and calls."),
    ("messages", "Send messages, notes and emails, and read or export transcripts."),
    ("files", "Upload and download attachments."),
    ("offers", "Accept or decline a conversation that is offered to an agent."),
    ("handling", "Assign, transfer, close and reopen conversations."),
    ("participants", "Invite other people to a conversation, and join or leave it."),
    ("scheduling", "Snooze conversations and request callbacks."),
    ("feedback", "Record ratings, survey answers and orders."),
    ("contacts", "Manage contacts and companies, including merging, export and erasure."),
    ("me", "Read and change the caller's identity, presence and sessions."),
    ("changes", "List the objects that changed since a cursor."),
    ("feed", "Read a tenant's events in order."),
    ("webhooks", "Inspect and replay deliveries to webhooks and event streams."),
    ("connections", "Exchange WebSocket frames over HTTP."),
    ("widget", "Issue visitor tokens and load what a chat widget shows."),
    ("channels", "Set up and operate email, messaging, voice and campaigns."),
    ("automation", "Run and test bots, AI agents, macros, rules and translation."),
    ("knowledge", "Write, publish and search articles."),
    ("reports", "Query live and historical reports, and export analytics data."),
    ("quality", "Review conversations and calibrate reviewers."),
    ("workforce", "Forecast volume, schedule agents and track adherence."),
    ("supervision", "Inspect, assign and close conversations as an administrator."),
    ("accounts", "Sign in, and manage invitations, passwords and second factors."),
    ("settings", "Configure agents, queues, skills and business hours."),
    ("policy", "Validate, test and apply the routing policy."),
    ("resources", "Create and change versioned configuration, such as webhooks, tags and canned responses."),
    ("tenants", "Manage tenants and their keys, quotas, audit log, imports and exports."),
    ("cluster", "Operate nodes, shards, sites, backups and the archive."),
    ("health", "Probe a node, and download its metrics and API descriptions."),
];

/// Gives every operation its ID, and describes the tags that the operations use.
pub(super) fn assign(document: &mut Value) {
    for (path, method, operation) in operations_mut(document) {
        operation["operationId"] = operation_id(method, path).into();
    }
    let is_used = |name: &str| operations(document).any(|(.., operation)| operation["tags"][0] == name);
    let tags = TAGS.iter().filter(|(name, _)| is_used(name));
    document["tags"] = tags
        .map(|(name, text)| json!({"name": name, "description": text}))
        .collect();
}

/// Derives an operation ID from the route alone, so that it does not change when a handler is renamed.
pub fn operation_id(method: &str, path: &str) -> String {
    // This route exports all contacts, and would otherwise share an ID with `/v1/contacts/{customer}/export`.
    let path = path.replace("/contact-export", "/contacts-export");
    let (mut id, mut follows_parameter) = (method.to_owned(), false);
    for segment in path.trim_start_matches("/v1").split('/').skip(1) {
        let parameter = segment.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
        id = match (parameter, singular(&id)) {
            (None, _) => format!("{id}_{}", segment.replace(['-', '.'], "_")),
            (Some(_), _) if follows_parameter => id,
            // A kind selects a list, and every other parameter selects one object.
            (Some(name), Some(singular)) if name != "kind" => singular,
            (Some(name), _) => format!("{id}_by_{name}"),
        };
        follows_parameter = parameter.is_some();
    }
    id
}

fn singular(plural: &str) -> Option<String> {
    let mut endings = [("ies", "y"), ("xes", "x"), ("s", "")].into_iter();
    endings.find_map(|(many, one)| Some(format!("{}{one}", plural.strip_suffix(many)?)))
}
