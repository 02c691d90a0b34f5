//! Per-conversation data for optional features: tags, mentions, external participants, a bot's progress and a push
//! subscription.
//!
//! This data is kept apart from the conversation's attributes, which clients can write. Each kind of data has its own
//! commands and its own size limit. A client therefore cannot forge it or use up its space by setting attributes.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conversation::channels::ChannelAddress;
use crate::ids::{AgentId, CustomerId, Seq};
use crate::trust::AttributeTrust;

/// A conversation's data for optional features, such as tags, mentions and a bot's progress. It is hidden from
/// customers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureState {
    /// The names of the conversation's tags. At most [`crate::limits::TAGS_MAX`].
    pub tags: BTreeSet<String>,
    /// The agents who were given read access to the conversation, either because a note mentioned them or because their
    /// reply could not be delivered. At most [`crate::limits::MENTIONED_AGENTS_MAX`].
    pub mentioned: BTreeSet<AgentId>,
    /// The third parties who take part through a channel, sorted by name. At most
    /// [`crate::limits::EXTERNAL_PARTICIPANTS_MAX`].
    pub external_participants: Vec<ExternalParticipant>,
    /// The progress of the bot that last answered in the conversation. It is never sent to clients.
    pub bot: Option<BotState>,
    /// The customer's browsers and devices, oldest first. At most [`crate::limits::PUSH_SUBSCRIPTIONS_MAX`]. They are
    /// never sent to clients.
    pub push_subscriptions: Vec<PushSubscription>,
    /// The trust in the `staff.` attributes. Automation may have filled them with the customer's own words.
    pub automated_attributes: AttributeTrust,
}

impl FeatureState {
    /// Returns the approximate size of the text in this state, in bytes. It is used to limit the size of a page of
    /// results.
    pub fn text_bytes(&self) -> usize {
        let external = self.external_participants.iter();
        let external = external.map(|one| one.name.len() + one.reach.address.len() + one.customer.0.len());
        let push = self.push_subscriptions.iter().map(|push| push.address.len());
        let automated = self.automated_attributes.iter().map(|(name, _)| name.len());
        self.tags
            .iter()
            .map(String::len)
            .chain(automated)
            .chain(external)
            .chain(push)
            .sum()
    }
}

/// A shared, immutable [`FeatureState`]. The empty state needs no allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Features(Option<Arc<FeatureState>>);

static EMPTY: FeatureState = FeatureState {
    tags: BTreeSet::new(),
    mentioned: BTreeSet::new(),
    external_participants: Vec::new(),
    bot: None,
    push_subscriptions: Vec::new(),
    automated_attributes: AttributeTrust::new(),
};

impl Features {
    pub(crate) const NONE: Self = Self(None);
}

impl Deref for Features {
    type Target = FeatureState;

    fn deref(&self) -> &FeatureState {
        self.0.as_deref().unwrap_or(&EMPTY)
    }
}

impl From<FeatureState> for Features {
    fn from(state: FeatureState) -> Self {
        // The empty state has one representation, so that equal histories give equal bytes.
        Self((state != EMPTY).then(|| Arc::new(state)))
    }
}

/// A third party, such as a courier or a seller, who takes part in a conversation through a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalParticipant {
    /// The participant's name, unique within the conversation.
    pub name: String,
    /// The account and address that messages are sent to.
    pub reach: ChannelAddress,
    /// The ID of the contact record for the participant's address.
    pub customer: CustomerId,
    /// The sequence number of the transcript entry that announced the participant. Only later messages are sent to
    /// them.
    pub since: Seq,
}

/// A browser or mobile device that receives push notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushSubscription {
    /// The name of the push channel account.
    pub account: String,
    /// The browser's endpoint URL or the device's token. It identifies the subscription within a conversation.
    pub address: String,
    /// The service that issued the address.
    pub transport: PushTransport,
}

/// A service that delivers push notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushTransport {
    /// Web Push (RFC 8030 and RFC 8291).
    Web {
        /// The browser's public key, in base64url.
        p256dh: String,
        /// The browser's authentication secret, in base64url.
        auth: String,
    },
    /// Firebase Cloud Messaging.
    Fcm,
    /// The Apple Push Notification service.
    Apns {
        /// Whether the token belongs to the development environment.
        sandbox: bool,
    },
}

/// A change to a conversation's push subscriptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushChange {
    /// Adds a subscription. It replaces one with the same address, or the oldest if there is no room.
    Add(PushSubscription),
    /// Removes the subscription with this address, if there is one.
    Remove(String),
    /// Removes all subscriptions.
    Clear,
}

/// The state that a bot keeps between its turns in a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BotState {
    /// The agent ID under which the bot acts.
    pub bot: AgentId,
    /// The sequence number of the last transcript entry that the bot has responded to.
    pub read: Seq,
    /// The code of the language in which the bot answers.
    pub language: String,
    /// The scripted dialog (flow) that the bot is running, if any. Bots that answer through a webhook have none.
    pub flow: Option<RunningFlow>,
}

/// A bot flow (a scripted dialog) that is waiting for the customer's next message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningFlow {
    /// The name of the resource that defines the flow.
    pub name: String,
    /// The version of the flow that the conversation started with. Later edits to the flow do not affect the
    /// conversation.
    pub version: u64,
    /// The step of the scripted dialog (flow) that the conversation has reached, and the data collected so far.
    pub state: FlowState,
}

/// A conversation's progress through a bot flow (a scripted dialog), saved while the bot waits for the customer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct FlowState {
    /// The index of the current step, starting at 0.
    #[schema(maximum = 200)]
    pub step: usize,
    /// The number of invalid answers that the customer has given at the current step.
    #[schema(maximum = 3)]
    pub tries: u8,
    /// The name of the knowledge base article that was sent last.
    pub article: Option<String>,
    /// The customer's question that prompted the most recent knowledge base article.
    pub question: String,
    /// A digest of the answers that the bot has collected and validated. The answers are stored in conversation
    /// attributes that the customer can edit, so the digest is needed to detect tampering.
    pub answers: String,
}
