//! WhatsApp addresses: phone numbers in E.164 format, business-scoped user IDs and group IDs.

use crate::inbound::Chat;
use crate::services::meta::is_digits;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Phone,
    /// A phone number that lacks its country code.
    NationalNumber,
    /// A business-scoped user ID, such as `BR.123` or `BR.ENT.123`.
    UserId,
    Group,
}

/// Returns a phone number in E.164 format, and any other address unchanged. WhatsApp writes numbers without the `+`.
pub(super) fn normalize(address: &str) -> String {
    let address = address.trim();
    match digits(address) {
        Some(digits) if !digits.starts_with('0') => format!("+{digits}"),
        _ => address.to_owned(),
    }
}

fn digits(address: &str) -> Option<String> {
    let digits = address
        .strip_prefix('+')
        .unwrap_or(address)
        .replace([' ', '-', '(', ')', '.'], "");
    (is_digits(&digits) && digits.len() <= 15).then_some(digits)
}

pub(super) fn kind(address: &str) -> Kind {
    let is_country = |code: &str| code.len() == 2 && code.bytes().all(|byte| byte.is_ascii_uppercase());
    match (digits(address), address.split_once('.')) {
        (Some(digits), _) if digits.starts_with('0') => Kind::NationalNumber,
        (Some(_), _) => Kind::Phone,
        (None, Some((country, _))) if is_country(country) => Kind::UserId,
        _ => Kind::Group,
    }
}

/// Returns the forms of a normalized address, starting with the one that is dialed today.
///
/// WhatsApp IDs keep the `1` that Mexico dropped from mobile numbers, and may lack the `9` that Brazil added to them.
/// They have the `9` of Argentine mobile numbers, which people often leave out.
pub(super) fn forms(address: &str) -> Vec<String> {
    let national = |prefix, length| {
        address
            .strip_prefix(prefix)
            .filter(|rest| rest.len() == length && is_digits(rest))
    };
    if let Some(number) = national("+521", 10).or_else(|| national("+52", 10)) {
        return vec![format!("+52{number}"), format!("+521{number}")];
    }
    if let Some(number) = national("+549", 10) {
        return vec![address.to_owned(), format!("+54{number}")];
    }
    if let Some(number) = national("+55", 10).or_else(|| national("+55", 11).filter(|number| &number[2..3] == "9")) {
        let (area, subscriber) = (&number[..2], &number[number.len() - 8..]);
        // Eight digits that start with 2 to 5 are a landline, which belongs to someone else.
        if subscriber.starts_with(['6', '7', '8', '9']) {
            return vec![format!("+55{area}9{subscriber}"), format!("+55{area}{subscriber}")];
        }
    }
    vec![address.to_owned()]
}

/// Returns the private chat of the customer who has all of `ids`. The first one gives the address.
pub(super) fn chat(ids: impl IntoIterator<Item = String>) -> Option<Chat> {
    let mut addresses = ids.into_iter().flat_map(|id| forms(&normalize(&id)));
    let mut chat = Chat::with(addresses.next()?);
    for alias in addresses {
        if alias != chat.address && !chat.aliases.contains(&alias) {
            chat.aliases.push(alias);
        }
    }
    Some(chat)
}
