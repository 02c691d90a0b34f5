//! A tenant's tamper-evident audit log. It records configuration changes, supervisor actions and access to other
//! agents' conversations.
//!
//! Each record is stored and exported as one line of JSON:
//!
//! ```text
//! {"number":7,"at_ms":1766280665000,"by":"admin root","action":"put_queue","queue":"que_…","name":"support","prev_hash":"<hash of record 6>","hash":"<hash>"}
//! ```
//!
//! `hash` is the SHA-256 of the line up to `,"hash"`. That text includes `prev_hash`, so changing one record
//! invalidates all later ones. The replicated state holds only the record count and the last hash.
//!
//! Lines are formatted without a serializer, so that they are identical on all replicas and in all builds. They contain
//! IDs, names and versions, but no secrets, customer messages or customer IDs.

use std::fmt::Write as _;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::command::{Command, Envelope, Override, Principal, PrivacyCommand, TicketCommand, TicketOrigin};
use crate::event::feed::FeedCount;
use crate::event::{AuditRecord, Event};
use crate::helpdesk::Update;
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits;
use crate::platform::holds::HoldTarget;
use crate::settings::AgentSettings;

/// The text in an audit record's JSON line that separates the hashed content from the hash value.
const BEFORE_HASH: &str = ",\"hash\":\"";

/// The head of an audit log's hash chain: the record count and the hash of the last record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuditChain {
    pub count: FeedCount,
    hash: [u8; 32],
}

/// An action to record in the audit log. It has a stable name, such as `put_queue`, and fields in the order they are
/// written.
pub(crate) struct AuditAction<'a> {
    did: &'a str,
    to: Vec<(&'static str, Value)>,
}

impl<'a> AuditAction<'a> {
    fn new(did: &'a str) -> Self {
        Self { did, to: Vec::new() }
    }

    fn on(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.to.push((name, value.into()));
        self
    }

    fn to(self, name: &'static str, id: impl ToString) -> Self {
        self.on(name, id.to_string())
    }
}

/// Returns the actions to write to the audit log for a command, given the events that it `emitted`. Most
/// commands are not audited.
pub(crate) fn actions<'a>(command: &'a Command, emitted: &[Event]) -> Vec<AuditAction<'a>> {
    let action = match command {
        Command::PutTenant { name } => AuditAction::new("put_tenant").to("name", name),
        Command::PutQueue { queue, settings } => AuditAction::new("put_queue")
            .to("queue", queue)
            .to("name", &settings.name),
        Command::RemoveQueue { queue } => AuditAction::new("remove_queue").to("queue", queue),
        Command::PutSkill { skill, .. } => AuditAction::new("put_skill").to("skill", &skill.0),
        Command::RemoveSkill { skill } => AuditAction::new("remove_skill").to("skill", &skill.0),
        Command::PutAgent { agent, settings } => AuditAction::new("put_agent")
            .to("agent", agent)
            .to("name", &settings.name)
            .to("role", &settings.role),
        Command::RemoveAgent { agent } => AuditAction::new("remove_agent").to("agent", agent),
        Command::PutRules { .. } => AuditAction::new("put_rules"),
        Command::ActivatePolicy { .. } => AuditAction::new("activate_policy"),
        Command::PutRouting { .. } => AuditAction::new("put_routing"),
        Command::PutCalendar { calendar, given } => AuditAction::new("put_calendar")
            .to("calendar", calendar)
            .to("name", &given.settings.name),
        Command::RemoveCalendar { calendar } => AuditAction::new("remove_calendar").to("calendar", calendar),
        Command::OverrideConversation {
            conversation, change, ..
        } => AuditAction::new("override_conversation")
            .to("conversation", conversation)
            .on("change", changed(change)),
        Command::AssignManually {
            conversation, agent, ..
        } => AuditAction::new("manual_assign")
            .to("conversation", conversation)
            .to("agent", agent),
        Command::JoinAs { conversation, role, .. } => AuditAction::new("join_as")
            .to("conversation", conversation)
            .on("role", role.as_str()),
        Command::UpdateConversation {
            conversation, update, ..
        } => return updated(*conversation, update).into_iter().collect(),
        Command::Automation(command) => match &**command {
            crate::platform::automation::AutomationCommand::RunMacro(run) => AuditAction::new("run_macro")
                .to("conversation", run.conversation)
                .to("macro", &run.plan.name),
            _ => return Vec::new(),
        },
        Command::MergeConversations {
            conversation, source, ..
        } => AuditAction::new("merge_conversations")
            .to("conversation", conversation)
            .to("source", source),
        Command::Ticket(TicketCommand::ChangeCustomer(change)) => {
            AuditAction::new("change_customer").to("conversation", change.conversation)
        }
        Command::Ticket(TicketCommand::Open(ticket)) => match &ticket.origin {
            TicketOrigin::Split { source, .. } => AuditAction::new("split_conversation")
                .to("conversation", ticket.conversation)
                .to("source", source),
            TicketOrigin::Note(_) => return Vec::new(),
        },
        Command::RecordView { conversation, .. } => AuditAction::new("view").to("conversation", conversation),
        Command::RecordChange { did, to, .. } => AuditAction::new(did).to("to", to),
        // One record per resource, because a single record for a large batch would exceed the size of a row.
        Command::ChangeResources { .. } => return emitted.iter().filter_map(resource).collect(),
        Command::DeleteFile { file, .. } => AuditAction::new("delete_file")
            .to("conversation", file.conversation)
            .to("file", file.file),
        Command::Redact(redaction) => AuditAction::new("redact")
            .to("conversation", redaction.conversation)
            .on("seq", redaction.seq),
        Command::Revise(revision) => AuditAction::new("revise_entry")
            .to("conversation", revision.replacement.conversation)
            .on("seq", revision.replacement.seq),
        Command::PlaceHold { target, .. } => hold("place_hold", target),
        Command::ReleaseHold { target, .. } => hold("release_hold", target),
        Command::Erase { customers, .. } | Command::Privacy(PrivacyCommand::EraseContacts { customers, .. }) => {
            // Record only the number of customers, because their IDs are erased too.
            let count = (!customers.is_empty()).then(|| AuditAction::new("erase").on("customers", customers.len()));
            return count.into_iter().chain(emitted.iter().filter_map(erased)).collect();
        }
        _ => return Vec::new(),
    };
    let version = emitted.iter().find_map(|event| match event {
        Event::PolicyActivated { version } => Some(*version),
        _ => None,
    });
    vec![match version {
        Some(version) => action.on("policy_version", version),
        None => action,
    }]
}

/// Returns the actions that record a change of an agent's role or teams, with the old and the new value.
pub(crate) fn membership_changes(
    agent: AgentId,
    before: &AgentSettings,
    after: &AgentSettings,
) -> Vec<AuditAction<'static>> {
    let action = |name, from: Value, to: Value| AuditAction::new(name).to("agent", agent).on("from", from).on("to", to);
    let teams = |settings: &AgentSettings| settings.teams.iter().map(String::as_str).collect::<Value>();
    let mut actions = Vec::new();
    if before.role != after.role {
        actions.push(action(
            "change_role",
            before.role.as_str().into(),
            after.role.as_str().into(),
        ));
    }
    if before.teams != after.teams {
        actions.push(action("change_teams", teams(before), teams(after)));
    }
    actions
}

/// Describes the parts of an update that affect routing or access. Routine changes, such as tags, are not audited.
fn updated(conversation: ConversationId, update: &Update) -> Option<AuditAction<'static>> {
    let fields: [(_, Option<Value>); 6] = [
        (
            "assignee",
            update.assignee.map(|agent| agent.map(|id| id.to_string()).into()),
        ),
        ("team", update.team.clone().map(Value::from)),
        ("queue", update.queue.map(|id| id.to_string().into())),
        ("priority", update.priority.map(Value::from)),
        ("spam", update.spam.map(Value::from)),
        ("deleted", update.deleted().map(Value::from)),
    ];
    let mut action = AuditAction::new("update_conversation").to("conversation", conversation);
    (action.to).extend(fields.into_iter().filter_map(|(name, value)| Some((name, value?))));
    (action.to.len() > 1).then_some(action)
}

fn resource(event: &Event) -> Option<AuditAction<'static>> {
    let Event::Resource(saved) = event else { return None };
    let action = AuditAction::new("change_resources")
        .to("kind", &saved.resource.kind)
        .to("name", &saved.resource.name)
        .on("version", saved.version);
    Some(action.on("removed", saved.body.is_none()))
}

/// Describes a change to a legal hold. The customer ID and the reason are left out, because the audit log cannot be
/// erased.
fn hold(action: &'static str, target: &HoldTarget) -> AuditAction<'static> {
    match target {
        HoldTarget::Contact(_) => AuditAction::new(action).on("customers", 1),
        HoldTarget::Conversation(conversation) => AuditAction::new(action).to("conversation", conversation),
    }
}

fn erased(event: &Event) -> Option<AuditAction<'static>> {
    match event {
        Event::Erased { conversation } => Some(AuditAction::new("erase").to("conversation", conversation)),
        _ => None,
    }
}

fn changed(change: &Override) -> &'static str {
    match change {
        Override::Priority(_) => "priority",
        Override::Expedite => "expedite",
        Override::Move(_) => "move",
        Override::Skills { .. } => "skills",
    }
}

/// Returns the `by` field of an audit record, which names who sent the command, such as `admin root`. It is `null` if
/// the sender is not known.
fn actor_json(envelope: &Envelope) -> Value {
    let by = match envelope.command.inner() {
        Command::JoinAs { agent, .. } => return agent.to_string().into(),
        Command::Redact(redaction) => Some(&redaction.by),
        Command::Revise(revision) => Some(&revision.replacement.by),
        Command::UpdateConversation { editor, .. } | Command::MergeConversations { editor, .. } => Some(&editor.by),
        Command::ActivatePolicy { by, .. }
        | Command::DeleteFile { by, .. }
        | Command::PlaceHold { by, .. }
        | Command::ReleaseHold { by, .. }
        | Command::ChangeResources { by, .. }
        | Command::Erase { by, .. }
        | Command::Privacy(PrivacyCommand::EraseContacts { by, .. })
        | Command::OverrideConversation { by, .. }
        | Command::AssignManually { by, .. }
        | Command::RecordView { by, .. }
        | Command::RecordChange { by, .. } => Some(by),
        _ => envelope.key.as_ref().map(|key| &key.principal),
    };
    match by {
        Some(Principal::Agent(agent)) => agent.to_string().into(),
        Some(Principal::Admin(name)) => format!("admin {name}").into(),
        Some(Principal::Customer(_)) => "a customer".into(),
        None => Value::Null,
    }
}

impl AuditChain {
    /// Appends one record per action to the audit log's hash chain and returns the records as events.
    pub(crate) fn note(&mut self, actions: Vec<AuditAction<'_>>, envelope: &Envelope, at_ms: Millis) -> Vec<Event> {
        let by = actor_json(envelope);
        let kept = (limits::AUDIT_RETENTION_MS, limits::AUDIT_PART_MS);
        let note = |action: AuditAction<'_>| {
            self.count.grow_with_retention(1, at_ms, kept);
            let (number, did) = (self.count.last, Value::from(action.did));
            let mut line = format!("{{\"number\":{number},\"at_ms\":{at_ms},\"by\":{by},\"action\":{did}");
            for (name, value) in action.to {
                let _ = write!(line, ",\"{name}\":{value}");
            }
            let _ = write!(line, ",\"prev_hash\":\"{}\"", hex(&self.hash));
            self.hash = Sha256::digest(&line).into();
            let _ = write!(line, "{BEFORE_HASH}{}\"}}", hex(&self.hash));
            Event::Audit(Arc::new(AuditRecord { number, line }))
        };
        actions.into_iter().map(note).collect()
    }
}

fn hex(hash: &[u8]) -> String {
    hash.iter().fold(String::new(), |mut hex, byte| {
        let _ = write!(hex, "{byte:02x}");
        hex
    })
}

/// The first problem found while verifying an exported audit log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// A line could not be parsed as an audit record.
    #[error("line {line} is not an audit log record")]
    NoRecord {
        /// The line number in the export, starting at 1.
        line: u64,
    },
    /// A record's content does not match its hash.
    #[error("audit log record {number} was modified: its content does not match its hash")]
    Changed {
        /// The number of the modified record.
        number: u64,
    },
    /// The record numbers are not consecutive.
    #[error("audit log record {missing} is missing: found record {found} instead")]
    Missing {
        /// The record number that was expected next.
        missing: u64,
        /// The record number that was read instead.
        found: u64,
    },
    /// A record's `prev_hash` does not match the hash of the preceding record.
    #[error(
        "the audit log's hash chain is broken at record {number}: its `prev_hash` does not match the previous record"
    )]
    Torn {
        /// The number of the record whose `prev_hash` does not match.
        number: u64,
    },
}

/// Verifies the hash chain of an exported audit log, one line at a time.
#[derive(Clone, Debug, Default)]
pub struct AuditVerifier {
    lines: u64,
    first: u64,
    last: u64,
    hash: String,
}

#[derive(Deserialize)]
struct ChainFields {
    number: u64,
    prev_hash: String,
    hash: String,
}

impl AuditVerifier {
    /// Verifies the next line of the export. The line must not include its line terminator.
    ///
    /// # Errors
    /// Returns an error if the line is not an audit record, was modified, or does not directly follow the previous
    /// record.
    pub fn read(&mut self, line: &str) -> Result<(), AuditError> {
        self.lines += 1;
        let no_record = || AuditError::NoRecord { line: self.lines };
        let ChainFields {
            number,
            prev_hash,
            hash,
        } = serde_json::from_str(line).map_err(|_| no_record())?;
        let (text, _) = line.rsplit_once(BEFORE_HASH).ok_or_else(no_record)?;
        if hex(&Sha256::digest(text)) != hash || !line.ends_with(&format!("{BEFORE_HASH}{hash}\"}}")) {
            return Err(AuditError::Changed { number });
        }
        if self.lines == 1 {
            // Older records may have expired, so trust the first `prev_hash`. For record 1 it must be all zeros.
            self.first = number;
            self.hash = if number == 1 { hex(&[0; 32]) } else { prev_hash.clone() };
        } else if number != self.last + 1 {
            let missing = self.last + 1;
            return Err(AuditError::Missing { missing, found: number });
        }
        if prev_hash != self.hash {
            return Err(AuditError::Torn { number });
        }
        (self.last, self.hash) = (number, hash);
        Ok(())
    }

    /// Returns the sequence numbers of the first and last audit records read, or `(0, 0)` if none were read.
    pub fn numbers(&self) -> (u64, u64) {
        (self.first, self.last)
    }

    /// Returns the hash of the last verified audit record, in hexadecimal. Compare it with a later export to detect
    /// changes to this record or any earlier one.
    pub fn hash(&self) -> &str {
        &self.hash
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::COMMAND_SCHEMA;
    use crate::ids::{ConversationId, TenantId};

    /// A tenant name that needs JSON escaping and imitates the `hash` field of an audit record.
    const NAME: &str = "\"Wörter\",\"hash\":\"\n";

    fn log(names: &[&str]) -> Vec<String> {
        let mut chain = AuditChain::default();
        let mut lines = Vec::new();
        for (at_ms, name) in (5..).zip(names) {
            let envelope = Envelope {
                schema: COMMAND_SCHEMA,
                tenant: TenantId(1),
                key: None,
                command: Command::PutTenant {
                    name: (*name).to_owned(),
                },
            };
            for event in chain.note(actions(&envelope.command, &[]), &envelope, at_ms) {
                let Event::Audit(record) = event else {
                    panic!("{event:?}")
                };
                lines.push(record.line.clone());
            }
        }
        lines
    }

    fn verified(lines: &[String]) -> Result<(u64, u64), AuditError> {
        let mut verifier = AuditVerifier::default();
        lines.iter().try_for_each(|line| verifier.read(line))?;
        Ok(verifier.numbers())
    }

    /// Checks the exact text and hash of an audit record. The format must never change, because old exports must remain
    /// verifiable.
    #[test]
    fn record_format_is_stable() {
        let before = "0".repeat(64);
        let text =
            format!(r#"{{"number":1,"at_ms":5,"by":null,"action":"put_tenant","name":"acme","prev_hash":"{before}""#);
        let hash = hex(&Sha256::digest(&text));
        assert_eq!(log(&["acme"]), [format!(r#"{text},"hash":"{hash}"}}"#)]);
    }

    #[test]
    fn verifier_locates_tampering() {
        let lines = log(&["a", NAME, "c", "d"]);
        assert_eq!(verified(&lines), Ok((1, 4)));
        assert_eq!(verified(&lines[2..]), Ok((3, 4)), "older records may have expired");
        assert_eq!(verified(&[]), Ok((0, 0)));

        let with = |at: usize, line: String| {
            let mut lines = lines.clone();
            lines[at] = line;
            verified(&lines)
        };
        let changed = |number| Err(AuditError::Changed { number });
        assert_eq!(with(2, lines[2].replace("\"c\"", "\"x\"")), changed(3));
        assert_eq!(with(3, format!("{} ", lines[3])), changed(4));
        assert_eq!(with(1, "{}".to_owned()), Err(AuditError::NoRecord { line: 2 }));
        let other = log(&["a", "b", "c", "d"]);
        assert_eq!(with(1, other[1].clone()), Err(AuditError::Torn { number: 3 }));
        let missing = Err(AuditError::Missing { missing: 2, found: 3 });
        assert_eq!(verified(&[lines[0].clone(), lines[2].clone()]), missing);
    }

    #[test]
    fn customer_activity_is_not_audited() {
        let conversation = ConversationId(1);
        let command = Command::CustomerLeft { conversation };
        assert!(actions(&command, &[]).is_empty());
    }
}
