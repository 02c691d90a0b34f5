//! The errors of the Graph API. Their codes decide what to do, because most of them come with HTTP 400.

use serde_json::Value;

use crate::Failure;
use crate::json::Lenient;
use crate::transport::Response;

pub(crate) const OUTSIDE_WHATSAPP_WINDOW: &str =
    "WhatsApp allows free-form messages only within 24 hours of the customer's last message; send a template instead";

/// Classifies a failed response. `error` is its `error` object.
pub(super) fn classify(title: &str, response: &Response, error: &Value) -> Failure {
    match known_failure(title, error) {
        Some(Failure::Retry { reason, .. }) => Failure::Retry {
            reason,
            after_ms: response.retry_after_ms(),
        },
        Some(failure) => failure,
        None => response.failure(title, own_words(error).as_deref()),
    }
}

/// Explains the error in a webhook to an agent.
pub(crate) fn explain(title: &str, error: &Value) -> String {
    match (known_failure(title, error), own_words(error)) {
        (Some(failure), Some(words)) => format!("{failure}. {title}: {words}"),
        (Some(failure), None) => failure.to_string(),
        (None, Some(words)) => format!("{title}: {words}"),
        (None, None) => format!("{title} gave no reason"),
    }
}

/// Blames the settings for a rejected request that contains nothing else.
pub(crate) fn as_account_problem(failure: Failure) -> Failure {
    match failure {
        Failure::Permanent(reason) => Failure::Account(format!("check the IDs and the access token. {reason}")),
        other => other,
    }
}

fn own_words(error: &Value) -> Option<String> {
    let summary = error["title"].text().or_else(|| error["message"].text());
    let details = error["error_data"]["details"]
        .text()
        .or_else(|| error["details"].text());
    let code = error["code"].text().map(|code| format!("(error {code})"));
    let words: Vec<_> = [summary, code, details].into_iter().flatten().collect();
    (!words.is_empty()).then(|| words.join(" "))
}

fn known_failure(title: &str, error: &Value) -> Option<Failure> {
    let code = error["code"].integer()?;
    let mentions = |words| error["message"].as_str().is_some_and(|message| message.contains(words));
    Some(match (code, error["error_subcode"].integer()) {
        // Messenger and Instagram report problems with one recipient as subcodes of permission errors.
        (_, Some(2_018_065 | 2_018_278 | 2_534_022)) => {
            Failure::permanent("the reply window has closed; the customer must write again")
        }
        (551, _) | (_, Some(1_545_041 | 2_018_001 | 2_018_108 | 2_534_014)) => Failure::permanent(
            "the customer is unavailable; they may have blocked the business or closed their account",
        ),
        (_, Some(2_018_300 | 2_534_037)) => {
            Failure::permanent("another app controls this chat; check the conversation routing in Meta Business Suite")
        }
        (10 | 100, _) if mentions("HUMAN_AGENT") || mentions("Human Agent") => Failure::permanent(
            "replies after 24 hours need the Human Agent feature, which Meta has not approved for the app",
        ),
        (100, _) if mentions("appsecret_proof") => {
            Failure::account("the app secret does not belong to the app that issued the access token")
        }
        (0 | 102 | 190, _) => {
            Failure::account("the access token is invalid or expired; enter a new one in the channel's settings")
        }
        (3 | 10 | 200..=299 | 131_005, None) => Failure::Account(format!(
            "the access token lacks a permission (error {code}); grant it in the Meta app and enter a new token"
        )),
        (368 | 131_031, _) => Failure::account("Meta restricted the account; see Business Support Home"),
        (131_042, _) => {
            Failure::account("the account's payment method is missing or failed; update it in WhatsApp Manager")
        }
        (131_037, _) => Failure::account("the number's display name is not approved; see WhatsApp Manager"),
        (131_045 | 133_010, _) => {
            Failure::account("the phone number is not registered with the Cloud API; register it")
        }

        (131_056, _) | (613, Some(2_018_338)) => {
            Failure::RecipientThrottled(format!("{title} limits how fast messages can be sent to one customer"))
        }
        (4 | 17 | 32 | 613 | 80_000..=80_014 | 130_429, _) => {
            Failure::retry(format!("{title}'s rate limit was reached"))
        }
        (1_200 | 131_016 | 131_057 | 133_004, _) => Failure::retry(format!("{title} is temporarily unavailable")),
        // Meta sometimes delivers a message in spite of these.
        (1 | 2 | 131_000, _) => Failure::Unknown(format!("{title} reported an internal error (error {code})")),

        (131_047, _) => Failure::permanent(OUTSIDE_WHATSAPP_WINDOW),
        (131_026, _) => Failure::permanent("the number may not use WhatsApp, or the customer's app is out of date"),
        (131_030, _) => {
            Failure::permanent("a test number can write only to the recipients that are listed in the Meta app")
        }
        (131_048, _) => {
            Failure::permanent("WhatsApp limits this number because customers blocked or reported its messages")
        }
        (131_049, _) => {
            Failure::permanent("WhatsApp limits the marketing messages that this customer receives; try another day")
        }
        (131_050, _) => Failure::permanent("the customer opted out of marketing messages"),
        (132_001, _) => Failure::permanent("the template does not exist in this language, or is not approved"),
        (132_015 | 132_016, _) => {
            Failure::permanent("WhatsApp paused or disabled the template because of its low quality rating")
        }
        _ => return None,
    })
}
