//! Recognizes senders that are not people.

use crate::Message;
use crate::phrases::Phrases;

const NO_REPLY: Phrases = Phrases(
    "noreply|donotreply|dontreply|noresponse|nepasrepondre|noresponder|naoresponda|naoresponder|nonrispondere|\
     keineantwort|nichtantworten",
);
const DAEMONS: Phrases =
    Phrases("mailerdaemon|maildaemon|maildeliverysystem|maildeliverysubsystem|mdaemon|doublebounce");
const POSTMASTERS: Phrases = Phrases("postmaster|mailadministrator|systemadministrator");
const ROBOTS: Phrases = Phrases("bounce|bounces|listserv|majordomo|nobody|wwwdata|daemon|autoreply|autoresponder");

/// Returns whether nobody reads replies to `address`: it is a no-reply address, a mail server or a list manager.
pub fn is_no_reply(address: &str) -> bool {
    let (local_part, name) = (local_part(address), letters(address));
    NO_REPLY.occur_in(&name)
        || ROBOTS.includes(&name)
        || is_daemon(address)
        || is_postmaster(address)
        || local_part.starts_with("owner-")
        || ["-request", "-bounces", "-owner"]
            .iter()
            .any(|suffix| local_part.ends_with(suffix))
}

/// Returns whether only mail servers write from `address`.
pub(crate) fn is_daemon(address: &str) -> bool {
    let name = letters(address);
    DAEMONS.includes(&name) || name.starts_with("microsoftexchange")
}

/// Returns whether `address` is a postmaster's. Both mail servers and their administrators write from it.
pub(crate) fn is_postmaster(address: &str) -> bool {
    POSTMASTERS.includes(&letters(address))
}

/// Returns whether the envelope sender is null. If it is unknown, the `Return-Path` header stands in for it.
pub(crate) fn is_null(message: &Message, envelope_sender: Option<&str>) -> bool {
    let sender = envelope_sender.or_else(|| message.header("return-path"));
    // Some delivery agents write the null sender as `MAILER-DAEMON`.
    sender
        .map(|sender| sender.trim_matches(['<', '>', ' ']))
        .is_some_and(|sender| sender.is_empty() || is_daemon(sender))
}

fn local_part(address: &str) -> String {
    address.split(['@', '+']).next().unwrap_or_default().to_lowercase()
}

fn letters(address: &str) -> String {
    local_part(address).chars().filter(|c| c.is_alphabetic()).collect()
}
