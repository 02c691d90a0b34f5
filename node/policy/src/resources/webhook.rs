use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, Secret, id_of};

/// An HTTP endpoint that receives the tenant's events. Requests are signed according to the Standard Webhooks
/// specification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// The URL that receives the events in POST requests.
    #[schema(min_length = 1, max_length = 2000, example = "https://crm.example.org/kaiwa")]
    pub url: String,
    /// The names of the signing secrets. Use one normally, and two while rotating the secret.
    #[schema(min_items = 1, max_items = 2)]
    pub secrets: Vec<String>,
    /// The event types to send. A prefix such as `conversation` selects all types that start with it. Empty means all
    /// types.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64, example = json!(["conversation.message", "conversation.closed"]))]
    pub types: Vec<String>,
    /// The maximum number of events per request. If it is set, the body of every request is a JSON array of events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 500)]
    pub batch_size: Option<u16>,
    /// The maximum number of concurrent requests. By default, it is 64 and rises to 256 while the receiver responds
    /// quickly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 256)]
    pub concurrency: Option<u16>,
    /// Whether delivery is paused. When delivery resumes, missed events from the last seven days are sent.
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

/// Returns an error message unless `url` is an HTTP or HTTPS URL with a host and only printable ASCII characters.
pub(super) fn url_error(url: &str) -> Option<String> {
    let after = ["https://", "http://"]
        .iter()
        .find_map(|scheme| url.strip_prefix(scheme));
    let named = after.is_some_and(|after| !after.starts_with(['/', ':', '?', '#']) && !after.is_empty());
    let written = url.bytes().all(|byte| byte.is_ascii_graphic());
    let right = "the URL must have the form https://HOST/PATH, in ASCII and without spaces";
    (!named || !written).then(|| right.to_owned())
}
