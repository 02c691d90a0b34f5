//! The carrier's information about an inbound call.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the carrier's SIP INVITE says about a call, besides the two phone numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CallDetails {
    /// The caller's display name, unless it is withheld.
    #[schema(max_length = 256)]
    pub name: Option<String>,
    /// Whether the caller's number is withheld or unavailable.
    pub withheld: bool,
    /// The number that most recently forwarded the call, from `Diversion` or `History-Info`.
    #[schema(max_length = 64)]
    pub forwarded_from: Option<String>,
    /// Why the call was forwarded, as in RFC 5806, such as `no-answer` or `user-busy`.
    #[schema(max_length = 256)]
    pub forward_reason: Option<String>,
    /// Whether the caller ID passed the carrier's STIR/SHAKEN verification, or `null` if it was not checked.
    pub verified: Option<bool>,
    /// The `X-` and `User-to-User` headers by lowercase name: at most 24, of up to 256 characters each.
    pub headers: BTreeMap<String, String>,
}

impl CallDetails {
    /// The maximum number of entries in `headers`.
    pub const HEADERS_MAX: usize = 24;
    /// The maximum length of a text value, in characters.
    pub const VALUE_MAX: usize = 256;
}
