//! Answers to queries, from a replica's state and rows.

use bytes::Bytes;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use routing::documents::{DocumentId, DocumentVersion};
use routing::event::{ConversationView, Phase};
use routing::feed::FeedItem;
use routing::ids::{AgentId, CalendarId, ConversationId, Millis, QueueId, TenantId};
use routing::keys::{CustomerNumber, Place};
use routing::queue_manager::WhyNot;
use routing::settings::PolicyVersion;
use routing::state::Tenant;
use routing::view::Presence;
use serde::de::DeserializeOwned;

use super::search::Search;
use super::why;
use crate::customers::CustomerRows;
use crate::error::EngineError;
use crate::limits::{ENTRIES_PAGE_MAX, GATEWAY_CLOCK_SKEW_MS};
use crate::query::{
    AgentRecord, AgentStream, Answer, ConversationFilter, FeedPage, FeedRecord, FileState, Newcomer,
    PolicyVersionRecord, Query, QueueRecord, is_meant, page_of, page_read,
};
use crate::shard_host::SharedState;
use crate::stored::{
    AUDIT, CLOSED, DOCUMENTS, ENTRIES, FEED, FILE_PARTS, FILES, Opener, PRESENCES, conversation_key, document_key,
    entry_key, feed_key, file_key, open_plain, part_key, presence_key,
};
use crate::{feedback, reports};
use policy::documents::{Document, RetentionRule};
use policy::rules::fallback;
use protocol::limits::PAGE_MAX;

/// Rows are read after the state's lock is let go: they are only ever added.
pub(crate) fn answer(
    state: &SharedState,
    rows: &dyn RowStore,
    shard: ShardId,
    tenant_id: TenantId,
    query: Query,
    waiting: Option<WhyNot>,
) -> Result<Answer, EngineError> {
    let opener = Opener::new(of_tenant(state, tenant_id, |tenant| tenant.keys().clone())?);
    let archived = |id: ConversationId| -> Result<Option<ConversationView>, EngineError> {
        let row = rows.get(shard, CLOSED, &conversation_key(tenant_id, id));
        let view = row.and_then(|row| row.map(|row| opener.open_of(id, &row)).transpose());
        view.map(Option::flatten).map_err(internal)
    };
    let conversation = |id: ConversationId| match of_tenant(state, tenant_id, |tenant| tenant.conversation(id))? {
        Some(view) => Ok(Some(view)),
        None => archived(id),
    };
    let with = |f: &dyn Fn(&Tenant) -> Answer| of_tenant(state, tenant_id, f);
    let customers_kept = CustomerRows {
        rows,
        opener: &opener,
        shard,
        tenant: tenant_id,
    };
    match query {
        Query::Conversation(id) => conversation(id).map(Answer::Conversation),
        Query::Entries {
            conversation,
            after,
            limit,
        } => {
            // Most reads only make sure that no push was lost.
            let last_seq = state
                .read()
                .tenant(tenant_id)
                .and_then(|tenant| tenant.last_seq(conversation));
            if last_seq.is_some_and(|last| last <= after) {
                return Ok(Answer::Entries(Vec::new()));
            }
            let (from, until) = (
                entry_key(tenant_id, conversation, after.saturating_add(1)),
                entry_key(tenant_id, conversation, u64::MAX),
            );
            let found = rows
                .scan(shard, ENTRIES, &from, &until, limit.clamp(1, ENTRIES_PAGE_MAX))
                .map_err(internal)?;
            let entries = found
                .iter()
                .filter_map(|(_, row)| opener.open_of(conversation, row).transpose());
            page_read(entries, limit).map(Answer::Entries).map_err(internal)
        }
        Query::Conversations { filter, after, limit } => {
            with(&|tenant| Answer::Conversations(conversations(tenant, &filter, after, limit.clamp(1, PAGE_MAX))))
        }
        Query::Closed {
            from_ms,
            until_ms,
            after,
            limit,
        } => closed(
            (rows, &opener),
            shard,
            tenant_id,
            (from_ms, until_ms),
            after,
            limit.clamp(1, PAGE_MAX),
        ),
        Query::Presences {
            from_ms,
            until_ms,
            limit,
        } => {
            let key = |at_ms| presence_key(tenant_id, at_ms, AgentId(0), 0);
            let limit = limit.clamp(1, PAGE_MAX);
            let found = rows
                .scan(shard, PRESENCES, &key(from_ms), &key(until_ms), limit)
                .map_err(internal)?;
            let presences: Result<Vec<_>, _> = found.iter().map(|(_, row)| open_plain(row)).collect();
            presences.map(Answer::Presences).map_err(internal)
        }
        Query::Feed { after, limit } => {
            let (first, last) = of_tenant(state, tenant_id, Tenant::feed)?;
            // Rows may be ahead of the state.
            let (from, until) = (after.saturating_add(1), last.saturating_add(1));
            let found = rows
                .scan(
                    shard,
                    FEED,
                    &feed_key(tenant_id, from),
                    &feed_key(tenant_id, until),
                    limit.clamp(1, PAGE_MAX),
                )
                .map_err(internal)?;
            let record = |(key, row): &(Vec<u8>, Bytes)| {
                let said = open_plain(row).map_err(internal)?;
                let (at_ms, mut item, known): (_, _, Option<CustomerNumber>) = said;
                let mut entry = None;
                // Who is forgotten has no name any more.
                match &mut item {
                    FeedItem::Entry { conversation, seq } => {
                        let row = rows.get(shard, ENTRIES, &entry_key(tenant_id, *conversation, *seq));
                        let said = row.and_then(|row| row.map(|row| opener.open_of(*conversation, &row)).transpose());
                        entry = said.map_err(internal)?.flatten();
                    }
                    FeedItem::Started {
                        conversation: id,
                        customer,
                        ..
                    } => *customer = conversation(*id)?.map_or_else(|| customer.clone(), |view| view.customer),
                    FeedItem::Customer { customer } => {
                        let whose = known.map(|number| customers_kept.whose(number)).transpose();
                        *customer = whose.map_err(internal)?.flatten().unwrap_or_else(|| customer.clone());
                    }
                    _ => {}
                }
                Ok(FeedRecord {
                    number: key.last_chunk().copied().map_or(0, u64::from_be_bytes),
                    at_ms,
                    item,
                    entry,
                })
            };
            let items = page_read::<_, EngineError>(found.iter().map(record), limit)?;
            Ok(Answer::Feed(FeedPage { first, last, items }))
        }
        Query::Documents { kind, after, limit } => {
            let there = of_tenant(state, tenant_id, |tenant| {
                let there = tenant.documents(&kind, &after).take(limit.clamp(1, PAGE_MAX));
                there.map(|(id, version)| (id.clone(), version)).collect::<Vec<_>>()
            })?;
            documents(rows, shard, tenant_id, there).map(Answer::Documents)
        }
        Query::Document { document, version } => {
            let now = of_tenant(state, tenant_id, |tenant| tenant.document(&document))?;
            let version = version.or(now);
            let wanted = version.map(|version| (document, version));
            documents(rows, shard, tenant_id, wanted).map(Answer::Documents)
        }
        Query::DocumentVersions { document, after, limit } => {
            let key = |version| document_key(tenant_id, &document, version);
            let (from, until) = (key(after.saturating_add(1)), key(u64::MAX));
            let found = rows
                .scan(shard, DOCUMENTS, &from, &until, limit.clamp(1, PAGE_MAX))
                .map_err(internal)?;
            let page = page_read(found.iter().map(|(_, row)| open_plain(row)), limit);
            page.map(Answer::Documents).map_err(internal)
        }
        Query::Checkpoint(document) => with(&|tenant| Answer::Checkpoint(tenant.checkpoint(&document).cloned())),
        Query::Customer(_) | Query::Customers { .. } | Query::CustomerAt { .. } => {
            customers_kept.answer(query).map(Answer::Customers).map_err(internal)
        }
        Query::History {
            customers,
            before,
            limit,
        } => {
            let limit = limit.clamp(1, PAGE_MAX);
            let (mut views, mut before) = (Vec::new(), before);
            loop {
                let begun = customers_kept.history(&customers, before, limit).map_err(internal)?;
                for id in &begun {
                    views.extend(conversation(*id)?);
                }
                // What is forgotten leaves gaps.
                before = begun.last().copied();
                if begun.len() < limit || views.len() >= limit {
                    return Ok(Answer::Conversations(page_of(views.into_iter(), limit)));
                }
            }
        }
        Query::File(file) => {
            let uploading = of_tenant(state, tenant_id, |tenant| tenant.upload(file).cloned())?;
            if let Some(upload) = uploading {
                return Ok(Answer::File(Some(FileState::Uploading(upload))));
            }
            let row = rows.get(shard, FILES, &file_key(tenant_id, file)).map_err(internal)?;
            Ok(Answer::File(opened(&opener, row)?.map(FileState::Whole)))
        }
        Query::FilePart { file, offset } => {
            let row = rows.get(shard, FILE_PARTS, &part_key(tenant_id, file, offset));
            opened(&opener, row.map_err(internal)?).map(Answer::FilePart)
        }
        Query::Audit { after, limit } => {
            // Rows may be ahead of the state, and behind it in being dropped.
            let (first, last) = of_tenant(state, tenant_id, Tenant::audit)?;
            let from = feed_key(tenant_id, after.saturating_add(1).max(first));
            let until = feed_key(tenant_id, last.saturating_add(1));
            let found = rows.scan(shard, AUDIT, &from, &until, limit.clamp(1, PAGE_MAX));
            let found = found.map_err(internal)?;
            let page = page_read(found.iter().map(|(_, row)| open_plain(row)), limit);
            page.map(Answer::Audit).map_err(internal)
        }
        Query::Mentions(agent) => with(&|tenant| Answer::Mentions(tenant.mentions(agent).to_vec())),
        Query::Search(question) => {
            let search = Search {
                state,
                rows,
                opener: &opener,
                shard,
                tenant: tenant_id,
            };
            search.run(&question).map(Answer::Search)
        }
        Query::Setting => with(&|tenant| Answer::Setting {
            policy: Box::new(tenant.policy()),
            agents: tenant.agents().map(|view| (view.agent, view.settings)).collect(),
        }),
        Query::Policy { version } => with(&|tenant| policy(tenant, version)),
        Query::PolicyVersions => with(&|tenant| Answer::PolicyVersions(policy_versions(tenant))),
        Query::Agent(id) => with(&|tenant| Answer::Agent(agent(tenant, id))),
        Query::AgentNamed(name) => {
            with(&|tenant| Answer::Agent(tenant.agent_named(&name).and_then(|id| agent(tenant, id))))
        }
        Query::Agents { after, limit } => with(&|tenant| agents(tenant, "", false, after, limit)),
        Query::FindAgents {
            name,
            available,
            after,
            limit,
        } => with(&|tenant| agents(tenant, &name, available, after, limit)),
        Query::AgentStream { agent, after } => with(&|tenant| Answer::AgentStream(stream(tenant, agent, after))),
        Query::Queues => with(&|tenant| Answer::Queues(queues(tenant))),
        Query::Skills => with(&|tenant| Answer::Skills(tenant.skills().clone())),
        Query::Rules => {
            let mut answer = with(&rules_of)?;
            if let Answer::Rules {
                retention, assistant, ..
            } = &mut answer
            {
                let first = of_tenant(state, tenant_id, |tenant| {
                    let first = tenant.documents(policy::documents::Assistant::KIND, "").next();
                    first.map(|(id, version)| (id.clone(), version))
                })?;
                *assistant = documents(rows, shard, tenant_id, first)?.pop();
                *retention = retention_rules(state, rows, shard, tenant_id)?;
            }
            Ok(answer)
        }
        Query::Key(conversation) => Ok(Answer::Key(opener.keys().key(Place::conversation(conversation)))),
        Query::Report(question) => reports::read(state, rows, shard, tenant_id, &question).map(Answer::Report),
        Query::ReportLive => {
            let state = state.read();
            let tenant = state.tenant(tenant_id).ok_or(EngineError::UnknownTenant)?;
            Ok(Answer::ReportLive(Box::new(reports::live(tenant, state.at_ms()))))
        }
        Query::Board { now_ms } => {
            let at_ms = state.read().at_ms().max(now_ms);
            with(&|tenant| Answer::Board(Box::new(reports::board::board(tenant, at_ms))))
        }
        Query::Feedback { from, until } => {
            feedback::page((rows, &opener), (shard, tenant_id), (from, until), conversation).map(Answer::Feedback)
        }
        // The leader's queue manager knows, and was asked before.
        Query::Waiting { .. } => Ok(Answer::Waiting(None)),
        Query::Outlook { .. } => Ok(Answer::Newcomer(Newcomer::default())),
        Query::Room(_) => Ok(Answer::Room(None)),
        Query::Why {
            conversation: id,
            agent,
        } => {
            let view = conversation(id)?.ok_or(EngineError::Rejected(
                routing::rejection::Rejection::UnknownConversation(id),
            ))?;
            let now_ms = state.read().at_ms();
            with(&|tenant| Answer::Why(why::explained(tenant, now_ms, &view, agent, waiting.as_ref())))
        }
    }
}

/// What a row says that may be forgotten.
fn opened<T: DeserializeOwned>(opener: &Opener, row: Option<Bytes>) -> Result<Option<T>, EngineError> {
    let opened = row.map(|row| opener.open(&row)).transpose();
    opened.map(Option::flatten).map_err(internal)
}

/// The first id of a moment. Ids are UUIDv7, so they are in the order of time; their clocks are the gateways'.
pub(crate) fn dated_from(at_ms: Millis) -> ConversationId {
    ConversationId(u128::from(at_ms.min((1 << 48) - 1)) << 80)
}

/// Conversations of a time. The state's own stamp decides at the edges.
fn closed(
    (rows, opener): (&dyn RowStore, &Opener),
    shard: ShardId,
    tenant: TenantId,
    (from_ms, until_ms): (Millis, Millis),
    after: Option<ConversationId>,
    limit: usize,
) -> Result<Answer, EngineError> {
    let from = after.map_or_else(
        || dated_from(from_ms.saturating_sub(GATEWAY_CLOCK_SKEW_MS)),
        |after| ConversationId(after.0.saturating_add(1)),
    );
    let until = dated_from(until_ms.saturating_add(GATEWAY_CLOCK_SKEW_MS));
    let (mut from, until) = (conversation_key(tenant, from), conversation_key(tenant, until));
    let mut views: Vec<ConversationView> = Vec::new();
    loop {
        let found = rows.scan(shard, CLOSED, &from, &until, limit).map_err(internal)?;
        for (key, row) in &found {
            let id = key.last_chunk().copied().map_or(0, u128::from_be_bytes);
            views.extend(
                opener
                    .open_of::<ConversationView>(ConversationId(id), row)
                    .map_err(internal)?,
            );
        }
        match found.last().filter(|_| found.len() == limit && views.len() < limit) {
            // What is forgotten leaves gaps.
            Some((last, _)) => from = [last.as_slice(), &[0]].concat(),
            None => return Ok(Answer::Conversations(page_of(views.into_iter(), limit))),
        }
    }
}

pub(crate) fn internal(error: std::io::Error) -> EngineError {
    EngineError::Internal(error.to_string())
}

fn conversations(
    tenant: &Tenant,
    filter: &ConversationFilter,
    after: Option<ConversationId>,
    limit: usize,
) -> Vec<ConversationView> {
    let later = |id: &ConversationId| after.is_none_or(|after| *id > after);
    let views = |ids: &mut dyn Iterator<Item = ConversationId>| -> Vec<ConversationView> {
        page_of(ids.filter(later).filter_map(|id| tenant.conversation(id)), limit)
    };
    match filter {
        ConversationFilter::All => page_of(tenant.conversations(after), limit),
        ConversationFilter::Customer(customer) => views(&mut tenant.conversations_of_customer(customer)),
        ConversationFilter::Agent(agent) => views(&mut tenant.conversations_of_agent(*agent)),
        ConversationFilter::Queue(queue) => {
            let waits = |view: &ConversationView| matches!(view.phase, Phase::Waiting | Phase::Offered);
            let in_queue = |view: &ConversationView| view.queue == Some(*queue) && waits(view);
            page_of(tenant.conversations(after).filter(in_queue), limit)
        }
    }
}

/// The policy in force, or a version that is kept.
pub(crate) fn policy(tenant: &Tenant, version: Option<u64>) -> Answer {
    let in_force = tenant.policy_version();
    let version = version.unwrap_or(in_force);
    let policy = match version == in_force {
        true => Some(tenant.policy()),
        false => tenant.policy_of(version),
    };
    Answer::Policy {
        version,
        policy: policy.map(Box::new),
    }
}

/// How long a tenant's conversations are kept, by name.
pub(crate) fn retention_rules(
    state: &SharedState,
    rows: &dyn RowStore,
    shard: ShardId,
    tenant: TenantId,
) -> Result<Vec<DocumentVersion>, EngineError> {
    let there = of_tenant(state, tenant, |tenant| {
        let there = tenant.documents(RetentionRule::KIND, "");
        there.map(|(id, version)| (id.clone(), version)).collect::<Vec<_>>()
    })?;
    documents(rows, shard, tenant, there)
}

/// As many as make a page. What there never was is left out.
fn documents(
    rows: &dyn RowStore,
    shard: ShardId,
    tenant: TenantId,
    wanted: impl IntoIterator<Item = (DocumentId, u64)>,
) -> Result<Vec<DocumentVersion>, EngineError> {
    let read = |(document, version)| {
        let row = rows.get(shard, DOCUMENTS, &document_key(tenant, &document, version));
        row.and_then(|row| row.map(|row| open_plain(&row)).transpose())
            .transpose()
    };
    page_read(wanted.into_iter().filter_map(read), PAGE_MAX).map_err(internal)
}

/// What a look at the tenant's state gives.
fn of_tenant<T>(state: &SharedState, tenant: TenantId, look: impl FnOnce(&Tenant) -> T) -> Result<T, EngineError> {
    state.read().tenant(tenant).map(look).ok_or(EngineError::UnknownTenant)
}

/// The versions that are kept, with what they changed by name.
pub(crate) fn policy_versions(tenant: &Tenant) -> Vec<PolicyVersionRecord> {
    let record = |version: &PolicyVersion| {
        let changed = version.changed();
        let queue = |id: &QueueId| {
            let known = tenant.queue(*id);
            format!(
                "queue {}",
                known.map_or_else(|| id.to_string(), |view| view.settings.name.clone())
            )
        };
        let calendar = |id: &CalendarId| {
            let known = tenant.calendars().find(|(known, ..)| known == id);
            format!(
                "calendar {}",
                known.map_or_else(|| id.to_string(), |(_, given, ..)| given.settings.name.clone())
            )
        };
        let mut parts: Vec<String> = changed
            .skills
            .iter()
            .map(|skill| format!("skill {}", skill.0))
            .collect();
        parts.extend(changed.queues.iter().map(queue));
        parts.extend(changed.calendars.iter().map(calendar));
        parts.extend(changed.rules.then(|| "rules".to_owned()));
        parts.extend(changed.routing.then(|| "routing".to_owned()));
        PolicyVersionRecord {
            version: version.version,
            index: version.index,
            at_ms: version.at_ms,
            by: version.by.clone(),
            note: version.note.clone(),
            changed: parts,
        }
    };
    tenant.policies().iter().map(record).collect()
}

pub(crate) fn agents(tenant: &Tenant, name: &str, available: bool, after: Option<AgentId>, limit: usize) -> Answer {
    let after = after.unwrap_or(AgentId(0));
    let wanted = tenant.agents().filter(|view| {
        let is_there = !available || view.presence == Presence::Available;
        view.agent > after && is_there && is_meant(name, &view.settings.name, view.agent)
    });
    let records = wanted.filter_map(|view| agent(tenant, view.agent));
    Answer::Agents(page_of(records, limit.clamp(1, PAGE_MAX)))
}

fn agent(tenant: &Tenant, id: AgentId) -> Option<AgentRecord> {
    let view = tenant.agent(id)?;
    Some(AgentRecord {
        agent: view.agent,
        settings: view.settings,
        presence: view.presence,
        load: view.load,
        used: view.used,
        agent_seq: view.agent_seq,
    })
}

pub(crate) fn stream(tenant: &Tenant, id: AgentId, after: u64) -> AgentStream {
    let view = tenant.agent(id);
    let (agent_seq, presence) = view.map_or((0, Presence::Offline), |view| (view.agent_seq, view.presence));
    let items = tenant.agent_stream(id, after);
    let desk = tenant
        .conversations_of_agent(id)
        .filter_map(|id| tenant.conversation(id))
        .collect();
    AgentStream {
        gap: items.is_err(),
        items: items.unwrap_or_default(),
        agent_seq,
        presence,
        desk,
    }
}

fn queues(tenant: &Tenant) -> Vec<QueueRecord> {
    let record = |queue: routing::view::QueueView| QueueRecord {
        queue: queue.queue,
        settings: queue.settings,
        waiting: u64::from(tenant.queue_counts(queue.queue).in_queue()),
        oldest_since_ms: tenant.oldest_in_queue(queue.queue),
    };
    tenant.queues().map(record).collect()
}

/// What classifies a tenant's conversations.
pub(crate) fn rules_of(tenant: &Tenant) -> Answer {
    let (rules, said) = tenant.rules();
    Answer::Rules {
        rules: rules.to_vec(),
        fallback: fallback(rules, said, tenant.queues().map(|view| view.queue)),
        retention: Vec::new(),
        assistant: None,
    }
}
