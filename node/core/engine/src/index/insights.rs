//! Samples conversations and scores churn risk from the facts in the index.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use foldhash::HashMap;
use protocol::access::QueueScope;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::state::Tenant;
use runtime::clock;
use runtime::error::EngineError;
use search::{Filter, TimeField};
use xxhash_rust::xxh3::xxh3_64;

use super::documents::closed_at_ms;
use super::facts::FactsBuilder;
use super::indexer::Indexer;
use super::reports::candidates;
use super::source::ReplicaSource;
use super::{filter, memory};
use crate::measures::{ChurnRisk, Facts, RISK_WINDOW_MS, RiskEvidence, RiskLevel};
use crate::query::{
    self, ContactAtRisk, ContactRiskEvidence, ContactsAtRisk, ConversationSample, Replica, RiskRanking,
    SampleConversations, SearchScope,
};

/// How many of a contact's conversations in memory are read for its churn risk. The index provides the others.
const RECENT_MAX: usize = 20;

/// Returns the evidence of the latest conversations in memory that `filter` names. Their documents may be deferred, and
/// routing has no time to wait for them.
fn recent_evidence(
    replica: &Replica<'_>,
    filter: &Filter,
    now_ms: Millis,
) -> Result<BTreeMap<ConversationId, Option<RiskEvidence>>, EngineError> {
    let views: Vec<_> = replica.with_tenant(|tenant| {
        let latest = memory::named_conversations(tenant, filter)
            .into_iter()
            .rev()
            .take(RECENT_MAX);
        latest.filter_map(|id| tenant.conversation(id)).collect()
    })?;
    let mut all = BTreeMap::new();
    for view in views {
        if !replica.is_active_and_local(view.conversation)? {
            continue;
        }
        let mut builder = FactsBuilder::default();
        replica.visit_transcript(view.conversation, |page| {
            page.iter().for_each(|entry| builder.add(entry))
        })?;
        let facts = builder.finish(replica, &view, closed_at_ms(&view))?;
        let facts = facts.filter(|_| memory::matches(filter, &view));
        all.insert(
            view.conversation,
            facts.and_then(|facts| RiskEvidence::of(&facts, now_ms)),
        );
    }
    Ok(all)
}

fn in_risk_window(queues: &QueueScope, now_ms: Millis) -> Filter {
    let recent = Filter::Time {
        field: TimeField::Started,
        from_ms: Some(now_ms.saturating_sub(RISK_WINDOW_MS)),
        until_ms: None,
    };
    Filter::And(vec![recent, filter::in_queues(queues)])
}

impl Indexer {
    /// Keeps the IDs with the lowest hashes (bottom-k sampling), so every node draws the same sample.
    pub(super) async fn sample(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: SampleConversations,
    ) -> Result<ConversationSample, EngineError> {
        let SampleConversations {
            selection,
            measure,
            scope,
            limit,
        } = request;
        let mut conditions = vec![candidates(&selection)];
        conditions.extend(scope.as_ref().map(filter::readable));
        let (scanner, context) = self
            .prepare_scan(source, tenant, selection, std::slice::from_ref(&measure))
            .await?;
        let add = move |(total, lowest): &mut (u64, BinaryHeap<(u64, ConversationId)>), facts: &Facts| {
            if measure.of_conversation(facts, &context).is_some() {
                *total += 1;
                lowest.push((xxh3_64(&facts.id.0.to_be_bytes()), facts.id));
                if lowest.len() > limit {
                    lowest.pop();
                }
            }
        };
        let (total, lowest) = scanner
            .fold(&Filter::And(conditions), (0, BinaryHeap::new()), add)
            .await?;
        Ok(ConversationSample {
            ids: lowest.into_sorted_vec(),
            total,
            incomplete: scanner.is_incomplete(),
        })
    }

    pub(super) async fn risk_evidence(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: ContactRiskEvidence,
    ) -> Result<(Vec<RiskEvidence>, bool), EngineError> {
        let ContactRiskEvidence { customer, queues } = request;
        let read = source.read(tenant, move |replica| replica.query(query::Contact(customer)));
        let Some(contact) = read.await? else {
            return Ok((Vec::new(), false));
        };
        let ids = Filter::Or(contact.ids().cloned().map(Filter::Customer).collect());
        let scanner = self.scanner(source, tenant, None).await?;
        let now_ms = clock::now_ms();
        let filter = Filter::And(vec![ids, in_risk_window(&queues, now_ms)]);
        let shared = filter.clone();
        let recent = source.read(tenant, move |replica| recent_evidence(replica, &shared, now_ms));
        let add = move |all: &mut BTreeMap<_, _>, facts: &Facts| {
            all.entry(facts.id).or_insert_with(|| RiskEvidence::of(facts, now_ms));
        };
        let evidence = scanner.fold(&filter, recent.await?, add).await?;
        let evidence = evidence.into_values().flatten().collect();
        Ok((evidence, scanner.is_incomplete()))
    }

    pub(super) async fn contacts_at_risk(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: ContactsAtRisk,
    ) -> Result<RiskRanking, EngineError> {
        let (_, feed) = source.read(tenant, |replica| replica.with_tenant(Tenant::feed)).await?;
        let now_ms = clock::now_ms();
        let recent = in_risk_window(&request.queues, now_ms);
        let scanner = self.scanner(source, tenant, Some((recent.clone(), feed))).await?;
        let add = move |all: &mut HashMap<u64, Vec<RiskEvidence>>, facts: &Facts| {
            if let Some(evidence) = RiskEvidence::of(facts, now_ms) {
                // Most contacts have one conversation.
                all.entry(facts.contact)
                    .or_insert_with(|| Vec::with_capacity(1))
                    .push(evidence);
            }
        };
        let by_contact = scanner.fold(&recent, HashMap::default(), add).await?;
        let mut incomplete = scanner.is_incomplete();
        let _turn = self.load_turn().await?;
        let ranking = source.read(tenant, move |replica| {
            let scored = by_contact.into_values().map(ChurnRisk::assess);
            let mut ranked: Vec<ChurnRisk> = scored.filter(|risk| risk.level != RiskLevel::Low).collect();
            ranked.sort_by_cached_key(|risk| Reverse((risk.score, latest_conversation(risk))));
            let mut contacts = Vec::new();
            for risk in ranked.iter().skip(request.offset).take(request.limit) {
                match identify(replica, risk, request.scope.clone()) {
                    Err(EngineError::ArchiveCorrupt(_)) => incomplete = true,
                    contact => contacts.extend(contact?),
                }
            }
            let high = ranked.partition_point(|risk| risk.level == RiskLevel::High);
            Ok(RiskRanking {
                contacts,
                total: ranked.len(),
                high,
                incomplete,
            })
        });
        ranking.await
    }
}

fn latest_conversation(risk: &ChurnRisk) -> Option<ConversationId> {
    risk.reasons
        .iter()
        .flat_map(|reason| &reason.conversations)
        .copied()
        .max()
}

/// Finds a score's contact through one of its conversations, because the facts hold only a hash of the contact's ID.
fn identify(
    replica: &Replica<'_>,
    risk: &ChurnRisk,
    scope: Option<SearchScope>,
) -> Result<Option<ContactAtRisk>, EngineError> {
    let view = latest_conversation(risk)
        .map(|id| replica.conversation(id))
        .transpose()?;
    let Some(customer) = view.flatten().map(|view| view.customer) else {
        return Ok(None);
    };
    let contact = match scope {
        Some(scope) => replica.query(query::ContactInScope { customer, scope })?,
        None => replica.query(query::Contact(customer))?,
    };
    Ok(contact.map(|contact| ContactAtRisk {
        name: contact.name().map(str::to_owned),
        last_conversation_at_ms: contact.last_conversation_at_ms,
        customer: contact.customer.0,
        risk: risk.clone(),
    }))
}
