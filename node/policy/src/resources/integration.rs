use std::collections::BTreeMap;

use routing::resources::Needed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{RequestEncoding, Resource, Secret, id_of};
use crate::mapping::Mapping;

/// An integration with an external system, such as a shop or a CRM. Its records about the customer appear beside the conversation, and agents can
/// write notes to it. Expressions are CEL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Integration {
    /// Resources of the kind `secret`, by the names that expressions know: `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The request that is sent when an agent opens a conversation.
    pub lookup: IntegrationLookup,
    /// How a note is written into it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<IntegrationNotes>,
}

/// What a system shows of a customer: expressions over `customer` (their `id`, and their `name`, `email` and `phone` as far as they are known, empty
/// otherwise; `fields`; `addresses`, by channel) and `secrets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IntegrationLookup {
    /// Where to ask. What stands there of the customer is written as addresses have it (`%40`); `null`: nobody is asked.
    #[schema(
        max_length = 2048,
        example = "customer.email == '' ? null : 'https://shop.example/orders?email=' + customer.email"
    )]
    pub url: String,
    /// By name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// A map, sent as `encoding` says; left out: it is asked with GET.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 4096)]
    pub body: Option<String>,
    /// How the body is encoded.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// Over `answer`, too: a list of maps with `title`, and `text` and `link` where there are any.
    #[schema(
        max_length = 4096,
        example = "answer.orders.map(o, {'title': o.number, 'text': o.state})"
    )]
    pub cards: String,
}

/// How a note is written: expressions over `customer` and `secrets`, over `answer` (what the system shows of them now), and over `text`, `agent` (their
/// name) and `conversation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IntegrationNotes {
    /// Where to.
    #[schema(max_length = 2048)]
    pub url: String,
    /// By name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// A map.
    #[schema(max_length = 4096)]
    pub body: String,
    /// How the body is encoded.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// Over `answer`, which is that to the note here: whether it was taken; left out: when the system answers 2xx.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub success_when: Option<String>,
}

/// What expressions may look at.
pub mod over {
    /// Of what is asked.
    pub const ASKED: [&str; 2] = ["customer", "secrets"];
    /// Of what came back.
    pub const SHOWN: [&str; 3] = ["customer", "secrets", "answer"];
    /// Of a note.
    pub const NOTE: [&str; 6] = ["customer", "secrets", "answer", "text", "agent", "conversation"];
}

impl Resource for Integration {
    const KIND: &'static str = "integration";
    const STAFF_READABLE: bool = true;

    fn needs(&self) -> Vec<Needed> {
        let secrets = self.secrets.values();
        secrets
            .map(|secret| Needed::Resource(id_of::<Secret>(secret)))
            .collect()
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let lookup = &self.lookup;
        let asked = lookup.headers.values().chain([&lookup.url]).chain(&lookup.body);
        let asked = asked.map(|text| ("lookup", text, &over::ASKED[..]));
        let notes = self.notes.iter().flat_map(|notes| {
            let texts = notes.headers.values().chain([&notes.url, &notes.body]);
            let texts = texts.map(|text| ("notes", text, &over::NOTE[..]));
            texts.chain(notes.success_when.iter().map(|text| ("notes", text, &over::SHOWN[..])))
        });
        let mut all = asked.chain([("lookup", &lookup.cards, &over::SHOWN[..])]).chain(notes);
        all.find_map(|(at, text, over)| Some((at, format!("`{text}`: {}", Mapping::new(text, over).err()?))))
    }
}
