//! Keeps personal data out of what readers type: failed searches, and the reasons why an article did not help.
//!
//! Nothing records who wrote such a text. An erasure therefore deletes the texts that mention the contact.

use engine::AppState;
use engine::service::privacy::Subject;
use engine::service::records::{Collection, KeyRange};
use engine::service::subjects::{About, Erase, ErasureReceipt, Export};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A word with more digits may be an order number or a phone number.
const WORD_DIGITS_MAX: usize = 3;
/// A shorter part of a name is an initial.
const NAME_PART_MIN_CHARS: usize = 2;

/// A record that holds texts of readers.
pub(crate) trait Texts: Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Removes the texts for which `is_unwanted` is true, and returns their number.
    fn remove(&mut self, is_unwanted: &dyn Fn(&str) -> bool) -> usize;
}

/// Describes a collection of [`Texts`] for the inventory of stored data.
pub(crate) fn about(erase: Erase) -> About {
    About::Mentioned(erase, Export::Withheld("a name in a text does not prove who wrote it"))
}

/// Returns the words of `text`, with an ellipsis for each that looks like an address or a number of a person.
pub(crate) fn mask(text: &str) -> String {
    let is_personal =
        |word: &str| word.contains('@') || word.chars().filter(|c| c.is_numeric()).count() > WORD_DIGITS_MAX;
    let words = text
        .split_whitespace()
        .map(|word| if is_personal(word) { "…" } else { word });
    Vec::from_iter(words).join(" ")
}

/// Returns the parts of the subject's names, and their addresses, in lowercase.
fn terms(subject: &Subject) -> Vec<String> {
    let contact = &subject.contact;
    let provided = contact.provided.get("name").map(|detail| detail.value.as_str());
    let names = contact.text("name").into_iter().chain(provided);
    let parts = names.flat_map(|name| name.split(|c: char| !c.is_alphanumeric()));
    let addresses = contact.addresses.keys().map(|(_, address)| address.as_str());
    (parts.chain(addresses))
        .filter(|term| term.chars().count() >= NAME_PART_MIN_CHARS)
        .map(str::to_lowercase)
        .collect()
}

/// Returns whether `text` has `term`, but not within a Latin word. Other scripts may have no spaces around a name.
fn mentions(text: &str, term: &str) -> bool {
    let is_latin = |c: char| c.is_ascii_alphabetic();
    text.match_indices(term).any(|(start, _)| {
        let continues_word = term.starts_with(is_latin) && text[..start].ends_with(is_latin);
        let is_continued = term.ends_with(is_latin) && text[start + term.len()..].starts_with(is_latin);
        !continues_word && !is_continued
    })
}

/// Deletes the texts in `collection` that mention `subject`, and adds their number to the receipt.
pub(crate) async fn erase<T: Texts>(
    state: &AppState,
    tenant: TenantId,
    collection: Collection<T>,
    subject: &Subject,
    receipt: &mut ErasureReceipt,
) -> Result<(), Problem> {
    let terms = terms(subject);
    if terms.is_empty() {
        return Ok(());
    }
    let is_unwanted = |text: &str| {
        let text = text.to_lowercase();
        terms.iter().any(|term| mentions(&text, term))
    };
    let (records, mut removed) = (state.records(tenant), 0);
    for mut record in records.all(collection, KeyRange::all()).await? {
        let count = record.value.remove(&is_unwanted);
        if count > 0 {
            let without = |texts: Option<T>| {
                let mut texts = texts.unwrap_or_default();
                texts.remove(&is_unwanted);
                Ok(texts)
            };
            Box::pin(records.update(collection, &record.key, without)).await?;
            removed += count;
        }
    }
    receipt.remove(collection.name(), removed);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_as_a_word_or_in_a_script_without_spaces() {
        assert!(mentions("where is ann's order", "ann"));
        assert!(mentions("山田の注文", "山田"));
        assert!(mentions("annの注文", "ann"));
        assert!(!mentions("annual planning", "ann"));
    }
}
