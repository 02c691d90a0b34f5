//! The wire types of the staff inbox: message previews and the activity of viewers.

use routing::ids::Millis;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The start of a conversation's latest message, note or attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MessagePreview {
    /// One line of plain text, up to 160 characters.
    pub text: String,
    /// The side that wrote it.
    pub from: PreviewSource,
    /// When it was written, in Unix milliseconds.
    pub at_ms: Millis,
}

/// The side that wrote a previewed message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PreviewSource {
    /// The customer, or another person outside the workspace.
    Customer,
    /// An agent, a bot or an API key, writing to the customer.
    Staff,
    /// A member of staff, in an internal note.
    Note,
}

/// What an agent is doing in a conversation that they have on screen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ViewerActivity {
    /// Reading the conversation.
    Viewing,
    /// Writing a reply to the customer.
    Replying,
    /// Writing an internal note.
    Noting,
    /// No longer viewing the conversation.
    Left,
}
