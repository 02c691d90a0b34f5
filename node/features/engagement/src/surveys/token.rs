//! Survey tokens, which let their holder answer one survey about one conversation.
//!
//! A token is short enough for an SMS. It is signed with the conversation's key, so every node produces the same token,
//! and erasing the conversation invalidates it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::{AppState, query};
use hmac::{Hmac, Mac};
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;
use sha2::Sha256;
use subtle::ConstantTimeEq;

const SIGNATURE_BYTES: usize = 16;

/// The claims of a survey token.
pub(crate) struct SurveyToken {
    pub tenant: TenantId,
    pub conversation: ConversationId,
    pub survey: String,
}

/// Returns the error for a token that is forged or expired, or whose survey or conversation no longer exists.
pub(crate) fn unknown() -> Problem {
    Problem::not_found(
        "unknown_survey",
        "this survey has expired, or the link is invalid or incomplete",
    )
}

impl SurveyToken {
    /// Signs the survey token and encodes it as URL-safe Base64. The encoded bytes are a truncated HMAC-SHA256
    /// signature, the tenant ID, the conversation ID and the survey name.
    pub(crate) async fn signed(&self, state: &AppState) -> Result<String, Problem> {
        let Some(key) = state
            .query(self.tenant, query::ConversationKey(self.conversation))
            .await?
        else {
            return Err(unknown());
        };
        let ids = [self.tenant.0, self.conversation.0].map(u128::to_be_bytes);
        let payload = [ids.as_flattened(), self.survey.as_bytes()].concat();
        let mac = Hmac::<Sha256>::new_from_slice(&key).map_err(|_| Problem::internal())?;
        let signature = mac
            .chain_update("survey")
            .chain_update(&payload)
            .finalize()
            .into_bytes();
        Ok(URL_SAFE_NO_PAD.encode([&signature[..SIGNATURE_BYTES], &payload].concat()))
    }

    /// Parses a token produced by [`Self::signed`] and verifies its signature.
    pub(crate) async fn verified(state: &AppState, text: &str) -> Result<Self, Problem> {
        let is_known = |ticket: &Self| state.backend.metadata().tenants.contains_key(&ticket.tenant);
        let ticket = Self::claimed(text).filter(is_known).ok_or_else(unknown)?;
        let is_ours = ticket.signed(state).await?.as_bytes().ct_eq(text.as_bytes());
        bool::from(is_ours).then_some(ticket).ok_or_else(unknown)
    }

    fn claimed(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (tenant, rest) = bytes.get(SIGNATURE_BYTES..)?.split_first_chunk()?;
        let (conversation, survey) = rest.split_first_chunk()?;
        Some(Self {
            tenant: TenantId(u128::from_be_bytes(*tenant)),
            conversation: ConversationId(u128::from_be_bytes(*conversation)),
            survey: str::from_utf8(survey).ok()?.to_owned(),
        })
    }
}
