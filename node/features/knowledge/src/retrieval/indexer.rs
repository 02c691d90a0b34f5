//! The workers that embed articles, and that delete the vectors of deleted articles and tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use engine::AppState;
use nlu::ranking::{Document, Entry};
use nlu::vector::Quantized;
use routing::ids::TenantId;
use runtime::low_priority::Lane;
use runtime::metrics::retrieval as metrics;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use runtime::wrapping::{StorageKey, at_rest};
use tokio::fs;
use tokio::time::{sleep, timeout};

use super::snapshot::{self, Snapshot, Snapshots};
use super::vector_cache;
use crate::embeddings::{Embedder, Ready};
use crate::{intents, search_settings};

/// How often each tenant is checked for changes that no search has noticed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// How often failed work is retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long one tenant's articles are embedded before the next tenant has its turn.
const TURN: Duration = Duration::from_millis(250);

/// The context in which the files of the vector cache are encrypted.
const CACHE_CONTEXT: &[u8] = b"vectors";

/// The key that encrypts the vector cache, if the node has one. A text can be guessed from its vector.
#[derive(Clone)]
pub(crate) struct CacheKey(pub(crate) Option<StorageKey>);

/// Keeps every tenant's index current, so that neither the first question nor a new leader has to wait for it.
pub(crate) async fn sweep((state, root): (AppState, PathBuf)) {
    let embedder = Embedder::of(&state);
    let mut status = embedder.status.subscribe();
    loop {
        let metadata = state.backend.metadata();
        Snapshots::of(&state)
            .by_tenant
            .lock()
            .retain(|tenant, _| metadata.tenants.contains_key(tenant));
        if embedder.settings.model.is_none() {
            prune(root.clone(), BTreeSet::new()).await;
        } else {
            for tenant in metadata.deleted.keys() {
                prune(root.join(tenant.to_string()), BTreeSet::new()).await;
            }
        }
        if embedder.ready().is_none() {
            let _ = timeout(SWEEP_INTERVAL, status.changed()).await;
            continue;
        }
        // A node that has just started may know neither the tenants nor a leader.
        let mut is_complete = !metadata.tenants.is_empty();
        for tenant in metadata.tenants.keys() {
            is_complete &= warm(&state, *tenant).await.is_ok();
        }
        sleep(if is_complete { SWEEP_INTERVAL } else { RETRY_INTERVAL }).await;
    }
}

async fn warm(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    snapshot::current(state, tenant).await?;
    let settings = search_settings::current(state, tenant).await?;
    if !settings.intent_examples.is_empty() {
        intents::prepare(state, tenant, &settings.intent_examples).await?;
    }
    Ok(())
}

/// Embeds the passages of new and changed articles. `root` holds the vector cache.
pub(crate) async fn run((state, root): (AppState, PathBuf)) {
    let (embedder, snapshots) = (Embedder::of(&state), Snapshots::of(&state));
    let mut pruned = BTreeMap::<TenantId, Weak<Snapshot>>::new();
    let mut failed_at = BTreeMap::<TenantId, Instant>::new();
    loop {
        let all = snapshots.by_tenant.lock().clone();
        pruned.retain(|tenant, _| all.contains_key(tenant));
        failed_at.retain(|_, at| at.elapsed() < RETRY_INTERVAL);
        metrics::backlog(all.values().map(|snapshot| *snapshot.pending.borrow()).sum());
        let mut is_idle = true;
        for (tenant, snapshot) in all {
            let (directory, weak) = (root.join(tenant.to_string()), Arc::downgrade(&snapshot));
            if pruned
                .insert(tenant, weak.clone())
                .is_none_or(|last| !last.ptr_eq(&weak))
            {
                let wanted = snapshot
                    .index
                    .entries()
                    .iter()
                    .map(|entry| file_of(&directory, &snapshot, entry))
                    .collect();
                prune(directory.clone(), wanted).await;
            }
            let is_due = *snapshot.pending.borrow() > 0 && !failed_at.contains_key(&tenant);
            let model = embedder
                .ready()
                .filter(|model| is_due && Some(model.fingerprint) == snapshot.fingerprint);
            let Some(model) = model else { continue };
            if let Err(problem) = take_turn(&state, tenant, &model, &snapshot, &directory).await {
                tracing::warn!(%tenant, error = %problem.detail, "failed to embed an article; retrying");
                failed_at.insert(tenant, Instant::now());
            }
            snapshot.pending.send_replace(snapshot.index.pending_passages());
            is_idle = false;
        }
        if is_idle {
            let _ = timeout(RETRY_INTERVAL, snapshots.changed.notified()).await;
        }
    }
}

fn file_of(directory: &Path, snapshot: &Snapshot, entry: &Entry) -> PathBuf {
    vector_cache::path(
        directory,
        &snapshot.articles[entry.group].name,
        entry.document.language(),
    )
}

async fn take_turn(
    state: &AppState,
    tenant: TenantId,
    model: &Ready,
    snapshot: &Snapshot,
    directory: &Path,
) -> Result<(), Problem> {
    let started = Instant::now();
    for entry in snapshot.index.entries() {
        if !entry.document.is_embedded() {
            embed_document(
                state,
                tenant,
                model,
                &entry.document,
                &file_of(directory, snapshot, entry),
            )
            .await?;
            if started.elapsed() >= TURN {
                break;
            }
        }
    }
    Ok(())
}

async fn embed_document(
    state: &AppState,
    tenant: TenantId,
    model: &Ready,
    document: &Document,
    path: &Path,
) -> Result<(), Problem> {
    let passages = document.passages();
    let key = state.extensions.get::<CacheKey>().and_then(|key| key.0.as_ref());
    let mut stored = fs::read(path).await.unwrap_or_default();
    let awaits_encryption = key.is_some() && !at_rest::is_encrypted(&stored);
    if let Some(key) = key.filter(|_| !awaits_encryption) {
        stored = key.decrypt(CACHE_CONTEXT, &stored).unwrap_or_default();
    }
    let mut vectors = vector_cache::decode(&stored, model.fingerprint, model.dimensions, &passages);
    let missing = Vec::from_iter((0..passages.len()).filter(|index| vectors[*index].is_none()));
    if !missing.is_empty() {
        let texts = missing.iter().map(|index| passages[*index].clone()).collect();
        let embedded = model.embed(state, tenant, texts, Lane::Background).await?;
        for (index, vector) in missing.into_iter().zip(embedded) {
            vectors[index] = Some(Quantized::new(&vector));
        }
    }
    let vectors: Vec<Quantized> = vectors.into_iter().flatten().collect();
    let file = vector_cache::encode(model.fingerprint, &passages, &vectors);
    if (file != stored || awaits_encryption)
        && let Err(error) = write(path, key, file).await
    {
        tracing::warn!(path = %path.display(), %error, "failed to cache vectors; a restart will compute them again");
    }
    document.set_vectors(vectors);
    Ok(())
}

async fn write(path: &Path, key: Option<&StorageKey>, mut contents: Vec<u8>) -> std::io::Result<()> {
    if let Some(key) = key {
        contents = key.encrypt(CACHE_CONTEXT, &contents);
    }
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory).await?;
    }
    fs::write(path, contents).await
}

async fn prune(directory: PathBuf, wanted: BTreeSet<PathBuf>) {
    if let Ok(Err(error)) = spawn_blocking(move || vector_cache::prune(&directory, &wanted)).await {
        tracing::warn!(%error, "failed to delete cached vectors");
    }
}
