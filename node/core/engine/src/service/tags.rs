//! Validates tags against the tenant's `tag` resources.

use std::collections::BTreeSet;

use policy::resources::{Resource, Tag};
use routing::ids::TenantId;
use runtime::problem::Problem;

use super::AppState;
use crate::executor::list_resources;

/// The maximum number of valid tags to suggest in an `unknown_tag` error message.
const SUGGESTED_TAGS_MAX: usize = 50;

/// Returns the tags as a set. `pointer` is the JSON pointer to the tag list in the request body.
///
/// # Errors
/// Returns `unknown_tag` (404) if a tag is not defined or is archived. Also fails if a query fails.
pub async fn validate_tags(
    state: &AppState,
    tenant: TenantId,
    tags: Vec<String>,
    pointer: &str,
) -> Result<BTreeSet<String>, Problem> {
    if tags.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut offered = Vec::new();
    for resource in list_resources(&*state.backend, tenant, Tag::KIND).await? {
        let tag: Option<Tag> = resource.body.and_then(|body| serde_json::from_str(&body).ok());
        offered.extend(tag.filter(|tag| !tag.archived).map(|_| resource.resource.name));
    }
    let set = |(at, tag): (usize, String)| match offered.contains(&tag) {
        true => Ok(tag),
        false => {
            let more = if offered.len() > SUGGESTED_TAGS_MAX {
                ", …"
            } else {
                ""
            };
            let names = offered[..offered.len().min(SUGGESTED_TAGS_MAX)].join(", ");
            let there = if names.is_empty() {
                "none".to_owned()
            } else {
                names + more
            };
            let detail = format!("the tag `{tag}` was not found or is archived; available tags: {there}");
            Err(Problem::not_found("unknown_tag", detail).at(format!("{pointer}/{at}")))
        }
    };
    tags.into_iter().enumerate().map(set).collect()
}
