//! A transport wrapper that can withhold the replies to one node's calls, or silently cut the node off from its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::environment::{Environment, Links};
use cluster::status::ClusterId;
use cluster::transport::{
    CallError, Caller, Handler, LinkEvent, NodeId, PeerAddress, Purpose, Reply, SharedHandler, Transport,
};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{broadcast, watch};

use super::harness::DEADLINE;

#[derive(Default)]
struct State {
    /// Whether the node's new outbound calls have their replies held back by the test.
    keeps: bool,
    /// Whether new calls are blocked in both directions.
    is_cut: bool,
    /// The peers whose replies are delivered even while all other replies are held back.
    let_through: BTreeSet<NodeId>,
    /// The reply handles of calls received while the node is cut off from its peers. Holding them keeps the callers
    /// waiting.
    inbound: Vec<Reply>,
    /// The number of replies withheld so far, by peer and frame kind.
    kept: BTreeMap<(NodeId, u16), usize>,
}

/// A test handle that can hold back the replies to one node's calls, or block its calls entirely. Clones share the same
/// state.
#[derive(Clone)]
pub(super) struct Line(Arc<watch::Sender<State>>);

impl Line {
    pub(super) fn new() -> Self {
        Self(Arc::new(watch::channel(State::default()).0))
    }

    /// Wraps the transport of `environment`, so that this handle controls the node's calls.
    pub(super) fn under(&self, environment: &mut Environment) {
        let line = self.clone();
        let connect = std::mem::replace(&mut environment.connect, Box::new(|_| unreachable!("replaced below")));
        environment.connect = Box::new(move |handler| {
            let inbound = Inbound(line.clone(), handler);
            let links = connect(Arc::new(inbound))?;
            Ok(Box::new(Under(line, links)) as Box<dyn Links>)
        });
    }

    /// Withholds the replies to all future outbound calls.
    pub(super) fn keep_answers(&self) {
        self.0.send_modify(|state| state.keeps = true);
    }

    /// Returns how many replies from the node `from` have been held back, counting only calls of the given `kind`.
    pub(super) fn withheld_replies(&self, from: u64, kind: u16) -> usize {
        let state = self.0.borrow();
        state.kept.get(&(NodeId(from), kind)).copied().unwrap_or_default()
    }

    /// Simulates a network partition by blocking all new calls to and from the node.
    pub(super) fn cut(&self) {
        self.0.send_modify(|state| state.is_cut = true);
    }

    /// Delivers the withheld replies from the node `from`.
    pub(super) fn let_through(&self, from: u64) {
        self.0.send_modify(|state| state.let_through.extend([NodeId(from)]));
    }

    pub(super) fn heal(&self) {
        self.0.send_replace(State::default());
    }

    async fn until(&self, passes: impl FnMut(&State) -> bool) {
        self.0
            .subscribe()
            .wait_for(passes)
            .await
            .expect("the line owns the sender");
    }
}

struct Under(Line, Box<dyn Links>);

impl Links for Under {
    fn transport(&self) -> Arc<dyn Transport> {
        Arc::new(Outbound(self.0.clone(), self.1.transport()))
    }

    fn joined(&self, cluster: ClusterId) {
        self.1.joined(cluster);
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        self.0.heal();
        self.1.stop()
    }
}

struct Inbound(Line, SharedHandler);

impl Handler for Inbound {
    fn on_call(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes, reply: Reply) {
        if self.0.0.borrow().is_cut {
            self.0.0.send_modify(|state| state.inbound.push(reply));
        } else {
            self.1.on_call(from, purpose, kind, body, reply);
        }
    }

    fn on_send(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes) {
        self.1.on_send(from, purpose, kind, body);
    }
}

struct Outbound(Line, Arc<dyn Transport>);

impl Transport for Outbound {
    fn node(&self) -> NodeId {
        self.1.node()
    }

    fn call(
        &self,
        to: NodeId,
        purpose: Purpose,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let line = self.0.clone();
        let (keeps, is_cut) = {
            let state = line.0.borrow();
            (state.keeps, state.is_cut)
        };
        if is_cut {
            return async move {
                let _ = tokio::time::timeout(deadline, line.until(|state| !state.is_cut)).await;
                Err(CallError::OutcomeUnknown(to, "the line was cut".into()))
            }
            .boxed();
        }
        if !keeps {
            return self.1.call(to, purpose, kind, body, deadline);
        }
        // Use a long timeout, because a suspended process would not notice that its deadline had passed.
        let answer = self.1.call(to, purpose, kind, body, DEADLINE);
        async move {
            let answer = answer.await;
            line.0
                .send_modify(|state| *state.kept.entry((to, kind)).or_default() += 1);
            line.until(|state| !state.keeps || state.let_through.contains(&to))
                .await;
            answer
        }
        .boxed()
    }

    fn send(&self, to: NodeId, purpose: Purpose, kind: u16, body: Bytes) -> Result<(), CallError> {
        self.1.send(to, purpose, kind, body)
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        self.1.set_peers(peers);
    }

    fn probe(&self, peer: NodeId) -> BoxFuture<'static, Result<u64, CallError>> {
        self.1.probe(peer)
    }

    fn watch(&self) -> broadcast::Receiver<LinkEvent> {
        self.1.watch()
    }
}
