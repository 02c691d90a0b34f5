//! Password hashing and strength rules.

use std::sync::Arc;
use std::time::Duration;

use argon2::Argon2;
use argon2::password_hash::{PasswordHasher as _, PasswordVerifier as _};
use axum::http::StatusCode;
use icu_normalizer::ComposingNormalizerBorrowed;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const MIN_CHARS: usize = 10;
const MAX_CHARS: usize = 256;
/// The number of leading characters whose strength is estimated. The cost of the estimate grows quickly with length.
const ESTIMATED_CHARS: usize = 64;
/// The lowest accepted zxcvbn score, which stands for at least 10^8 guesses.
const MIN_SCORE: u8 = 3;
/// The maximum number of concurrent hashes. Each takes one core and 19 MiB.
const CONCURRENCY_MAX: usize = 4;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// Hashes passwords with Argon2id on blocking threads. The library's defaults are the parameters that OWASP recommends.
pub(super) struct Hasher {
    permits: Arc<Semaphore>,
    /// Limits how many checks from unfamiliar addresses compete for `permits`.
    unfamiliar: Arc<Semaphore>,
}

impl Hasher {
    pub(super) fn new() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let semaphore = || Arc::new(Semaphore::new((cores / 2).clamp(1, CONCURRENCY_MAX)));
        Self {
            permits: semaphore(),
            unfamiliar: semaphore(),
        }
    }

    /// Checks the strength of a new password and hashes it. `personal` holds words that make a password easy to guess.
    pub(super) async fn hash_new(&self, password: &str, personal: Vec<String>) -> Result<String, Problem> {
        let password = normalize(password).filter(|password| password.chars().count() >= MIN_CHARS);
        let password = password.ok_or_else(|| weak(format!("use {MIN_CHARS} to {MAX_CHARS} characters")))?;
        let work = move || -> Result<String, Problem> {
            check_strength(&password, &personal)?;
            hash(&password)
        };
        self.run(work).await?
    }

    /// Returns whether `password` matches `stored`. It takes equally long if there is no stored hash.
    pub(super) async fn verify(&self, password: &str, stored: Option<String>) -> Result<bool, Problem> {
        let Some(password) = normalize(password) else {
            return Ok(false);
        };
        let work = move || match stored {
            Some(stored) => Argon2::default()
                .verify_password(password.as_bytes(), stored.as_str())
                .is_ok(),
            None => {
                drop(std::hint::black_box(hash(&password)));
                false
            }
        };
        self.run(work).await
    }

    /// Like [`Self::verify`], but waits in a separate queue first, so that a flood of guesses cannot keep out people at
    /// their usual address, or those who have a link or a session.
    pub(super) async fn verify_unfamiliar(&self, password: &str, stored: Option<String>) -> Result<bool, Problem> {
        let _turn = acquire(&self.unfamiliar).await?;
        self.verify(password, stored).await
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
        let permit = acquire(&self.permits).await?;
        // The thread owns the permit, because it keeps running if the client disconnects.
        let task = runtime::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        task.await.map_err(|_| Problem::internal())
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Problem> {
    let permit = tokio::time::timeout(QUEUE_TIMEOUT, Arc::clone(semaphore).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(|| {
        metrics::rate_limited("password_hashing");
        let detail = "too many passwords are waiting to be checked";
        Problem::new(StatusCode::TOO_MANY_REQUESTS, "overloaded", detail)
    })
}

/// Applies NFKC, so that a password matches whichever keyboard typed it. Returns `None` if it is too long.
fn normalize(password: &str) -> Option<String> {
    let fits = |text: &str| text.chars().nth(MAX_CHARS).is_none();
    let normalized = fits(password).then(|| ComposingNormalizerBorrowed::new_nfkc().normalize(password).into_owned());
    normalized.filter(|text| fits(text))
}

fn hash(password: &str) -> Result<String, Problem> {
    let hashed = Argon2::default().hash_password(password.as_bytes());
    Ok(hashed.map_err(|_| Problem::internal())?.to_string())
}

fn check_strength(password: &str, personal: &[String]) -> Result<(), Problem> {
    let start: String = password.chars().take(ESTIMATED_CHARS).collect();
    let mut words = vec!["kaiwa"];
    for text in personal {
        words.push(text);
        words.extend(
            text.split(|c: char| !c.is_alphanumeric())
                .filter(|word| !word.is_empty()),
        );
    }
    if u8::from(zxcvbn::zxcvbn(&start, &words).score()) < MIN_SCORE {
        return Err(weak("the password is too easy to guess: use several unrelated words"));
    }
    Ok(())
}

fn weak(detail: impl Into<String>) -> Problem {
    Problem::invalid("weak_password", "/password", detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hashes_use_the_owasp_parameters_and_ignore_character_width() {
        let hasher = Hasher::new();
        let stored = hasher.hash_new("plum tractor 47 velvet", Vec::new()).await.unwrap();
        assert!(stored.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{stored}");
        assert!(
            hasher
                .verify("plum tractor ４７ velvet", Some(stored.clone()))
                .await
                .unwrap()
        );
        assert!(!hasher.verify("plum tractor 48 velvet", Some(stored)).await.unwrap());
        assert!(!hasher.verify("plum tractor 47 velvet", None).await.unwrap());
    }

    #[tokio::test]
    async fn a_flood_from_unfamiliar_addresses_does_not_delay_other_checks() {
        let (hasher, mut flood) = (Arc::new(Hasher::new()), tokio::task::JoinSet::new());
        for _ in 0..200 {
            let hasher = Arc::clone(&hasher);
            flood.spawn(async move { hasher.verify_unfamiliar("guess", None).await.is_ok() });
        }
        assert!(flood.join_next().await.unwrap().unwrap());
        hasher.verify("plum tractor 47 velvet", None).await.unwrap();
        while flood.try_join_next().is_some() {}
        assert!(flood.len() > 100);
    }

    #[tokio::test]
    async fn short_long_common_and_personal_passwords_are_refused() {
        let (hasher, long) = (Hasher::new(), "plum tractor 47 velvet".repeat(20));
        for password in ["x7#kQ2!", long.as_str(), "password1234", "zorvath.quillon@example.org"] {
            let refused = hasher
                .hash_new(password, vec!["zorvath.quillon@example.org".to_owned()])
                .await;
            assert_eq!(refused.unwrap_err().code, "weak_password", "{password}");
        }
    }
}
