//! Stores and transcribes call recordings. The bridge resends a recording until both steps are committed, so both are
//! idempotent.

use std::time::Duration;

use axum::http::{Method, StatusCode, header};
use bytes::Bytes;
use engine::query::{self, is_full};
use policy::resources::{LlmProvider, Secret};
use protocol::frames::Text;
use routing::command::{Author, Command};
use routing::event::EntryKind;
use routing::ids::ConversationId;
use routing::limits::BODY_MAX_BYTES;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use serde::Deserialize;

use super::AuthenticatedLine;

/// The maximum size of a transcription response, in bytes.
const RESPONSE_MAX_BYTES: usize = 1 << 20;

impl AuthenticatedLine {
    /// Stores the segment of a call recording that started at `at_ms`. Also transcribes it if transcription is enabled
    /// for the voice line.
    pub(crate) async fn store_recording(
        &self,
        conversation: ConversationId,
        at_ms: u64,
        wav: Bytes,
    ) -> Result<(), Problem> {
        self.call(conversation).await?;
        if !self.settings.record {
            return Err(Problem::forbidden(
                "recording is disabled for this voice line; set `record = true` in its resource",
            ));
        }
        let (identity, name) = (self.identity(&conversation.to_string()), format!("call-{at_ms}.wav"));
        if !self.has_file(conversation, &name).await? {
            files::routes::store_attachment(&self.state, &identity, conversation, &name, wav.clone()).await?;
        }
        let Some(named) = &self.settings.transcribe_with else {
            return Ok(());
        };
        let model: LlmProvider = self
            .state
            .resource(self.tenant, named)
            .await?
            .ok_or_else(Problem::internal)?;
        let key = match &model.key {
            Some(key) => self.state.resource(self.tenant, key).await?,
            None => None,
        };
        let text = transcribe(&self.state.egress, &model, key, &wav)
            .await
            .map_err(|error| {
                let detail = format!(
                    "the recording was stored, but the LLM provider `{named}` failed to transcribe it: {error:#}"
                );
                Problem::new(StatusCode::BAD_GATEWAY, "llm_unavailable", detail)
            })?;
        let text = text[..text.floor_char_boundary(BODY_MAX_BYTES)].trim();
        if text.is_empty() {
            return Ok(());
        }
        // Post the text as a message instead of a file, so that it is redacted, searchable and included in emailed
        // transcripts.
        let command = Command::PostMessage {
            conversation,
            author: Author::System,
            body: Text::plain(text).into(),
        };
        self.state
            .backend
            .command(self.tenant, Some(identity.key(at_ms, 1)), command)
            .await?;
        Ok(())
    }

    async fn has_file(&self, conversation: ConversationId, wanted: &str) -> Result<bool, Problem> {
        let (mut after, limit) = (0, ENTRIES_PAGE_MAX);
        loop {
            let question = query::Entries {
                conversation,
                after,
                limit,
            };
            let page = self.state.query(self.tenant, question).await?;
            let is_there = page
                .iter()
                .any(|entry| matches!(&entry.kind, EntryKind::File { name, .. } if name == wanted));
            match page.last().filter(|_| !is_there && is_full(&page, limit)) {
                Some(last) => after = last.seq,
                None => return Ok(is_there),
            }
        }
    }
}

async fn transcribe(egress: &Egress, model: &LlmProvider, key: Option<Secret>, wav: &[u8]) -> anyhow::Result<String> {
    #[derive(Deserialize)]
    struct Transcription {
        text: String,
    }
    let boundary = format!("{:032x}", rand::random::<u128>());
    let field = format!("--{boundary}\r\nContent-Disposition: form-data; name=");
    let head = format!(
        "{field}\"model\"\r\n\r\n{}\r\n{field}\"file\"; filename=\"call.wav\"\r\nContent-Type: audio/wav\r\n\r\n",
        model.model
    );
    let mut request = egress
        .request(Method::POST, &model.endpoint("audio/transcriptions"))?
        .timeout(Duration::from_millis(model.timeout_ms))
        .header(
            header::CONTENT_TYPE,
            format!("multipart/form-data; boundary={boundary}"),
        )
        .body([head.as_bytes(), wav, format!("\r\n--{boundary}--\r\n").as_bytes()].concat());
    if let Some(key) = key {
        runtime::template_secrets::check_destination(&key, &model.endpoint("audio/transcriptions"))
            .map_err(anyhow::Error::msg)?;
        request = request.bearer_auth(key.value);
    }
    let response = request.send().await.map_err(EgressError::from)?;
    let response = response.error_for_status().map_err(reqwest::Error::without_url)?;
    let body = read_limited(response, RESPONSE_MAX_BYTES)
        .await
        .map_err(anyhow::Error::msg)?;
    Ok(serde_json::from_slice::<Transcription>(&body)?.text)
}
