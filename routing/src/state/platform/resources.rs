//! Changes to configuration resources. All changes of one command apply atomically.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::erasure::{self, KeyChange};
use crate::command::Principal;
use crate::event::{Event, Receipt};
use crate::helpdesk::{CONVERSATION_FIELD_KIND, FIELD_NAME_MAX_BYTES};
use crate::limits;
use crate::platform::automation::{RULE_KIND, RULES_MAX};
use crate::rejection::Rejection;
use crate::settings::resources::{
    BOT_KIND, Checkpoint, CheckpointSlot, DISPLAY_NAME_KIND, DISPLAY_NAMES_SINCE, ERASABLE_RESOURCES_SINCE, Needed,
    RETENTION_POLICY_KIND, RETENTION_POLICY_NAME, ResourceChange, ResourceContent, ResourceId, ResourceVersion,
    SECRET_KIND, TAG_KIND,
};
use crate::settings::roles;
use crate::state::config::{references, translations};
use crate::state::conversation::participants;
use crate::state::draft::Draft;
use crate::state::{presence, validate};
use crate::translation::{TRANSLATION_KIND, TRANSLATIONS_MAX};

/// The metadata of a configuration resource, such as a bot or a channel account. The resource's content is not kept in
/// the state machine. It appears only in the event emitted for each new version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resource {
    pub version: u64,
    pub needs: Vec<Needed>,
    /// Indexed by [`CheckpointSlot`].
    pub checkpoints: [Checkpoint; 2],
}

pub(crate) fn change(
    d: &mut Draft<'_>,
    changes: &[ResourceChange],
    by: &Principal,
    note: &str,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    validate::length("note", note.len(), limits::REMARK_MAX_BYTES)?;
    validate::at_most(
        "number of configuration changes",
        changes.len(),
        limits::RESOURCE_CHANGES_MAX,
    )?;
    let version = d.stored().version_after(d.stored().resources_version, d.at_ms);
    for ResourceChange {
        resource,
        expected,
        content,
    } in changes
    {
        named(resource, d.version)?;
        if resource.kind == TAG_KIND && content.is_some() {
            validate::tag(&resource.name)?;
        }
        if resource.kind == CONVERSATION_FIELD_KIND && content.is_some() {
            validate::length("conversation field name", resource.name.len(), FIELD_NAME_MAX_BYTES)?;
        }
        if resource.kind == RETENTION_POLICY_KIND && content.is_some() && resource.name != RETENTION_POLICY_NAME {
            let why = format!("the retention policy must be named `{RETENTION_POLICY_NAME}`");
            return Err(validate::invalid("name", why));
        }
        if d.changes.resources.contains_key(resource) {
            return Err(validate::invalid(
                &resource.to_string(),
                "appears more than once in the list of changes",
            ));
        }
        let row = d.resource(resource);
        let current = row.map_or(0, |row| row.version);
        let mut checkpoints = match row {
            Some(row) => row.checkpoints.clone(),
            None => std::array::from_fn(|_| Checkpoint {
                begins_after: d.stored().feed.last,
                ..Checkpoint::default()
            }),
        };
        if let Some(expected) = expected.filter(|expected| *expected != current) {
            return Err(Rejection::StaleResource {
                resource: resource.to_string(),
                expected,
                current,
            });
        }
        match content {
            Some(content) => within_limits(resource, content)?,
            None if current == 0 => return Err(Rejection::UnknownResource(resource.to_string())),
            None => {}
        }
        if let Some(content) = content.as_ref().filter(|_| resource.kind == RULE_KIND) {
            super::automation::traits::follow_save(d, &resource.name, &content.body, &mut checkpoints);
        }
        if let Some(content) = content.as_ref().filter(|_| resource.kind == TRANSLATION_KIND) {
            translations::follow_save(&resource.name, &content.body, &mut checkpoints)?;
        }
        d.put_resource(
            resource,
            content.as_ref().map(|content| Resource {
                version,
                needs: content.needs.clone(),
                checkpoints,
            }),
        );
        d.emit(Event::Resource(Arc::new(ResourceVersion {
            resource: resource.clone(),
            version,
            at_ms: d.at_ms,
            by: by.clone(),
            note: note.to_owned(),
            body: content.as_ref().map(|content| content.body.clone()),
        })));
        if content.is_none()
            && d.version >= ERASABLE_RESOURCES_SINCE
            && d.stored().keys.any()
            && let Some(owner) = resource.key_owner()
        {
            erasure::change(d, KeyChange::Customers(vec![owner]));
        }
    }
    validate::at_most(
        "number of configuration resources",
        d.resources().count(),
        limits::RESOURCES_MAX,
    )?;
    if changes.iter().any(|change| change.resource.kind == RULE_KIND) {
        let rules = d.resources().filter(|(id, _)| id.kind == RULE_KIND).count();
        validate::at_most("number of automation rules", rules, RULES_MAX)?;
        d.changes.automation = Some(super::automation::Change::RulesSaved);
    }
    if changes.iter().any(|change| change.resource.kind == TRANSLATION_KIND) {
        let languages = d.resources().filter(|(id, _)| id.kind == TRANSLATION_KIND).count();
        validate::at_most("number of languages", languages, TRANSLATIONS_MAX)?;
    }
    check_dependencies(d, changes)?;
    sign_out_deleted_bots(d, changes)?;
    update_members(d, changes)?;
    Ok(Receipt {
        seq: Some(version),
        ..d.receipt()
    })
}

/// Rejects the deletion of a role or team that an agent has. If one is redefined, its members stop monitoring
/// conversations, because they may no longer be permitted to.
fn update_members(d: &mut Draft<'_>, changes: &[ResourceChange]) -> Result<(), Rejection> {
    for ResourceChange { resource, content, .. } in changes {
        if ![roles::ROLE_KIND, roles::TEAM_KIND].contains(&resource.kind.as_str()) {
            continue;
        }
        let agents = d.stored().agents.iter();
        let members: Vec<_> = agents
            .filter(|(_, agent)| agent.settings.refers_to(resource))
            .map(|(id, _)| *id)
            .collect();
        if content.is_none() && !members.is_empty() {
            return Err(Rejection::InUse {
                what: resource.to_string(),
                by: "agents".to_owned(),
            });
        }
        for agent in members {
            participants::loses_rights(d, agent)?;
        }
    }
    Ok(())
}

/// Signs out the agent account of each bot that `changes` deletes. This cannot wait for a later command, because
/// without its configuration the account looks like that of an externally hosted bot.
fn sign_out_deleted_bots(d: &mut Draft<'_>, changes: &[ResourceChange]) -> Result<(), Rejection> {
    let before = d.base();
    for change in changes {
        if change.content.is_none()
            && change.resource.kind == BOT_KIND
            && let Some(agent) = before.agent_named(&change.resource.name)
            && before.is_hosted_bot(agent)
        {
            presence::sign_out(d, agent)?;
        }
    }
    Ok(())
}

/// Saves the event feed position of a consumer, such as a webhook. The update succeeds only if the stored checkpoint's
/// revision equals `expected` (compare-and-swap). It emits no event and does not change the resource's version.
pub(crate) fn checkpoint(
    d: &mut Draft<'_>,
    resource: &ResourceId,
    slot: CheckpointSlot,
    expected: u64,
    content: &Arc<str>,
) -> Result<Receipt, Rejection> {
    validate::length("checkpoint", content.len(), limits::CHECKPOINT_MAX_BYTES)?;
    let row = d.resource(resource);
    let row = row.ok_or_else(|| Rejection::UnknownResource(resource.to_string()))?;
    let Checkpoint {
        revision, begins_after, ..
    } = row.checkpoints[slot as usize];
    if revision != expected {
        return Err(Rejection::StaleResource {
            resource: format!("the checkpoint of {resource}"),
            expected,
            current: revision,
        });
    }
    let content = content.clone();
    let next = Checkpoint {
        revision: revision + 1,
        content,
        begins_after,
    };
    d.changes.checkpoint = Some((resource.clone(), slot, next));
    Ok(d.receipt())
}

fn named(resource: &ResourceId, version: u16) -> Result<(), Rejection> {
    let is_display_name = resource.kind == DISPLAY_NAME_KIND && version >= DISPLAY_NAMES_SINCE;
    let parts = if is_display_name { 2 } else { 1 };
    for (what, text) in [("resource kind", &resource.kind), ("resource name", &resource.name)] {
        for part in text.splitn(parts, '/') {
            validate::name(what, part)?;
        }
        if text.chars().any(char::is_control) {
            return Err(validate::invalid(what, "must not contain control characters"));
        }
    }
    // Logs of version 1 can have a custom role with the newer name, so the service layer reserves that one.
    let is_reserved = roles::BUILT_IN.contains(&resource.name.as_str()) && resource.name != roles::SHARED_INBOX_AGENT;
    if resource.kind == roles::ROLE_KIND && is_reserved {
        let why = format!("`{}` is a built-in role and cannot be changed", resource.name);
        return Err(validate::invalid("resource name", why));
    }
    Ok(())
}

fn within_limits(resource: &ResourceId, content: &ResourceContent) -> Result<(), Rejection> {
    validate::length(
        &resource.to_string(),
        content.body.len(),
        limits::RESOURCE_BODY_MAX_BYTES,
    )?;
    validate::at_most(
        "number of references to other configuration resources",
        content.needs.len(),
        limits::RESOURCE_NEEDS_MAX,
    )
}

/// Checks that `changes` leaves no configuration resource referring to something that is missing.
fn check_dependencies(d: &Draft<'_>, changes: &[ResourceChange]) -> Result<(), Rejection> {
    for ResourceChange { resource, content, .. } in changes {
        for needed in content.iter().flat_map(|content| &content.needs) {
            match needed {
                // The name is not repeated, because people enter the credential itself in its place.
                Needed::Resource(other) if other.kind == SECRET_KIND && d.resource(other).is_none() => {
                    return Err(Rejection::UnknownResource(format!(
                        "a `secret` resource that {resource} refers to by name"
                    )));
                }
                _ => references::must_exist(d, needed)?,
            }
        }
    }
    // One scan serves all deletions, because a command can delete a thousand articles of many thousands.
    let mut in_use: Option<BTreeSet<&Needed>> = None;
    for gone in changes.iter().filter(|change| change.content.is_none()) {
        let gone = &gone.resource;
        let needed = Needed::Resource(gone.clone());
        let in_use = in_use.get_or_insert_with(|| d.resources().flat_map(|(_, row)| &row.needs).collect());
        if in_use.contains(&needed)
            && let Some(by) = first_dependent(d, &needed)
        {
            return Err(Rejection::InUse {
                what: gone.to_string(),
                by: by.to_string(),
            });
        }
    }
    Ok(())
}

/// Returns the first configuration resource that depends on the queue or resource `needed`, if any.
pub(crate) fn first_dependent<'d>(d: &'d Draft<'_>, needed: &Needed) -> Option<&'d ResourceId> {
    let mut all = d.resources();
    all.find(|(_, row)| row.needs.contains(needed)).map(|(id, _)| id)
}
