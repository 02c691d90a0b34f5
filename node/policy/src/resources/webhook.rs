use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, Secret, id_of};

/// Where what happens in the tenant is sent to: its feed, event by event, signed by the rules of Standard Webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// Each event is one POST to it.
    #[schema(min_length = 1, max_length = 2000, example = "https://crm.example.org/kaiwa")]
    pub url: String,
    /// Names of the secrets that it is signed with. Usually one; two while the receiver is being given another.
    #[schema(min_items = 1, max_items = 2)]
    pub secrets: Vec<String>,
    /// Only these types of events; all, if none is named. `conversation` means all that begin so.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64, example = json!(["conversation.message", "conversation.closed"]))]
    pub types: Vec<String>,
    /// Nothing is sent as long as this is so; what happens meanwhile is sent afterwards, if that is within seven days.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

impl Resource for Webhook {
    const KIND: &'static str = "webhook";

    fn needs(&self) -> Vec<Needed> {
        let secrets = self.secrets.iter();
        secrets.map(|name| Needed::Resource(id_of::<Secret>(name))).collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        url_error(&self.url).map(|right| ("url", right))
    }
}

/// What would be right, if this is no URL that can be called.
pub(super) fn url_error(url: &str) -> Option<String> {
    let after = ["https://", "http://"]
        .iter()
        .find_map(|scheme| url.strip_prefix(scheme));
    let named = after.is_some_and(|after| !after.starts_with(['/', ':', '?', '#']) && !after.is_empty());
    let written = url.bytes().all(|byte| byte.is_ascii_graphic());
    let right = "it is written https://HOST/PATH, in ASCII and without spaces";
    (!named || !written).then(|| right.to_owned())
}
