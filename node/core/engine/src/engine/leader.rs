//! Executes the queries that need the queue manager, which runs only on the shard's leader.

use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use routing::ids::{ConversationId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;
use tokio::sync::oneshot;

use super::why::explain_routing;
use crate::actors::queue_manager::QueueManagerMessage;
use crate::actors::supervisor_mailbox::SupervisorMessage;
use crate::query::{
    AnyOutput, AnyQuery, Availability, Explain, LeaderQuery, Query, QueueAvailability, QueueCapacity, QueuePosition,
    QueuePositions, Replica, RoutingExplanation, SpareCapacity, WaitStatus,
};
use crate::replicas::Replicas;
use crate::store::state_machine::SharedState;

/// The context for running one tenant's queries on the shard's leader, where the tenant's queue manager is available.
pub(super) struct Leader<'a> {
    pub shards: &'a Shards,
    pub replicas: &'a Replicas,
    pub state: &'a SharedState,
    pub shard: ShardId,
    pub tenant: TenantId,
}

impl Leader<'_> {
    /// Executes any query, whether it needs the queue manager or only the local replica.
    pub(super) async fn execute(&self, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        if let Some(query) = QueuePositions::from_any(&query) {
            return self.positions(query.0.clone()).await.map(QueuePositions::wrap_output);
        }
        let Some(leader_query) = query.to_leader_query() else {
            return self.read(|replica| query.execute(replica));
        };
        match leader_query {
            LeaderQuery::Explain(query) => query.execute(self).await.map(Explain::wrap_output),
            LeaderQuery::QueuePosition(query) => query.execute(self).await.map(QueuePosition::wrap_output),
            LeaderQuery::Availability(query) => query.execute(self).await.map(Availability::wrap_output),
            LeaderQuery::QueueCapacity(query) => query.execute(self).await.map(QueueCapacity::wrap_output),
        }
    }

    /// Calls `read` with the replica. A [`Replica`] is not `Sync`, so it cannot be borrowed across an `await`.
    fn read<T>(&self, read: impl FnOnce(&Replica<'_>) -> Result<T, EngineError>) -> Result<T, EngineError> {
        let rows = self.shards.rows();
        let replica = Replica::new(self.state, rows.as_ref(), self.shard, self.tenant)?;
        read(&replica)
    }

    /// Asks the queue manager in as many turns as it needs. It handles its other messages in between.
    async fn positions(
        &self,
        mut rest: Vec<ConversationId>,
    ) -> Result<Vec<(ConversationId, WaitStatus, bool)>, EngineError> {
        let mut found = Vec::with_capacity(rest.len());
        while !rest.is_empty() {
            let ask = |reply| QueueManagerMessage::Positions(rest, reply);
            let turn = self.query_queue_manager(ask).await?;
            found.extend(turn.found);
            rest = turn.rest;
        }
        Ok(found)
    }

    async fn query_queue_manager<T>(
        &self,
        ask: impl FnOnce(oneshot::Sender<T>) -> QueueManagerMessage,
    ) -> Result<T, EngineError> {
        let (reply, answer) = oneshot::channel();
        let supervisor = self.replicas.supervisor(self.shard).ok_or(EngineError::NoLeader)?;
        supervisor
            .post(SupervisorMessage::Ask(self.tenant, ask(reply)))
            .map_err(|_| EngineError::Overloaded { retry_after_ms: 100 })?;
        answer.await.map_err(|_| EngineError::NoLeader)
    }
}

impl Explain {
    async fn execute(self, leader: &Leader<'_>) -> Result<RoutingExplanation, EngineError> {
        let Self { conversation, agent } = self;
        let ask = |reply| QueueManagerMessage::Why(conversation, agent, reply);
        let waiting = leader.query_queue_manager(ask).await?;
        let (state, rows) = (leader.state.clone(), leader.shards.rows());
        let reader = leader.replicas.reads().reader(state, rows, leader.shard);
        let view = reader
            .query(leader.tenant, crate::query::Conversation(conversation))
            .await?;
        leader.read(|replica| {
            let view = view.ok_or(EngineError::Rejected(Rejection::UnknownConversation(conversation)))?;
            let now_ms = replica.state.read().at_ms();
            replica.with_tenant(|tenant| explain_routing(tenant, now_ms, &view, agent, waiting.as_ref()))
        })
    }
}

impl QueuePosition {
    async fn execute(self, leader: &Leader<'_>) -> Result<Option<WaitStatus>, EngineError> {
        let mut found = leader.positions(vec![self.conversation]).await?;
        Ok(found.pop().map(|(_, status, _)| status))
    }
}

impl Availability {
    async fn execute(self, leader: &Leader<'_>) -> Result<QueueAvailability, EngineError> {
        let Self {
            channel,
            classification,
        } = self;
        let now_ms = leader.shards.now_ms(leader.shard);
        let prospect = leader
            .state
            .read()
            .preview_admission(leader.tenant, &classification.queues, now_ms);
        let prospect = prospect.ok_or(EngineError::UnknownTenant)?;
        let (staffed, estimate) = match prospect.queue.filter(|_| prospect.open) {
            Some(queue) => {
                let ask = |reply| QueueManagerMessage::Newcomer(queue, Some((channel, classification)), reply);
                leader.query_queue_manager(ask).await?
            }
            None => (false, None),
        };
        Ok(QueueAvailability {
            prospect,
            staffed,
            estimate,
        })
    }
}

impl QueueCapacity {
    async fn execute(self, leader: &Leader<'_>) -> Result<Option<SpareCapacity>, EngineError> {
        let queue = self.0;
        let capacity = {
            let state = leader.state.read();
            let tenant = state.tenant(leader.tenant).ok_or(EngineError::UnknownTenant)?;
            tenant.queue(queue).map(|view| SpareCapacity {
                open: view.open,
                waiting: tenant.queue_counts(queue).in_queue(),
                free: 0,
                handle_ms: tenant.handle_ms(queue),
            })
        };
        let Some(capacity) = capacity else {
            return Ok(None);
        };
        let ask = |reply| QueueManagerMessage::Room(queue, reply);
        let free = leader.query_queue_manager(ask).await?;
        Ok(Some(SpareCapacity { free, ..capacity }))
    }
}
