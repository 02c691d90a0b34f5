//! Text comparison that ignores case and the width of Latin characters, without allocating.

/// Maps a character to the one that represents all of its cases.
#[inline]
fn fold(letter: char) -> char {
    match letter {
        '\0'..='\x7f' => letter.to_ascii_lowercase(),
        '\u{3000}' => ' ',
        // Kana and ideographs have no case, so skip the table lookups.
        '\u{3001}'..='\u{9fff}' => letter,
        // Japanese input methods produce full-width Latin letters and digits.
        '\u{ff01}'..='\u{ff5e}' => char::from((u32::from(letter) - 0xfee0) as u8).to_ascii_lowercase(),
        _ => {
            // Going through uppercase unites letters with two lowercase forms, such as σ and ς.
            let mut upper = letter.to_uppercase();
            let upper = if upper.len() == 1 { upper.next() } else { None };
            upper.unwrap_or(letter).to_lowercase().next().unwrap_or(letter)
        }
    }
}

fn folded(text: &str) -> impl DoubleEndedIterator<Item = char> + Clone {
    text.chars().map(fold)
}

/// Returns a form of `text` that is the same for all texts that conditions consider equal.
pub fn fold_case(text: &str) -> String {
    folded(text).collect()
}

fn has_prefix(mut text: impl Iterator<Item = char>, mut prefix: impl Iterator<Item = char>) -> bool {
    prefix.all(|letter| text.next() == Some(letter))
}

pub(super) fn equals(text: &str, other: &str) -> bool {
    folded(text).eq(folded(other))
}

pub(super) fn starts_with(text: &str, prefix: &str) -> bool {
    has_prefix(folded(text), folded(prefix))
}

pub(super) fn ends_with(text: &str, suffix: &str) -> bool {
    has_prefix(folded(text).rev(), folded(suffix).rev())
}

pub(super) fn contains(text: &str, part: &str) -> bool {
    let (mut text, mut part) = (folded(text), folded(part));
    let Some(first) = part.next() else {
        return true;
    };
    while text.any(|letter| letter == first) {
        if has_prefix(text.clone(), part.clone()) {
            return true;
        }
    }
    false
}
