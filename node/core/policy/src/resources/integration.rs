use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{OAuthClient, RequestEncoding, Resource, ResourceScope, StaffFields};
use crate::mapping::Mapping;

/// An integration with an external system, such as a shop or a CRM. Agents see that system's records about the customer
/// beside the conversation, and can write notes back to it. Requests are configured with CEL expressions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Integration {
    /// A map from aliases to the names of `secret` resources. For example, expressions read the secret with the alias
    /// `token` as `secrets.token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The OAuth client whose access token is sent in the `Authorization` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthClient>,
    /// The request that fetches the customer's records when an agent opens a conversation.
    pub lookup: IntegrationLookup,
    /// The request that writes an agent's note to the external system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<IntegrationNotes>,
}

/// CEL expressions that fetch a customer's records from an external system. They can use `secrets` and `customer`,
/// which has `id`, `name`, `email`, `phone`, `fields` and `addresses` (by channel). An unknown name, email or phone is
/// an empty string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IntegrationLookup {
    /// An expression for the request URL. Customer data is percent-encoded. Return `null` to skip the lookup.
    #[schema(
        max_length = 2048,
        example = "customer.email == '' ? null : 'https://shop.example/orders?email=' + customer.email"
    )]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body, which must return a map. If omitted, a GET request is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 4096)]
    pub body: Option<String>,
    /// The encoding of the request body.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// An expression that converts the response, `answer`, to the cards shown to agents. It must return a list of maps
    /// with `title` and, optionally, `text` and `link`. It cannot use `secrets`.
    #[schema(
        max_length = 4096,
        example = "answer.orders.map(o, {'title': o.number, 'text': o.state})"
    )]
    pub cards: String,
}

/// CEL expressions that write an agent's note to an external system. They can use `customer`, `secrets`, `answer` (the
/// current lookup response), `text` (the note), `agent` (the agent's name) and `conversation`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IntegrationNotes {
    /// An expression for the request URL.
    #[schema(max_length = 2048)]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body, which must return a map.
    #[schema(max_length = 4096)]
    pub body: String,
    /// The encoding of the request body.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// An expression that returns whether the note was accepted. Here `answer` is the response to this request. If
    /// omitted, any 2xx status counts as success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 2048)]
    pub success_when: Option<String>,
}

/// The variables available to the CEL expressions of an integration.
pub mod over {
    /// The variables of expressions that build the lookup request.
    pub const LOOKUP_VARIABLES: [&str; 2] = ["customer", "secrets"];
    /// The variables available to `cards` and `success_when`, the CEL expressions that read the external system's
    /// response.
    pub const SHOWN: [&str; 2] = ["customer", "answer"];
    /// The variables available to the CEL expressions that send an agent's note to the external system.
    pub const NOTE: [&str; 6] = ["customer", "secrets", "answer", "text", "agent", "conversation"];
}

impl Resource for Integration {
    const KIND: &'static str = "integration";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::Only(&[]);

    fn nested_error(&self) -> Option<(String, String)> {
        self.oauth.as_ref()?.error_at("oauth")
    }

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let (lookup, request) = (&self.lookup, &over::LOOKUP_VARIABLES[..]);
        let mut all = vec![("lookup/url", &lookup.url, request)];
        all.extend(lookup.headers.values().map(|text| ("lookup/headers", text, request)));
        all.extend(lookup.body.iter().map(|text| ("lookup/body", text, request)));
        let (note, response) = (&over::NOTE[..], &over::SHOWN[..]);
        all.push(("lookup/cards", &lookup.cards, response));
        if let Some(notes) = &self.notes {
            all.extend([("notes/url", &notes.url, note), ("notes/body", &notes.body, note)]);
            all.extend(notes.headers.values().map(|text| ("notes/headers", text, note)));
            all.extend(
                notes
                    .success_when
                    .iter()
                    .map(|text| ("notes/success_when", text, response)),
            );
        }
        all.into_iter()
            .find_map(|(at, text, over)| Some((at, format!("`{text}`: {}", Mapping::new(text, over).err()?))))
    }
}
