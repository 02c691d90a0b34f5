//! Downloads models from the Hugging Face Hub.
//!
//! The `hf-hub` crate is not used, because it needs response headers that caching mirrors leave out.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use indicatif::{ProgressBar, ProgressStyle};
use nlu::model::{CONFIG_FILES, TOKENIZER_FILE, WEIGHT_FILES};
use reqwest::{Client, Response, StatusCode};
use tokio::fs;
use tokio::io::AsyncWriteExt;

const STALL_TIMEOUT: Duration = Duration::from_secs(120);
const BAR_TEMPLATE: &str = "{msg:26} {wide_bar} {bytes}/{total_bytes}, {eta} left";

/// A callback that receives the progress of a download, in percent.
pub type Progress<'a> = &'a (dyn Fn(u8) + Sync);

/// The Hugging Face Hub or a mirror of it.
pub struct Hub {
    pub(crate) endpoint: String,
    pub(crate) token: Option<String>,
}

impl Hub {
    /// Returns the hub that the standard variables `HF_ENDPOINT` and `HF_TOKEN` select.
    pub fn from_environment() -> Self {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        Self {
            endpoint: variable("HF_ENDPOINT").unwrap_or_else(|| "https://huggingface.co".to_owned()),
            token: variable("HF_TOKEN"),
        }
    }

    /// Downloads the main branch of the model `owner/name` to `root/owner/name`, and returns that directory. A model
    /// that is already there is not checked for updates. Draws progress bars if standard error is a terminal.
    ///
    /// # Errors
    /// Fails if the name is invalid, the repository lacks a tokenizer or weights, or a transfer or write fails.
    pub async fn download(&self, model: &str, root: &Path, progress: Progress<'_>) -> anyhow::Result<PathBuf> {
        ensure!(
            is_repository(model),
            "`{model}` is neither a repository such as `sentence-transformers/all-MiniLM-L6-v2` nor a directory that \
             starts with `/` or `.`"
        );
        let directory = root.join(model);
        // The weights come last, so they mark a complete download.
        let is_complete = || WEIGHT_FILES.iter().any(|file| directory.join(file).is_file());
        if is_complete() {
            return Ok(directory);
        }
        let locked = lock(directory.clone()).await;
        let _lock = locked.with_context(|| format!("cannot write to {}", directory.display()))?;
        if is_complete() {
            return Ok(directory);
        }
        tracing::info!(model, directory = %directory.display(), "downloading the embedding model");
        let client = Client::builder()
            .connect_timeout(STALL_TIMEOUT)
            .read_timeout(STALL_TIMEOUT)
            .build()?;
        let found = self.fetch(&client, model, TOKENIZER_FILE, &directory, &|_| ()).await?;
        ensure!(found, "the model `{model}` does not exist or has no {TOKENIZER_FILE}");
        for file in CONFIG_FILES {
            self.fetch(&client, model, file, &directory, &|_| ()).await?;
        }
        for file in WEIGHT_FILES {
            if self.fetch(&client, model, file, &directory, progress).await? {
                return Ok(directory);
            }
        }
        bail!("the model `{model}` has none of {}", WEIGHT_FILES.join(", "))
    }

    /// Downloads one file. Returns `false` if the repository does not have it.
    async fn fetch(
        &self,
        client: &Client,
        model: &str,
        file: &str,
        directory: &Path,
        progress: Progress<'_>,
    ) -> anyhow::Result<bool> {
        let failed = || format!("cannot download {file} of `{model}`");
        let mut request = client.get(format!(
            "{}/{model}/resolve/main/{file}",
            self.endpoint.trim_end_matches('/')
        ));
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let response = request
            .send()
            .await
            .map_err(reqwest::Error::without_url)
            .with_context(failed)?;
        match response.status() {
            StatusCode::OK => save(response, directory, file, progress).await.with_context(failed)?,
            StatusCode::NOT_FOUND => return Ok(false),
            // The hub does not tell anonymous clients whether a repository is missing or private.
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                bail!(
                    "{}: {status}; check the name, or set HF_TOKEN for a private model",
                    failed()
                )
            }
            status => bail!("{}: {status}", failed()),
        }
        Ok(true)
    }
}

fn is_repository(name: &str) -> bool {
    let is_part = |part: &str| {
        part.starts_with(|first: char| first.is_ascii_alphanumeric())
            && part
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    };
    name.split_once('/')
        .is_some_and(|(owner, model)| is_part(owner) && is_part(model))
}

/// Waits until no other process downloads to `directory`. The lock lasts until the file is closed.
async fn lock(directory: PathBuf) -> std::io::Result<std::fs::File> {
    let locking = runtime::task::spawn_blocking(move || -> std::io::Result<std::fs::File> {
        std::fs::create_dir_all(&directory)?;
        let file = std::fs::File::create(directory.join(".lock"))?;
        file.lock()?;
        Ok(file)
    });
    locking.await?
}

async fn save(mut response: Response, directory: &Path, file: &str, progress: Progress<'_>) -> anyhow::Result<()> {
    let path = directory.join(file);
    fs::create_dir_all(path.parent().unwrap_or(directory)).await?;
    let partial = path.with_extension("partial");
    let mut output = fs::File::create(&partial).await?;
    let total = response.content_length().unwrap_or(0);
    let bar = ProgressBar::new(total)
        .with_style(ProgressStyle::with_template(BAR_TEMPLATE)?)
        .with_message(file.to_owned());
    let mut reported = None;
    while let Some(chunk) = response.chunk().await? {
        output.write_all(&chunk).await?;
        bar.inc(chunk.len() as u64);
        let percent = (bar.position() * 100).checked_div(total).unwrap_or(0) as u8;
        if reported.replace(percent) != Some(percent) {
            progress(percent);
        }
    }
    // Only `flush` reports an error of the last write.
    output.flush().await?;
    output.sync_all().await?;
    fs::rename(&partial, &path).await?;
    bar.finish();
    Ok(())
}
