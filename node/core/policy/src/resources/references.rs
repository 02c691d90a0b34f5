//! Finds what the body of a resource refers to.
//!
//! Two tables list every field that holds a reference. The walker reads JSON, so it also covers the resources that an
//! earlier release stored. A test compares the tables with the schemas of all kinds.
//!
//! A path is a JSON pointer in which `*` stands for every element of a list or map, and `key=value` selects the
//! variant of a tagged enum.

#[cfg(test)]
mod tests;

use routing::conditions::Condition;
use routing::settings::references::of_condition;
use routing::settings::resources::{Needed, TAG_KIND};
use routing::settings::roles::TEAM_KIND;
use serde_json::Value;

use self::Target::{Agent, Calendar, Named, Queue, Sla, Tested};

/// What a field refers to.
#[derive(Clone, Copy)]
enum Target {
    Queue,
    Agent,
    Calendar,
    Sla,
    /// A resource of this kind.
    Named(&'static str),
    /// Whatever a condition names. Resources of this kind define its `field.NAME`.
    Tested(&'static str),
}

/// The kinds that have a field, separated by spaces, the field's path, and what it refers to.
type Row = (&'static str, &'static str, Target);

const WITH_ACTIONS: &str = "automation_rule macro";
const SECRET: Target = Named("secret");
const PROVIDER: Target = Named("llm_provider");
const FIELD: Target = Named("conversation_field");

/// The references that never dangle. The state machine rejects a resource if one of them does not exist.
const REQUIRED: &[Row] = &[
    (WITH_ACTIONS, "/actions/*/type=add_tags/tags/*", Named("tag")),
    (WITH_ACTIONS, "/actions/*/team", Named("team")),
    (WITH_ACTIONS, "/actions/*/recipients/*/team", Named("team")),
    (WITH_ACTIONS, "/actions/*/field", FIELD),
    (WITH_ACTIONS, "/actions/*/webhook", Named("webhook")),
    (WITH_ACTIONS, "/actions/*/account", Named("channel")),
    (WITH_ACTIONS, "/actions/*/queue", Queue),
    (WITH_ACTIONS, "/actions/*/consent_field", Named("customer_field")),
    ("ai_agent", "/tools/*", Named("ai_tool")),
    ("ai_tool channel", "/http/secrets/*", SECRET),
    ("ai_tool", "/integration", Named("integration")),
    ("ai_tool", "/mcp/server", Named("mcp_server")),
    ("ai_tool", "/http/oauth/client_secret", SECRET),
    ("article", "/category", Named("article_category")),
    ("assistant", "/tags/*", Named("tag")),
    ("ai_agent assistant", "/llm_provider", PROVIDER),
    ("automation_rule", "/trigger/tag", Named("tag")),
    ("automation_rule", "/trigger/field", FIELD),
    ("bot", "/flow", Named("flow")),
    ("bot", "/ai_agent", Named("ai_agent")),
    ("bot stream voice_line webrtc", "/secret", SECRET),
    ("bot", "/handoff_queue", Queue),
    ("call_campaign", "/line", Named("voice_line")),
    ("campaign", "/consent_field", Named("customer_field")),
    ("campaign", "/account", Named("channel")),
    ("channel", "/email/password", SECRET),
    ("channel", "/email/oauth/client_secret", SECRET),
    ("channel", "/email/dkim/secret", SECRET),
    ("channel", "/push/key", SECRET),
    ("channel", "/push/fcm/service_account", SECRET),
    ("channel", "/push/apns/key", SECRET),
    ("channel", "/driver/secrets/*", SECRET),
    ("flow integration webhook", "/secrets/*", SECRET),
    ("flow", "/steps/*/http_request/oauth/client_secret", SECRET),
    ("flow", "/steps/*/send_message/account", Named("channel")),
    ("flow", "/steps/*/handoff/queue", Queue),
    ("flow", "/steps/*/check_queue/queue", Queue),
    ("flow", "/steps/*/callback/queue", Queue),
    ("flow", "/steps/*/voicemail/queue", Queue),
    ("flow", "/steps/*/send_message/queue", Queue),
    ("help_center", "/widget", Named("widget")),
    ("llm_provider mcp_server", "/key", SECRET),
    ("integration mcp_server webhook", "/oauth/client_secret", SECRET),
    ("report_schedule", "/team", Named("team")),
    ("report_schedule", "/mailbox", Named("channel")),
    ("sampling_rule", "/scorecard", Named("scorecard")),
    ("stream", "/client_key", SECRET),
    ("survey", "/delayed/campaign", Named("campaign")),
    ("transcription_rule", "/provider", PROVIDER),
    ("voice_line", "/transcribe_with", PROVIDER),
    ("voice_line", "/speak_with", PROVIDER),
    ("voice_line", "/ivr/flow", Named("flow")),
    ("voice_line", "/ivr/numbers/*", Named("flow")),
    ("voice_line", "/outbound/queues/*/queue", Queue),
    ("voice_line", "/voicemail/queue", Queue),
    ("webhook", "/headers/*/secret", SECRET),
    ("widget", "/proactive_messages/*/segments/*", Named("segment")),
    ("widget", "/push_channel", Named("channel")),
    ("widget", "/segments/*", Named("segment")),
    ("call_campaign campaign report_schedule", "/queue", Queue),
    ("bot canned_response disposition", "/queues/*", Queue),
    ("retention_rule survey team", "/queues/*", Queue),
];

/// The references that may dangle, because release 1.0 allowed that. They still prevent a deletion.
const OPTIONAL: &[Row] = &[
    (WITH_ACTIONS, "/actions/*/agent", Agent),
    (WITH_ACTIONS, "/actions/*/recipients/*/agent", Agent),
    (WITH_ACTIONS, "/actions/*/type=remove_tags/tags/*", Named("tag")),
    ("ai_agent", "/tests/*/tool", Named("ai_tool")),
    ("automation_rule", "/trigger/calendar", Calendar),
    ("automation_rule", "/conditions/*/*", Tested("conversation_field")),
    ("flow", "/steps/*/handoff/agent", Agent),
    ("report_schedule", "/agent", Agent),
    ("report_schedule", "/tag", Named("tag")),
    ("report_schedule", "/topic", Named("tag")),
    ("report_schedule", "/disposition", Named("disposition")),
    ("report_schedule", "/sla", Sla),
    ("sampling_rule", "/conditions/*/*", Tested("conversation_field")),
    ("segment", "/conditions/*/*", Tested("customer_field")),
];

/// A place where a resource refers to something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// What it refers to.
    pub target: Needed,
    /// The JSON pointer to the field or condition.
    pub pointer: String,
    /// Whether the resource can never be stored without its target.
    pub is_required: bool,
}

impl Target {
    fn read(self, value: &Value) -> Vec<Needed> {
        let text = value.as_str();
        Vec::from_iter(match self {
            Queue => text.and_then(|id| id.parse().ok()).map(Needed::Queue),
            Agent => text.and_then(|id| id.parse().ok()).map(Needed::Agent),
            Calendar => text.and_then(|id| id.parse().ok()).map(Needed::Calendar),
            Sla => text.map(|name| Needed::Sla(name.to_owned())),
            Named(kind) => text.map(|name| Needed::resource(kind, name)),
            Tested(field_kind) => {
                let condition = serde_json::from_value::<Condition>(value.clone());
                return condition.map_or_else(|_| Vec::new(), |condition| of_condition(&condition, field_kind));
            }
        })
    }

    fn may_be(self, needed: &Needed) -> bool {
        match (self, needed) {
            (Queue | Tested(_), Needed::Queue(_))
            | (Agent | Tested(_), Needed::Agent(_))
            | (Calendar, Needed::Calendar(_))
            | (Sla, Needed::Sla(_)) => true,
            (Named(kind), Needed::Resource(id)) => id.kind == kind,
            (Tested(field_kind), Needed::Resource(id)) => [TAG_KIND, TEAM_KIND, field_kind].contains(&id.kind.as_str()),
            _ => false,
        }
    }
}

fn has_kind(row: &Row, kind: &str) -> bool {
    row.0.split(' ').any(|one| one == kind)
}

/// Returns the values at `path`, each with its JSON pointer.
fn select<'a>(body: &'a Value, path: &str) -> Vec<(String, &'a Value)> {
    let mut found = vec![(String::new(), body)];
    for step in path.split('/').skip(1) {
        let mut next = Vec::new();
        for (pointer, value) in found {
            let below = |key: &str| format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
            match (step, value) {
                ("*", Value::Array(list)) => {
                    next.extend(list.iter().enumerate().map(|(at, one)| (below(&at.to_string()), one)));
                }
                ("*", Value::Object(map)) => next.extend(map.iter().map(|(key, one)| (below(key), one))),
                _ => match step.split_once('=') {
                    Some((tag, variant)) if value[tag] == variant => next.push((pointer.clone(), value)),
                    Some(_) => {}
                    None => next.extend(value.get(step).map(|one| (below(step), one))),
                },
            }
        }
        found = next;
    }
    found
}

/// Returns the references in the body of a resource of `kind`.
pub fn of(kind: &str, body: &Value) -> Vec<Reference> {
    let mut all = Vec::new();
    for (table, is_required) in [(REQUIRED, true), (OPTIONAL, false)] {
        for &(_, path, target) in table.iter().filter(|row| has_kind(row, kind)) {
            for (pointer, value) in select(body, path) {
                all.extend(target.read(value).into_iter().map(|target| Reference {
                    target,
                    pointer: pointer.clone(),
                    is_required,
                }));
            }
        }
    }
    all
}

/// Returns the distinct targets of the required references.
pub(super) fn required(kind: &str, body: &Value) -> Vec<Needed> {
    let mut needs = Vec::new();
    for reference in of(kind, body) {
        if reference.is_required && !needs.contains(&reference.target) {
            needs.push(reference.target);
        }
    }
    needs
}

/// Returns whether a resource of `kind` can refer to `needed`, so that a search for its users can skip the other kinds.
pub fn may_refer(kind: &str, needed: &Needed) -> bool {
    let mut rows = REQUIRED.iter().chain(OPTIONAL);
    rows.any(|row| has_kind(row, kind) && row.2.may_be(needed))
}
