//! The topic `views`: the caller's views and their counts.

use std::sync::Arc;
use std::time::Duration;

use engine::query::Impact;
use engine::service::scope::open_scope;
use engine::watch::{Interest, Items, Loaded, Others, Source, Topic, WatchRequest};
use futures::future::BoxFuture;
use protocol::access::{Permission, Requirement};
use runtime::problem::Problem;
use tokio::time::Instant;

use super::{View, ViewSearch, count, searches_of, views_of};

/// The counts that need the search index cost far more than the others, so they are loaded this many times less often.
const INDEX_PACES: u32 = 6;

/// The interval at which views with `text` or `company` are counted again. A message or a contact can change them
/// without moving a conversation between other lists.
const RECOUNT_INTERVAL: Duration = Duration::from_secs(60);

/// The views as a topic. Each count is an item, so an update has only the counts that changed.
pub(crate) const TOPIC: Topic = Topic {
    name: "views",
    requirement: Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]),
    open: |request| Box::pin(open(request)),
};

struct Counts {
    views: Vec<View>,
    /// The item `views`, and the counts from the index as of `indexed_at`.
    base: Items,
    in_memory: Vec<ViewSearch>,
    in_index: Vec<ViewSearch>,
    indexed_at: Option<Instant>,
    interest: Interest,
}

fn without_counts(views: &[View]) -> Items {
    let mut items = Items::default();
    items.insert("views", &views);
    items
}

/// Returns whether a view's count needs the index, which also finds the members of a company.
fn uses_index((_, (text, criteria)): &ViewSearch) -> bool {
    criteria.count_needs_index(text) || criteria.customers.is_some()
}

async fn open(request: &WatchRequest) -> Result<Box<dyn Source>, Problem> {
    request.without_params()?;
    let WatchRequest { state, identity, .. } = request;
    let views = views_of(state, identity).await?;
    let searches = searches_of(state, identity, &views).await?.into_iter();
    let (in_index, in_memory): (Vec<_>, Vec<_>) = searches.partition(uses_index);
    let counts_unread = in_memory.iter().any(|(_, (_, criteria))| criteria.requires_unread());
    let interest = Interest {
        impact: if counts_unread { Impact::Row } else { Impact::Membership },
        agent: identity.agent(),
        others: Some(Others {
            scope: open_scope(identity),
            queue: None,
        }),
        uses_index: false,
    };
    Ok(Box::new(Counts {
        base: without_counts(&views),
        views,
        in_memory,
        in_index,
        indexed_at: None,
        interest,
    }))
}

impl Counts {
    fn with(&self, mut items: Items, counts: &[(usize, u64)]) -> Items {
        for (position, count) in counts {
            items.insert(&self.views[*position].id, count);
        }
        items
    }

    /// Loads the counts from the index if it is their turn. Returns the time after which they must be loaded anyway.
    async fn load_from_index(&mut self, request: &WatchRequest, pace: Duration) -> Result<Option<Duration>, Problem> {
        let (WatchRequest { state, identity, .. }, interval) = (request, INDEX_PACES * pace);
        let left = self.indexed_at.and_then(|at| interval.checked_sub(at.elapsed()));
        if self.in_index.is_empty() || left.is_some_and(|left| !left.is_zero()) {
            return Ok(left);
        }
        let has_company = self
            .in_index
            .iter()
            .any(|(_, (_, criteria))| criteria.customers.is_some());
        if has_company && self.indexed_at.is_some() {
            self.in_index = searches_of(state, identity, &self.views).await?;
            self.in_index.retain(uses_index);
        }
        let counts = count(state, identity, &self.in_index).await?;
        self.base = self.with(without_counts(&self.views), &counts);
        self.indexed_at = Some(Instant::now());
        let has_text = self.in_index.iter().any(|(_, (text, _))| !text.is_empty());
        // A count is absent while the index is down.
        let may_be_outdated = has_company || has_text || counts.len() < self.in_index.len();
        Ok(may_be_outdated.then_some(RECOUNT_INTERVAL))
    }
}

impl Source for Counts {
    fn interest(&self) -> Option<Interest> {
        Some(self.interest.clone())
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, pace: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            let reload_after = self.load_from_index(request, pace).await?;
            let counts = count(&request.state, &request.identity, &self.in_memory).await?;
            let items = Arc::new(self.with(self.base.clone(), &counts));
            Ok(Loaded { items, reload_after })
        })
    }
}
