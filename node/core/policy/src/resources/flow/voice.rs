//! The parts of a flow that apply to phone calls.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FlowChoose, FlowStep};

/// The IVR (interactive voice response) of a voice line: a flow that answers each call before it enters a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Ivr {
    /// The name of the flow for dialed numbers that are not in `numbers`. If omitted, their calls enter a queue immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub flow: Option<String>,
    /// The names of the flows for particular dialed numbers, by E.164 number or extension.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub numbers: BTreeMap<String, String>,
    /// The voices of a multilingual flow, by language code. Other languages use the line's `voice`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub voices: BTreeMap<String, String>,
}

impl Ivr {
    /// Returns the names of all flows in use.
    pub fn flows(&self) -> BTreeSet<&String> {
        self.flow.iter().chain(self.numbers.values()).collect()
    }
}

/// How a caller answers an `ask` or `choose` step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct FlowInput {
    /// How long the caller has to start answering after the prompt, in milliseconds. Defaults to 5 seconds.
    #[schema(minimum = 500, maximum = 60_000)]
    pub timeout_ms: u64,
    /// The pause that ends a sequence of digits, in milliseconds. Defaults to 3 seconds.
    #[schema(minimum = 500, maximum = 30_000)]
    pub digit_timeout_ms: u64,
    /// How many times the question is asked. Defaults to 3.
    #[schema(minimum = 1, maximum = 9)]
    pub attempts: u8,
    /// The minimum number of digits for `ask`. Defaults to 1.
    #[schema(minimum = 1, maximum = 32)]
    pub min_digits: u8,
    /// The number of digits at which an answer to `ask` is complete. Defaults to 32.
    #[schema(minimum = 1, maximum = 32)]
    pub max_digits: u8,
    /// The key that ends an answer to `ask`: `#` (the default), `*`, or an empty string for none.
    #[schema(max_length = 1)]
    pub terminator: String,
    /// Whether the caller can also answer by speaking.
    pub speech: bool,
    /// Whether the digits are never stored. Only `http_request` can read them, as `sensitive.<save_to>`.
    pub sensitive: bool,
    /// The name of the step to run if the last attempt gets no answer. If omitted, the call enters the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_no_input: Option<String>,
    /// The name of the step to run if the last attempt gets an invalid answer. If omitted, the call enters the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_invalid: Option<String>,
}

impl Default for FlowInput {
    fn default() -> Self {
        Self {
            timeout_ms: 5_000,
            digit_timeout_ms: 3_000,
            attempts: 3,
            min_digits: 1,
            max_digits: 32,
            terminator: "#".to_owned(),
            speech: false,
            sensitive: false,
            on_no_input: None,
            on_invalid: None,
        }
    }
}

/// Reads the status of a queue into the variables `open`, `staffed` and `call`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowCheckQueue {
    /// The queue, which also becomes the default for later steps. If omitted, the routing rules choose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// Whether to tell the caller the position and the wait that they can expect, if the queue is open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub announce: bool,
    /// The name of the step to run outside the queue's business hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_closed: Option<String>,
}

/// Ends a call and queues a callback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowCallback {
    /// The queue in which the callback waits. Defaults to the call's queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// An expression for the number to call. Defaults to the caller's. It must match the line's `allowed_destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048, example = "attributes.mobile")]
    pub number: Option<String>,
    /// The name of the step to run if no callback is possible. If omitted, the caller waits in the queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
}

/// Lets the caller leave a voicemail, and then ends the call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowVoicemail {
    /// The queue that receives the voicemail. Defaults to the call's queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
}

/// Sends a text message to the caller's number, at most once per call. A reply enters a queue with the call's answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowSendMessage {
    /// The name of the channel account that sends the message, such as an SMS account.
    #[schema(min_length = 1, max_length = 64)]
    pub account: String,
    /// The message, by language code.
    pub text: BTreeMap<String, String>,
    /// The prefixes of the numbers that can receive the message. Caller IDs can be spoofed, so exclude expensive
    /// destinations.
    #[schema(min_items = 1, max_items = 64, example = json!(["+8190"]))]
    pub prefixes: Vec<String>,
    /// The queue that receives the reply. Defaults to the call's queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// The name of the step to run if the message cannot be sent. If omitted, the call enters the queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
}

impl FlowChoose {
    /// Returns the key that selects each option. The default is the option's place on a keypad: 1 to 9, 0, `*` and `#`.
    pub fn keys(&self) -> impl Iterator<Item = char> {
        let options = self.options.iter().zip("1234567890*#".chars());
        options.map(|(option, default)| {
            option
                .key
                .as_ref()
                .and_then(|key| key.chars().next())
                .unwrap_or(default)
        })
    }
}

impl FlowStep {
    /// Returns whether the step collects digits that must not be stored.
    pub fn is_sensitive(&self) -> bool {
        self.input.as_ref().is_some_and(|input| input.sensitive)
    }

    /// Returns whether the step works only in a phone call.
    pub fn requires_call(&self) -> bool {
        self.is_sensitive()
            || self.check_queue.is_some()
            || self.callback.is_some()
            || self.voicemail.is_some()
            || self.send_message.is_some()
            || (self.say.is_empty() && !self.play.is_empty())
    }

    /// Returns the name of the step's action and the queue that it refers to, if any.
    pub fn queue(&self) -> Option<(&'static str, QueueId)> {
        let queues = [
            ("handoff", self.handoff.as_ref().and_then(|action| action.queue)),
            ("check_queue", self.check_queue.as_ref().and_then(|action| action.queue)),
            ("callback", self.callback.as_ref().and_then(|action| action.queue)),
            ("voicemail", self.voicemail.as_ref().and_then(|action| action.queue)),
            (
                "send_message",
                self.send_message.as_ref().and_then(|action| action.queue),
            ),
        ];
        queues.into_iter().find_map(|(action, queue)| Some((action, queue?)))
    }
}
