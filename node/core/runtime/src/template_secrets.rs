//! Keeps secrets away from the expressions that tenants write.
//!
//! An expression sees an opaque placeholder in place of each secret, so it can neither print a secret nor test parts of
//! it. The values are put in only when a request is sent, after its host has been checked against each secret's
//! `hosts`, and they are removed again from the response.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use policy::resources::Secret;
use reqwest::Url;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::secrets::is_same_secret;

/// The text that replaces a secret in a response.
const REDACTED: &str = "[redacted]";
/// Shorter values are not removed from responses, because they would match ordinary text.
const REDACTED_MIN_BYTES: usize = 4;
/// The characters that servers percent-encode: all except the unreserved ones.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Makes placeholders unpredictable, so that text from a customer cannot contain one.
static SALT: LazyLock<[u8; 32]> = LazyLock::new(rand::random);

/// Checks that `secret` may be sent to the host of `url`.
///
/// # Errors
/// Returns a message if the secret has a list of hosts that does not include this one.
pub fn check_destination(secret: &Secret, url: &str) -> Result<(), String> {
    let url = Url::parse(url).ok();
    if secret.permits(url.as_ref().and_then(Url::host_str).unwrap_or_default()) {
        return Ok(());
    }
    Err("the request's host is not in the `hosts` of a secret that it uses".to_owned())
}

/// The secrets of one resource, by the aliases that its expressions use.
#[derive(Default)]
pub struct TemplateSecrets {
    placeholders: Value,
    /// Each secret and its placeholder.
    secrets: BTreeMap<String, (String, Secret)>,
}

impl TemplateSecrets {
    /// Looks up the resource name of each alias with `find`. A secret that does not exist is `null` in expressions.
    pub fn new(aliases: &BTreeMap<String, String>, find: impl Fn(&str) -> Option<Secret>) -> Self {
        let mut secrets = BTreeMap::new();
        let mut placeholders = serde_json::Map::new();
        for (alias, name) in aliases {
            let mut shown = Value::Null;
            if let Some(secret) = find(name) {
                let hash = Sha256::new()
                    .chain_update(SALT.as_slice())
                    .chain_update(&secret.value)
                    .finalize();
                let hex: String = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
                let placeholder = format!("secret{hex}");
                shown = Value::String(placeholder.clone());
                secrets.insert(alias.clone(), (placeholder, secret));
            }
            placeholders.insert(alias.clone(), shown);
        }
        let placeholders = Value::Object(placeholders);
        Self { placeholders, secrets }
    }

    /// Returns the value of the `secrets` variable in expressions.
    pub fn placeholders(&self) -> &Value {
        &self.placeholders
    }

    /// Returns the value of a secret, for checking a signature.
    pub fn value(&self, alias: &str) -> Option<&str> {
        self.secrets.get(alias).map(|(_, secret)| secret.value.as_str())
    }

    /// Returns whether `text` contains the placeholder of a secret.
    pub fn is_in(&self, text: &str) -> bool {
        self.secrets
            .values()
            .any(|(placeholder, _)| text.contains(placeholder.as_str()))
    }

    /// Replaces each string in `input` that equals a secret with its placeholder, so that an expression can compare a
    /// token in a request with the secret.
    pub fn conceal(&self, input: &Value) -> Value {
        let mut input = input.clone();
        for_each_string(&mut input, &mut |text: &mut String| {
            let found = self
                .secrets
                .values()
                .find(|(_, secret)| is_same_secret(text, &secret.value));
            if let Some((placeholder, _)) = found {
                text.clone_from(placeholder);
            }
        });
        input
    }

    /// Puts the secrets into `text` without any check. The result must not leave this process.
    pub fn reveal(&self, text: &str) -> String {
        let replace =
            |text: String, (placeholder, secret): &(String, Secret)| text.replace(placeholder.as_str(), &secret.value);
        self.secrets.values().fold(text.to_owned(), replace)
    }

    /// Begins a request to `url`, which may contain placeholders.
    ///
    /// # Errors
    /// Returns a message if a secret in the URL may not be sent to its host, or is part of the host. A host appears in
    /// DNS queries and in error messages.
    pub fn disclose_to(&self, url: &str) -> Result<Disclosure<'_>, String> {
        let mut disclosure = Disclosure {
            secrets: self,
            url: self.reveal(url),
            sent: Vec::new(),
        };
        if self.is_in(url) {
            let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
            // A secret may be a whole URL, such as that of an incoming webhook.
            let leading = self
                .secrets
                .values()
                .find(|(placeholder, _)| url.starts_with(placeholder.as_str()));
            let intended = origin(leading.map_or(url, |(_, secret)| secret.value.as_str()));
            if intended.is_none() || intended != origin(&disclosure.url) {
                return Err("the URL is invalid, or its host contains a secret".to_owned());
            }
            disclosure.text(url)?;
        }
        Ok(disclosure)
    }
}

/// The use of secrets in one request.
pub struct Disclosure<'a> {
    secrets: &'a TemplateSecrets,
    url: String,
    sent: Vec<String>,
}

impl Disclosure<'_> {
    /// Returns the request's URL with its secrets. It must not be logged.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Records that the request carried `credential`, so that [`Self::scrub`] removes it from the response.
    pub fn record(&mut self, credential: String) {
        self.sent.push(credential);
    }

    /// Puts the secrets into a part of the request.
    ///
    /// # Errors
    /// Returns a message if one of them may not be sent to the request's host.
    pub fn text(&mut self, text: &str) -> Result<String, String> {
        let (mut text, secrets) = (text.to_owned(), self.secrets);
        for (placeholder, secret) in secrets.secrets.values() {
            if text.contains(placeholder.as_str()) {
                check_destination(secret, &self.url)?;
                text = text.replace(placeholder.as_str(), &secret.value);
                self.record(secret.value.clone());
            }
        }
        Ok(text)
    }

    /// Puts the secrets into every string of a request body.
    ///
    /// # Errors
    /// Returns a message if one of them may not be sent to the request's host.
    pub fn body(&mut self, mut body: Value) -> Result<Value, String> {
        let mut refusal = None;
        for_each_string(&mut body, &mut |text: &mut String| match self.text(text) {
            Ok(revealed) => *text = revealed,
            Err(why) => refusal = Some(why),
        });
        refusal.map_or(Ok(body), Err)
    }

    /// Removes the secrets that were sent from a response that repeats them, literally or in a common encoding.
    pub fn scrub(&self, mut response: Value) -> Value {
        let sent = self
            .sent
            .iter()
            .map(String::as_str)
            .filter(|value| value.len() >= REDACTED_MIN_BYTES);
        let encodings = |value: &str| {
            [
                value.to_owned(),
                utf8_percent_encode(value, RESERVED).to_string(),
                STANDARD.encode(value),
            ]
        };
        let forms: Vec<String> = sent.flat_map(encodings).collect();
        for_each_string(&mut response, &mut |text: &mut String| {
            for form in &forms {
                if text.contains(form.as_str()) {
                    *text = text.replace(form.as_str(), REDACTED);
                }
            }
        });
        response
    }
}

/// Calls `change` for every string in `value`, including the keys of objects.
fn for_each_string(value: &mut Value, change: &mut dyn FnMut(&mut String)) {
    match value {
        Value::String(text) => change(text),
        Value::Array(items) => items.iter_mut().for_each(|item| for_each_string(item, change)),
        Value::Object(fields) => {
            for (mut name, mut field) in std::mem::take(fields) {
                change(&mut name);
                for_each_string(&mut field, change);
                fields.insert(name, field);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the secrets with the one alias `token`, and its placeholder.
    fn token(value: &str, hosts: &[&str]) -> (TemplateSecrets, String) {
        let secret = Secret {
            value: value.to_owned(),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        };
        let aliases = BTreeMap::from([("token".to_owned(), "shop".to_owned())]);
        let secrets = TemplateSecrets::new(&aliases, |_| Some(secret.clone()));
        let placeholder = secrets.placeholders()["token"].as_str().unwrap().to_owned();
        (secrets, placeholder)
    }

    #[test]
    fn secrets_are_sent_only_to_their_hosts() {
        let (secrets, token) = token("sesame", &["shop.example", "*.api.example"]);
        for (url, is_permitted) in [
            ("https://shop.example/orders", true),
            ("https://eu.api.example", true),
            ("https://otherapi.example", false),
            ("https://shop.example.other.example", false),
            ("https://shop.example@other.example", false),
        ] {
            let header = secrets.disclose_to(url).unwrap().text(&token);
            assert_eq!(header.ok().as_deref(), is_permitted.then_some("sesame"), "{url}");
            assert_eq!(
                secrets.disclose_to(&format!("{url}/{token}")).is_ok(),
                is_permitted,
                "{url}"
            );
        }
    }

    #[test]
    fn a_secret_cannot_be_part_of_a_host() {
        let (secrets, placeholder) = token("open/sesame", &[]);
        for url in ["https://TOKEN.shop.example", "https://TOKEN@shop.example", "TOKEN"] {
            assert!(
                secrets.disclose_to(&url.replace("TOKEN", &placeholder)).is_err(),
                "{url}"
            );
        }
        let (secrets, placeholder) = token("https://chat.example/hook/1", &[]);
        assert_eq!(
            secrets.disclose_to(&placeholder).unwrap().url(),
            "https://chat.example/hook/1"
        );
    }

    #[test]
    fn responses_do_not_repeat_secrets() {
        let (secrets, token) = token("open sesame", &[]);
        let mut disclosure = secrets.disclose_to("https://shop.example").unwrap();
        assert_eq!(
            disclosure.body(json!({ "keys": [token] })),
            Ok(json!({ "keys": ["open sesame"] }))
        );
        let response = json!({ "open sesame": ["bad key open%20sesame", STANDARD.encode("open sesame")] });
        assert_eq!(
            disclosure.scrub(response),
            json!({ "[redacted]": ["bad key [redacted]", "[redacted]"] })
        );
    }
}
