//! The topic `views`: the caller's views and their counts.

use std::sync::Arc;
use std::time::Duration;

use engine::query::Impact;
use engine::service::scope::open_scope;
use engine::watch::{Interest, Items, Loaded, Others, Source, Topic, WatchRequest};
use futures::future::BoxFuture;
use protocol::access::{Permission, Requirement};
use routing::ids::Millis;
use runtime::problem::Problem;
use tokio::time::Instant;

use super::{View, ViewSearch, count, searches_of, views_of};
use crate::conversation_list::{ConversationListParams, present_ms, until_next_step};

/// The counts that need the search index cost far more than the others, so they are loaded this many times less often.
const INDEX_PACES: u32 = 6;

/// The interval at which views that search entries or have a `company` are counted again. A message or a contact
/// can change them without moving a conversation between other lists.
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
    /// The present as of which the filters were parsed, if one of them depends on it.
    step_ms: Option<Millis>,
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
    let has_ages = |view: &View| ConversationListParams::from_pairs(&view.filter).is_ok_and(|params| params.has_ages());
    let step_ms = views.iter().any(has_ages).then(present_ms);
    let searches = searches_of(state, identity, &views).await?.into_iter();
    let (in_index, in_memory): (Vec<_>, Vec<_>) = searches.partition(uses_index);
    let follows_messages = in_memory.iter().any(|(_, (_, criteria))| criteria.follows_messages());
    let interest = Interest {
        impact: if follows_messages {
            Impact::Row
        } else {
            Impact::Membership
        },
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
        step_ms,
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

    /// Parses the filters again if their ages have moved on.
    async fn follow_time(&mut self, request: &WatchRequest) -> Result<(), Problem> {
        let step_ms = self.step_ms.map(|_| present_ms());
        if step_ms != self.step_ms {
            let searches = searches_of(&request.state, &request.identity, &self.views).await?;
            let (in_index, in_memory): (Vec<_>, Vec<_>) = searches.into_iter().partition(uses_index);
            (self.in_index, self.in_memory) = (in_index, in_memory);
            (self.step_ms, self.indexed_at) = (step_ms, None);
        }
        Ok(())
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
        let searches_entries = self
            .in_index
            .iter()
            .any(|(_, (text, criteria))| criteria.searches_entries(text));
        // A count is absent while the index is down.
        let may_be_outdated = has_company || searches_entries || counts.len() < self.in_index.len();
        Ok(may_be_outdated.then_some(RECOUNT_INTERVAL))
    }
}

impl Source for Counts {
    fn interest(&self) -> Option<Interest> {
        Some(self.interest.clone())
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, pace: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            self.follow_time(request).await?;
            let recount_after = self.load_from_index(request, pace).await?;
            let next_step = self.step_ms.map(|step_ms| until_next_step(step_ms, pace));
            let reload_after = recount_after.into_iter().chain(next_step).min();
            let counts = count(&request.state, &request.identity, &self.in_memory).await?;
            let items = Arc::new(self.with(self.base.clone(), &counts));
            Ok(Loaded { items, reload_after })
        })
    }
}
