use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

const AMOUNT_MAX: f64 = 1e12;

/// What support costs, for the business results report. Reports use the resource named `default`, also for past
/// periods. All amounts are in `currency`, and are added up.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Costs {
    /// The ISO 4217 currency code. Only orders in this currency count toward the return on investment.
    #[schema(pattern = "^[A-Z]{3}$", example = "EUR")]
    pub currency: String,
    /// The fixed costs per month, such as salaries and software. All conversations of a period share them equally.
    #[serde(default)]
    pub per_month: f64,
    /// The cost of an hour of handle time, excluding that of bots.
    #[serde(default)]
    pub per_handle_hour: f64,
    /// The cost of each conversation that a bot takes part in.
    #[serde(default)]
    pub per_bot_conversation: f64,
    /// The cost of each conversation, by channel.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub per_conversation: BTreeMap<String, f64>,
}

impl Costs {
    /// The name of the resource that reports use.
    pub const NAME: &str = "default";
}

impl Resource for Costs {
    const KIND: &'static str = "costs";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let single = [
            ("per_month", self.per_month),
            ("per_handle_hour", self.per_handle_hour),
            ("per_bot_conversation", self.per_bot_conversation),
        ];
        let by_channel = self
            .per_conversation
            .values()
            .map(|amount| ("per_conversation", *amount));
        let (field, _) = by_channel
            .chain(single)
            .find(|(_, amount)| !(0.0..=AMOUNT_MAX).contains(amount))?;
        Some((field, format!("an amount must be between 0 and {AMOUNT_MAX}")))
    }
}
