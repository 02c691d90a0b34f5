//! The channel driver of every built-in [messaging service](messaging::services). It wraps the service's [`Adapter`].

mod transport;

use std::sync::Arc;

use futures::future::BoxFuture;
use messaging::inbound::{Webhook, WebhookError, WebhookRequest};
use messaging::outbound::{ContentSupport, Outbound, Part};
use messaging::{Adapter, Download, Failure, Field, Service, Settings, SettingsError, services};
use policy::resources::{ChannelAccount, ChannelDriver, Secret};
use protocol::json_pointer;
use protocol::messaging::ChatMedia;
use reqwest::Url;
use runtime::clock::now_ms;
use runtime::egress::Egress;
use runtime::problem::Problem;
use runtime::secrets::random_secret;

use self::transport::EgressTransport;
use crate::Account;
use crate::channel::{Capabilities, Channel, ChannelConfig, SendResult};
use crate::message::OutboundMessage;

/// The options of an account on a messaging service.
pub(crate) struct ServiceConfig {
    pub service: &'static Service,
    options: Vec<(String, String)>,
}

impl ServiceConfig {
    /// Checks the keys of an account's options and secrets. Returns `None` if its driver is not a messaging service.
    ///
    /// `at` is the JSON pointer to the account, and prefixes the pointer in errors.
    pub(crate) fn of(account: &ChannelAccount, at: &str) -> Result<Option<Self>, Problem> {
        let Some((driver, service)) = service_of(account) else {
            return Ok(None);
        };
        let pointer = |table: &str, key: &str| format!("{at}/driver/{table}/{}", json_pointer::escape(key));
        let given = driver.options.keys().map(|key| ("options", key));
        for (table, key) in given.chain(driver.secrets.keys().map(|key| ("secrets", key))) {
            let field = field(service, key).map_err(|problem| problem.at(pointer(table, key)))?;
            if table_of(field) != table {
                let detail = match field.kind.is_secret() {
                    true => {
                        format!("`{key}` is a secret: store it as a `secret` resource and name it in `driver.secrets`")
                    }
                    false => format!("`{key}` is not a secret: set it in `driver.options`"),
                };
                return Err(Problem::invalid("invalid_value", pointer(table, key), detail));
            }
        }
        let mut options = Vec::new();
        for (key, value) in &driver.options {
            let Some(value) = value.as_str() else {
                let detail = format!("`{key}` must be a string");
                return Err(Problem::invalid("invalid_value", pointer("options", key), detail));
            };
            options.push((key.clone(), value.to_owned()));
        }
        let config = Self { service, options };
        let settings = config.public_settings();
        let is_set = |field: &Field| settings.get(field.key).is_some() || driver.secrets.contains_key(field.key);
        match service.fields.iter().find(|field| field.is_required && !is_set(field)) {
            Some(field) => {
                let detail = format!("{} needs `{}`", service.title, field.key);
                Err(Problem::invalid(
                    "missing_field",
                    pointer(table_of(field), field.key),
                    detail,
                ))
            }
            None => Ok(Some(config)),
        }
    }

    /// Checks the values of the options. Random values stand in for the secrets, which may not be saved yet.
    pub(crate) fn check_options(&self, at: &str) -> Result<(), Problem> {
        let is_secret = |key: &str| field(self.service, key).is_ok_and(|field| field.kind.is_secret());
        let required = self
            .service
            .fields
            .iter()
            .filter(|field| field.is_required && field.kind.is_secret());
        let secrets = required.map(|field| {
            let (value, hosts) = (random_secret(), Vec::new());
            (field.key, Secret { value, hosts })
        });
        match self.adapter_with(secrets.collect(), &Egress::default(), "https://kaiwa.invalid/") {
            Err(error) if !is_secret(error.field) => {
                let pointer = format!("{at}/driver/options/{}", error.field);
                Err(Problem::invalid("invalid_value", pointer, error.to_string()))
            }
            _ => Ok(()),
        }
    }

    /// Creates the adapter of `account`, whose options these are.
    pub(crate) fn adapter(&self, account: &Account) -> Result<Box<dyn Adapter>, SettingsError> {
        let secrets = self.service.fields.iter().filter_map(|field| {
            let name = account.settings.driver.as_ref()?.secrets.get(field.key)?;
            Some((field.key, account.secret_resource(name)?))
        });
        self.adapter_with(secrets.collect(), &account.egress, &account.webhook_url)
    }

    fn adapter_with(
        &self,
        secrets: Vec<(&'static str, Secret)>,
        egress: &Egress,
        webhook_url: &str,
    ) -> Result<Box<dyn Adapter>, SettingsError> {
        let values = secrets
            .iter()
            .map(|(key, secret)| ((*key).to_owned(), secret.value.clone()));
        let settings = self.service.settings(values.chain(self.options.clone()), webhook_url);
        let egress = egress.clone();
        let api_url = settings.get("api_url").and_then(|url| Url::parse(url).ok());
        let api_hosts = match api_url.as_ref().and_then(Url::host_str) {
            Some(host) => vec![host.to_owned()],
            None => self
                .service
                .hosts
                .iter()
                .map(|host| host.trim_start_matches('.').to_owned())
                .collect(),
        };
        self.service.adapter(
            &settings,
            Arc::new(EgressTransport {
                egress,
                api_hosts,
                secrets,
            }),
        )
    }

    fn public_settings(&self) -> Settings {
        self.service.settings(self.options.clone(), "")
    }
}

/// Returns the driver of an account and its messaging service, if it has one.
pub(crate) fn service_of(account: &ChannelAccount) -> Option<(&ChannelDriver, &'static Service)> {
    let driver = account.driver.as_ref()?;
    Some((driver, services::find(&driver.name)?))
}

/// Returns the field with this key, or `unknown_field` without a pointer.
pub(crate) fn field(service: &Service, key: &str) -> Result<&'static Field, Problem> {
    service.fields.iter().find(|field| field.key == key).ok_or_else(|| {
        let keys: Vec<&str> = service.fields.iter().map(|field| field.key).collect();
        let detail = format!("{} has no setting `{key}`; it has: {}", service.title, keys.join(", "));
        Problem::unprocessable("unknown_field", detail)
    })
}

fn table_of(field: &Field) -> &'static str {
    if field.kind.is_secret() { "secrets" } else { "options" }
}

impl ChannelConfig for ServiceConfig {
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String> {
        Ok(Box::new(ServiceChannel {
            service: self.service,
            adapter: self.adapter(account).map_err(|error| error.to_string())?,
        }))
    }

    fn capabilities(&self) -> Capabilities {
        let declared = &self.service.capabilities;
        Capabilities {
            address_kind: declared.address_kind,
            idempotent: declared.idempotent,
            sms: self.service.channel == "sms",
            reply_window_hours: declared.reply_window_hours,
            templates: declared.templates,
            uses_connection: declared.uses_connection,
            ..Capabilities::default()
        }
    }

    fn normalize_address(&self, address: String) -> String {
        (self.service.normalize_address)(&self.public_settings(), &address)
    }
}

struct ServiceChannel {
    service: &'static Service,
    adapter: Box<dyn Adapter>,
}

impl Channel for ServiceChannel {
    fn send<'a>(&'a self, message: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult> {
        Box::pin(async move {
            let outbound = Outbound {
                to: message.to.address.to_string(),
                idempotency_key: message.idempotency_key(part.number),
                part: part.clone(),
                is_automatic: message.is_automatic,
                last_inbound: message.last_inbound.clone(),
                now_ms: now_ms(),
            };
            match self.adapter.send(&outbound).await {
                Ok(id) => SendResult::Accepted(id),
                Err(failure) if self.service.capabilities.idempotent => failure.repeatable().into(),
                Err(failure) => failure.into(),
            }
        })
    }

    fn content(&self) -> ContentSupport {
        self.service.capabilities.sends
    }

    fn account_id(&self) -> Option<&str> {
        self.adapter.account_id()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        self.adapter.parse_webhook(request)
    }

    fn download<'a>(&'a self, media: &'a ChatMedia) -> BoxFuture<'a, Result<Download, Failure>> {
        Box::pin(self.adapter.download(media))
    }

    fn display_name<'a>(
        &'a self,
        address: &'a str,
        member: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Option<String>, Failure>> {
        Box::pin(self.adapter.display_name(address, member))
    }

    fn adapter(&self) -> Option<&dyn Adapter> {
        Some(&*self.adapter)
    }
}
