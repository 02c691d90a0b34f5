//! Checks the arguments of tools, and calls them.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::service::reads::{load_oauth, load_secrets};
use engine::{AppState, query};
use policy::resources::{
    AiParameterType, AiTool, AiToolHttp, AiToolParameter, Integration, Redactor, Resource, id_of, over,
};
use routing::ids::TenantId;
use runtime::egress::EgressError;
use runtime::http_client::{Request, TemplateVars, expression};
use runtime::metrics;
use runtime::problem::Problem;
use runtime::template_secrets::TemplateSecrets;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::identity::VerifiedContact;
use super::mcp::Session;
use super::trace::{AiCallStatus, AiToolCall, Arguments, clip};

/// The longest time that a call can take, including connecting.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const RESULT_MAX_BYTES: usize = 6_000;
const ARGUMENT_MAX_CHARS: usize = 500;

/// The status of a finished call, with its result or error.
type Outcome = (AiCallStatus, Value);

/// A tool as one customer can use it.
pub(super) struct Tool {
    pub name: String,
    pub version: u64,
    pub settings: AiTool,
    /// The arguments that the server fills in, or `None` if the customer lacks a verified detail for one.
    pub verified_arguments: Option<Arguments>,
    integration: Option<Integration>,
    /// The `customer` variable of an integration.
    customer: Value,
}

/// Returns the current version of a resource that has no write-only fields, with its number.
pub(super) async fn versioned<T: Resource>(
    state: &AppState,
    tenant: TenantId,
    name: &str,
) -> Result<Option<(u64, T)>, Problem> {
    let id = id_of::<T>(name);
    let found = state.query(tenant, query::Resource { id, version: None }).await?;
    Ok(found.and_then(|one| Some((one.version, serde_json::from_str(one.body.as_deref()?).ok()?))))
}

/// Returns whether an integration's lookup can be built without any detail that `customer` lacks.
fn can_look_up(integration: &Integration, customer: &Value) -> bool {
    let (lookup, secrets) = (&integration.lookup, json!(integration.secrets));
    let variables = [("customer", customer), ("secrets", &secrets)];
    let evaluate = |text: &String| expression(text, &over::LOOKUP_VARIABLES).and_then(|mapping| mapping.of(&variables));
    evaluate(&lookup.url).is_ok_and(|url| !url.is_null())
        && lookup
            .headers
            .values()
            .chain(&lookup.body)
            .all(|text| evaluate(text).is_ok())
}

fn verified_arguments(tool: &AiTool, contact: &VerifiedContact) -> Option<Arguments> {
    let mut arguments = Arguments::new();
    for parameter in &tool.parameters {
        let Some(path) = &parameter.from_contact else { continue };
        // An ID is text in kaiwa, but may be a number in the external system.
        let value = match (contact.0.get(path)?, parameter.r#type) {
            (Value::String(text), AiParameterType::String) => json!(text),
            (Value::String(text), _) => serde_json::from_str(text).ok()?,
            (other, AiParameterType::String) => json!(other.to_string()),
            (other, _) => other.clone(),
        };
        arguments.insert(parameter.name.clone(), accepts(parameter, &value).then_some(value)?);
    }
    Some(arguments)
}

fn accepts(parameter: &AiToolParameter, value: &Value) -> bool {
    match (parameter.r#type, value) {
        (AiParameterType::String, Value::String(text)) => {
            !text.trim().is_empty()
                && text.chars().count() <= ARGUMENT_MAX_CHARS
                && !text.contains(char::is_control)
                && (parameter.values.is_empty() || parameter.values.contains(text))
        }
        (AiParameterType::Integer, _) => value.is_i64(),
        (AiParameterType::Number, _) => value.is_number(),
        (AiParameterType::Boolean, _) => value.is_boolean(),
        _ => false,
    }
}

impl Tool {
    pub(super) async fn load(
        state: &AppState,
        tenant: TenantId,
        name: &str,
        contact: &VerifiedContact,
    ) -> Result<Option<Self>, Problem> {
        let Some((version, settings)) = versioned::<AiTool>(state, tenant, name).await? else {
            return Ok(None);
        };
        let integration: Option<Integration> = match &settings.integration {
            Some(name) => state.resource(tenant, name).await?,
            None => None,
        };
        let customer = contact.for_integration();
        let is_usable = integration
            .as_ref()
            .is_none_or(|one| contact.is_identified() && can_look_up(one, &customer));
        Ok(Some(Self {
            name: name.to_owned(),
            version,
            verified_arguments: verified_arguments(&settings, contact).filter(|_| is_usable),
            settings,
            integration,
            customer,
        }))
    }

    /// Checks the model's arguments, and returns a pending call. The error is a message for the model.
    pub(super) fn prepare(&self, mut arguments: Arguments) -> Result<AiToolCall, String> {
        let verified = self.verified_arguments.clone();
        let verified_arguments = verified.ok_or_else(|| format!("`{}` needs a verified customer", self.name))?;
        arguments.retain(|_, value| !value.is_null());
        let is_unknown = |name: &&String| self.settings.model_parameters().all(|one| one.name != **name);
        if let Some(name) = arguments.keys().find(is_unknown) {
            return Err(format!("the argument `{name:.64}` cannot be set"));
        }
        for parameter in self.settings.model_parameters() {
            if !arguments
                .get(&parameter.name)
                .map_or(parameter.optional, |value| accepts(parameter, value))
            {
                return Err(format!("the argument `{}` is missing or invalid", parameter.name));
            }
        }
        Ok(AiToolCall {
            tool: self.name.clone(),
            arguments,
            verified_arguments,
            status: AiCallStatus::Pending,
            result: String::new(),
        })
    }

    /// Sends `call` once, and sets its status and redacted result.
    pub(super) async fn run(
        &self,
        state: &AppState,
        tenant: TenantId,
        call: &mut AiToolCall,
        idempotency_key: Option<&str>,
        redactor: &Redactor,
    ) {
        let arguments = all_arguments(call);
        let sent = timeout(
            CALL_TIMEOUT,
            Box::pin(self.send(state, tenant, &arguments, idempotency_key)),
        )
        .await;
        let (status, mut result) = match sent {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => (AiCallStatus::Failed, json!(error)),
            Err(_) => (AiCallStatus::Unknown, json!("the call timed out")),
        };
        metrics::ai_tool_call(status.as_str());
        if matches!(status, AiCallStatus::Failed | AiCallStatus::Unknown) {
            tracing::warn!(%tenant, tool = %self.name, outcome = status.as_str(), "a tool call did not complete");
        }
        redact_strings(redactor, &mut result);
        let text = result.as_str().map_or_else(|| result.to_string(), str::to_owned);
        (call.status, call.result) = (status, clip(&text, RESULT_MAX_BYTES));
    }

    /// An error means that nothing was sent.
    async fn send(
        &self,
        state: &AppState,
        tenant: TenantId,
        arguments: &Arguments,
        idempotency_key: Option<&str>,
    ) -> Result<Outcome, String> {
        if let Some(mcp) = &self.settings.mcp {
            let session = Session::open(state, tenant, &mcp.server).await?;
            return Ok(session.call(&mcp.tool, arguments, idempotency_key).await);
        }
        if let Some(Integration {
            lookup, secrets, oauth, ..
        }) = &self.integration
        {
            let http = AiToolHttp {
                method: None,
                url: lookup.url.clone(),
                headers: lookup.headers.clone(),
                body: lookup.body.clone(),
                encoding: lookup.encoding,
                secrets: secrets.clone(),
                oauth: oauth.clone(),
                result: Some(lookup.cards.clone()),
            };
            let (status, mut cards) = send_http(state, tenant, &http, ("customer", &self.customer)).await?;
            // A card's link leads staff into the external system.
            for card in cards
                .as_array_mut()
                .into_iter()
                .flatten()
                .filter_map(Value::as_object_mut)
            {
                card.remove("link");
            }
            return Ok((status, cards));
        }
        let mut http = self
            .settings
            .http
            .clone()
            .ok_or("the tool's integration was not found")?;
        if let Some(key) = idempotency_key {
            http.headers.insert("Idempotency-Key".to_owned(), format!("'{key}'"));
        }
        send_http(state, tenant, &http, ("arguments", &json!(arguments))).await
    }
}

/// Returns the model's and the server's arguments together.
pub(super) fn all_arguments(call: &AiToolCall) -> Arguments {
    call.arguments
        .clone()
        .into_iter()
        .chain(call.verified_arguments.clone())
        .collect()
}

/// Sends a request whose expressions read the variable `input`. An error means that nothing was sent.
async fn send_http(
    state: &AppState,
    tenant: TenantId,
    http: &AiToolHttp,
    input: (&str, &Value),
) -> Result<Outcome, String> {
    let loaded = load_secrets(state, tenant, http.secrets.values().map(String::as_str)).await;
    let loaded = loaded.map_err(|problem| problem.detail)?;
    let secrets = TemplateSecrets::new(&http.secrets, |name| loaded.get(name).cloned());
    let oauth = load_oauth(state, tenant, http.oauth.as_ref()).await;
    let request = Request::new(
        (&http.url, http.body.as_ref()),
        &http.headers,
        http.encoding,
        &[input.0, "secrets"],
    )?
    .with_oauth(oauth.map_err(|problem| problem.detail)?)
    .with_method(http.method.as_deref().and_then(|method| method.parse().ok()));
    let variables = [input, ("secrets", secrets.placeholders())];
    check_headers(&http.headers, &variables)?;
    let response = match request.call(&state.egress, &secrets, &variables).await {
        Ok(response) => response,
        Err(EgressError::NoResponse(error)) => return Ok((AiCallStatus::Unknown, json!(error))),
        Err(error) => return Err(error.to_string()),
    };
    let status = json!(format!("HTTP {}", response.status));
    Ok(match (response.status, &http.result) {
        (200..300, None) => (AiCallStatus::Succeeded, response.body),
        (200..300, Some(result)) => match evaluate(result, &[input, ("answer", &response.body)]) {
            Ok(selected) => (AiCallStatus::Succeeded, selected),
            Err(error) => (
                AiCallStatus::Unknown,
                json!(format!("the response could not be read: {error}")),
            ),
        },
        (401 | 403 | 429, _) => (AiCallStatus::Failed, status),
        // By convention, 409 means that an earlier request with the same idempotency key is still in progress.
        (409, _) => (AiCallStatus::Unknown, status),
        (400..500, None) => (
            AiCallStatus::Rejected,
            json!({ "error": status, "body": response.body }),
        ),
        // With `result`, the model must not read the raw response.
        (400..500, Some(_)) => (AiCallStatus::Rejected, status),
        _ => (AiCallStatus::Unknown, status),
    })
}

fn evaluate(text: &str, variables: &TemplateVars<'_>) -> Result<Value, String> {
    expression(text, &Vec::from_iter(variables.iter().map(|(name, _)| *name)))?.of(variables)
}

/// A request omits a header whose expression fails, but that header may be what limits it to one customer.
fn check_headers(headers: &BTreeMap<String, String>, variables: &TemplateVars<'_>) -> Result<(), String> {
    for (name, text) in headers {
        evaluate(text, variables).map_err(|error| format!("header `{name}`: {error}"))?;
    }
    Ok(())
}

/// Redacts each string by itself, because a pattern may be anchored.
fn redact_strings(redactor: &Redactor, value: &mut Value) {
    match value {
        Value::String(text) => redactor.redact(text),
        Value::Array(items) => items.iter_mut().for_each(|item| redact_strings(redactor, item)),
        Value::Object(fields) => fields.values_mut().for_each(|field| redact_strings(redactor, field)),
        _ => {}
    }
}
