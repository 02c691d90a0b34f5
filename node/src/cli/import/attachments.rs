//! Copies attachments from an export or its help desk to the cluster.

use std::borrow::Cow;
use std::io::{Read, Seek, Write};
use std::time::Duration;

use anyhow::Context;
use import::convert::{Prepared, note};
use import::record::{Attachment, Content};
use import::sources::Credentials;
use protocol::import::{FILE_MAX_BYTES, ImportedFile};
use reqwest::header::{CONTENT_TYPE, LOCATION, RETRY_AFTER};
use reqwest::{Method, Response, Url};
use routing::conversation::files::clean_name;
use routing::ids::{ConversationId, FileId};
use runtime::egress::{Allowlist, Egress, EgressError};

use super::client::Client;
use crate::cli::CliError;
use crate::cli::admin::read;

const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);
const REDIRECTS_MAX: usize = 5;
/// The delays before the retries of a download, in seconds.
const RETRY_SECONDS: [u64; 2] = [1, 4];
const RETRY_AFTER_MAX_SECONDS: u64 = 120;
/// The size beyond which a conversation's attachments wait in a temporary file instead of in memory.
const SPOOL_MEMORY_BYTES: usize = 8 << 20;
const SPOOL_ERROR: &str = "cannot keep attachments in a temporary file; check TMPDIR";

/// Why an attachment was not copied.
enum Failure {
    /// No later run can copy it.
    Permanent(String),
    /// A later run may, for example with another token.
    Unavailable(String),
    /// A retry may, after at least this many seconds.
    Temporary(String, u64),
    Cluster(CliError),
}

impl From<EgressError> for Failure {
    fn from(error: EgressError) -> Self {
        match error {
            EgressError::Refused(host) => {
                Self::Unavailable(format!("`{host}` is not a public host; permit it with --allow-host"))
            }
            error if error.is_permanent() => Self::Permanent(error.to_string()),
            error => Self::Temporary(error.to_string(), 0),
        }
    }
}

fn check_size(bytes: u64) -> Result<(), Failure> {
    match bytes > FILE_MAX_BYTES as u64 {
        true => Err(Failure::Permanent(format!(
            "it is larger than {} MiB",
            FILE_MAX_BYTES >> 20
        ))),
        false => Ok(()),
    }
}

/// The result of copying a conversation's attachments.
pub(super) enum Copied {
    /// The conversation can be imported. `missing` describes each attachment that it lacks.
    Ready { missing: Vec<String> },
    /// The conversation must wait for another run, because attachments cannot be added later.
    Postponed(String),
}

impl Copied {
    fn postponed(attachment: &Attachment, reason: &str) -> Self {
        let advice = "run the import again, or pass --allow-missing-attachments";
        Self::Postponed(format!("cannot read `{}` ({reason}): {advice}", attachment.name))
    }
}

pub(super) struct Downloader {
    credentials: Credentials,
    egress: Egress,
    allow_missing: bool,
}

impl Downloader {
    /// Creates a downloader that reaches public hosts, the `allowed` ones, and that of `input` if it is a URL. Customers
    /// can put URLs into an export, so others are refused.
    pub(super) fn new(
        credentials: Credentials,
        input: &str,
        allowed: &[String],
        allow_missing: bool,
    ) -> Result<Self, CliError> {
        let url = Url::parse(input).ok();
        let own = url
            .as_ref()
            .and_then(Url::host_str)
            .map(|host| host.trim_matches(['[', ']']));
        let hosts: Vec<&str> = allowed.iter().map(String::as_str).chain(own).collect();
        let invalid = || CliError::Usage("--allow-host takes a host name, an IP address or a network".to_owned());
        Ok(Self {
            credentials,
            egress: Egress::new(Allowlist::parse(&hosts).ok_or_else(invalid)?),
            allow_missing,
        })
    }

    /// Stores a conversation's attachments one at a time, and adds them to its line. A missing one leaves a note.
    pub(super) async fn copy(
        &self,
        client: &Client,
        id: ConversationId,
        prepared: &mut Prepared,
    ) -> Result<Copied, CliError> {
        // Nothing is stored until everything is read, because the files of a postponed conversation would belong to no
        // contact, and so escape erasure.
        let (mut spool, mut sizes) = (tempfile::spooled_tempfile(SPOOL_MEMORY_BYTES), Vec::new());
        for (_, attachment) in &prepared.attachments {
            match self.fetch(attachment, client.dry_run).await {
                Ok(content) => {
                    spool.write_all(&content).context(SPOOL_ERROR)?;
                    sizes.push(Ok(content.len()));
                }
                Err(Failure::Unavailable(reason) | Failure::Temporary(reason, _)) if !self.allow_missing => {
                    return Ok(Copied::postponed(attachment, &reason));
                }
                Err(failure) => sizes.push(Err(failure)),
            }
        }
        spool.rewind().context(SPOOL_ERROR)?;
        let (messages, mut missing) = (&mut prepared.line.messages, Vec::new());
        for (position, ((index, attachment), size)) in prepared.attachments.iter().zip(sizes).enumerate() {
            let message = &mut messages[*index];
            let target = format!("conversation={id}&position={position}&private={}", message.is_private());
            let stored = match size {
                Ok(bytes) => {
                    let mut content = vec![0; bytes];
                    spool.read_exact(&mut content).context(SPOOL_ERROR)?;
                    Self::upload(client, &target, attachment, &content).await
                }
                Err(failure) => Err(failure),
            };
            let reason = match stored {
                Ok(file) => {
                    message.files.extend(file);
                    continue;
                }
                Err(Failure::Cluster(error)) => return Err(error),
                Err(Failure::Unavailable(reason) | Failure::Temporary(reason, _)) if !self.allow_missing => {
                    return Ok(Copied::postponed(attachment, &reason));
                }
                Err(Failure::Permanent(reason) | Failure::Unavailable(reason) | Failure::Temporary(reason, _)) => {
                    reason
                }
            };
            missing.push((
                *index,
                format!(
                    "The attachment \"{}\" was not imported: {reason}",
                    clean_name(&attachment.name)
                ),
            ));
        }
        for (index, text) in missing.iter().rev() {
            messages.insert(index + 1, note(messages[*index].at_ms, text.clone()));
        }
        Ok(Copied::Ready {
            missing: missing.into_iter().map(|(_, text)| text).collect(),
        })
    }

    /// Returns an attachment's content. A dry run only checks a URL, and returns no bytes for it.
    async fn fetch<'a>(&self, attachment: &'a Attachment, dry_run: bool) -> Result<Cow<'a, [u8]>, Failure> {
        let content = match &attachment.content {
            Content::Bytes(bytes) => Cow::Borrowed(bytes.as_slice()),
            Content::Url(url) if dry_run => {
                self.egress.check_url(url)?;
                Cow::Owned(Vec::new())
            }
            Content::Url(url) => Cow::Owned(self.download_with_retry(url, is_html(attachment)).await?),
        };
        check_size(content.len() as u64)?;
        Ok(content)
    }

    /// Returns `None` in a dry run.
    async fn upload(
        client: &Client,
        target: &str,
        attachment: &Attachment,
        content: &[u8],
    ) -> Result<Option<FileId>, Failure> {
        if client.dry_run {
            return Ok(None);
        }
        let details = form_urlencoded::Serializer::new(String::new())
            .append_pair("name", &clean_name(&attachment.name))
            .extend_pairs(
                attachment
                    .media_type
                    .iter()
                    .map(|media_type| ("media_type", media_type)),
            )
            .finish();
        let stored = client
            .post(
                &format!("import/files?{target}&{details}"),
                "application/octet-stream",
                content,
            )
            .await;
        match stored.and_then(read::<ImportedFile>) {
            Ok(stored) => Ok(Some(stored.file)),
            Err(CliError::Refused(refusal)) if refusal.code == "file_infected" => {
                Err(Failure::Permanent("the virus scanner rejected it".to_owned()))
            }
            Err(CliError::Refused(refusal)) if matches!(refusal.status, 400 | 413 | 414 | 422) => {
                Err(Failure::Unavailable(refusal.to_string()))
            }
            Err(error) => Err(Failure::Cluster(error)),
        }
    }

    async fn download_with_retry(&self, url: &str, expects_html: bool) -> Result<Vec<u8>, Failure> {
        for seconds in RETRY_SECONDS {
            match self.download(url, expects_html).await {
                Err(Failure::Temporary(_, wanted)) => {
                    tokio::time::sleep(Duration::from_secs(wanted.clamp(seconds, RETRY_AFTER_MAX_SECONDS))).await
                }
                result => return result,
            }
        }
        self.download(url, expects_html).await
    }

    /// Follows redirects itself, so that each host is checked and only the help desk's own gets the token.
    async fn download(&self, url: &str, expects_html: bool) -> Result<Vec<u8>, Failure> {
        let mut next = Url::parse(url);
        for _ in 0..=REDIRECTS_MAX {
            let url = next.map_err(|error| Failure::Permanent(format!("its URL is invalid: {error}")))?;
            let request = self
                .egress
                .request(Method::GET, url.as_str())?
                .timeout(DOWNLOAD_TIMEOUT);
            let response = request
                .headers(self.credentials.headers_for(&url))
                .send()
                .await
                .map_err(EgressError::from)?;
            let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
            let reason = format!("the download returned {}", response.status());
            let is_page = header(CONTENT_TYPE).is_some_and(|media_type| media_type.starts_with("text/html"));
            match (response.status().as_u16(), header(LOCATION)) {
                (200, _) if is_page && !expects_html => {
                    let reason = "the download returned a web page, which may be a sign-in form";
                    return Err(Failure::Unavailable(reason.to_owned()));
                }
                (200, _) => return read_body(response).await,
                (300..=399, Some(location)) => next = url.join(location),
                (404 | 410, _) => return Err(Failure::Permanent(reason)),
                (408 | 429 | 500.., _) => {
                    let seconds = header(RETRY_AFTER).and_then(|text| text.parse().ok());
                    return Err(Failure::Temporary(reason, seconds.unwrap_or(0)));
                }
                _ => return Err(Failure::Unavailable(reason)),
            }
        }
        Err(Failure::Unavailable("there are too many redirects".to_owned()))
    }
}

fn is_html(attachment: &Attachment) -> bool {
    let media_type = attachment.media_type.as_deref().unwrap_or_default();
    media_type.contains("html") || attachment.name.to_lowercase().contains(".htm")
}

async fn read_body(mut response: Response) -> Result<Vec<u8>, Failure> {
    check_size(response.content_length().unwrap_or(0))?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(EgressError::from)? {
        check_size((body.len() + chunk.len()) as u64)?;
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}
