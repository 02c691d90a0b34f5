//! The settings that shape a mailbox's outbound email.

use routing::conversation::outbound_email::SIGNATURE_MAX_BYTES;
use serde::{Deserialize, Serialize};
use serde_json::json;
use text::{markdown, template};
use utoipa::ToSchema;

/// Where outbound email uses plus addresses, such as `support+…@shop.example`, to identify its conversation. Without
/// them, replies and bounces are matched by message ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlusAddressing {
    /// In `Reply-To` and as the envelope sender.
    All,
    /// Only in `Reply-To`, for providers that refuse or rewrite another envelope sender.
    ReplyTo,
    /// Nowhere, for mailboxes that do not receive email at plus addresses.
    Off,
}

/// Renders a signature template as Markdown. `agent` and `mailbox` are display names, and may be empty.
///
/// # Errors
/// Returns the reason if the template is invalid, needs a missing value, or gives more than [`SIGNATURE_MAX_BYTES`].
pub fn render_signature(source: &str, agent: &str, mailbox: &str) -> Result<String, String> {
    // The template engine treats an empty value as an error, but the rest of the signature is still useful.
    let value = |name: &str| {
        if name.is_empty() {
            " ".to_owned()
        } else {
            markdown::escape(name)
        }
    };
    let first_name = agent.split_whitespace().next().unwrap_or_default();
    let values = json!({"agent": value(agent), "agent_first_name": value(first_name), "mailbox": value(mailbox)});
    match template::render(source, &values) {
        Ok(signature) if signature.len() <= SIGNATURE_MAX_BYTES => Ok(signature.trim().to_owned()),
        Ok(_) => Err(format!("it must not exceed {SIGNATURE_MAX_BYTES} bytes")),
        Err(error) => Err(error.to_string()),
    }
}
