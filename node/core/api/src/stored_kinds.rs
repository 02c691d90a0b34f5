//! Declares whom the core's tables, collections, resources and index documents are about.

use engine::service::subjects::{About, Export, Store, StoredKind};

use crate::erasure::references;

/// The kinds of resources that hold only settings.
const SETTINGS: &[&str] = &[
    "agent_status",
    "ai_agent",
    "ai_tool",
    "article",
    "article_category",
    "assistant",
    "automation_rule",
    "bot",
    "call_campaign",
    "campaign",
    "canned_response",
    "channel",
    "conversation_field",
    "costs",
    "customer_field",
    "disposition",
    "flow",
    "help_center",
    "integration",
    "llm_provider",
    "macro",
    "mcp_server",
    "redaction_rule",
    "report_schedule",
    "retention_rule",
    "role",
    "sampling_rule",
    "scorecard",
    "secret",
    "segment",
    "stream",
    "survey",
    "tag",
    "team",
    "transcription_rule",
    "voice_line",
    "webhook",
    "webrtc",
    "widget",
];

/// Returns the kinds of items that the engine and the core API store.
pub(crate) fn all() -> Vec<StoredKind> {
    let (conversation, contact) = (About::Conversation(Export::Included), About::Contact(Export::Included));
    let tables = [
        ("entries", conversation),
        ("replacements", conversation),
        ("closed", conversation),
        ("files", conversation),
        ("file_parts", conversation),
        ("stored_files", conversation),
        ("feedback", conversation),
        ("feed", conversation),
        ("derived", conversation),
        ("contact_visibility", conversation),
        ("customers", contact),
        ("addresses", contact),
        ("appearances", About::Pseudonyms),
        ("marks", About::Pseudonyms),
        ("reports", About::Pseudonyms),
        ("audit", About::Pseudonyms),
        ("presences", About::Staff),
        // Each kind of resource and each collection has its own declaration.
        ("resources", About::Nobody),
        ("record_parts", About::Nobody),
    ];
    let responses = About::Mentioned(references::erase_responses, Export::Withheld("copies of exported data"));
    let views = About::Mentioned(references::erase_views, Export::Withheld("the searches of staff"));
    let blocks = About::Mentioned(references::erase_blocks, Export::Withheld("a defense against abuse"));
    let expiries = About::Conversation(Export::Withheld("the times at which shared access ends"));
    let mut kinds = vec![
        StoredKind::new(Store::Index, "conversation_documents", conversation),
        StoredKind::new(Store::Index, "contact_documents", contact),
        StoredKind::internal_records("agents.profiles", About::Staff),
        StoredKind::internal_records("access.confirmations", About::Staff),
        StoredKind::internal_records("grants.expiries", expiries),
        StoredKind::internal_records("grants.due", expiries),
        // These exist only until a restored cluster has repeated its removals.
        StoredKind::internal_records("restore.contacts", About::Nobody),
        StoredKind::internal_records("restore.redactions", About::Nobody),
        StoredKind::internal_records("api.requests", responses),
        StoredKind::new(Store::Part, references::VIEWS, views),
        StoredKind::new(Store::Resource, references::BLOCKLIST, blocks),
    ];
    kinds.extend(tables.map(|(name, about)| StoredKind::new(Store::Table, name, about)));
    kinds.extend(
        SETTINGS
            .iter()
            .copied()
            .map(|name| StoredKind::new(Store::Resource, name, About::Nobody)),
    );
    kinds
}
