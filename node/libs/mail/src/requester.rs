//! Finds the person who needs the answer to an email. Forms, mailing lists and staff send email on behalf of others.

mod forward;
#[cfg(test)]
mod tests;

use crate::phrases::{Phrases, keyword};
use crate::{Mailbox, Message, sender, subject};

/// The headers in which lists keep the author when they rewrite `From`. Those with a display name come first.
const AUTHOR_HEADERS: [&str; 5] = [
    "x-original-from",
    "author",
    "original-from",
    "x-original-sender",
    "x-mailfrom",
];
/// The first labels of domains at which anyone can get an address.
const PUBLIC_PROVIDERS: Phrases = Phrases(
    "gmail|googlemail|outlook|hotmail|live|msn|yahoo|ymail|aol|icloud|me|mac|gmx|web|t-online|posteo|mailbox|mail|\
     proton|protonmail|pm|fastmail|zoho|zohomail|yandex|qq|163|126|naver|daum|orange|free|libero|seznam|wp|comcast|\
     docomo|ezweb|softbank|nifty",
);

/// The person who needs the answer to an email.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requester {
    /// Their name and address.
    pub mailbox: Mailbox,
    /// Where the address was found.
    pub source: Source,
    /// Whether the email passed through a list or group whose address is one of the help desk's own.
    pub via_own_list: bool,
}

/// Where a requester's address was found. Only `From` can be authenticated; the others are the sender's claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The `From` header.
    From,
    /// The `Reply-To` header, as contact forms set it.
    ReplyTo,
    /// A header in which a mailing list kept the author.
    List,
    /// An email that a member of staff forwarded.
    Forward,
}

/// What the help desk knows about an email's addresses.
pub struct Context<'a> {
    /// Returns whether a lowercase address belongs to the help desk.
    pub is_own: &'a dyn Fn(&str) -> bool,
    /// Whether the sender may forward email on behalf of a customer.
    pub is_from_staff: bool,
}

/// Returns the requester of an email, or `None` if it names nobody.
///
/// The result is one of the help desk's own addresses only if that is the sender and nobody else is named.
pub fn find(message: &Message, context: &Context<'_>) -> Option<Requester> {
    let lists = list_addresses(message);
    let is_relay = |address: &str| (context.is_own)(address) || lists.iter().any(|list| list == address);
    let is_usable = |mailbox: &Mailbox| domain(&mailbox.address).is_some() && !is_relay(&mailbox.address);
    let requester = |mailbox, source| Requester {
        mailbox,
        source,
        via_own_list: lists.iter().any(|list| (context.is_own)(list)),
    };

    let from = message.from.as_ref();
    let is_rewritten =
        from.is_some_and(|from| is_relay(&from.address) || (is_from_list(message) && name_before_via(from).is_some()));
    let author = is_rewritten.then(|| list_author(message, is_usable)).flatten();
    // A group gives every email the organization's domain, including a customer's own forward.
    let is_outsider = author
        .as_ref()
        .zip(from)
        .is_some_and(|(author, from)| !is_same_organization(&author.address, &from.address));
    if context.is_from_staff && !is_outsider && subject::is_forward(&message.subject) {
        let original = forward::original_sender(message);
        if let Some(original) =
            original.filter(|original| is_usable(original) && !sender::is_no_reply(&original.address))
        {
            return Some(requester(original, Source::Forward));
        }
    }

    let author = author.map(|author| requester(author, Source::List));
    let mut author = author.or_else(|| Some(requester(from?.clone(), Source::From)));
    let mut reply_to = message
        .reply_to
        .iter()
        .filter(|mailbox| is_usable(mailbox) && !sender::is_no_reply(&mailbox.address));
    if let Some(found) = &mut author
        && let Some(same) = reply_to
            .clone()
            .find(|mailbox| mailbox.address == found.mailbox.address)
    {
        found.mailbox.name = found.mailbox.name.take().or_else(|| same.name.clone());
        return author;
    }
    let reply_to = reply_to
        .next()
        .map(|mailbox| requester(mailbox.clone(), Source::ReplyTo));
    reply_to
        .or(author)
        .or_else(|| Some(requester(message.sender.clone()?, Source::From)))
}

/// Returns whether two addresses have the same domain, unless it belongs to a well-known public provider.
pub fn is_same_organization(first: &str, second: &str) -> bool {
    domain(first).zip(domain(second)).is_some_and(|(first, second)| {
        let (name, suffix) = first.split_once('.').unwrap_or((first, ""));
        // `mail.com` and `yahoo.co.jp` are public, but `mail.shop.example` is not.
        let is_public =
            PUBLIC_PROVIDERS.includes(&name.to_lowercase()) && suffix.split('.').all(|label| label.len() <= 3);
        first.eq_ignore_ascii_case(second) && !is_public
    })
}

/// Returns whether a mailing list or group distributed the email.
pub(crate) fn is_from_list(message: &Message) -> bool {
    let names = ["list-id", "list-post", "mailing-list", "x-mailing-list", "x-beenthere"];
    names.iter().any(|name| message.header(name).is_some())
        || message.headers("precedence").any(|value| keyword(value) == "list")
}

fn domain(address: &str) -> Option<&str> {
    let (local_part, domain) = address.rsplit_once('@')?;
    (!local_part.is_empty() && !domain.is_empty()).then_some(domain)
}

/// Returns the addresses at which the list that distributed an email may accept posts (RFC 2369 and RFC 2919).
fn list_addresses(message: &Message) -> Vec<String> {
    let names = ["list-post", "mailing-list", "x-mailing-list", "x-beenthere"];
    let posting = names.into_iter().filter_map(|name| {
        let mut words = message.header(name)?.split([' ', '<', '>', ':', ';', ',', '?']);
        words.find(|word| word.contains('@')).map(str::to_lowercase)
    });
    let id = message
        .header("list-id")
        .and_then(|id| id.trim_end_matches('>').rsplit('<').next());
    let id = id.map(|id| id.replacen('.', "@", 1).to_lowercase());
    // A list that does not state its address is still the recipient that `Reply-To` points back to.
    let recipient = message
        .reply_to
        .first()
        .filter(|reply_to| is_from_list(message) && message.to.iter().any(|to| to.address == reply_to.address));
    posting
        .chain(id)
        .chain(recipient.map(|list| list.address.clone()))
        .collect()
}

/// Returns the author of an email whose `From` a list has rewritten to satisfy DMARC.
fn list_author(message: &Message, is_usable: impl Fn(&Mailbox) -> bool) -> Option<Mailbox> {
    let name = message.from.as_ref().and_then(name_before_via);
    let stated = AUTHOR_HEADERS.iter().flat_map(|header| message.mailboxes(header));
    // Mailman 2 moves the author to `Reply-To`, or to `Cc` if replies go to the list.
    let moved = message
        .reply_to
        .iter()
        .chain(&message.cc)
        .filter(|mailbox| name.is_some() && mailbox.name.as_deref() == name);
    let mut author = stated.chain(moved.cloned()).find(is_usable)?;
    author.name = author.name.or_else(|| name.map(str::to_owned));
    Some(author)
}

/// Returns `Eva Roth` for the display name `'Eva Roth' via Support`.
fn name_before_via(from: &Mailbox) -> Option<&str> {
    let name = from.name.as_deref()?;
    let (author, _) = name.rsplit_once(" via ").or_else(|| name.rsplit_once("(via "))?;
    Some(author.trim_matches(['\'', '"', ' '])).filter(|author| !author.is_empty())
}
