//! An outside phone number that an agent added to a call.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::LegState;

/// An outside phone number that the voice bridge should connect to a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExternalParty {
    /// The number in E.164 format.
    pub number: String,
    /// Distinguishes successive attempts. The voice bridge dials once for each value.
    pub turn: u64,
}

/// The state of the connection to a call's external party.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalLegReport {
    /// The external party's `turn` in the call plan.
    pub turn: u64,
    /// The state of the connection.
    pub state: LegState,
    /// The SIP status code that rejected the call, if any.
    #[serde(default)]
    pub status: Option<u16>,
}
