use std::collections::BTreeSet;

use super::*;

const TENANT: TenantId = TenantId(1);
const ANN: AgentId = AgentId(1);
const BOB: AgentId = AgentId(2);

fn put(agent: AgentId, revision: u64, email: &str, write_id: u64) -> AccountCommand {
    let account = Account {
        revision,
        email: Some(email.to_owned()),
        ..Account::default()
    };
    AccountCommand::PutAccount {
        agent,
        account,
        write_id,
    }
}

fn start(id: u128, agent: AgentId, created_at_ms: Millis) -> AccountCommand {
    AccountCommand::StartSession(Session {
        id: SessionId(id),
        agent,
        cookie_hash: TokenHash::of("cookie"),
        signing_key: "key".to_owned(),
        method: SignInMethod::Password,
        created_at_ms,
        expires_at_ms: created_at_ms + 1_000,
        address: String::new(),
        user_agent: String::new(),
    })
}

fn create_key(id: u128, parent: Option<u128>) -> AccountCommand {
    AccountCommand::CreateApiKey(ApiKey {
        id: ApiKeyId(id),
        name: format!("key-{id}"),
        hash: TokenHash::of("first"),
        last_four: String::new(),
        previous: None,
        scopes: BTreeSet::new(),
        teams: BTreeSet::new(),
        queues: None,
        parent: parent.map(ApiKeyId),
        created_by: String::new(),
        created_at_ms: 0,
        expires_at_ms: Some(9_000),
        last_used_at_ms: None,
    })
}

#[test]
fn a_repeated_write_succeeds_and_an_identical_concurrent_one_conflicts() {
    let mut accounts = Accounts::default();
    accounts.apply(TENANT, put(ANN, 0, "ann@example.org", 1)).unwrap();
    accounts.apply(TENANT, put(ANN, 1, "new@example.org", 2)).unwrap();
    accounts.apply(TENANT, put(ANN, 0, "ann@example.org", 1)).unwrap();
    assert!(accounts.account(TENANT, ANN).unwrap().has_email("new@example.org"));
    let concurrent = accounts.apply(TENANT, put(ANN, 1, "new@example.org", 3));
    assert!(matches!(concurrent, Err(Rejection::StaleResource { .. })));
}

#[test]
fn emails_and_bindings_are_unique_within_a_tenant() {
    let mut accounts = Accounts::default();
    accounts.apply(TENANT, put(ANN, 0, "ann@example.org", 1)).unwrap();
    let taken = accounts.apply(TENANT, put(BOB, 0, "ANN@example.org", 2));
    assert!(matches!(taken, Err(Rejection::AlreadyExists { .. })));
    accounts.apply(TenantId(2), put(BOB, 0, "ANN@example.org", 2)).unwrap();
    assert_eq!(accounts.by_email(TENANT, "Ann@Example.org").unwrap().0, ANN);

    let binding = SsoBinding {
        issuer: "https://login.example".to_owned(),
        subject: "7".to_owned(),
    };
    let bind = |agent| AccountCommand::PutAccount {
        agent,
        account: Account {
            sso: Some(binding.clone()),
            ..Account::default()
        },
        write_id: 3,
    };
    accounts.apply(TENANT, bind(BOB)).unwrap();
    assert!(accounts.apply(TENANT, bind(AgentId(3))).is_err());
    assert_eq!(accounts.by_binding(TENANT, &binding).unwrap().0, BOB);
}

#[test]
fn a_one_time_token_works_once_for_its_purpose_until_it_expires() {
    let (mut account, hash) = (Account::default(), TokenHash::of("secret"));
    let token = OneTimeToken {
        purpose: TokenPurpose::Invitation,
        hash,
        expires_at_ms: 10,
        state: None,
        author: None,
    };
    account.add_token(token, 0);
    assert!(account.take_token(TokenPurpose::PasswordReset, &hash, 0).is_none());
    assert!(account.take_token(TokenPurpose::Invitation, &hash, 10).is_none());
    assert!(account.take_token(TokenPurpose::Invitation, &hash, 9).is_some());
    assert!(account.take_token(TokenPurpose::Invitation, &hash, 9).is_none());
}

#[test]
fn signing_in_prunes_expired_sessions_and_revokes_only_beyond_the_limit() {
    let mut accounts = Accounts::default();
    accounts.apply(TENANT, start(100, BOB, 0)).unwrap();
    for n in 0..SESSIONS_PER_AGENT_MAX as u64 {
        accounts.apply(TENANT, start(n.into(), ANN, 1_000 + n)).unwrap();
    }
    assert!(accounts.session(TENANT, SessionId(100)).is_none());
    assert_eq!(accounts.revocations(), 0);
    for _ in 0..2 {
        accounts.apply(TENANT, start(50, ANN, 1_050)).unwrap();
    }
    assert!(accounts.session(TENANT, SessionId(0)).is_none());
    assert_eq!(accounts.sessions(TENANT, ANN, 1_050).count(), SESSIONS_PER_AGENT_MAX);
    assert_eq!(accounts.revocations(), 1);
}

#[test]
fn signing_in_neither_copies_nor_reads_all_sessions() {
    let mut accounts = Accounts::default();
    for n in 0..2_000 {
        accounts.apply(TENANT, start(2 * n, AgentId(n), 0)).unwrap();
    }
    let before = accounts.clone();
    accounts.apply(TENANT, start(1_001, ANN, 0)).unwrap();
    let references = |n: u128| Arc::strong_count(before.session(TENANT, SessionId(2 * n)).unwrap());
    let copied = (0..2_000).filter(|n| references(*n) > 1).count();
    assert!(copied <= 64, "{copied} sessions were copied");
    let term = agent_term(ANN);
    assert_eq!(accounts.tenants[&TENANT].sessions.find(term..=term).count(), 2);
}

#[test]
fn indexes_equal_those_rebuilt_from_a_snapshot() {
    let mut accounts = Accounts::default();
    let commands = [
        put(ANN, 0, "ann@example.org", 1),
        put(ANN, 1, "new@example.org", 2),
        put(BOB, 0, "ann@example.org", 3),
        start(1, ANN, 0),
        start(2, BOB, 500),
        start(3, ANN, 1_000),
        start(4, ANN, 1_001),
        AccountCommand::EndSessions {
            agent: ANN,
            except: Some(SessionId(4)),
        },
        AccountCommand::RemoveAccount { agent: BOB },
        AccountCommand::EndSessionsByMethod(SignInMethod::Sso),
    ];
    for command in commands {
        accounts.apply(TENANT, command).unwrap();
        let restored: Accounts = cluster::codec::decode(&cluster::codec::encode(&accounts), 1 << 20).unwrap();
        assert_eq!(restored, accounts);
    }
    let remaining = [1, 2, 3, 4].map(|id| accounts.session(TENANT, SessionId(id)).is_some());
    assert_eq!(remaining, [false, false, false, true]);
    assert!(accounts.by_email(TENANT, "ann@example.org").is_none());
    let end = AccountCommand::EndSessionsByMethod(SignInMethod::Password);
    accounts.apply(TENANT, end).unwrap();
    assert_eq!(accounts.sessions(TENANT, ANN, 0).count(), 0);
}

#[test]
fn a_rotated_secret_is_valid_until_the_end_of_its_grace_period() {
    let mut accounts = Accounts::default();
    accounts.apply(TENANT, create_key(1, None)).unwrap();
    let rotate = |to| AccountCommand::RotateApiKey {
        id: ApiKeyId(1),
        from: TokenHash::of("first"),
        to: TokenHash::of(to),
        last_four: String::new(),
        grace_until_ms: Some(500),
        created_by: "ops".to_owned(),
    };
    for _ in 0..2 {
        accounts.apply(TENANT, rotate("second")).unwrap();
    }
    assert!(accounts.apply(TENANT, rotate("third")).is_err());
    let key = accounts.api_key(TENANT, ApiKeyId(1)).unwrap();
    let valid_until = ["first", "second", "third"].map(|secret| key.valid_until(&TokenHash::of(secret)));
    assert_eq!(valid_until, [Some(500), Some(9_000), None]);
}

#[test]
fn revoking_a_key_revokes_its_descendants() {
    let mut accounts = Accounts::default();
    for (id, parent) in [(1, None), (2, Some(1)), (3, Some(2)), (4, None)] {
        accounts.apply(TENANT, create_key(id, parent)).unwrap();
    }
    let revoke = AccountCommand::RevokeApiKey(ApiKeyId(1));
    accounts.apply(TENANT, revoke).unwrap();
    assert_eq!(
        Vec::from_iter(accounts.api_keys(TENANT).map(|key| key.id)),
        [ApiKeyId(4)]
    );
    assert!(accounts.apply(TENANT, create_key(5, Some(1))).is_err());
}
