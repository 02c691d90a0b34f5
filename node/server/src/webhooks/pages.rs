//! The newest part of a tenant's feed, read once for all of its webhooks.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use parking_lot::Mutex;
use policy::documents::{Document, id_of};
use routing::files::parts;
use routing::ids::{FileId, TenantId};

use super::Event;
use crate::actors::supervisor::LeaderContext;
use crate::feed::Feed;
use crate::query::{self, FileState, Query, Replica};
use crate::shard_host::SharedState;

/// Events of a page: it begins behind a multiple of this.
const PAGE: u64 = 64;
/// Pages that are kept.
const PAGES_MAX: usize = 32;

type Page = Arc<[Arc<Event>]>;

pub(crate) struct Pages {
    state: SharedState,
    rows: Arc<dyn RowStore>,
    shard: ShardId,
    feed: Feed,
    recent: Mutex<BTreeMap<u64, Page>>,
}

impl Pages {
    pub(crate) fn new(leader: &LeaderContext, tenant: TenantId) -> Self {
        Self {
            state: leader.state.clone(),
            rows: leader.shards.rows(),
            shard: leader.shard,
            feed: Feed::of(tenant, leader.shards.status().cluster),
            recent: Mutex::default(),
        }
    }

    fn ask<Q: Query>(&self, query: Q) -> io::Result<Q::Output> {
        let replica = Replica::new(&self.state, self.rows.as_ref(), self.shard, self.feed.tenant);
        replica
            .and_then(|replica| replica.query(query))
            .map_err(io::Error::other)
    }

    /// What a document says now.
    pub(crate) fn document<T: Document>(&self, name: &str) -> io::Result<Option<T>> {
        let document = id_of::<T>(name);
        let found = self.ask(query::Resource {
            id: document,
            version: None,
        })?;
        let said = found.and_then(|version| version.body);
        Ok(said.map(|said| serde_json::from_str(&said)).transpose()?)
    }

    /// All of a file, if it is kept in the cluster.
    pub(crate) fn file(&self, file: FileId) -> io::Result<Option<Vec<u8>>> {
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

    /// The first number that is kept, and events after this number, as many as are read at once; none: there are none yet.
    pub(crate) async fn after(&self, after: u64) -> io::Result<(u64, Vec<Arc<Event>>)> {
        let (first, page) = self.page(after / PAGE * PAGE).await?;
        let mut later: Vec<_> = page.iter().filter(|event| event.number > after).cloned().collect();
        if later.is_empty() && first > after + 1 {
            let (_, page) = self.page((first - 1) / PAGE * PAGE).await?;
            later = page.iter().filter(|event| event.number >= first).cloned().collect();
        }
        Ok((first, later))
    }

    /// One event, if it is still kept.
    pub(crate) async fn at(&self, number: u64) -> io::Result<Option<Arc<Event>>> {
        let (_, events) = self.after(number - 1).await?;
        Ok(events.into_iter().find(|event| event.number == number))
    }

    async fn page(&self, begin: u64) -> io::Result<(u64, Page)> {
        let (first, last) = {
            let state = self.state.read();
            state.tenant(self.feed.tenant).map_or((1, 0), |tenant| tenant.feed())
        };
        let ends = last.min(begin + PAGE);
        let known = self.recent.lock().get(&begin).cloned();
        if let Some(known) = known.filter(|page| page.last().is_some_and(|event| event.number >= ends)) {
            return Ok((first, known));
        }
        let mut events = Vec::new();
        let mut after = begin;
        while after < ends {
            let limit = (ends - after) as usize;
            let read = self.ask(query::Feed { after, limit })?;
            let Some(until) = read.items.last().map(|item| item.number) else {
                break;
            };
            after = until;
            events.extend(read.items.into_iter().map(|record| {
                let (number, at_ms) = (record.number, record.at_ms);
                let event = self.feed.event(record);
                Arc::new(Event {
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
        let page: Page = events.into();
        let mut recent = self.recent.lock();
        recent.insert(begin, page.clone());
        while recent.len() > PAGES_MAX {
            // Whoever is far behind makes room for those who are not.
            recent.pop_first();
        }
        Ok((first, page))
    }
}
