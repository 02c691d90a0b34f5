mod trust;
mod validation;
mod voice;

use std::collections::BTreeMap;

use regex::Regex;
use routing::ids::{AgentId, QueueId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::validation::FlowProblem;
pub use self::voice::{FlowCallback, FlowCheckQueue, FlowInput, FlowSendMessage, FlowVoicemail, Ivr};
use super::redaction_rule::compiled;
use super::{OAuthClient, RequestEncoding, Resource, ResourceScope, StaffFields};

/// The scripted dialog of a bot or an IVR, as a sequence of steps.
///
/// Messages are templates keyed by language code, in which `{{ order }}` inserts the attribute `order`. Expressions use
/// CEL, with the variables `attributes`, `trusted`, `channel`, `text` (the customer's latest message), `greets`
/// (whether that message is only a greeting), and `open` and `staffed` (the status of the bot's handoff queue). In a
/// phone call, `call` has the fields `position`, `wait_minutes` and `can_call_back`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Flow {
    /// Whether this is an IVR flow. It can use the steps for phone calls, and no chat bot can follow it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub voice: bool,
    /// The steps, starting with the first. After the last step, the conversation is handed off to human agents.
    #[schema(min_items = 1, max_items = 200)]
    pub steps: Vec<FlowStep>,
    /// A map from aliases to the names of `secret` resources. For example, `http_request` expressions read the secret
    /// with the alias `token` as `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// A step of a bot flow. It sets attributes, sends a message, and then performs at most one action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowStep {
    /// A unique name that other steps use to jump to this step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub name: Option<String>,
    /// A condition, as a CEL expression. The step is skipped unless it is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "!open")]
    pub when: Option<String>,
    /// The conversation attributes to set, as a map from attribute name to CEL expression. They are visible only to
    /// staff. A value is unverified if its expression reads `attributes`, `text` or `greets`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// Whether the values in `set` are verified whatever they read, because an earlier step has checked them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vouch: bool,
    /// The message or question to send, by language code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub say: BTreeMap<String, String>,
    /// The name of the recording that callers hear instead of `say`, by language code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub play: BTreeMap<String, String>,
    /// Whether callers hear the whole prompt even if they press a key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uninterruptible: bool,
    /// How a caller answers `ask` or `choose`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<FlowInput>,
    /// Waits for a free-form answer and validates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask: Option<FlowAsk>,
    /// Waits for the customer to select one of several options.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub choose: Option<FlowChoose>,
    /// Sends the knowledge base article that best matches the customer's latest message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub article: Option<FlowArticle>,
    /// Sends an HTTP request to an external system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_request: Option<FlowHttpRequest>,
    /// Jumps to the step of the first branch whose condition is true. If there is none, the flow continues with `next`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 12)]
    pub branch: Vec<FlowBranch>,
    /// Hands the conversation off to human agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handoff: Option<FlowHandoff>,
    /// Closes the conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<FlowEnd>,
    /// Checks a queue's business hours and wait. Only for phone calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_queue: Option<FlowCheckQueue>,
    /// Ends the call and queues a callback. Only for phone calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback: Option<FlowCallback>,
    /// Takes a voicemail. Only for phone calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voicemail: Option<FlowVoicemail>,
    /// Sends the caller a text message. Only for phone calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub send_message: Option<FlowSendMessage>,
    /// The name of the next step. Defaults to the following step in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The step's place on the flow builder's canvas. It does not affect conversations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<FlowPosition>,
}

/// A point on the flow builder's canvas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowPosition {
    /// The distance to the right of the origin, in pixels.
    pub x: i32,
    /// The distance below the origin, in pixels.
    pub y: i32,
}

/// A conditional jump in a flow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowBranch {
    /// The condition, as a CEL expression. A condition on a missing attribute is false.
    #[schema(max_length = 2048, example = "!open")]
    pub when: String,
    /// The name of the step to run if the condition is true.
    pub next: String,
}

/// Settings for validating and storing a customer's answer to a bot's question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowAsk {
    /// The attribute that stores the answer. The value counts as customer-supplied and is not trusted.
    #[schema(example = "order")]
    pub save_to: String,
    /// The expected type of the answer.
    #[serde(default)]
    pub r#type: FlowAnswerType,
    /// Whether a date is expected to be in the past. If so, "Monday" means the previous Monday instead of the next.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub past: bool,
    /// A regular expression that extracts the answer from the message. Matches inside a longer word or email address
    /// are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 1000, example = "[0-9]{5}")]
    pub pattern: Option<String>,
    /// Whether to skip the question if the answer is already known. It is known if the `save_to` attribute has a valid
    /// value, or if the customer's first message contains the requested email address or matches `pattern`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_if_known: bool,
    /// The message to send after an invalid answer, by language code. Defaults to repeating the question.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retry: BTreeMap<String, String>,
}

/// The expected type of an answer to a bot's question. The value can appear anywhere in the customer's message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlowAnswerType {
    /// Any non-empty text.
    #[default]
    Text,
    /// An email address.
    Email,
    /// A phone number of 7 to 15 digits.
    Tel,
    /// An integer, in digits or words.
    Number,
    /// A date, such as "2027-01-31", "January 31" or "Monday", in the tenant's time zone. It is stored as `YYYY-MM-DD`.
    Date,
}

/// A multiple-choice question. The customer clicks an option, types its number, or answers in their own words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowChoose {
    /// The attribute that stores the selected option's value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub save_to: Option<String>,
    /// The options, in display order.
    #[schema(min_items = 1, max_items = 12)]
    pub options: Vec<FlowOption>,
    /// The name of the step to run if the reply selects no option, such as a new question. If omitted, the bot asks again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_other: Option<String>,
}

/// An option of a bot's multiple-choice question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowOption {
    /// The value that is stored when the customer selects this option.
    #[schema(min_length = 1, max_length = 200)]
    pub value: String,
    /// The text shown to the customer, by language code. Defaults to `value`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub label: BTreeMap<String, String>,
    /// The key that selects this option in a phone call: a digit, `*` or `#`. Defaults to the option's number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Other wordings that select this option, in any language.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 50)]
    pub examples: Vec<String>,
    /// If set, selecting this option rates the most recently sent article as helpful (`true`) or unhelpful (`false`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helpful: Option<bool>,
    /// The name of the step to run when the customer selects this option.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Settings for a flow step that searches the knowledge base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowArticle {
    /// The name of the step to run if no article reaches the confidence threshold. If omitted, the bot says that it
    /// does not know the answer and hands off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_no_match: Option<String>,
}

/// An HTTP request from a flow to an external system. Its URL, headers and body are CEL expressions that can also use
/// `secrets` and `sensitive`. The request may be sent more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHttpRequest {
    /// An expression for the request URL. Attributes and `text` are percent-encoded.
    #[schema(max_length = 2048, example = "'https://shop.example/orders/' + attributes.order")]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body, which must return a map. If omitted, a GET request is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub body: Option<String>,
    /// The encoding of the request body.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// The OAuth client whose access token is sent in the `Authorization` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthClient>,
    /// The conversation attributes to set from the response, as a map from attribute name to expression. They are
    /// visible only to staff. The expressions can use `answer` (the response) but not `secrets`. The response is
    /// unverified if the request reads `attributes`, `text`, `greets` or `sensitive`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// Whether the values in `set` are verified whatever they read, because the request succeeds only after a check such
    /// as that of a PIN.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vouch: bool,
    /// The name of the step to run if the request fails. If omitted, the conversation is handed off to human agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
}

/// The destination of a handoff from a bot to human agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowHandoff {
    /// The queue that receives the conversation. Defaults to the bot's `handoff_queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// The agent who is offered the conversation first, if available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
}

/// The outcome that a flow records when it closes a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowEnd {
    /// Whether reports count the conversation as unresolved.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unresolved: bool,
    /// An expression for the customer's rating, 1 to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "int(attributes.stars)")]
    pub rating: Option<String>,
}

impl Flow {
    /// The variables available to every CEL expression in a flow.
    pub const VARIABLES: [&str; 8] = [
        "attributes",
        "trusted",
        "channel",
        "text",
        "greets",
        "open",
        "staffed",
        "call",
    ];

    /// Returns the index of the step with the given name, if there is one.
    pub fn step(&self, name: &str) -> Option<usize> {
        self.steps.iter().position(|step| step.name.as_deref() == Some(name))
    }

    /// Checks that a bot may set the attribute `name`. Dots are not allowed, because prefixes such as `staff.` are
    /// reserved for recording who set an attribute.
    ///
    /// # Errors
    /// Returns a message unless the name is 1 to 48 bytes of letters, digits and underscores.
    pub fn may_set(name: &str) -> Result<(), String> {
        let is_plain = (1..=48).contains(&name.len()) && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        match is_plain {
            true => Ok(()),
            false => Err(format!(
                "attribute `{name:.64}` cannot be set: the name must be 1 to 48 bytes of letters, digits and `_`"
            )),
        }
    }
}

impl FlowStep {
    fn oauth(&self) -> Option<&OAuthClient> {
        self.http_request.as_ref()?.oauth.as_ref()
    }
}

impl Resource for Flow {
    const KIND: &'static str = "flow";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn nested_error(&self) -> Option<(String, String)> {
        for (index, step) in self.steps.iter().enumerate() {
            if let Some(oauth) = step.oauth()
                && let Some(error) = oauth.error_at(&format!("steps/{index}/http_request/oauth"))
            {
                return Some(error);
            }
        }
        let FlowProblem {
            step, field, detail, ..
        } = self.problems().into_iter().next()?;
        Some((format!("steps/{step}{field}"), format!("step {}: {detail}", step + 1)))
    }
}

impl FlowAsk {
    /// Compiles `pattern`. Returns `None` if it is absent or invalid.
    pub fn regex(&self) -> Option<Regex> {
        compiled(self.pattern.as_ref()?).ok()
    }
}
