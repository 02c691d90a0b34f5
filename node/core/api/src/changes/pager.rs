//! Moves a cursor through a list: first over all objects, and then along the log of their changes.

use engine::http::input::page_limit;
use engine::{AppState, query};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::access::QueueScope;
use protocol::limits::PAGE_MAX;
use routing::ids::TenantId;
use runtime::problem::Problem;

use super::cursor::{Cursor, expired, hash, malformed};
use super::model::ChangeParams;

/// The number of objects that are read at a time. Concurrent queries share a read barrier.
const CONCURRENT_READS: usize = 32;

/// The part of a list that a page covers.
pub(super) enum Step {
    /// The existing objects whose keys follow this one.
    Scan(Option<String>),
    /// The objects that the log's entries after this one changed.
    Follow { after: u64 },
}

/// The reader of one page.
pub(super) struct Pager<'a> {
    state: &'a AppState,
    tenant: TenantId,
    feed: engine::feed::Feed,
    pub cursor: Cursor,
    pub limit: usize,
    /// The number of the last entry of the log that was examined.
    position: u64,
    /// The number of the newest entry of the log.
    last: u64,
}

/// Returns the numbers of the oldest and the newest event of a tenant's feed.
pub(super) async fn feed_range(state: &AppState, tenant: TenantId) -> Result<(u64, u64), Problem> {
    let (after, limit) = (u64::MAX, 1);
    let page = state.query(tenant, query::Feed { after, limit }).await?;
    Ok((page.first, page.last))
}

impl<'a> Pager<'a> {
    /// Checks the cursor of the list `name`, whose log retains the entries from `first` to `last`.
    pub(super) fn open(
        state: &'a AppState,
        (tenant, name): (TenantId, &str),
        queues: &QueueScope,
        (first, last): (u64, u64),
        params: &ChangeParams,
    ) -> Result<Self, Problem> {
        let limit = page_limit(params.limit, PAGE_MAX)?;
        let feed = state.backend.feed(tenant);
        let (list, queues) = (hash(&(tenant, name)), hash(queues));
        let cursor = match params.after.as_deref() {
            None | Some("latest") => Cursor {
                list,
                queues,
                event: feed.cursor(last),
                scanned: params.after.is_none().then(String::new),
                retention: 0,
            },
            Some(text) => Cursor::parse(text)?,
        };
        // A page has objects as they were after its cursor, so a promotion can undo it even if that event survives.
        let position = feed.number(&cursor.event).map_err(|_| malformed())?;
        let position = position.ok_or_else(|| expired("the cluster was restored or failed over to another site"))?;
        if cursor.list != list || position > last {
            return Err(malformed());
        }
        if cursor.queues != queues {
            return Err(expired("the queues that you can see have changed"));
        }
        if position + 1 < first {
            return Err(expired("the changes after the cursor are no longer retained"));
        }
        Ok(Self {
            state,
            tenant,
            feed,
            cursor,
            limit,
            position,
            last,
        })
    }

    pub(super) fn step(&self) -> Step {
        match &self.cursor.scanned {
            Some(key) => Step::Scan(Some(key.clone()).filter(|key| !key.is_empty())),
            None => Step::Follow { after: self.position },
        }
    }

    /// Records the last key of a scan's page. `None` ends the full sync.
    pub(super) fn scanned(&mut self, last_key: Option<String>) {
        self.cursor.scanned = last_key;
    }

    /// Records the last entry of the log that was examined. If entries have expired, the next request fails.
    pub(super) fn followed(&mut self, position: u64) {
        self.position = position;
        self.cursor.event = self.feed.cursor(position);
    }

    /// Returns the objects that the next events of the feed changed.
    pub(super) async fn follow_feed(
        &mut self,
        class: query::ObjectClass,
    ) -> Result<Vec<query::ChangedObject>, Problem> {
        let (after, last, limit) = (self.position, self.last, self.limit);
        if after == last {
            return Ok(Vec::new());
        }
        let query = query::ChangedObjects {
            class,
            after,
            last,
            limit,
        };
        let (objects, position) = self.state.query(self.tenant, query).await?;
        self.followed(position);
        Ok(objects)
    }

    /// Returns the next cursor, and whether more is available.
    pub(super) fn finish(self) -> (String, bool) {
        (
            self.cursor.encode(),
            self.cursor.scanned.is_some() || self.position < self.last,
        )
    }
}

/// Awaits `reads`, several at a time, and returns the changes that they found, in order.
pub(super) async fn read_all<T>(
    reads: Vec<impl Future<Output = Result<Option<T>, Problem>>>,
) -> Result<Vec<T>, Problem> {
    let found: Vec<Option<T>> = stream::iter(reads).buffered(CONCURRENT_READS).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}
