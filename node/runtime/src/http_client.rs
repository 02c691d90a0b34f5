//! Calls of other people's services, as resources describe them: where to, with which headers, and what they are told.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use policy::mapping::Mapping;
use policy::resources::RequestEncoding;
use reqwest::{Client, RequestBuilder, Response, header, redirect};
use serde_json::{Value, json};

/// Services answer within seconds; what comes later is not waited for.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Until then nothing has left, and it may be tried again.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Of an answer: more is not what was asked for.
const RESPONSE_MAX_BYTES: usize = 1024 * 1024;
/// In addresses, all but these is written as `%20` (RFC 3986, 2.3).
const IN_ADDRESSES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// What expressions know that people have written: in an address it stands as `for_address` has it.
const BY_PEOPLE: [&str; 6] = ["to", "text", "customer", "agent", "attributes", "trusted"];
/// No service is left alone for longer, whatever it asks for.
const RETRY_AFTER_MAX_S: u64 = 3_600;

static HTTP: LazyLock<Result<Client, reqwest::Error>> = LazyLock::new(|| {
    let client = Client::builder()
        .timeout(RESPONSE_TIMEOUT)
        .connect_timeout(CONNECT_TIMEOUT)
        .user_agent(concat!("kaiwa/", env!("CARGO_PKG_VERSION")));
    // Tokens are for one place, and for nobody else.
    client.redirect(redirect::Policy::none()).build()
});

/// # Errors
/// None can be made here: in words.
pub fn client() -> Result<&'static Client, String> {
    HTTP.as_ref().map_err(ToString::to_string)
}

/// What it is told.
pub type TemplateVars<'a> = [(&'a str, &'a Value)];

/// A call, ready to be made.
pub struct Request {
    url: Mapping,
    headers: Vec<(String, Mapping)>,
    body: Option<Mapping>,
    how: RequestEncoding,
}

/// The response to a [`Request`].
pub struct HttpResponse {
    /// The HTTP status code.
    pub status: u16,
    /// How long it asks to be left alone, in milliseconds.
    pub retry_after_ms: u64,
    /// JSON, or a text.
    pub said: Value,
}

/// Why a [`Request`] got no response.
pub enum RequestError {
    /// The expressions do not produce a request.
    Invalid(String),
    /// The request was not sent, so it is safe to retry.
    NotSent(String),
    /// The request may have arrived.
    NoResponse(String),
}

impl RequestError {
    /// Returns the error message.
    pub fn why(self) -> String {
        let (Self::Invalid(why) | Self::NotSent(why) | Self::NoResponse(why)) = self;
        why
    }
}

/// An expression, or what is wrong with it.
pub fn expression(text: &str, over: &[&str]) -> Result<Mapping, String> {
    Mapping::new(text, over).map_err(|error| format!("`{text}`: {error}"))
}

impl Request {
    /// # Errors
    /// An expression is wrong: in words.
    pub fn new(
        (url, body): (&str, Option<&String>),
        headers: &BTreeMap<String, String>,
        how: RequestEncoding,
        over: &[&str],
    ) -> Result<Self, String> {
        let headers = headers
            .iter()
            .map(|(name, text)| Ok((name.clone(), expression(text, over)?)));
        Ok(Self {
            url: expression(url, over)?,
            headers: headers.collect::<Result<_, String>>()?,
            body: body.map(|body| expression(body, over)).transpose()?,
            how,
        })
    }

    /// Whether what it says depends on this.
    pub fn uses(&self, name: &str) -> bool {
        let texts = self.body.iter().chain([&self.url]);
        texts.into_iter().any(|text| text.uses(name))
    }

    /// Where it goes, if anywhere. What people write cannot change that.
    pub fn address(&self, over: &TemplateVars<'_>) -> Result<Option<String>, String> {
        let is_written = |name: &str| BY_PEOPLE.contains(&name) && self.url.uses(name);
        let written = over.iter().filter(|(name, _)| is_written(name));
        let written: Vec<_> = written.map(|(name, value)| (*name, for_address(value))).collect();
        let others = over.iter().copied().filter(|(name, _)| !is_written(name));
        let all = others.chain(written.iter().map(|(name, value)| (*name, value)));
        let address = self.url.text(&all.collect::<Vec<_>>())?;
        // No encoding helps against these: `%2e%2e` leads up, too.
        let path = address.as_deref().and_then(|whole| whole.split(['?', '#']).next());
        match path.is_some_and(|path| path.split('/').any(|part| matches!(part, "." | ".."))) {
            true => Err("`.` and `..` are not taken as a part of an address".to_owned()),
            false => Ok(address),
        }
    }

    /// Where it goes, and what it says; `null`: nothing.
    pub fn made(&self, over: &TemplateVars<'_>) -> Result<(String, Value), String> {
        let url = self.address(over)?.ok_or("it gives no address")?;
        let body = self.body.as_ref().map_or(Ok(Value::Null), |body| body.of(over))?;
        Ok((url, body))
    }

    /// Renders the request with the variables in `over` and sends it.
    ///
    /// # Errors
    /// The templates cannot be rendered, or no response arrives. An error status is a response.
    pub async fn call(&self, over: &TemplateVars<'_>) -> Result<HttpResponse, RequestError> {
        let made = self.made(over);
        let (url, body) = made.map_err(|why| RequestError::Invalid(format!("the resource: {why}")))?;
        let http = client().map_err(RequestError::NotSent)?;
        let fields = || -> Vec<(&str, String)> {
            let all = body.as_object().into_iter().flatten();
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            all.map(|(name, value)| (name.as_str(), text(value))).collect()
        };
        let request = match self.how {
            _ if self.body.is_none() => http.get(url),
            RequestEncoding::Query => http.get(url).query(&fields()),
            RequestEncoding::Json => http.post(url).json(&body),
            RequestEncoding::Form => http.post(url).form(&fields()),
        };
        let answer = self.with_headers(request, over).send().await;
        let answer = answer.map_err(|error| match error.is_connect() || error.is_builder() {
            true => RequestError::NotSent(short(&error)),
            false => RequestError::NoResponse(short(&error)),
        })?;
        let status = answer.status().as_u16();
        let retry_s = answer
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        // One that breaks off has been given all the same.
        let text = read_limited(answer, RESPONSE_MAX_BYTES).await.unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        Ok(HttpResponse {
            status,
            retry_after_ms: retry_s.unwrap_or(0).min(RETRY_AFTER_MAX_S) * 1_000,
            said: serde_json::from_str(&text).unwrap_or_else(|_| json!(text)),
        })
    }

    /// With those headers that can be made of what is told.
    pub fn with_headers(&self, request: RequestBuilder, over: &TemplateVars<'_>) -> RequestBuilder {
        self.headers
            .iter()
            .fold(request, |request, (name, mapping)| match mapping.text(over) {
                Ok(Some(value)) => request.header(name, value),
                _ => request,
            })
    }
}

impl HttpResponse {
    /// In words, for people.
    pub fn brief(&self) -> String {
        let said = match &self.said {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let said: String = said.chars().filter(|c| !c.is_control()).take(200).collect();
        format!("{} {said}", self.status)
    }
}

fn for_address(value: &Value) -> Value {
    match value {
        Value::String(text) => json!(utf8_percent_encode(text, IN_ADDRESSES).to_string()),
        Value::Array(all) => all.iter().map(for_address).collect(),
        Value::Object(all) => all
            .iter()
            .map(|(name, value)| (name.clone(), for_address(value)))
            .collect(),
        other => other.clone(),
    }
}

/// # Errors
/// It has more bytes, or breaks off: in words.
pub async fn read_limited(mut answer: Response, most: usize) -> Result<Vec<u8>, String> {
    let mut content = Vec::new();
    while let Some(more) = answer.chunk().await.map_err(|error| short(&error))? {
        content.extend_from_slice(&more);
        if content.len() > most {
            return Err(format!("it has more than {most} bytes"));
        }
    }
    Ok(content)
}

/// In the words of the last cause: those before it name the URL, which may have a token in it.
pub fn short(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return format!("no answer within {} s", RESPONSE_TIMEOUT.as_secs());
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_write_does_not_change_where_a_call_goes() {
        let url = "'https://shop.example/' + secrets.path + '?email=' + customer.email";
        let request = Request::new(
            (url, None),
            &BTreeMap::new(),
            RequestEncoding::Json,
            &["customer", "secrets"],
        )
        .unwrap();
        let (customer, secrets) = (json!({"email": "a+b@c.example&all=1"}), json!({"path": "v1/orders"}));
        let address = request.address(&[("customer", &customer), ("secrets", &secrets)]);
        let written = "https://shop.example/v1/orders?email=a%2Bb%40c.example%26all%3D1";
        assert_eq!(address, Ok(Some(written.to_owned())));
        let url = "'https://shop.example/orders/' + text + '/status'";
        let request = Request::new((url, None), &BTreeMap::new(), RequestEncoding::Json, &["text"]).unwrap();
        for (text, is_taken) in [("..", false), (".", false), ("../all", true), ("1.2", true)] {
            assert_eq!(request.address(&[("text", &json!(text))]).is_ok(), is_taken, "{text}");
        }
    }
}
