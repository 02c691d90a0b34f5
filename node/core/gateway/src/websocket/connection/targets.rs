//! Paginated search for transfer and invitation targets, which are queues and other agents.

use std::sync::Arc;

use engine::query::{self, AgentRecord, QueueRecord, is_full, matches_search};
use protocol::frames::{AgentTarget, QueueTarget, TargetFilter, TargetId, Targets};
use protocol::limits::PAGE_MAX;
use routing::ids::{QueueId, TenantId};
use routing::limits::NAME_MAX_BYTES;
use runtime::problem::Problem;

use super::{Connection, JobResult, fail};
use crate::websocket::backend::GatewayBackend;
use crate::websocket::outbound::OutboundQueue;

impl Connection {
    pub(super) fn targets(&mut self, id: u64, wanted: TargetFilter, out: &mut OutboundQueue) {
        let limit = wanted.limit.unwrap_or(PAGE_MAX);
        if !(1..=PAGE_MAX).contains(&limit) || wanted.search.len() > NAME_MAX_BYTES {
            let detail =
                format!("`limit` must be from 1 to {PAGE_MAX}, and `search` must be at most {NAME_MAX_BYTES} bytes");
            return fail(id, Problem::bad_request("invalid_frame", detail), out);
        }
        let (backend, tenant) = (Arc::clone(&self.backend), self.caller.identity.tenant);
        self.jobs.push(Box::pin(async move {
            let result = page(&*backend, tenant, wanted, limit).await;
            JobResult::Targets { id, result }
        }));
    }
}

/// Returns one page of possible transfer targets. Queues come before agents, and each group is ordered by ID.
async fn page(
    backend: &dyn GatewayBackend,
    tenant: TenantId,
    wanted: TargetFilter,
    limit: usize,
) -> Result<Targets, Problem> {
    let (queues, after) = match wanted.after {
        Some(TargetId::Agent(agent)) => (Vec::new(), Some(agent)),
        Some(TargetId::Queue(queue)) => (self::queues(backend, tenant, &wanted.search, Some(queue)).await?, None),
        None => (self::queues(backend, tenant, &wanted.search, None).await?, None),
    };
    let mut targets = Targets {
        search: wanted.search,
        queues,
        ..Targets::default()
    };
    if targets.queues.len() >= limit {
        targets.queues.truncate(limit);
        targets.next = targets.queues.last().map(|last| TargetId::Queue(last.queue));
        return Ok(targets);
    }
    let limit = limit - targets.queues.len();
    let question = query::SearchAgents {
        name: targets.search.clone(),
        available: wanted.available,
        after,
        limit,
    };
    let agents = backend.query(tenant, question).await?;
    let last = agents.last().filter(|_| is_full(&agents, limit));
    targets.next = last.map(|last| TargetId::Agent(last.agent));
    let target = |record: &AgentRecord| AgentTarget {
        agent: record.agent,
        name: record.settings.name.clone(),
        presence: record.presence.clone(),
    };
    targets.agents = agents.iter().map(target).collect();
    Ok(targets)
}

async fn queues(
    backend: &dyn GatewayBackend,
    tenant: TenantId,
    search: &str,
    after: Option<QueueId>,
) -> Result<Vec<QueueTarget>, Problem> {
    let queues = backend.query(tenant, query::Queues).await?;
    let wanted = queues.into_iter().filter(|q| after.is_none_or(|after| q.queue > after));
    let found = wanted.filter(|q| matches_search(search, &q.settings.name, q.queue));
    let target = |q: QueueRecord| QueueTarget {
        queue: q.queue,
        name: q.settings.name.clone(),
        waiting: q.waiting,
        oldest_since_ms: q.oldest_since_ms,
    };
    Ok(found.map(target).collect())
}
