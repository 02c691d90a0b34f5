//! One-time tokens for links and unfinished sign-ins. A token is `TENANT.SECRET`, and only its hash is stored.

use engine::AppState;
use engine::metadata::Author;
use engine::metadata::accounts::{Account, OneTimeToken, TokenHash, TokenPurpose};
use engine::service::members::check_can_manage;
use protocol::access::Permission;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use runtime::secrets::random_secret;

/// The time allowed for entering a second factor or using a passkey, in milliseconds.
pub(super) const CEREMONY_TTL_MS: Millis = 5 * 60_000;

/// Generates a token, and returns it with the record to store.
pub(super) fn generate(tenant: TenantId, purpose: TokenPurpose) -> (String, OneTimeToken) {
    let ttl_ms = match purpose {
        TokenPurpose::Invitation => 7 * 86_400_000,
        TokenPurpose::PasswordReset => 3_600_000,
        TokenPurpose::SecondFactor | TokenPurpose::PasskeyCeremony => CEREMONY_TTL_MS,
    };
    let token = format!("{tenant}.{}", random_secret());
    let record = OneTimeToken {
        purpose,
        hash: TokenHash::of(&token),
        expires_at_ms: now_ms() + ttl_ms,
        state: None,
        author: None,
    };
    (token, record)
}

pub(super) fn invalid() -> Problem {
    Problem::unauthenticated(
        "token_invalid",
        "the link or token is invalid, has expired or was already used",
    )
}

/// The enabled account that holds a valid token.
pub(super) struct Holder {
    pub(super) tenant: TenantId,
    pub(super) agent: AgentId,
    pub(super) account: Account,
}

/// Finds the holder of a token, without using it up.
pub(super) async fn holder(state: &AppState, purpose: TokenPurpose, token: &str) -> Result<Holder, Problem> {
    let tenant = token
        .split_once('.')
        .and_then(|(tenant, _)| tenant.parse::<TenantId>().ok());
    let tenant = tenant.ok_or_else(invalid)?;
    state.backend.refresh_metadata().await?;
    let (metadata, hash) = (state.backend.metadata(), TokenHash::of(token));
    let (agent, account) = metadata.accounts.by_token(tenant, &hash).ok_or_else(invalid)?;
    let record = account.token(purpose, &hash, now_ms()).ok_or_else(invalid)?;
    if metadata.is_disabled(tenant, agent) {
        return Err(invalid());
    }
    if let Some(author) = record.author {
        check_author(state, tenant, author, agent).await?;
    }
    let account = account.clone();
    Ok(Holder { tenant, agent, account })
}

/// Checks that the author of a link could still create it. They have seen the link, and since then they may have left,
/// or its holder may have been promoted above them.
async fn check_author(state: &AppState, tenant: TenantId, author: Author, agent: AgentId) -> Result<(), Problem> {
    let by = crate::author::current(state, tenant, author).await?;
    let by = by.filter(|by| by.has(Permission::MembersWrite)).ok_or_else(invalid)?;
    match check_can_manage(state, &by, agent).await {
        Err(problem) if problem.status == 403 => Err(invalid()),
        outcome => outcome,
    }
}

/// Uses up a token.
pub(super) fn redeem(account: &mut Account, purpose: TokenPurpose, token: &str) -> Result<OneTimeToken, Problem> {
    account
        .take_token(purpose, &TokenHash::of(token), now_ms())
        .ok_or_else(invalid)
}
