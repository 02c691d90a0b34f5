//! The node's embedding model, which runs in process or behind an OpenAI-compatible API.
//!
//! The model is optional. While it loads or fails, callers get no vectors and match keywords instead.

pub mod hub;
mod remote;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use engine::AppState;
use futures::{StreamExt, TryStreamExt, stream};
use nlu::model::Model;
use nlu::ranking::{Embedding, UNRELATED_TEXTS};
use routing::ids::TenantId;
use runtime::config::embeddings::EmbeddingSettings;
use runtime::low_priority::{self, JobError, Lane, NICENESS, Pool};
use runtime::metrics::retrieval as metrics;
use runtime::problem::Problem;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

use self::remote::Endpoint;

/// The length to which a text is truncated before it is embedded.
const TEXT_MAX_BYTES: usize = 1_500;
/// The first and the longest delay between attempts to load or reach the model.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(30);
const THREAD_NAME: &str = "retrieval";

fn unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "embeddings_unavailable",
        why.to_string(),
    )
}

fn job_failed(error: JobError) -> Problem {
    match error {
        JobError::QueueFull => unavailable("too many searches are waiting; increase `embeddings.threads`"),
        JobError::Spawn(error) => unavailable(error),
        JobError::Panicked => Problem::internal(),
    }
}

/// Runs a job that may take seconds outside the pool, where it does not hold up searches.
pub(crate) async fn run_long<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    low_priority::run_long(THREAD_NAME, NICENESS, work)
        .await
        .map_err(job_failed)
}

/// How urgently embeddings are needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A person is waiting.
    Interactive,
    /// The texts are embedded only while no search is waiting.
    Background,
}

#[derive(Clone)]
enum Backend {
    Local(Arc<Model>),
    Remote(Arc<Endpoint>),
}

/// A model that has produced embeddings.
pub(crate) struct Ready {
    backend: Backend,
    /// Identifies the model in the vector cache.
    pub fingerprint: u64,
    pub dimensions: usize,
    /// The embeddings of [`UNRELATED_TEXTS`].
    unrelated: Arc<[Vec<f32>]>,
}

#[derive(Clone)]
pub(crate) enum Status {
    Disabled,
    /// The percentage of the weights that has arrived.
    Downloading(u8),
    Loading,
    Ready(Arc<Ready>),
    Failed(String),
}

/// The model of a node and the threads that run it.
pub(crate) struct Embedder {
    pub settings: EmbeddingSettings,
    pool: Arc<Pool>,
    pub status: watch::Sender<Status>,
    download_dir: PathBuf,
    /// Requests a health check. One failure does not disable the model, because its input may have caused it.
    suspected: Notify,
}

impl Embedder {
    pub(crate) fn new(settings: &EmbeddingSettings, data_dir: &Path) -> Self {
        let status = if settings.model.is_some() {
            Status::Loading
        } else {
            Status::Disabled
        };
        Self {
            settings: settings.clone(),
            pool: Pool::new(THREAD_NAME, settings.threads as usize),
            status: watch::Sender::new(status),
            download_dir: settings.download_dir.clone().unwrap_or_else(|| data_dir.join("models")),
            suspected: Notify::new(),
        }
    }

    pub(crate) fn of(state: &AppState) -> &Self {
        state.extension::<Arc<Self>>()
    }

    pub(crate) fn ready(&self) -> Option<Arc<Ready>> {
        match &*self.status.borrow() {
            Status::Ready(ready) => Some(Arc::clone(ready)),
            _ => None,
        }
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.settings.timeout_ms)
    }

    async fn open(&self, name: &str) -> Result<Backend, Problem> {
        if let Some(url) = &self.settings.url {
            let endpoint = Endpoint::new(url, name, self.settings.api_key.clone())?;
            return Ok(Backend::Remote(Arc::new(endpoint)));
        }
        let directory = if name.starts_with(['/', '.']) {
            PathBuf::from(name)
        } else {
            let report = |percent: u8| drop(self.status.send_replace(Status::Downloading(percent)));
            let hub = hub::Hub::from_environment();
            let downloaded = hub.download(name, &self.download_dir, &report).await;
            downloaded.map_err(|error| unavailable(format!("{error:#}")))?
        };
        if matches!(*self.status.borrow(), Status::Downloading(_)) {
            self.status.send_replace(Status::Loading);
        }
        let model = run_long(move || Model::load(&directory)).await?;
        Ok(Backend::Local(Arc::new(model.map_err(unavailable)?)))
    }

    /// Opens the model unless `opened` holds it, and tests it.
    async fn check(&self, name: &str, opened: &mut Option<Backend>) -> Result<Ready, Problem> {
        let backend = match opened.clone() {
            Some(backend) => backend,
            None => self.open(name).await?,
        };
        *opened = Some(backend.clone());
        let texts = UNRELATED_TEXTS.map(str::to_owned).to_vec();
        let vectors = self.run(&backend, texts, Lane::Interactive).await?;
        let dimensions = vectors[0].len();
        // A directory's contents can change under the same name. An API's results are not exactly repeatable.
        let identity = match &self.settings.url {
            Some(url) => format!("{url} {name} {dimensions}"),
            None => format!("{:.3?}", vectors[0]),
        };
        Ok(Ready {
            backend,
            fingerprint: xxh3_64(identity.as_bytes()),
            dimensions,
            unrelated: vectors.into(),
        })
    }

    /// Runs a short ranking job ahead of all inference, so that keyword search still responds while the model is overloaded.
    pub(crate) async fn rank<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.pool.run(Lane::Urgent, work).await.map_err(job_failed)
    }

    async fn run(&self, backend: &Backend, mut texts: Vec<String>, lane: Lane) -> Result<Vec<Vec<f32>>, Problem> {
        let count = texts.len();
        for text in &mut texts {
            text.truncate(text.floor_char_boundary(TEXT_MAX_BYTES));
        }
        let vectors = match backend {
            Backend::Remote(endpoint) => endpoint.embed(&texts).await,
            Backend::Local(model) => {
                // With one text per job, a question waits for at most one passage.
                let mut jobs = Vec::with_capacity(count);
                for text in texts {
                    let (pool, model) = (Arc::clone(&self.pool), Arc::clone(model));
                    jobs.push(async move {
                        pool.run(lane, move || model.embed(&text))
                            .await
                            .map_err(job_failed)?
                            .map_err(unavailable)
                    });
                }
                stream::iter(jobs)
                    .buffered(self.settings.threads as usize + 1)
                    .try_collect()
                    .await
            }
        };
        metrics::embedded(if vectors.is_ok() { "ok" } else { "failed" }, count);
        vectors
    }
}

impl Ready {
    /// Returns one unit vector per text. Texts are redacted before they leave the node.
    pub(crate) async fn embed(
        &self,
        state: &AppState,
        tenant: TenantId,
        mut texts: Vec<String>,
        lane: Lane,
    ) -> Result<Vec<Vec<f32>>, Problem> {
        if matches!(self.backend, Backend::Remote(_)) {
            remote::redact(state, tenant, &mut texts).await?;
        }
        let embedder = Embedder::of(state);
        let vectors = embedder.run(&self.backend, texts, lane).await;
        let vectors = vectors.inspect_err(|_| embedder.suspected.notify_one())?;
        if vectors.iter().any(|vector| vector.len() != self.dimensions) {
            embedder.suspected.notify_one();
            return Err(unavailable("the model changed its number of dimensions"));
        }
        Ok(vectors)
    }

    /// Embeds a question. Returns `None` if the model cannot read its script, fails, or takes longer than `limit`.
    pub(crate) async fn embed_question(
        &self,
        state: &AppState,
        tenant: TenantId,
        text: &str,
        limit: Duration,
    ) -> Option<Embedding> {
        if matches!(&self.backend, Backend::Local(model) if !model.reads(text)) {
            return None;
        }
        let embedding = Box::pin(self.embed(state, tenant, vec![text.to_owned()], Lane::Interactive));
        let Ok(vectors) = timeout(limit, embedding).await else {
            metrics::embedded("failed", 1);
            if matches!(self.backend, Backend::Remote(_)) {
                Embedder::of(state).suspected.notify_one();
            }
            return None;
        };
        Some(Embedding {
            vector: vectors.ok()?.pop()?,
            unrelated: Arc::clone(&self.unrelated),
        })
    }
}

/// Loads the configured model, and checks it again after each failure.
pub(crate) async fn supervise(state: AppState) {
    let embedder = Embedder::of(&state);
    let Some(model) = embedder.settings.model.as_deref() else {
        return;
    };
    metrics::model_up(false);
    let (mut opened, mut delay) = (None, RETRY_MIN);
    loop {
        let checked = embedder.check(model, &mut opened).await;
        metrics::model_up(checked.is_ok());
        match checked {
            Ok(ready) => {
                if embedder.ready().is_none() {
                    tracing::info!(model, dimensions = ready.dimensions, "the embedding model is ready");
                }
                embedder.status.send_replace(Status::Ready(Arc::new(ready)));
                delay = RETRY_MIN;
                embedder.suspected.notified().await;
            }
            Err(problem) => {
                tracing::warn!(model, error = %problem.detail, "the embedding model is unavailable, so search matches keywords only");
                embedder.status.send_replace(Status::Failed(problem.detail));
                delay = RETRY_MAX.min(delay * 2);
            }
        }
        sleep(delay).await;
    }
}

/// Returns the name of the node's model, if the model is ready.
pub fn model_name(state: &AppState) -> Option<String> {
    let embedder = Embedder::of(state);
    embedder.ready().and(embedder.settings.model.clone())
}

/// Returns the mean cosine of unrelated texts, which differs between models, or 0 if no model is ready.
pub fn baseline(state: &AppState) -> f32 {
    Embedder::of(state)
        .ready()
        .map_or(0.0, |model| nlu::vector::mean_cosine(&model.unrelated))
}

/// Returns `false` if the model is known not to read the script of `text`, so that its embedding would be noise.
pub fn reads(state: &AppState, text: &str) -> bool {
    let ready = Embedder::of(state).ready();
    ready.is_none_or(|ready| !matches!(&ready.backend, Backend::Local(model) if !model.reads(text)))
}

/// Returns one unit vector per text, or `None` if no model is ready. Only the first 1,500 bytes of a text count.
///
/// # Errors
/// Returns 503 `embeddings_unavailable` if the model fails or is overloaded.
pub async fn embed(
    state: &AppState,
    tenant: TenantId,
    texts: Vec<String>,
    priority: Priority,
) -> Result<Option<Vec<Vec<f32>>>, Problem> {
    let Some(model) = Embedder::of(state).ready() else {
        return Ok(None);
    };
    let lane = match priority {
        Priority::Interactive => Lane::Interactive,
        Priority::Background => Lane::Background,
    };
    model.embed(state, tenant, texts, lane).await.map(Some)
}
