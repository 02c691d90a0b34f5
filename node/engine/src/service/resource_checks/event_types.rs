//! Checks the `types` of webhooks and streams, because a misspelled type would silently match no events.

use std::sync::LazyLock;

use policy::resources::{Resource, Stream, Webhook};
use routing::resources::ResourceChange;
use runtime::problem::Problem;

use super::{changed, locate};
use crate::feed::{EventPayload, wants};

/// Selects no events, for a webhook that receives only the calls of automation rules and macros.
const AUTOMATION_ONLY: &str = "automation";

static EVENT_TYPES: LazyLock<Vec<String>> = LazyLock::new(EventPayload::types);

pub(super) fn check(changes: &[ResourceChange]) -> Result<(), Problem> {
    let webhooks = changed::<Webhook>(changes)
        .into_iter()
        .filter_map(|(name, webhook)| Some((Webhook::KIND, name, webhook?.types)));
    let streams = changed::<Stream>(changes)
        .into_iter()
        .filter_map(|(name, stream)| Some((Stream::KIND, name, stream?.types)));
    for (kind, name, types) in webhooks.chain(streams) {
        let is_known = |wanted: &String| {
            (kind == Webhook::KIND && wanted == AUTOMATION_ONLY)
                || EVENT_TYPES
                    .iter()
                    .any(|known| wants(std::slice::from_ref(wanted), known))
        };
        if let Some(unknown) = types.iter().find(|wanted| !is_known(wanted)) {
            let detail = format!("`{unknown}` is not an event type or a group of types, such as `conversation`");
            let problem = Problem::unprocessable("invalid_value", detail);
            return Err(locate(problem, changes, kind, &name, "/types"));
        }
    }
    Ok(())
}
