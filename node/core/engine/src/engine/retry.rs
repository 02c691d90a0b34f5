//! Retries of a proposal.

use std::time::Duration;

use backon::Retryable;
use runtime::error::EngineError;

/// Repeats `attempt`, with a pause of `delay`, until it succeeds or `may_retry` rejects its error.
///
/// # Errors
/// Returns [`EngineError::OutcomeUnknown`] if any attempt did, because every other error tells the caller that the
/// command was not applied. Otherwise returns the last error.
pub(super) async fn retry_proposal<T, F: Future<Output = Result<T, EngineError>>>(
    attempt: impl FnMut() -> F,
    delay: Duration,
    may_retry: impl Fn(&EngineError) -> bool,
) -> Result<T, EngineError> {
    let mut may_be_applied = false;
    let retries = attempt.retry(std::iter::repeat(delay)).when(|error| {
        may_be_applied |= *error == EngineError::OutcomeUnknown;
        may_retry(error)
    });
    match retries.await {
        Err(_) if may_be_applied => Err(EngineError::OutcomeUnknown),
        result => result,
    }
}

/// Returns the error to report for a command that failed while it followed its tenant to another shard.
///
/// The old shard may have applied an earlier attempt of a `repeatable` command before it froze the tenant. Only the new
/// shard can tell, so the outcome is unknown unless that shard rejected the command or the tenant was deleted.
pub(super) fn error_after_move(error: EngineError, repeatable: bool) -> EngineError {
    match error {
        EngineError::Rejected(_) | EngineError::UnknownTenant => error,
        _ if repeatable => EngineError::OutcomeUnknown,
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use routing::rejection::Rejection;
    use runtime::error::EngineError::{DiskFull, NoLeader, OutcomeUnknown, Overloaded, Stopping};

    use super::*;

    async fn outcome_of(attempts: &[Result<u64, EngineError>]) -> Result<u64, EngineError> {
        let mut attempts = attempts.iter().cloned();
        let attempt = || std::future::ready(attempts.next().unwrap());
        retry_proposal(attempt, Duration::ZERO, |error| {
            matches!(error, NoLeader | OutcomeUnknown)
        })
        .await
    }

    #[tokio::test]
    async fn failed_retry_does_not_hide_an_unknown_outcome() {
        for last in [Stopping, DiskFull, Overloaded { retry_after_ms: 1 }] {
            let attempts = [Err(OutcomeUnknown), Err(NoLeader), Err(last.clone())];
            assert_eq!(outcome_of(&attempts).await, Err(OutcomeUnknown));
            assert_eq!(outcome_of(&attempts[1..]).await, Err(last));
        }
    }

    #[test]
    fn only_the_new_shard_resolves_a_repeatable_command() {
        for error in [NoLeader, Stopping, DiskFull, Overloaded { retry_after_ms: 1 }] {
            assert_eq!(error_after_move(error.clone(), true), OutcomeUnknown);
            assert_eq!(error_after_move(error.clone(), false), error);
        }
        let rejected = EngineError::Rejected(Rejection::NothingOutstanding);
        assert_eq!(error_after_move(rejected.clone(), true), rejected);
    }

    #[tokio::test]
    async fn successful_retry_resolves_an_unknown_outcome() {
        assert_eq!(outcome_of(&[Err(OutcomeUnknown), Ok(7)]).await, Ok(7));
    }
}
