//! Other systems that know customers: a shop, bookings, a CRM. They are asked when somebody looks, and nobody else waits for one that is slow or away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use engine::service::reads::load_secrets;
use engine::{AppState, query};
use policy::mapping::Mapping;
use policy::resources::{Resource, over};
use protocol::attribute::origin::for_rules;
use routing::command::Value as AttributeValue;
use routing::event::ConversationView;
use routing::ids::{ConversationId, TenantId};
use runtime::cache::ResourceCache;
use runtime::http_client::{HttpResponse, Request, RequestError, expression};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use utoipa::ToSchema;

/// Questions that one system has from this node at a time. Who comes when it is slow is told so, and does not wait in a line behind others.
const CONCURRENT_REQUESTS_MAX: usize = 16;
/// Cards that are shown.
const CARDS_MAX: usize = 50;
/// How long an unused integration keeps its concurrency limit. Must be longer than any request.
const PERMITS_TTL: Duration = Duration::from_secs(600);

/// A cache of integrations. Clones share their entries.
#[derive(Clone)]
pub struct Integrations {
    loaded: ResourceCache<IntegrationClient>,
    /// Outlives `loaded`, so that requests in flight still count after a reload.
    permits: ResourceCache<Semaphore>,
}

impl Default for Integrations {
    fn default() -> Self {
        Self {
            loaded: ResourceCache::default(),
            permits: ResourceCache::new(PERMITS_TTL),
        }
    }
}

/// A system, ready to be asked.
pub struct IntegrationClient {
    name: String,
    secrets: Value,
    lookup: Request,
    cards: Mapping,
    notes: Option<(Request, Option<Mapping>)>,
    permits: Arc<Semaphore>,
}

/// Something that a system knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IntegrationCard {
    /// What it is: the number of an order.
    pub title: String,
    /// More of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Where it is looked at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
}

/// A tenant's system.
///
/// # Errors
/// There is none of this name, or it cannot be used as it is set.
pub(crate) async fn find(state: &AppState, tenant: TenantId, name: &str) -> Result<Arc<IntegrationClient>, Problem> {
    let key = (tenant, name.to_owned());
    state
        .extension::<Integrations>()
        .loaded
        .get_or_load(key, load(state, tenant, name))
        .await
}

async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Arc<IntegrationClient>, Problem> {
    let said: Option<policy::resources::Integration> = state.resource(tenant, name).await?;
    let said = said.ok_or_else(|| {
        let kind = policy::resources::Integration::KIND;
        Problem::not_found(
            "unknown_integration",
            format!("there is no resource `{name}` of the kind `{kind}`"),
        )
    })?;
    let secrets = load_secrets(state, tenant, said.secrets.values().map(String::as_str)).await?;
    let secrets = said
        .secrets
        .iter()
        .map(|(name, resource)| (name.clone(), json!(secrets.get(resource).map(|secret| &secret.value))));
    let system = IntegrationClient::new(name, &said, Value::Object(secrets.collect()));
    let mut system = system.map_err(|why| Problem::unprocessable("integration_misconfigured", why))?;
    let key = (tenant, name.to_owned());
    if let Some(permits) = state.extension::<Integrations>().permits.get(&key).await {
        system.permits = permits;
    }
    state
        .extension::<Integrations>()
        .permits
        .insert(key, Arc::clone(&system.permits))
        .await;
    Ok(Arc::new(system))
}

/// What expressions know of a conversation's customer, and whether it rests on their word: anybody can type anybody's address into a chat. What tokens and
/// staff say counts most, then what is known of them, then what they say.
pub(crate) async fn customer(
    state: &AppState,
    tenant: TenantId,
    view: &ConversationView,
) -> Result<(Value, bool), Problem> {
    let found = state.query(tenant, query::Contact(view.customer.clone())).await?;
    let plain = |value: &AttributeValue| match value {
        AttributeValue::Text(text) => json!(text),
        AttributeValue::Number(number) => json!(number),
        AttributeValue::Bool(truth) => json!(truth),
        AttributeValue::Decimal(decimal) => json!(decimal.to_string()),
    };
    let (said, trusted) = for_rules(&view.attributes);
    let fields: BTreeMap<_, _> = found.iter().flat_map(|known| &known.fields).collect();
    let addresses: BTreeMap<_, _> = found
        .iter()
        .flat_map(|known| &known.addresses)
        .map(|(channel, address)| (channel.0.as_str(), address.as_str()))
        .collect();
    let of = |name: &str, channels: &[&str]| {
        let address = channels.iter().find_map(|channel| addresses.get(channel));
        let known = fields.get(&name.to_owned()).copied();
        let sure = trusted.get(name).copied().or(known).map(plain);
        sure.or(address.map(|address| json!(address)))
    };
    let word = |name: &str| said.get(name).map(|value| plain(value));
    let sure = [
        of("email", &["email", "mail"]),
        of("phone", &["sms", "whatsapp", "voice"]),
    ];
    let [email, phone] = sure;
    // A number that is known says nothing of an address that they type beside it.
    let is_their_word = (email.is_none() && word("email").is_some()) || (phone.is_none() && word("phone").is_some());
    let or_word = |sure: Option<Value>, name: &str| sure.or_else(|| word(name)).unwrap_or_else(|| json!(""));
    let customer = json!({
        "id": view.customer.0,
        "name": or_word(of("name", &[]), "name"),
        "email": or_word(email, "email"),
        "phone": or_word(phone, "phone"),
        "fields": fields.iter().map(|(name, value)| ((*name).clone(), plain(value))).collect::<BTreeMap<_, _>>(),
        "addresses": addresses,
    });
    Ok((customer, is_their_word))
}

impl IntegrationClient {
    fn new(name: &str, said: &policy::resources::Integration, secrets: Value) -> Result<Self, String> {
        let lookup = &said.lookup;
        let notes = said.notes.as_ref().map(|notes| {
            let request = Request::new(
                (&notes.url, Some(&notes.body)),
                &notes.headers,
                notes.encoding,
                &over::NOTE,
            )?;
            let taken = notes.success_when.as_ref().map(|taken| expression(taken, &over::SHOWN));
            Ok::<_, String>((request, taken.transpose()?))
        });
        Ok(Self {
            name: name.to_owned(),
            secrets,
            lookup: Request::new(
                (&lookup.url, lookup.body.as_ref()),
                &lookup.headers,
                lookup.encoding,
                &over::ASKED,
            )?,
            cards: expression(&lookup.cards, &over::SHOWN)?,
            notes: notes.transpose()?,
            permits: Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX)),
        })
    }

    /// Whether notes can be written into it.
    pub fn accepts_notes(&self) -> bool {
        self.notes.is_some()
    }

    fn away(&self, why: &str) -> Problem {
        let detail = format!("`{}` does not answer as it should: {why}", self.name);
        Problem::new(StatusCode::BAD_GATEWAY, "integration_unavailable", detail)
    }

    async fn call(&self, request: &Request, over: &[(&str, &Value)]) -> Result<HttpResponse, Problem> {
        let Ok(_permit) = self.permits.try_acquire() else {
            return Err(self.away("it has not answered those who asked before"));
        };
        let answer = request.call(over).await;
        let answer = answer.map_err(|why: RequestError| self.away(&why.why()))?;
        match answer.status {
            200..300 => Ok(answer),
            _ => Err(self.away(&answer.brief())),
        }
    }

    /// `None`: of this customer it is not asked.
    async fn ask(&self, customer: &Value) -> Result<Option<Value>, Problem> {
        let over = [("customer", customer), ("secrets", &self.secrets)];
        match self.lookup.address(&over) {
            Ok(None) => Ok(None),
            _ => Ok(Some(self.call(&self.lookup, &over).await?.said)),
        }
    }

    /// What it shows of a customer.
    ///
    /// # Errors
    /// It does not answer, or something else than its resource says.
    pub async fn cards(&self, customer: &Value) -> Result<Vec<IntegrationCard>, Problem> {
        let Some(answer) = self.ask(customer).await? else {
            return Ok(Vec::new());
        };
        let over = [("customer", customer), ("secrets", &self.secrets), ("answer", &answer)];
        let cards = self
            .cards
            .of(&over)
            .map_err(|why| self.away(&format!("`cards`: {why}")))?;
        let cards = cards.as_array().cloned().unwrap_or_default();
        let cards = cards.into_iter().take(CARDS_MAX).map(serde_json::from_value);
        cards
            .collect::<Result<_, _>>()
            .map_err(|why| self.away(&format!("`cards`: {why}")))
    }

    /// Writes a note by an agent.
    ///
    /// # Errors
    /// It takes none, or does not take this one.
    pub async fn note(
        &self,
        customer: &Value,
        (text, agent): (&str, &str),
        conversation: ConversationId,
    ) -> Result<(), Problem> {
        let Some((notes, taken)) = &self.notes else {
            let detail = format!("`{}` takes no notes: its resource has no `notes`", self.name);
            return Err(Problem::unprocessable("notes_not_supported", detail));
        };
        // Systems have ids of their own, which only they know.
        let answer = self.ask(customer).await?.unwrap_or_default();
        let (text, agent, conversation) = (json!(text), json!(agent), json!(conversation.to_string()));
        let over = [
            ("customer", customer),
            ("secrets", &self.secrets),
            ("answer", &answer),
            ("text", &text),
            ("agent", &agent),
            ("conversation", &conversation),
        ];
        let answer = self.call(notes, &over).await?;
        let over = [
            ("customer", customer),
            ("secrets", &self.secrets),
            ("answer", &answer.said),
        ];
        let is_taken = taken
            .as_ref()
            .is_none_or(|taken| taken.of(&over) == Ok(Value::Bool(true)));
        is_taken.then_some(()).ok_or_else(|| self.away(&answer.brief()))
    }
}
