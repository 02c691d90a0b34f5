//! Time-based one-time passwords (RFC 6238), recovery codes, and the limit on guessing them.

use engine::metadata::accounts::{Account, SignInMethod, TokenHash};
use icu_normalizer::ComposingNormalizerBorrowed;
use rand::Rng as _;
use routing::ids::Millis;
use runtime::problem::Problem;
use totp_rs::{Builder, Secret, Totp};

const RECOVERY_CODES: usize = 10;
/// Crockford's Base32 alphabet, which omits letters that resemble digits.
const RECOVERY_ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
const CODE_MAX_CHARS: usize = 64;
/// The number of consecutive wrong codes after which each further attempt must wait.
const FREE_ATTEMPTS: u32 = 5;
const FIRST_DELAY_MS: Millis = 30_000;
const DELAY_MAX_MS: Millis = 3_600_000;

/// Generates a secret, in Base32.
pub(super) fn new_secret() -> String {
    Secret::new_stack(rand::random()).to_base32()
}

/// Returns the generator for a secret, with the parameters that every authenticator app supports.
pub(super) fn generator(secret: &str, issuer: &str, account: &str) -> Result<Totp, Problem> {
    let secret = Secret::try_from_base32(secret).map_err(|_| Problem::internal())?;
    let builder = Builder::new().with_secret(secret).with_skew(1);
    // A colon separates the two names in the URL.
    let builder = builder
        .with_issuer(Some(issuer.replace(':', " ")))
        .with_account_name(account.replace(':', " "));
    builder.build().map_err(|_| Problem::internal())
}

/// Returns the time step at which `code` is valid, if that is within one step of now.
pub(super) fn matching_step(secret: &str, code: &str, now_ms: Millis) -> Result<Option<u64>, Problem> {
    Ok(generator(secret, "kaiwa", "kaiwa")?.check(&normalize(code), now_ms / 1_000))
}

/// Removes the differences in case, width and punctuation with which people type a code.
fn normalize(code: &str) -> String {
    let code: String = code.chars().take(CODE_MAX_CHARS).collect();
    let mut code = ComposingNormalizerBorrowed::new_nfkc()
        .normalize(&code)
        .to_ascii_lowercase();
    code.retain(|c| c.is_ascii_alphanumeric());
    code
}

/// Generates recovery codes and their hashes. Each has 80 random bits, so a fast hash protects it.
pub(super) fn new_recovery_codes() -> (Vec<String>, Vec<TokenHash>) {
    let mut rng = rand::rng();
    let mut group =
        || String::from_iter([(); 4].map(|()| char::from(RECOVERY_ALPHABET[rng.random_range(0..32_usize)])));
    let codes: Vec<String> = (0..RECOVERY_CODES)
        .map(|_| [group(), group(), group(), group()].join("-"))
        .collect();
    let hashes = codes.iter().map(|code| TokenHash::of(&normalize(code))).collect();
    (codes, hashes)
}

/// Removes the TOTP secret and everything that belongs to it.
pub(super) fn clear(account: &mut Account) {
    account.totp_secret = None;
    account.pending_totp_secret = None;
    account.totp_last_step = 0;
    account.recovery_codes.clear();
    forget_failures(account);
}

fn forget_failures(account: &mut Account) {
    account.failed_second_factors = 0;
    account.second_factor_retry_at_ms = 0;
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Accepted(SignInMethod),
    Wrong,
    /// The code was not checked. Holds the time to wait, in milliseconds.
    Delayed(Millis),
}

/// Checks a TOTP or recovery code, and records its use or the failure in `account`.
pub(super) fn attempt(account: &mut Account, secret: &str, code: &str, now_ms: Millis) -> Result<Attempt, Problem> {
    // Recovery codes cannot be guessed. They skip the delay, so that someone who knows the password cannot block them.
    let hash = TokenHash::of(&normalize(code));
    if account.recovery_codes.contains(&hash) {
        account.recovery_codes.retain(|other| *other != hash);
        forget_failures(account);
        return Ok(Attempt::Accepted(SignInMethod::RecoveryCode));
    }
    if now_ms < account.second_factor_retry_at_ms {
        return Ok(Attempt::Delayed(account.second_factor_retry_at_ms - now_ms));
    }
    if let Some(step) = matching_step(secret, code, now_ms)?.filter(|step| *step > account.totp_last_step) {
        account.totp_last_step = step;
        forget_failures(account);
        return Ok(Attempt::Accepted(SignInMethod::Totp));
    }
    account.failed_second_factors = account.failed_second_factors.saturating_add(1);
    if let Some(excess) = account.failed_second_factors.checked_sub(FREE_ATTEMPTS) {
        account.second_factor_retry_at_ms = now_ms + (FIRST_DELAY_MS << excess.min(10)).min(DELAY_MAX_MS);
    }
    Ok(Attempt::Wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The secret of the test vectors in RFC 6238. Its code at 59 s is 287082.
    const SECRET: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";

    #[test]
    fn a_code_works_once() {
        let mut account = Account::default();
        let mut enter = |code| attempt(&mut account, SECRET, code, 59_000).unwrap();
        assert_eq!(enter("２８７ 082"), Attempt::Accepted(SignInMethod::Totp));
        assert_eq!(enter("287082"), Attempt::Wrong);
    }

    #[test]
    fn a_day_allows_only_a_few_dozen_guesses() {
        let mut account = Account::default();
        let mut is_checked = |now_ms| attempt(&mut account, SECRET, "wrong", now_ms).unwrap() == Attempt::Wrong;
        let guesses = (0..86_400_000)
            .step_by(10_000)
            .filter(|now_ms| is_checked(*now_ms))
            .count();
        assert!((24..40).contains(&guesses), "{guesses}");
    }
}
