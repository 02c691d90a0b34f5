//! Detects secrets that an attacker could guess.

/// The minimum length of a secret that authenticates inbound requests, in bytes.
pub const INBOUND_SECRET_MIN_BYTES: usize = 16;

/// Why a secret must not authenticate inbound requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WeakSecret {
    /// The value was copied from a sample and not replaced.
    #[error("it is a placeholder; replace it with the real secret")]
    Placeholder,
    /// The value is shorter than [`INBOUND_SECRET_MIN_BYTES`].
    #[error("it is shorter than {INBOUND_SECRET_MIN_BYTES} bytes; generate one with `openssl rand -hex 32`")]
    TooShort,
}

/// Returns whether `value` looks like a placeholder from a sample, such as `…`, `<secret>` or `changeme`.
pub fn is_placeholder(value: &str) -> bool {
    const PHRASES: [&str; 6] = [
        "changeme",
        "changethis",
        "replaceme",
        "placeholder",
        "yoursecret",
        "fromtheprovider",
    ];
    let value = value.trim().to_lowercase();
    let letters: String = value.chars().filter(|c| c.is_alphanumeric()).collect();
    value.contains('…')
        || (value.starts_with('<') && value.ends_with('>'))
        || (value.starts_with("${") && value.ends_with('}'))
        || ["your-", "your_", "your "].iter().any(|start| value.starts_with(start))
        || letters.chars().all(|c| c == 'x')
        || PHRASES.iter().any(|phrase| letters.contains(phrase))
}

/// Checks a secret that authenticates inbound requests.
///
/// # Errors
/// Fails if the value is a placeholder or too short.
pub fn check_inbound_secret(value: &str) -> Result<(), WeakSecret> {
    if is_placeholder(value) {
        Err(WeakSecret::Placeholder)
    } else if value.trim().len() < INBOUND_SECRET_MIN_BYTES {
        Err(WeakSecret::TooShort)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_and_short_values_are_refused() {
        for value in [
            "",
            "…",
            "whsec_…",
            "<the signing secret of your app>",
            "${SLACK_SIGNING_SECRET}",
            "CHANGE_ME_BEFORE_PRODUCTION",
            "xxxxxxxx-xxxx-xxxx-xxxx",
            "TOKEN_FROM_THE_PROVIDER",
        ] {
            assert_eq!(check_inbound_secret(value), Err(WeakSecret::Placeholder), "{value}");
        }
        assert_eq!(check_inbound_secret("A LONG SECRET"), Err(WeakSecret::TooShort));
        assert_eq!(check_inbound_secret("8f742231b10e8888abcd99aabb85a5"), Ok(()));
    }
}
