//! A cache of the most recent events in a tenant's feed, shared by all of its webhooks and channel accounts.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::actors::leader_context::LeaderContext;
use engine::feed::Feed;
use engine::metadata::SharedMetadata;
use engine::query::{self, FileState, LocalReader, Query};
use engine::secrets::Unsealer;
use engine::store::state_machine::SharedState;
use parking_lot::Mutex;
use policy::resources::{Resource, Stream, id_of};
use routing::conversation::files::parts;
use routing::ids::{FileId, Millis, TenantId};
use routing::platform::keys::Keys;
use routing::settings::resources::ResourceId;
use routing::state::State;
use runtime::encryption::Keyring;

use crate::OutboundEvent;

/// The number of events in a cached page of the feed. Pages are aligned, so the first holds events 1 to 64.
const PAGE_SIZE: u64 = 64;
/// The maximum number of cached pages per tenant.
const PAGES_MAX: usize = 32;

type CachedPage = Arc<[Arc<OutboundEvent>]>;

/// The cached pages of a tenant's event feed. They are valid only until the tenant's encryption keys change.
#[derive(Default)]
struct RecentPages {
    /// The encryption keys that decrypted the cached pages, used to detect a stale cache. Erasing or purging data
    /// changes the keys with [`Arc::make_mut`], after which this pointer no longer matches. It is weak so that erased
    /// keys do not stay in memory.
    keys: Weak<Keys>,
    pages: BTreeMap<u64, CachedPage>,
}

impl RecentPages {
    /// Returns the cached page of events that follows event number `begin`. If the tenant's encryption `keys` have
    /// changed, the cache is cleared first because it may contain erased data.
    fn get(&mut self, keys: &Weak<Keys>, begin: u64) -> Option<CachedPage> {
        if !self.keys.ptr_eq(keys) {
            self.keys = Weak::clone(keys);
            self.pages.clear();
        }
        self.pages.get(&begin).cloned()
    }

    /// Caches a page of events that was decrypted with `keys`. The page is discarded if those keys are out of date,
    /// because it may contain erased data.
    fn insert(&mut self, keys: &Weak<Keys>, begin: u64, page: CachedPage) {
        if self.keys.ptr_eq(keys) {
            self.pages.insert(begin, page);
        }
        while self.pages.len() > PAGES_MAX {
            // Evict the oldest page, which only lagging destinations need.
            self.pages.pop_first();
        }
    }
}

/// A cache of one tenant's recent feed events, which are serialized once and shared by all of its delivery
/// destinations.
pub struct FeedCache {
    state: SharedState,
    reader: LocalReader,
    metadata: SharedMetadata,
    keyring: Keyring,
    feed: Feed,
    recent: Mutex<RecentPages>,
    /// The input for the delivery lag metric. Maps each destination to the timestamp of its oldest undelivered event
    /// (Unix milliseconds) and the time of its last report.
    undelivered: Mutex<BTreeMap<ResourceId, (Millis, Instant)>>,
}

impl FeedCache {
    /// Creates an empty cache that reads from the local replica.
    pub fn new(leader: &LeaderContext, tenant: TenantId) -> Self {
        Self {
            state: leader.state.clone(),
            reader: leader.reader.clone(),
            metadata: leader.directory.clone(),
            keyring: leader.keyring.clone(),
            feed: Feed::of(tenant, leader.shards.status().cluster, leader.shards.promotions()),
            recent: Mutex::default(),
            undelivered: Mutex::default(),
        }
    }

    /// Runs a query that never needs the archive.
    fn ask<Q: Query>(&self, query: Q) -> io::Result<Q::Output> {
        let output = self
            .reader
            .read_cached(self.feed.tenant, |replica| replica.query(query));
        output.map_err(io::Error::other)
    }

    /// Returns the current version of the tenant's resource `name`, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the local replica cannot be read, the resource cannot be parsed, or a change to it is still
    /// being applied.
    pub fn resource<T: Resource>(&self, name: &str) -> io::Result<Option<T>> {
        let resource = id_of::<T>(name);
        let found = self.ask(query::Resource {
            id: resource,
            version: None,
        })?;
        let stored = found.and_then(|version| version.body);
        // While an entry is being applied, the state is ahead of the stored rows. A secret must not appear to be
        // missing then.
        let exists = |state: &State| state.tenant(self.feed.tenant)?.resource(&id_of::<T>(name));
        if stored.is_none() && exists(&self.state.read()).is_some() {
            return Err(io::Error::other(format!("resource `{name}` is being updated")));
        }
        let unsealer = Unsealer {
            metadata: self.metadata.read().clone(),
            keyring: self.keyring.clone(),
        };
        let resource = stored.map(|body| unsealer.resource(self.feed.tenant, &body));
        resource.transpose().map_err(io::Error::other)
    }

    /// Records that the oldest undelivered event for `destination` has the timestamp `at_ms`. Returns the oldest such
    /// timestamp across the tenant's streams, or across its other destinations, ignoring reports older than `window`.
    pub(crate) fn oldest_undelivered(&self, destination: &ResourceId, at_ms: Millis, window: Duration) -> Millis {
        let mut all = self.undelivered.lock();
        all.retain(|_, (_, reported)| reported.elapsed() < window);
        all.insert(destination.clone(), (at_ms, Instant::now()));
        let is_stream = |id: &ResourceId| id.kind == Stream::KIND;
        let alike = all.iter().filter(|(id, _)| is_stream(id) == is_stream(destination));
        alike.fold(at_ms, |oldest, (_, (at_ms, _))| oldest.min(*at_ms))
    }

    /// Returns the contents of an uploaded file from the local replica. Returns `None` if the file does not exist, its
    /// upload is incomplete, or it is kept in an external object store.
    ///
    /// # Errors
    ///
    /// Returns an error if the local replica cannot be read.
    pub fn file(&self, file: FileId) -> io::Result<Option<Vec<u8>>> {
        let Some(FileState::Whole(head)) = self.ask(query::File(file))? else {
            return Ok(None);
        };
        let mut content = Vec::with_capacity(head.bytes as usize);
        for offset in parts(head.bytes) {
            match self.ask(query::FilePart { file, offset })? {
                Some(part) => content.extend_from_slice(&part.0),
                _ => return Ok(None),
            }
        }
        Ok(Some(content))
    }

    /// Returns the number of the oldest retained event, and up to one page of the events that follow the number
    /// `after`.
    ///
    /// The list is empty if there are no newer events.
    ///
    /// # Errors
    ///
    /// Returns an error if the local replica cannot be read.
    pub async fn after(&self, after: u64) -> io::Result<(u64, Vec<Arc<OutboundEvent>>)> {
        let (first, page) = self.page(after / PAGE_SIZE * PAGE_SIZE).await?;
        let mut later: Vec<_> = page.iter().filter(|event| event.number > after).cloned().collect();
        if later.is_empty() && first > after + 1 {
            let (_, page) = self.page((first - 1) / PAGE_SIZE * PAGE_SIZE).await?;
            later = page.iter().filter(|event| event.number >= first).cloned().collect();
        }
        Ok((first, later))
    }

    /// Returns the event with the given number, or `None` if the feed does not contain it. Numbers start at 1.
    ///
    /// # Errors
    ///
    /// Returns an error if the local replica cannot be read.
    pub async fn at(&self, number: u64) -> io::Result<Option<Arc<OutboundEvent>>> {
        let (_, events) = self.after(number - 1).await?;
        Ok(events.into_iter().find(|event| event.number == number))
    }

    /// Returns a reference to the tenant's encryption keys. It points elsewhere after every erasure or redaction, which
    /// makes events that were read earlier stale.
    pub(crate) fn keys(&self) -> Weak<Keys> {
        let state = self.state.read();
        let tenant = state.tenant(self.feed.tenant);
        tenant.map_or_else(Weak::new, |tenant| Arc::downgrade(tenant.keys()))
    }

    /// Returns the converter for events. After a restore, it waits until the new timeline has the name that their IDs need.
    async fn named_feed(&self) -> Feed {
        loop {
            let restores = self.metadata.read().restores.clone();
            if !restores.is_pending() {
                return self.feed.clone().with_restores(restores);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn page(&self, begin: u64) -> io::Result<(u64, CachedPage)> {
        let (keys, (first, last)) = {
            let state = self.state.read();
            let tenant = state.tenant(self.feed.tenant);
            tenant.map_or((Weak::new(), (1, 0)), |tenant| {
                (Arc::downgrade(tenant.keys()), tenant.feed())
            })
        };
        let ends = last.min(begin + PAGE_SIZE);
        let known = self.recent.lock().get(&keys, begin);
        let mut after = known
            .as_deref()
            .and_then(<[_]>::last)
            .map_or(begin, |event| event.number);
        // The newest page grows with every event, so only its new part is read.
        let mut events = match known {
            Some(known) if after >= ends => return Ok((first, known)),
            Some(known) => known.to_vec(),
            None => Vec::new(),
        };
        while after < ends {
            let limit = (ends - after) as usize;
            let read = self.reader.query(self.feed.tenant, query::Feed { after, limit }).await;
            let read = read.map_err(io::Error::other)?;
            let Some(until) = read.items.last().map(|item| item.number) else {
                break;
            };
            after = until;
            let feed = self.named_feed().await;
            events.extend(read.items.into_iter().map(|record| {
                let (number, at_ms) = (record.number, record.at_ms);
                let event = feed.event(record);
                Arc::new(OutboundEvent {
                    number,
                    at_ms,
                    body: Bytes::from(serde_json::to_vec(&event).unwrap_or_default()),
                    id: event.id,
                    kind: event.kind,
                    subject: event.subject,
                })
            }));
            tokio::task::yield_now().await;
        }
        let page: CachedPage = events.into();
        self.recent.lock().insert(&keys, begin, page.clone());
        Ok((first, page))
    }
}

/// The feed cache of each tenant.
pub type FeedCaches = std::sync::Arc<engine::actors::sink::PerTenant<FeedCache>>;

#[cfg(test)]
mod tests {
    use serde_json::json;
    use testing::{OWN_TENANT, TestNode, agent, supervisor};

    use super::*;

    /// Returns whether any event that the cache serves contains `text`.
    async fn serves(cache: &FeedCache, text: &str) -> bool {
        let (_, events) = cache.after(0).await.unwrap();
        assert!(!events.is_empty());
        events
            .iter()
            .any(|event| String::from_utf8_lossy(&event.body).contains(text))
    }

    /// Asserts that erasing a conversation removes its first message from the event cache, and returns the cache.
    /// `later_messages` more messages are posted before the erasure, which determines whether the cached page is full.
    async fn erase_cached_message(later_messages: u64) -> FeedCache {
        const TEXT: &str = "Your code is 4711.";
        let rig = TestNode::new(Vec::new()).await;
        let cache = FeedCache {
            state: rig.node.state.clone(),
            reader: rig.node.reader(),
            metadata: SharedMetadata::default(),
            keyring: Keyring::default(),
            feed: Feed::of(OWN_TENANT, None::<String>, Vec::new()),
            recent: Mutex::default(),
            undelivered: Mutex::default(),
        };
        let (id, epoch) = rig.assigned_conversation().await;
        let (path, aiko) = (format!("/v1/conversations/{id}"), agent("aiko"));
        let message = json!({ "body": { "text": TEXT }, "epoch": epoch });
        rig.post(&format!("{path}/messages"), &aiko, message).await.ok();
        for _ in 0..later_messages {
            let message = json!({ "body": { "text": "Hello?" }, "epoch": epoch });
            rig.post(&format!("{path}/messages"), &aiko, message).await.ok();
        }
        let body = json!({ "epoch": epoch });
        rig.post(&format!("{path}/close"), &aiko, body.clone()).await.ok();
        rig.post(&format!("{path}/wrap-up/finish"), &aiko, body).await;
        assert!(serves(&cache, TEXT).await);

        rig.call("DELETE", &path, &supervisor(), json!(null)).await.ok();
        assert!(!serves(&cache, TEXT).await);
        cache
    }

    #[tokio::test]
    async fn erased_content_is_not_served_from_a_cached_page() {
        let cache = erase_cached_message(0).await;
        assert!(serves(&cache, "conversation.erased").await);
    }

    #[tokio::test]
    async fn erased_content_is_not_served_to_a_reader_that_has_not_reached_the_erasure() {
        let cache = erase_cached_message(PAGE_SIZE).await;
        assert!(!serves(&cache, "conversation.erased").await);
    }
}
