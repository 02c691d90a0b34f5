//! The names and pictures under which agents appear to customers, and their personal canned responses, signatures
//! and saved pages.
//!
//! A profile is a record. Its picture is a small `data:` URL, so it needs no file storage or cleanup.

use std::collections::BTreeMap;

use policy::resources::CannedResponse;
use protocol::access::Viewer;
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::records::Collection;
use super::{AppState, display_names};

/// The profiles by agent ID. [`AppState::remove_agent`] deletes an agent's profile.
pub const PROFILES: Collection<StoredProfile> = Collection::new("agents.profiles");

/// Each agent's personal canned responses, by agent ID. [`AppState::remove_agent`] deletes them too.
pub const PERSONAL_RESPONSES: Collection<Vec<PersonalCannedResponse>> = Collection::new("agents.canned_responses");

/// Each agent's email signature in Markdown, by agent ID. [`AppState::remove_agent`] deletes it too.
pub const SIGNATURES: Collection<String> = Collection::new("agents.signatures");

/// The names of each member's saved pages by path, by agent ID. [`AppState::remove_agent`] deletes them too.
pub const SAVED_PAGES: Collection<BTreeMap<String, String>> = Collection::new("agents.saved_pages");

/// A canned response that only its author sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PersonalCannedResponse {
    /// The ID that the client chose.
    pub id: String,
    /// The name by which the agent finds the response.
    pub name: String,
    /// The content.
    pub response: CannedResponse,
}

/// What an agent chose to show to customers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredProfile {
    /// The name to show instead of the agent's own.
    pub display_name: Option<String>,
    /// The picture, as a `data:` URL.
    pub avatar: Option<String>,
}

impl StoredProfile {
    /// Returns an agent's profile, which is empty if none was stored. A bot's display name fills in for the profile's.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn load(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<Self, Problem> {
        let record = state.records(tenant).get(PROFILES, &agent.to_string()).await?;
        let mut profile: Self = record.map(|record| record.value).unwrap_or_default();
        if profile.display_name.is_none() {
            profile.display_name = display_names::of_bot(state, tenant, agent).await?;
        }
        Ok(profile)
    }

    /// Returns the display name, or else `own_name` if customers may see it.
    pub fn public_name(&self, own_name: Option<String>) -> Option<String> {
        self.display_name
            .clone()
            .or_else(|| Viewer::Customer.agent_name(own_name?))
    }
}
