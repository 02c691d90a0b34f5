use protocol::access::{Permission, Requirement};
use routing::limits::NAME_MAX_BYTES;
use routing::settings::resources::{DISPLAY_NAME_KIND, ResourceId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Kind, Resource, ResourceScope, StaffFields};

/// The targets that are not resources.
const OTHER_KINDS: [&str; 5] = [
    DisplayName::API_KEY_KIND,
    "ivr_recording",
    "skill",
    "sla",
    DisplayName::WORKSPACE_KIND,
];

/// The kinds that have a `title` of their own, or whose name is not shown.
const EXCLUDED_KINDS: [&str; 16] = [
    "article",
    "article_category",
    "automation_rule",
    "blocklist",
    "call_campaign",
    "costs",
    DISPLAY_NAME_KIND,
    "help_center",
    "macro",
    "modules",
    "retention_policy",
    "sampling_rule",
    "scorecard",
    "segment",
    "staff_policy",
    "translation",
];

/// The kinds that staff cannot list, but whose names appear in the conversations that they read.
const KINDS_IN_CONVERSATIONS: [&str; 6] = ["ai_agent", "ai_tool", "bot", "channel", "role", "team"];

/// The text that people see in place of an item's permanent name.
///
/// It is stored as `KIND/NAME`, such as `tag/vip`, `skill/billing`, `sla/gold` or `workspace/default`. Changing it
/// requires the access that changing the item does. It outlasts the item, because conversations and reports may still
/// show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DisplayName {
    /// One line of text, in any language.
    #[schema(min_length = 1, max_length = 100, example = "Key accounts")]
    pub text: String,
}

impl DisplayName {
    /// The kind under which the display name of an API key is stored, with the key's name.
    pub const API_KEY_KIND: &'static str = "api_key";
    /// The kind under which the workspace's own display name is stored.
    pub const WORKSPACE_KIND: &'static str = "workspace";
    /// The name under which the workspace's own display name is stored.
    pub const WORKSPACE_NAME: &'static str = "default";

    /// Returns whether the items of `kind` can have a display name.
    pub fn applies_to(kind: &str) -> bool {
        OTHER_KINDS.contains(&kind) || (Kind::named(kind).is_some() && !EXCLUDED_KINDS.contains(&kind))
    }

    /// Returns whether all staff may read the display names of `kind`.
    pub fn is_for_staff(kind: &str) -> bool {
        KINDS_IN_CONVERSATIONS.contains(&kind)
            || Kind::named(kind).is_none_or(|kind| kind.staff_fields != StaffFields::None)
    }

    /// Returns the item that the display name stored as `key` belongs to.
    ///
    /// # Errors
    /// Returns a message if `key` is not `KIND/NAME`, or the kind cannot have display names.
    pub fn target(key: &str) -> Result<ResourceId, String> {
        let parts = key.split_once('/');
        let Some((kind, name)) = parts.filter(|(_, name)| (1..=NAME_MAX_BYTES).contains(&name.len())) else {
            return Err(format!("`{key}` is not a kind and a name, such as `tag/vip`"));
        };
        if !Self::applies_to(kind) {
            return Err(format!(
                "`{kind}` cannot have a display name; if it has a `name` or `title` field, change that instead"
            ));
        }
        if kind == Self::WORKSPACE_KIND && name != Self::WORKSPACE_NAME {
            return Err("the workspace's display name is stored as `workspace/default`".to_owned());
        }
        Ok(ResourceId {
            kind: kind.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Returns what renaming `target` requires.
    pub fn requirement_for(target: &ResourceId) -> Requirement {
        if target.kind == Self::API_KEY_KIND {
            return Requirement::any_of(&[Permission::SecurityWrite]);
        }
        Kind::named(&target.kind).map_or(Requirement::any_of(&[Permission::SettingsWrite]), |kind| {
            kind.write_requirement()
        })
    }
}

impl Resource for DisplayName {
    const KIND: &'static str = DISPLAY_NAME_KIND;
    // The service layer applies the scope of the target.
    const SCOPE: ResourceScope = ResourceScope::Shared;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let is_invalid = self.text.trim().is_empty() || self.text.contains(char::is_control);
        is_invalid.then(|| ("text", "a display name must be one line that is not blank".to_owned()))
    }
}
