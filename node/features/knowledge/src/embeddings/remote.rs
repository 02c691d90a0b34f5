//! A client for the `/embeddings` endpoint of an OpenAI-compatible API.

use std::time::Duration;

use engine::AppState;
use policy::resources::{RedactionRule, Redactor};
use routing::ids::TenantId;
use runtime::config::Secret;
use runtime::http_client::read_limited;
use runtime::problem::Problem;
use serde::Deserialize;
use serde_json::json;

use super::unavailable;
use crate::search_settings;

/// The number of texts per request. This is the default limit of Text Embeddings Inference.
const BATCH_TEXTS: usize = 32;
const RESPONSE_MAX_BYTES: usize = 8 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Endpoint {
    /// The operator chooses the address, so the egress policy for tenants does not apply.
    client: reqwest::Client,
    url: String,
    model: String,
    api_key: Option<Secret>,
}

#[derive(Deserialize)]
struct Response {
    data: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    #[serde(default)]
    index: usize,
    embedding: Vec<f32>,
}

impl Endpoint {
    pub(super) fn new(base_url: &str, model: &str, api_key: Option<Secret>) -> Result<Self, Problem> {
        Ok(Self {
            client: reqwest::Client::builder()
                .timeout(REQUEST_TIMEOUT)
                .build()
                .map_err(unavailable)?,
            url: format!("{}/embeddings", base_url.trim_end_matches('/')),
            model: model.to_owned(),
            api_key,
        })
    }

    pub(super) async fn embed(&self, texts: &[String]) -> Result<Vec<Vec<f32>>, Problem> {
        let mut vectors = Vec::with_capacity(texts.len());
        for batch in texts.chunks(BATCH_TEXTS) {
            let items = self.request(batch).await;
            let items = items.map_err(|why| unavailable(format!("the request to `embeddings.url` failed: {why}")))?;
            vectors.extend(items.into_iter().map(|item| nlu::vector::normalized(item.embedding)));
        }
        Ok(vectors)
    }

    async fn request(&self, texts: &[String]) -> Result<Vec<Item>, String> {
        // OpenAI rejects the whole request if one text is empty.
        let input = Vec::from_iter(
            texts
                .iter()
                .map(|text| if text.is_empty() { " " } else { text.as_str() }),
        );
        let body = json!({ "model": self.model, "input": input, "encoding_format": "float" });
        let mut request = self.client.post(&self.url).json(&body);
        if let Some(Secret(key)) = &self.api_key {
            request = request.bearer_auth(key);
        }
        let response = request.send().await;
        let response = response.map_err(|error| format!("{:#}", anyhow::Error::from(error.without_url())))?;
        // The body is not reported, because some providers echo part of the API key.
        if !response.status().is_success() {
            return Err(response.status().to_string());
        }
        let body = read_limited(response, RESPONSE_MAX_BYTES).await?;
        let mut items = serde_json::from_slice::<Response>(&body)
            .map(|response| response.data)
            .unwrap_or_default();
        items.sort_by_key(|item| item.index);
        if items.len() != texts.len() || items.iter().any(|item| item.embedding.is_empty()) {
            return Err("the response does not have one `data[].embedding` per text".to_owned());
        }
        Ok(items)
    }
}

/// Applies the same rules as for text that goes to a language model: the tenant's, the assistant's and card numbers.
pub(super) async fn redact(state: &AppState, tenant: TenantId, texts: &mut [String]) -> Result<(), Problem> {
    let of_tenant = engine::redaction::load_rules(&*state.backend, tenant).await?;
    let settings = search_settings::current(state, tenant).await?;
    let cards = RedactionRule {
        card_numbers: true,
        pattern: None,
        replacement: String::new(),
    };
    let of_assistant: Redactor = settings.redact.iter().cloned().chain([cards]).collect();
    for text in texts {
        of_tenant.redact(text);
        of_assistant.redact(text);
    }
    Ok(())
}
