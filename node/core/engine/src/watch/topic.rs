//! What a feature implements to offer a topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use protocol::access::{Identity, Requirement};
use routing::ids::{AgentId, QueueId};
use runtime::problem::Problem;

use super::items::Items;
use crate::query::{Impact, SearchScope};
use crate::service::AppState;

/// A function that answers a [`WatchRequest`].
pub type Handler<T> = fn(&WatchRequest) -> BoxFuture<'_, Result<T, Problem>>;

/// Something that staff can watch. See [`crate::Feature::topics`].
#[derive(Clone, Copy)]
pub struct Topic {
    /// The value of `topic` in a `watch` frame.
    pub name: &'static str,
    /// What a caller needs, which is the same as for the equivalent REST route.
    pub requirement: Requirement,
    /// Checks the parameters and prepares a watch. It is called again after every change of settings, so the source
    /// can keep what it derives from them.
    pub open: Handler<Box<dyn Source>>,
}

/// Who watches a topic, and with which parameters.
pub struct WatchRequest {
    /// The node's services.
    pub state: AppState,
    /// The caller. If their permissions change, the watch is replaced.
    pub identity: Identity,
    /// The `params` of the `watch` frame.
    pub params: BTreeMap<String, String>,
}

impl WatchRequest {
    /// Checks the request for a topic that has no parameters.
    ///
    /// # Errors
    /// Returns `bad_parameter` (400) if there is one.
    pub fn without_params(&self) -> Result<(), Problem> {
        match self.params.is_empty() {
            true => Ok(()),
            false => Err(Problem::bad_request("bad_parameter", "this topic has no parameters")),
        }
    }
}

/// Loads the items of one watch.
pub trait Source: Send {
    /// Returns the changes of conversations after which to load again.
    fn interest(&self) -> Option<Interest>;

    /// Returns the collection and key of a record after whose changes to load again. Each change of the collection lists
    /// its keys, so it must be small, such as one record per agent.
    fn record(&self) -> Option<(&'static str, String)> {
        None
    }

    /// Returns the current items. `pace` is the interval at which changes of other people's conversations are loaded.
    ///
    /// # Errors
    /// Returns the error of the equivalent REST route.
    fn load<'a>(&'a mut self, request: &'a WatchRequest, pace: Duration) -> BoxFuture<'a, Result<Loaded, Problem>>;
}

/// The result of [`Source::load`].
pub struct Loaded {
    /// The topic's items.
    pub items: Arc<Items>,
    /// The time after which to load again even if no change is noticed.
    pub reload_after: Option<Duration>,
}

/// The conversations on which a watch's items depend.
#[derive(Clone, Debug)]
pub struct Interest {
    /// The least impact that matters.
    pub impact: Impact,
    /// The agent whose conversations matter.
    pub agent: Option<AgentId>,
    /// The other conversations that matter.
    pub others: Option<Others>,
    /// Whether the items come from the search index. All changes are then paced, and those of history matter too.
    pub uses_index: bool,
}

/// The conversations that a caller may read without being involved.
#[derive(Clone, Debug)]
pub struct Others {
    /// The caller's scope, or `None` if they may read all.
    pub scope: Option<SearchScope>,
    /// The only queue that matters, if there is one.
    pub queue: Option<QueueId>,
}

/// A source that depends on no conversation. It is loaded after a change of settings, and at an optional interval.
///
/// `load` should use a cache, so that all watches with the same access share one result.
pub struct Periodic {
    /// The time between loads.
    pub interval: Option<Duration>,
    /// Returns the items.
    pub load: Handler<Arc<Items>>,
}

impl Periodic {
    /// Implements [`Topic::open`] for a topic without parameters.
    pub fn open(self, request: &WatchRequest) -> BoxFuture<'_, Result<Box<dyn Source>, Problem>> {
        let source = request.without_params().map(|()| Box::new(self) as Box<dyn Source>);
        Box::pin(std::future::ready(source))
    }
}

impl Source for Periodic {
    fn interest(&self) -> Option<Interest> {
        None
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, _: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            Ok(Loaded {
                items: (self.load)(request).await?,
                reload_after: self.interval,
            })
        })
    }
}
