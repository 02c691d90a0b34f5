//! Decides whether a customer can ask to be called back, and at which numbers.

use policy::resources::{Resource, VoiceLine};
use routing::ids::TenantId;
use runtime::problem::Problem;
use text::phone;

use crate::executor::{CommandExecutor, list_resources};

/// Returns the tenant's voice lines that allow callbacks.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn callback_lines(core: &dyn CommandExecutor, tenant: TenantId) -> Result<Vec<VoiceLine>, Problem> {
    let resources = list_resources(core, tenant, VoiceLine::KIND).await?;
    let bodies = resources.iter().filter_map(|resource| resource.body.as_deref());
    let lines: Result<Vec<VoiceLine>, _> = bodies.map(serde_json::from_str::<VoiceLine>).collect();
    let mut lines = lines.map_err(|_| Problem::internal())?;
    lines.retain(|line| line.callbacks && !line.allowed_destinations.is_empty());
    Ok(lines)
}

/// Returns the E.164 form of `typed` for the first of `lines` that may call it. A national number is read in each
/// line's country.
pub(super) fn callable_number(lines: &[VoiceLine], typed: &str) -> Result<String, Problem> {
    if lines.is_empty() {
        let detail = "callbacks require a `voice_line` resource with `allowed_destinations`";
        return Err(Problem::unprocessable("callback_unavailable", detail));
    }
    let mut is_number = false;
    for line in lines {
        let country = line.country.parse::<phone::Country>().ok();
        let number = country.and_then(|country| phone::to_e164(typed, country));
        let Some(number) = number.filter(|number| phone::has_possible_length(number)) else {
            continue;
        };
        if line.may_call_back(&number) {
            return Ok(number);
        }
        is_number = true;
    }
    Err(match is_number {
        true => Problem::unprocessable(
            "phone_number_not_allowed",
            "callbacks to this country or number range are not offered",
        ),
        false => Problem::unprocessable(
            "invalid_phone_number",
            "the callback number is not a complete phone number; use a format such as +1 202 555 0123",
        ),
    })
}
