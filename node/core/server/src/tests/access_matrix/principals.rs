//! The callers that the tests try, and what each of them should be allowed.
//!
//! The expectations repeat the documentation instead of calling `protocol::access`, so that a mistake there fails a test.

use axum::body::Body;
use axum::http::Request;
use engine::http::session_cookie::CSRF_TOKEN;
use protocol::access::Permission;
use protocol::token::Role;
use routing::command::Command;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::settings::{AgentSettings, Membership, QueueSettings};
use serde_json::json;
use testing::{API_KEY, OTHER_TENANT, OWN_TENANT, TestNode, TestSession, customer, token};

/// The name of the custom role, the team and the widget. Requests use it for every name in a path.
pub(super) const NAME: &str = "sample";
/// The only queue of the team and of every person. It has no conversations.
const SALES: QueueId = QueueId(8);

pub(super) const ROLES: [&str; 6] = [
    "owner",
    "administrator",
    "supervisor",
    "agent",
    "read_only",
    "shared_inbox_agent",
];

/// Each permission, with an `x` for each of [`ROLES`] that has it.
pub(super) const PERMISSIONS: &[(&str, &str)] = &[
    ("conversations:handle", "xxxx-x"),
    ("conversations:read", "xxx-x-"),
    ("conversations:write", "xxx---"),
    ("conversations:manage", "xxx---"),
    ("contacts:read", "xxxxxx"),
    ("contacts:write", "xxxx-x"),
    ("contacts:merge", "xxx---"),
    ("reports:read", "xxx-x-"),
    ("data:export", "xxx---"),
    ("data:erase", "xxx---"),
    ("content:write", "xxx---"),
    ("settings:read", "xxx-x-"),
    ("settings:write", "xx----"),
    ("members:read", "xxx-x-"),
    ("members:write", "xx----"),
    ("security:write", "xx----"),
    ("blocklist:write", "xxx---"),
    ("audit:read", "xx----"),
    ("events:read", "xx----"),
    ("campaigns:send", "xx----"),
    ("workforce:read", "xxx-x-"),
    ("workforce:manage", "xxx---"),
    ("quality:review", "xxx---"),
    ("quality:manage", "xxx---"),
    ("workspace:own", "x-----"),
];

/// The permissions that a caller loses when a team limits them.
const TENANT_WIDE: [&str; 5] = [
    "settings:write",
    "security:write",
    "audit:read",
    "events:read",
    "campaigns:send",
];
const CUSTOM_ROLE: [&str; 3] = ["conversations:read", "content:write", "audit:read"];

fn of_role(role: &str) -> Vec<&'static str> {
    let column = ROLES.iter().position(|name| *name == role).unwrap();
    let rows = PERMISSIONS.iter().filter(|(_, roles)| roles.as_bytes()[column] == b'x');
    rows.map(|(permission, _)| *permission).collect()
}

fn within_team(role: &str) -> Vec<&'static str> {
    let mut permissions = of_role(role);
    permissions.retain(|permission| !TENANT_WIDE.contains(permission));
    permissions
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Anonymous,
    Customer,
    Person,
    ApiKey,
    Operator,
}

/// A caller with their credential.
pub(super) struct Principal {
    pub name: String,
    pub kind: Kind,
    /// A bearer token, or an empty string. A person with a session uses it only for WebSockets.
    pub bearer: String,
    /// Whether the caller belongs to the other tenant.
    pub is_foreign: bool,
    /// Whether the caller must have no access to conversations in `testing::QUEUE`.
    pub is_outsider: bool,
    session: Option<TestSession>,
    permissions: Vec<&'static str>,
}

impl Principal {
    fn new(name: &str, kind: Kind, bearer: String, permissions: Vec<&'static str>) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            bearer,
            is_foreign: false,
            is_outsider: matches!(kind, Kind::Anonymous | Kind::Customer) || permissions == of_role("agent"),
            session: None,
            permissions,
        }
    }

    fn signed_in(name: &str, session: TestSession, permissions: Vec<&'static str>) -> Self {
        let mut principal = Self::new(name, Kind::Person, session.bearer.clone(), permissions);
        principal.session = Some(session);
        principal
    }

    fn outsider(mut self) -> Self {
        self.is_outsider = true;
        self
    }

    /// Returns whether the caller meets an `x-permission` on the public port.
    pub(super) fn meets(&self, requirement: &str) -> bool {
        requirement.split('|').any(|alternative| match alternative.trim() {
            "public" => true,
            "authenticated" => !matches!(self.kind, Kind::Anonymous | Kind::Operator),
            "customer" => self.kind == Kind::Customer,
            "staff" => self.kind == Kind::Person,
            "conversations:handle" if self.kind == Kind::ApiKey => false,
            permission => self.permissions.contains(&permission),
        })
    }

    /// Adds the caller's credential to a request.
    pub(super) fn authorize(&self, mut request: Request<Body>) -> Request<Body> {
        let headers = request.headers_mut();
        if let Some(session) = &self.session {
            headers.insert("cookie", session.cookie.parse().unwrap());
            headers.insert(CSRF_TOKEN, session.csrf_token.parse().unwrap());
        } else if !self.bearer.is_empty() {
            headers.insert("authorization", format!("Bearer {}", self.bearer).parse().unwrap());
        }
        request
    }

    /// Creates all principals, with the queue, team, role and widget that they need.
    pub(super) async fn all(rig: &TestNode) -> Vec<Self> {
        let settings = QueueSettings::named("sales");
        rig.run(OWN_TENANT, Command::PutQueue { queue: SALES, settings });
        rig.resource("team", NAME, json!({"queues": [SALES]})).await.ok();
        rig.resource("role", NAME, json!({"permissions": CUSTOM_ROLE}))
            .await
            .ok();
        rig.resource("widget", NAME, json!({"origins": ["https://shop.example"]}))
            .await
            .ok();
        let visit = TestNode::request(
            "POST",
            &format!("/v1/widgets/{OWN_TENANT}/{NAME}"),
            None,
            Some("{}".to_owned()),
        );
        let visitor = TestNode::send(&rig.public, visit).await.ok()["token"]
            .as_str()
            .unwrap()
            .to_owned();
        let mut all = vec![
            Self::new("no credential", Kind::Anonymous, String::new(), Vec::new()),
            Self::new("the operator", Kind::Operator, API_KEY.to_owned(), Vec::new()),
            Self::new("customer", Kind::Customer, customer("bob"), Vec::new()),
            Self::new("visitor", Kind::Customer, visitor, Vec::new()),
        ];

        for (id, role) in (100..).zip(ROLES) {
            let session = add_person(rig, OWN_TENANT, id, role, None).await;
            all.push(Self::signed_in(role, session, of_role(role)));
        }
        for (id, role) in (200..).zip(["supervisor", "administrator"]) {
            let session = add_person(rig, OWN_TENANT, id, role, Some(NAME)).await;
            all.push(Self::signed_in(&format!("{role} in a team"), session, within_team(role)).outsider());
        }
        let session = add_person(rig, OWN_TENANT, 300, NAME, None).await;
        all.push(Self::signed_in("custom role", session, CUSTOM_ROLE.to_vec()));
        let session = add_person(rig, OTHER_TENANT, 400, "owner", None).await;
        let mut foreign = Self::signed_in("another tenant's owner", session, of_role("owner")).outsider();
        foreign.is_foreign = true;
        all.push(foreign);

        // A signed token has at most the role that it claims, even if it names the owner.
        for (subject, claim, role) in [
            ("bert", Role::Agent, "agent"),
            ("sue", Role::Supervisor, "supervisor"),
            ("owner-100", Role::Supervisor, "supervisor"),
        ] {
            let bearer = token(OWN_TENANT, claim, subject);
            all.push(Self::new(
                &format!("{role} token of {subject}"),
                Kind::Person,
                bearer,
                of_role(role),
            ));
        }

        let scope = |name: &&str| name.parse::<Permission>().unwrap();
        for (name, _) in PERMISSIONS {
            let secret = rig.api_key(&[scope(name)]).await;
            all.push(Self::new(
                &format!("API key for {name}"),
                Kind::ApiKey,
                secret,
                vec![*name],
            ));
        }
        let scopes: Vec<_> = of_role("administrator").iter().map(scope).collect();
        let secret = rig.api_key_in(OWN_TENANT, &scopes, &[NAME]).await;
        all.push(Self::new("API key in a team", Kind::ApiKey, secret, within_team("administrator")).outsider());
        all
    }
}

/// Adds a person named `{role}-{id}` and signs them in.
pub(super) async fn add_person(
    rig: &TestNode,
    tenant: TenantId,
    id: u128,
    role: &str,
    team: Option<&str>,
) -> TestSession {
    let agent = AgentId(id);
    let settings = AgentSettings {
        name: format!("{role}-{id}"),
        role: role.to_owned(),
        teams: team.map(str::to_owned).into_iter().collect(),
        queues: Membership::plain((tenant == OWN_TENANT).then_some(SALES)),
        can_self_assign: true,
        ..AgentSettings::default()
    };
    rig.run(tenant, Command::PutAgent { agent, settings });
    rig.session_in(tenant, agent, 3_600_000).await
}
