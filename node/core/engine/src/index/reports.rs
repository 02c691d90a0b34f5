//! Answers the queries of reports by scanning the facts in the index.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::codec;
use foldhash::HashMap;
use parking_lot::Mutex;
use policy::resources::ReportDimension;
use routing::event::Phase;
use routing::ids::{ConversationId, CustomerId, Millis, TenantId};
use routing::report::ResultKind;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::limits::REPORT_LINES_MAX;
use search::{Direction, Filter, SearchIndex, Sort, SortKey, TimeField};

use super::indexer::{Indexer, WAIT_MAX};
use super::paging::{index_query, is_incomplete, page_info, query_error};
use super::pending::Coverage;
use super::probe::Probe;
use super::source::ReplicaSource;
use super::writer::TenantIndex;
use super::{filter, hits, rankings};
use crate::measures::{Context, Facts, Measure, MeasureConversations, Measurements, Selection, Tally};
use crate::query::{ListMeasured, MeasuredPage, Replica, ReportConversation, ReportListOrder};
use crate::reports::within;

/// How long a report waits for its open conversations to be indexed. That can be all of the tenant's.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(30);

/// A tenant's index, once it is current.
pub(super) struct Scanner<'a> {
    index: &'a dyn SearchIndex,
    state: Arc<TenantIndex>,
    tenant: TenantId,
    was_incomplete: bool,
}

impl Scanner<'_> {
    pub(super) async fn fold<T: Send + 'static>(
        &self,
        filter: &Filter,
        initial: T,
        add: impl Fn(&mut T, &Facts) + Send + Sync + 'static,
    ) -> Result<T, EngineError> {
        let output = Arc::new(Mutex::new(Some(initial)));
        let shared = Arc::clone(&output);
        let visit = Arc::new(move |bytes: &[u8]| {
            let mut output = shared.lock();
            match (output.as_mut(), codec::decode::<Facts>(bytes, bytes.len())) {
                (Some(output), Ok(facts)) => add(output, &facts),
                _ => *output = None,
            }
        });
        let scanned = self.index.scan_facts(self.tenant, filter, visit).await;
        scanned.map_err(|error| query_error(&self.state, &error))?;
        let folded = output.lock().take();
        folded
            .ok_or_else(|| EngineError::Internal("the search index has invalid facts; run `kaiwa reindex`".to_owned()))
    }

    pub(super) fn is_incomplete(&self) -> bool {
        self.was_incomplete || is_incomplete(&self.state, |progress| progress.lacks_conversations)
    }
}

/// Returns the filter for the conversations in which anything can have happened in a period.
fn active_between(from_ms: Millis, until_ms: Millis) -> Filter {
    let bounds = [
        (TimeField::Started, None, Some(until_ms)),
        (TimeField::Updated, Some(from_ms), None),
    ];
    let times = bounds.map(|(field, from_ms, until_ms)| Filter::Time {
        field,
        from_ms,
        until_ms,
    });
    Filter::And(times.into())
}

/// Returns the filter for the conversations that can count in a report.
pub(super) fn candidates(selection: &Selection) -> Filter {
    let active = active_between(selection.from_ms, selection.until_ms);
    // A conversation is in the backlog even if nothing happens in it.
    let started = Filter::Time {
        field: TimeField::Started,
        from_ms: None,
        until_ms: Some(selection.until_ms),
    };
    // A negation would visit every closed conversation.
    let phases = [
        Phase::Waiting,
        Phase::Offered,
        Phase::Assigned,
        Phase::Paused,
        Phase::Scheduled,
    ];
    let open = Filter::And(vec![started, Filter::Or(phases.map(Filter::Status).into())]);
    Filter::And(vec![
        Filter::Or(vec![active, open]),
        filter::in_queues(&selection.queues),
    ])
}

/// A conversation in a list.
struct Match {
    id: ConversationId,
    started_at_ms: Millis,
    value: f64,
    /// What the highest and lowest orders compare.
    sort_value: f64,
}

impl Indexer {
    /// Waits until the index has the conversations that match a filter as of a feed position. With `None`, it may be
    /// behind.
    pub(super) async fn scanner(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        current: Option<(Filter, u64)>,
    ) -> Result<Scanner<'_>, EngineError> {
        let probe =
            current.map(|(filter, feed)| Probe::new(feed, &index_query("", filter, Sort::default(), (None, 1))));
        let wait_max = if probe.is_some() { REPORT_WAIT_MAX } else { WAIT_MAX };
        let ready = self.wait_for_probe(source, tenant, Coverage::default(), probe, wait_max);
        let (index, state) = ready.await?;
        let was_incomplete = is_incomplete(&state, |progress| progress.lacks_conversations);
        Ok(Scanner {
            index,
            state,
            tenant,
            was_incomplete,
        })
    }

    pub(super) async fn prepare_scan(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        selection: Selection,
        measures: &[Measure],
    ) -> Result<(Scanner<'_>, Context), EngineError> {
        let read = move |tenant: &Tenant| {
            let teams = tenant
                .agents()
                .map(|view| (view.agent, view.settings.teams.iter().cloned().collect()));
            let context = Context {
                selection,
                teams: teams.collect(),
                customers: HashMap::default(),
                starts: Vec::new(),
                repeat_window_ms: tenant.fcr_window_ms(),
                responses_since_ms: tenant.responses_since_ms(),
            };
            (tenant.feed().1, context)
        };
        let (feed, mut context) = source.read(tenant, move |replica| replica.with_tenant(read)).await?;
        let filters = context.selection.filters.iter();
        let customers: Vec<CustomerId> = filters
            .filter(|(dimension, _)| *dimension == ReportDimension::Customer)
            .map(|(_, key)| CustomerId(key.clone()))
            .collect();
        if !customers.is_empty() {
            let read = source.read(tenant, move |replica| rankings::by_hash(replica, &customers));
            context.customers = read.await?;
        }
        // A repeat contact counts in whichever queue it arrives.
        let until_ms = context.selection.until_ms.saturating_add(context.repeat_window_ms);
        let has_repeats = measures.iter().any(|measure| measure.metric.depends_on_repeats());
        let later = has_repeats.then(|| active_between(context.selection.from_ms, until_ms));
        let scanned = Filter::Or(later.iter().cloned().chain([candidates(&context.selection)]).collect());
        let scanner = self.scanner(source, tenant, Some((scanned, feed))).await?;
        if let Some(later) = later {
            let since_ms = context.responses_since_ms.unwrap_or(Millis::MAX);
            let add = move |starts: &mut Vec<(u64, Millis)>, facts: &Facts| {
                let returns = facts.results.iter().filter(|(.., kind)| **kind == ResultKind::Return);
                // Release 1.0 left out the starts of merged conversations.
                let start_ms = Some(facts.started_at_ms).filter(|at_ms| !facts.is_discarded || *at_ms >= since_ms);
                let times = returns.map(|(at_ms, ..)| at_ms).chain(start_ms);
                starts.extend(times.map(|at_ms| (facts.contact, at_ms)));
            };
            let mut starts = scanner.fold(&later, Vec::new(), add).await?;
            let sorted = runtime::task::spawn_blocking(move || {
                starts.sort_unstable();
                starts
            });
            context.starts = sorted.await.map_err(|error| EngineError::Internal(error.to_string()))?;
        }
        Ok((scanner, context))
    }

    pub(super) async fn measure(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: &MeasureConversations,
    ) -> Result<Measurements, EngineError> {
        let (scanner, mut context) = self
            .prepare_scan(source, tenant, request.selection.clone(), &request.measures)
            .await?;
        let scanned = candidates(&request.selection);
        if request.by == Some(ReportDimension::Customer)
            && let Some(first) = request.measures.first().cloned()
        {
            // A row for every contact would take too much memory, so a first scan only counts.
            let add = move |(context, counts): &mut (Context, HashMap<u64, u64>), facts: &Facts| {
                if first.of_conversation(facts, context).is_some() {
                    *counts.entry(facts.contact).or_default() += 1;
                }
            };
            let (same, counts) = scanner.fold(&scanned, (context, HashMap::default()), add).await?;
            let read = source.read(tenant, move |replica| rankings::top_customers(replica, counts));
            let customers = read.await?;
            context = Context { customers, ..same };
        }
        let tally = Tally::new(request.clone(), context);
        let tally = scanner.fold(&scanned, tally, Tally::add).await?;
        let (by, incomplete) = (request.by, scanner.is_incomplete());
        let finished = source.read(tenant, move |replica| {
            let mut measured = tally.finish();
            within("the number of report rows", measured.rows.len(), REPORT_LINES_MAX)?;
            let mut names: BTreeMap<String, String> = replica.with_tenant(|tenant| match by {
                Some(ReportDimension::Agent) => tenant
                    .agents()
                    .map(|view| (view.agent.to_string(), view.settings.name.clone()))
                    .collect(),
                Some(ReportDimension::Queue) => tenant
                    .queues()
                    .map(|view| (view.queue.to_string(), view.settings.name.clone()))
                    .collect(),
                _ => BTreeMap::new(),
            })?;
            names.retain(|key, _| measured.rows.contains_key(key));
            if by.is_some_and(ReportDimension::is_ranking) {
                rankings::keep_largest(&mut measured.rows);
                names = rankings::names(replica, &measured.rows)?;
            }
            Ok(Measurements {
                names,
                incomplete,
                ..measured
            })
        });
        finished.await
    }

    pub(super) async fn list_measured(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        request: ListMeasured,
    ) -> Result<MeasuredPage, EngineError> {
        let measure = request.measure.clone();
        let (scanner, context) = self
            .prepare_scan(
                source,
                tenant,
                request.selection.clone(),
                std::slice::from_ref(&measure),
            )
            .await?;
        let mut conditions = vec![candidates(&request.selection)];
        conditions.extend(request.scope.as_ref().map(filter::readable));
        let add = move |matches: &mut Vec<Match>, facts: &Facts| {
            matches.extend(measure.of_conversation(facts, &context).map(|value| Match {
                id: facts.id,
                started_at_ms: facts.started_at_ms,
                value,
                sort_value: measure.answer(facts).map_or(value, f64::from),
            }));
        };
        let matches = scanner.fold(&Filter::And(conditions), Vec::new(), add).await?;
        let incomplete = scanner.is_incomplete();
        let _turn = self.load_turn().await?;
        source
            .read(tenant, move |replica| load_page(replica, &request, matches, incomplete))
            .await
    }
}

fn load_page(
    replica: &Replica<'_>,
    request: &ListMeasured,
    mut matches: Vec<Match>,
    mut incomplete: bool,
) -> Result<MeasuredPage, EngineError> {
    // The sort key only keeps the cursors of different orders apart.
    let (key, direction) = match request.order {
        ReportListOrder::Newest => (SortKey::Started, Direction::Descending),
        ReportListOrder::Highest => (SortKey::Relevance, Direction::Descending),
        ReportListOrder::Lowest => (SortKey::Relevance, Direction::Ascending),
    };
    let rank = |one: &Match| match request.order {
        ReportListOrder::Newest => one.started_at_ms,
        // Cursors hold unsigned integers.
        _ => (1_u64 << 62).saturating_add_signed((one.sort_value * 1_000.0) as i64),
    };
    matches.sort_unstable_by_key(|one| one.id);
    let mut query = index_query(
        "",
        Filter::All,
        Sort { key, direction },
        (request.cursor.clone(), request.limit),
    );
    loop {
        let page = search::paginate(&query, matches.iter().map(|one| (rank(one), one.id)).collect());
        let page = page.map_err(|error| EngineError::InvalidSearch(error.to_string()))?;
        let (found, used) = hits::load(&page.items, |id| {
            match load(replica, request, &matches[matches.partition_point(|one| one.id < *id)]) {
                Err(EngineError::ArchiveCorrupt(_)) => {
                    incomplete = true;
                    Ok(None)
                }
                loaded => loaded,
            }
        })?;
        if used == page.items.len() {
            let page = page_info(page, used - found.len(), incomplete);
            return Ok(MeasuredPage { found, page });
        }
        query.limit = used;
    }
}

fn load(
    replica: &Replica<'_>,
    request: &ListMeasured,
    found: &Match,
) -> Result<Option<ReportConversation>, EngineError> {
    let view = replica.conversation(found.id)?;
    let Some(view) = view.filter(|view| request.scope.as_ref().is_none_or(|scope| scope.includes(view))) else {
        return Ok(None);
    };
    replica
        .report_conversation(&view, request.reader, found.value)
        .map(Some)
}
