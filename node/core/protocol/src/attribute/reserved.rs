//! The table of the conversation attributes that kaiwa itself writes or interprets.
//!
//! Each row defines a constant with the attribute's stored name. A feature writes its own attributes directly into a
//! command. Every name that comes from a request, a token, a bot or an import must pass [`check`] first.
//!
//! The state machine cannot depend on this crate, so the rows of the names that it reads refer to constants in
//! `routing`. Tests generate `docs/reference/reserved-attributes.md` and the web app's copy from the table.
//!
//! New state belongs in a record. Add a row only for a value that routing rules or API clients must read.

#[cfg(test)]
mod tests;

use routing::command::{STAFF_ATTRIBUTES, TOKEN_ATTRIBUTES};
use routing::conversation::{channels, chat, turn};
use routing::{conditions, helpdesk};

use self::Writer::{ApiKey, Bot, Customer, Import, Staff, Token};

/// A source of attributes other than the feature that owns them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A customer, their web page, or a channel on their behalf.
    Customer,
    /// The `attributes` claim of a signed token.
    Token,
    /// A member of the workspace, in any role.
    Staff,
    /// An API key or an admin key.
    ApiKey,
    /// A flow or a webhook bot.
    Bot,
    /// A line of an import.
    Import,
}

/// A row of the table.
#[derive(Debug)]
pub struct ReservedAttribute {
    /// The stored name. One that ends in `.` or `_` covers all names that start with it. One without a `staff.` or
    /// `token.` prefix also covers the prefixed names that have no row of their own.
    pub name: &'static str,
    /// The feature that defines the attribute, as the documentation calls it.
    pub owner: &'static str,
    /// The sources that may set and remove the attribute, in addition to its owner.
    pub writers: &'static [Writer],
    /// Whether the web app lists the attribute among a conversation's details.
    pub is_shown: bool,
    /// What the attribute holds, in Markdown.
    pub description: &'static str,
}

const OWNER_ONLY: &[Writer] = &[];
const ANYONE: &[Writer] = &[Customer, Token, Staff, ApiKey, Bot, Import];
const TRUSTED: &[Writer] = &[Staff, ApiKey, Bot, Import];
const PROGRAMS: &[Writer] = &[ApiKey, Bot, Import];
const SHOWN: bool = true;
const HIDDEN: bool = false;

macro_rules! table {
    ($($owner:literal { $($constant:ident = $name:expr, $writers:expr, $is_shown:expr, $description:literal;)+ })+) => {
        $($(
            #[doc = $description]
            pub const $constant: &str = $name;
        )+)+

        /// All reserved attributes, grouped by owner.
        pub const TABLE: &[ReservedAttribute] = &[$($(
            ReservedAttribute {
                name: $constant,
                owner: $owner,
                writers: $writers,
                is_shown: $is_shown,
                description: $description,
            },
        )+)+];
    };
}

table! {
    "Conversations" {
        FIELDS = helpdesk::FIELD_ATTRIBUTES, &[Staff, ApiKey, Import], HIDDEN,
            "The conversation's custom fields, which the API returns as `fields`.";
        SUMMARY = "staff.summary", TRUSTED, HIDDEN, "The agent's wrap-up notes.";
        SUBJECT = channels::SUBJECT, ANYONE, HIDDEN, "The subject of the conversation and of its emails.";
        INTERNAL = channels::INTERNAL, OWNER_ONLY, HIDDEN,
            "Present while a ticket that staff logged or split off is hidden from the customer.";
        IN_TRASH = helpdesk::IN_TRASH, OWNER_ONLY, HIDDEN,
            "Present while the conversation is in the trash. The API returns it as `deleted`.";
        LOGGED_AS = channels::LOGGED_AS, TRUSTED, HIDDEN, "The kind of a ticket that staff logged: `phone` or `task`.";
        RENAMED_CLAIMS = "token.claim_", &[Token], SHOWN, "A signed token's claim whose own name is reserved.";
    }
    "Contacts" {
        NAME = "name", ANYONE, SHOWN, "The customer's name.";
        EMAIL = channels::EMAIL, ANYONE, SHOWN, "The customer's email address.";
        CHOSEN_LANGUAGE = routing::translation::CHOSEN_LANGUAGE, ANYONE, HIDDEN,
            "The language that the customer chose. Automatic messages use it instead of `language`.";
        PHONE = "phone", ANYONE, SHOWN, "The customer's phone number.";
        COMPANY = conditions::COMPANY, TRUSTED, HIDDEN, "The ID of the customer's company at the start.";
    }
    "Email" {
        MAILBOX = "mailbox", ANYONE, HIDDEN, "The channel account that received the latest email.";
        ADDRESSEE = "recipient", ANYONE, HIDDEN, "The address to which the customer wrote.";
        CC = "cc", ANYONE, HIDDEN, "The `Cc` addresses of the latest email.";
        SPAM = "spam", ANYONE, HIDDEN, "Whether the mail server flagged the latest email as spam.";
        AUTOMATIC = channels::AUTOMATIC, ANYONE, SHOWN, "Why the latest email counts as automated, or `false`.";
        SENDER = conditions::SENDER, OWNER_ONLY, HIDDEN, "The sender's address, if the customer's ID lacks it.";
        IN_REPLY_TO = channels::IN_REPLY_TO, OWNER_ONLY, SHOWN,
            "The ID of the conversation that the first email replied to but could not join.";
        TRANSCRIPT_OF = channels::TRANSCRIPT_OF, OWNER_ONLY, SHOWN,
            "The ID of the conversation that this emailed transcript copies.";
    }
    "Messaging" {
        REPLY_DEADLINE = chat::REPLY_DEADLINE, ANYONE, HIDDEN,
            "When the service's reply window closes, in Unix milliseconds.";
        REFERRAL = chat::REFERRAL_ATTRIBUTES, ANYONE, SHOWN, "The ad or link from which the customer last came.";
    }
    "Live chat" {
        CHAT_WIDGET = "chat_widget", ANYONE, HIDDEN,
            "The name of the widget in which the chat began. Its limits apply to the customer's files.";
    }
    "Outbound messages" {
        RECIPIENT = channels::RECIPIENT, OWNER_ONLY, HIDDEN,
            "The address that staff chose when they started the conversation.";
        CAMPAIGN = channels::CAMPAIGN, PROGRAMS, SHOWN, "The name of the campaign that started the conversation.";
        SURVEY_INVITATION = "staff.asks.survey", OWNER_ONLY, SHOWN,
            "The name of the survey to which the message invites. Redaction rules skip such a message.";
        SURVEY_OF = channels::SURVEY_OF, OWNER_ONLY, HIDDEN,
            "The ID of the conversation that this survey invitation is about.";
    }
    "Bots" {
        HUMAN_REQUESTED = "wants_person", ANYONE, SHOWN, "Whether the customer asked for a human agent.";
        UNANSWERED = "unanswered", ANYONE, SHOWN, "The last question that the articles did not answer.";
        UNHELPFUL_ARTICLE = "staff.unhelpful_article", &[Import], SHOWN,
            "The name of the article that did not help the customer.";
        HANDOFF_REASON = "staff.handoff_reason", &[Import], SHOWN, "Why the bot handed the conversation off.";
        AI_AGENT = "staff.ai_agent", OWNER_ONLY, HIDDEN, "The name of the AI agent, which has left a trace.";
    }
    "AI features" {
        LANGUAGE = turn::LANGUAGE, TRUSTED, SHOWN, "The customer's language. A supplied value replaces detection.";
        INTENT = turn::INTENT, TRUSTED, SHOWN, "The customer's intent. A supplied value replaces classification.";
        SENTIMENT = turn::SENTIMENT, TRUSTED, SHOWN,
            "The customer's sentiment. A supplied value replaces classification.";
        LABELED = turn::LABELED, &[Import], HIDDEN, "Which model classified the conversation, or why none did.";
        PRIORITY_RAISED = turn::RAISED, &[Import], SHOWN, "Why a model's classification raised the priority.";
        MODEL_SUMMARY = "staff.model_summary", &[Import], HIDDEN, "The summary that a model wrote.";
        MODEL_TAGS = "staff.model_tags", &[Import], SHOWN, "The tags that a model added, and the model's name.";
    }
    "Insights" {
        CHURN_RISK = turn::CHURN_RISK, TRUSTED, HIDDEN, "The contact's churn risk at the start, if a rule tests it.";
        SIGNED_CHURN_RISK = "token.churn_risk", &[Token], HIDDEN, "Your own churn risk score, which replaces kaiwa's.";
    }
    "Import" {
        EXTERNAL_ID = "staff.external_id", PROGRAMS, HIDDEN, "The conversation's ID in another system.";
        EXTERNAL_AGENT = "staff.external_agent", &[Import], SHOWN, "The name of an assignee who is not an agent here.";
        IMPORT_VERSION = "staff.import_version", OWNER_ONLY, HIDDEN,
            "The version by which a repeated import detects a change at the source.";
    }
    "Voice" {
        DIALED = "dialed", ANYONE, SHOWN, "The number that the caller dialed, or the caller ID of an outbound call.";
        ON_HOLD = "staff.on_hold", &[Staff, ApiKey], HIDDEN,
            "Holds a phone call while it equals the conversation's `epoch`.";
        IN_CALL = channels::IN_CALL, &[Staff, ApiKey], HIDDEN,
            "Marks a call in a chat while it equals the conversation's `epoch`.";
        TELEPHONE_LINE = channels::TELEPHONE_LINE, OWNER_ONLY, SHOWN, "The name of the line that carries the call.";
        VOICE_BRIDGE = "token.voice_bridge", OWNER_ONLY, HIDDEN, "The bridge that handles the call.";
        RECORDING = "token.recording", OWNER_ONLY, HIDDEN, "The state of the call's recording.";
        RECORDING_PAUSE_REQUESTED = "token.recording_pause_requested", OWNER_ONLY, HIDDEN,
            "Present while staff want the recording paused.";
        IVR_PATH = "staff.ivr_path", &[Import], SHOWN, "The named IVR steps that the caller went through.";
        IVR_ERROR = "staff.ivr_error", &[Import], SHOWN, "Why the IVR flow failed, and the attributes that it skipped.";
        IVR_OUTCOME = channels::IVR_OUTCOME, OWNER_ONLY, HIDDEN, "How the call ended in the IVR.";
        SENT_TO_VOICEMAIL = "token.sent_to_voicemail", OWNER_ONLY, HIDDEN, "Present if the call went to voicemail.";
        VOICEMAIL_LINE = "token.voicemail_line", OWNER_ONLY, SHOWN, "The name of the line that took the voicemail.";
        CALLEE = "token.callee", OWNER_ONLY, HIDDEN, "The number that an outbound call dials.";
        DIAL_STATUS = channels::DIAL_STATUS, OWNER_ONLY, SHOWN, "The progress of an outbound call.";
        CALL_CAMPAIGN = "token.call_campaign", OWNER_ONLY, SHOWN, "The name of an outbound call's campaign.";
        EXTERNAL_NUMBER = channels::EXTERNAL_NUMBER, OWNER_ONLY, SHOWN, "The outside number that was added to the call.";
        EXTERNAL_STATUS = "token.external_status", OWNER_ONLY, HIDDEN, "The progress of the call to that number.";
        EXTERNAL_TURN = "token.external_turn", OWNER_ONLY, HIDDEN, "Distinguishes successive outside numbers.";
    }
}

impl ReservedAttribute {
    /// Returns the row that covers the stored name `name`, or `None` if the name is free for the tenant's own use.
    pub fn find(name: &str) -> Option<&'static Self> {
        let row = |name: &str| {
            let covers = |row: &&Self| row.name == name || (row.is_prefix() && name.starts_with(row.name));
            TABLE.iter().find(covers)
        };
        let unprefixed = (name.strip_prefix(STAFF_ATTRIBUTES)).or_else(|| name.strip_prefix(TOKEN_ATTRIBUTES));
        // `token.staff.campaign` is a claim with an odd name, and not the attribute `staff.campaign`.
        row(name).or_else(|| row(unprefixed?).filter(|row| !row.name.contains('.')))
    }

    fn is_prefix(&self) -> bool {
        self.name.ends_with(['.', '_'])
    }
}

/// The refusal of a write to a reserved attribute.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the attribute `{name:.64}` is reserved by kaiwa ({owner}) and is read-only")]
pub struct ReservedError {
    name: String,
    owner: &'static str,
}

/// Checks that `writer` may set or remove the attribute with the stored name `name`, such as `staff.campaign`. It does
/// not check that the prefix is the writer's own.
///
/// # Errors
/// Returns an error if the name is reserved and its row does not list `writer`.
pub fn check(writer: Writer, name: &str) -> Result<(), ReservedError> {
    match ReservedAttribute::find(name) {
        Some(row) if !row.writers.contains(&writer) => Err(ReservedError {
            name: name.to_owned(),
            owner: row.owner,
        }),
        _ => Ok(()),
    }
}
