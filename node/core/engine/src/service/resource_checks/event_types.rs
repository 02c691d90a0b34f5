//! Checks the `types` of webhooks and streams, because a misspelled type would silently match no events.

use policy::resources::{Resource, Stream, Webhook};
use routing::settings::resources::ResourceChange;
use runtime::problem::Problem;

use super::{changed, locate};
use crate::feed::FeatureEventTypes;

/// Selects no events, for a webhook that receives only the calls of automation rules and macros.
const AUTOMATION_ONLY: &str = "automation";

pub(super) fn check(known: &FeatureEventTypes, changes: &[ResourceChange]) -> Result<(), Problem> {
    let webhooks = changed::<Webhook>(changes)
        .into_iter()
        .filter_map(|(name, webhook)| Some((Webhook::KIND, name, webhook?.types)));
    let streams = changed::<Stream>(changes)
        .into_iter()
        .filter_map(|(name, stream)| Some((Stream::KIND, name, stream?.types)));
    for (kind, name, types) in webhooks.chain(streams) {
        let is_filter = |wanted: &&String| kind != Webhook::KIND || *wanted != AUTOMATION_ONLY;
        if let Err(detail) = types
            .iter()
            .filter(is_filter)
            .try_for_each(|wanted| known.check_filter(wanted))
        {
            let problem = Problem::unprocessable("invalid_value", detail);
            return Err(locate(problem, changes, kind, &name, "/types"));
        }
    }
    Ok(())
}
