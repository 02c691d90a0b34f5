//! Builds a report, and the list behind each of its numbers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use engine::http::input::page_limit;
use engine::measures::{CostRates, Measure, MeasureConversations, Measurement, Measurements, ReportMetric, Selection};
use engine::service::display_names;
use engine::service::scope::search_scope;
use engine::{AppState, query};
use policy::resources::{Costs, ReportDimension, ReportKind};
use protocol::access::{Identity, Permission};
use protocol::sla::SlaProgress;
use routing::ids::AgentId;
use runtime::clock::now_ms;
use runtime::problem::Problem;

use crate::calendar::CalendarInterval;
use crate::goal::ServiceLevelGoal;
use crate::labels::{api_name, label};
use crate::model::{
    AgentIntervalPage, ReportConversationPage, ReportGroup, ReportPeriod, ReportPoint, ReportSummary, ReportValue,
};
use crate::params::{IntervalParams, ListParams, NumberPosition, ReportRequest};
use crate::period::Period;
use crate::{layout, workload};

/// The most revenue columns. Visitors can report orders in any currency.
const CURRENCIES_MAX: usize = 30;
const LIST_PAGE_MAX: usize = 100;
const CONCURRENT_READS: usize = 10;
/// The log version from which a filter can have alternatives. An earlier node would match no conversation.
const ALTERNATIVES_SINCE: u16 = 2;
/// The most values of one filter. Each is compared with every conversation of the period.
const ALTERNATIVES_MAX: usize = 100;

/// A validated request with its defaults filled in.
pub(crate) struct Report<'a> {
    state: &'a AppState,
    identity: &'a Identity,
    kind: ReportKind,
    period: Period,
    previous: Option<Period>,
    /// See [`ReportSummary::expired_before_ms`].
    expired_before_ms: Option<u64>,
    interval: CalendarInterval,
    by: ReportDimension,
    filters: Vec<(ReportDimension, String)>,
    costs: Option<Costs>,
    /// See [`query::ResponsesSince`]. It is `None` under log version 1.
    responses_since_ms: Option<u64>,
}

fn invalid(detail: &str) -> Problem {
    Problem::bad_request("bad_parameter", detail)
}

fn values(measurements: &[Measurement]) -> Vec<ReportValue> {
    measurements.iter().copied().map(ReportValue::from).collect()
}

impl<'a> Report<'a> {
    pub(crate) async fn new(
        state: &'a AppState,
        identity: &'a Identity,
        request: ReportRequest,
    ) -> Result<Self, Problem> {
        // With both permissions, the caller can see every contact that has a conversation in their queues.
        if request.by.is_some_and(ReportDimension::is_ranking) {
            identity.require(Permission::ContactsRead)?;
            identity.require(Permission::ConversationsRead)?;
        }
        let counts = request
            .filters
            .iter()
            .map(|(_, keys)| keys.split(Selection::OR).count());
        let most = counts.max().unwrap_or(0);
        if most > ALTERNATIVES_MAX {
            return Err(invalid(&format!("a filter can have at most {ALTERNATIVES_MAX} values")));
        }
        if most > 1 {
            state
                .backend
                .require_version(identity.tenant, ALTERNATIVES_SINCE)
                .await?;
        }
        let period = Period::load(state, identity.tenant, &request.from, &request.to, request.time_zone).await?;
        let costs = match request.report {
            ReportKind::Business => state.resource(identity.tenant, Costs::NAME).await?,
            _ => None,
        };
        let responses_since_ms = match state.query(identity.tenant, query::ResponsesSince).await {
            Err(problem) if problem.code == "feature_not_enabled" => None,
            // A tenant that has had no command since the upgrade has only earlier results.
            since_ms => Some(since_ms?.unwrap_or_else(now_ms)),
        };
        let (previous, expired_before_ms) = period.unexpired_comparison(request.compare);
        Ok(Self {
            responses_since_ms,
            state,
            identity,
            kind: request.report,
            previous,
            expired_before_ms,
            interval: request.interval.unwrap_or(period.default_interval()),
            period,
            by: request.by.unwrap_or(layout::default_dimension(request.report)),
            filters: request.filters,
            costs,
        })
    }

    fn selection(&self, period: &Period) -> Selection {
        Selection {
            from_ms: period.from_ms,
            until_ms: period.until_ms,
            filters: self.filters.clone(),
            queues: self.identity.queues.clone(),
            costs: CostRates::default(),
        }
    }

    async fn count(&self, selection: Selection) -> Result<Measurements, Problem> {
        let request = MeasureConversations {
            selection,
            measures: vec![ReportMetric::Created.into()],
            ..MeasureConversations::default()
        };
        self.state.query(self.identity.tenant, request).await
    }

    async fn selection_with_costs(&self, period: &Period) -> Result<Selection, Problem> {
        let mut selection = self.selection(period);
        let Some(costs) = &self.costs else { return Ok(selection) };
        selection.costs = CostRates {
            per_handle_hour: costs.per_handle_hour,
            per_bot_conversation: costs.per_bot_conversation,
            per_conversation: costs.per_conversation.clone(),
            ..CostRates::default()
        };
        if costs.per_month > 0.0 {
            // Conversations outside the filters and the caller's queues bear their share too.
            let everything = Selection {
                from_ms: period.from_ms,
                until_ms: period.until_ms,
                ..Selection::default()
            };
            let fixed = costs.per_month * period.months();
            let conversations = self.count(everything).await?.total[0].conversations;
            if conversations > 0 {
                selection.costs.overhead = fixed / conversations as f64;
            } else if selection.filters.is_empty() && selection.queues.is_all() {
                selection.costs.unallocated = fixed;
            }
        }
        Ok(selection)
    }

    /// Returns the currency of the costs, and then those of the period's orders, most frequent first.
    async fn currencies(&self) -> Result<Vec<String>, Problem> {
        if self.kind != ReportKind::Business {
            return Ok(Vec::new());
        }
        let mut orders = self.count(self.selection(&self.period)).await?.currencies;
        orders.extend(self.costs.as_ref().map(|costs| (costs.currency.clone(), u64::MAX)));
        let mut currencies: Vec<String> = orders.keys().cloned().collect();
        currencies.sort_by_key(|currency| Reverse(orders[currency]));
        currencies.truncate(CURRENCIES_MAX);
        Ok(currencies)
    }

    fn measures(&self, currencies: &[String]) -> Vec<Measure> {
        let mut measures = Vec::new();
        for metric in layout::metrics(self.kind).concat() {
            let in_currency = |currency: String| Measure { metric, currency };
            match metric {
                _ if metric.since() > 1 && self.responses_since_ms.is_none() => {}
                ReportMetric::Revenue => measures.extend(currencies.iter().cloned().map(in_currency)),
                ReportMetric::Cost | ReportMetric::CostPerContact | ReportMetric::ReturnOnInvestment => {
                    measures.extend(self.costs.as_ref().map(|costs| in_currency(costs.currency.clone())));
                }
                _ => measures.push(metric.into()),
            }
        }
        measures
    }

    async fn measure(
        &self,
        period: &Period,
        measures: &[Measure],
        by: Option<ReportDimension>,
    ) -> Result<(ReportPeriod, Measurements), Problem> {
        let starts_ms = period.starts(self.interval)?;
        let request = MeasureConversations {
            selection: self.selection_with_costs(period).await?,
            measures: measures.to_vec(),
            by,
            starts_ms: starts_ms.clone(),
        };
        let measured = match self.kind {
            ReportKind::Workload => workload::measure(self.state, self.identity.tenant, request).await?,
            _ => self.state.query(self.identity.tenant, request).await?,
        };
        let points = starts_ms.into_iter().zip(&measured.series);
        let result = ReportPeriod {
            from: period.first.to_string(),
            to: period.last.to_string(),
            totals: values(&measured.total),
            series: points
                .map(|(start_ms, point)| ReportPoint {
                    start_ms,
                    values: values(point),
                })
                .collect(),
        };
        Ok((result, measured))
    }

    /// Returns the goals of the queues that the report covers by row key, or none if it has no service level.
    async fn goals(&self) -> Result<BTreeMap<String, ServiceLevelGoal>, Problem> {
        if !layout::metrics(self.kind)
            .concat()
            .contains(&ReportMetric::ServiceLevel)
        {
            return Ok(BTreeMap::new());
        }
        let goals = ServiceLevelGoal::by_queue(self.state, self.identity).await?;
        let goals = goals.into_iter().map(|(queue, goal)| (queue.to_string(), goal));
        let mut goals: BTreeMap<String, ServiceLevelGoal> = goals.collect();
        for (dimension, wanted) in &self.filters {
            goals.retain(|key, _| {
                *dimension != ReportDimension::Queue || wanted.split(Selection::OR).any(|one| one == key)
            });
        }
        Ok(goals)
    }

    /// Puts the rows' display names in `measured.names`.
    async fn add_display_names(&self, measured: &mut Measurements) -> Result<(), Problem> {
        let (state, tenant) = (self.state, self.identity.tenant);
        match self.by {
            ReportDimension::Team | ReportDimension::Tag | ReportDimension::Disposition | ReportDimension::Sla => {
                let kind = api_name(self.by);
                let names = display_names::of_kind(state, tenant, &kind).await?;
                measured.names.extend(names);
            }
            ReportDimension::Agent => {
                for (key, name) in &mut measured.names {
                    let Ok(agent) = key.parse::<AgentId>() else { continue };
                    if let Some(text) = display_names::of_bot(state, tenant, agent).await? {
                        *name = text;
                    }
                }
            }
            ReportDimension::Queue
            | ReportDimension::Channel
            | ReportDimension::Topic
            | ReportDimension::HandoffReason
            | ReportDimension::Customer
            | ReportDimension::Company => {}
        }
        Ok(())
    }

    fn rows(
        &self,
        measured: &Measurements,
        earlier: Option<&Measurements>,
        goals: &BTreeMap<String, ServiceLevelGoal>,
        language: &str,
    ) -> Vec<ReportGroup> {
        let common_goal = ServiceLevelGoal::common(goals.values().copied());
        let by = api_name(self.by);
        let rows = measured.rows.iter().map(|(key, row)| ReportGroup {
            label: match (measured.names.get(key), self.by) {
                _ if key.is_empty() => label(language, &format!("none.{by}")),
                (Some(name), _) => name.clone(),
                (None, ReportDimension::Agent | ReportDimension::Queue | ReportDimension::Company) => {
                    label(language, &format!("deleted.{by}"))
                }
                (None, ReportDimension::Customer) => label(language, "unnamed.customer"),
                (None, ReportDimension::Channel | ReportDimension::HandoffReason) => {
                    label(language, &format!("{by}.{key}"))
                }
                (None, _) => key.clone(),
            },
            key: key.clone(),
            values: values(row),
            previous: earlier
                .and_then(|earlier| earlier.rows.get(key))
                .map(|before| values(before)),
            service_level_goal: match self.by {
                ReportDimension::Queue => goals.get(key).copied(),
                _ => common_goal,
            },
        });
        let mut rows: Vec<ReportGroup> = rows.collect();
        rows.sort_by_cached_key(|row| (row.key.is_empty(), row.label.to_lowercase()));
        rows
    }

    pub(crate) async fn summary(&self, language: &str) -> Result<ReportSummary, Problem> {
        let measures = self.measures(&self.currencies().await?);
        let (current, mut measured) = self.measure(&self.period, &measures, Some(self.by)).await?;
        self.add_display_names(&mut measured).await?;
        // The comparison period has other rows at its top, so a missing one would look like zero.
        let compared_by = Some(self.by).filter(|by| !by.is_ranking());
        let previous = match &self.previous {
            Some(period) => Some(self.measure(period, &measures, compared_by).await?),
            None => None,
        };
        let goals = self.goals().await?;
        Ok(ReportSummary {
            title: label(language, &format!("report.{}", api_name(self.kind))),
            time_zone: self.period.zone.iana_name().unwrap_or("UTC").to_owned(),
            interval: self.interval,
            by: self.by,
            by_label: match (self.kind, self.by) {
                (ReportKind::Bots, ReportDimension::Agent) => label(language, "by.bot"),
                (_, by) => label(language, &format!("by.{}", api_name(by))),
            },
            metrics: match self.kind {
                ReportKind::Workload => workload::columns(language),
                kind => measures
                    .iter()
                    .map(|measure| layout::column(kind, measure, language))
                    .collect(),
            },
            rows: self.rows(
                &measured,
                previous.as_ref().map(|(_, earlier)| earlier),
                &goals,
                language,
            ),
            service_level_goal: ServiceLevelGoal::common(goals.values().copied()),
            current,
            incomplete: measured.incomplete || previous.as_ref().is_some_and(|(_, earlier)| earlier.incomplete),
            previous: previous.map(|(period, _)| period),
            expired_before_ms: self.expired_before_ms,
            definitions_changed_at_ms: self.responses_since_ms.filter(|since_ms| {
                self.kind != ReportKind::Workload && self.previous.as_ref().unwrap_or(&self.period).from_ms < *since_ms
            }),
        })
    }

    /// Returns the selection that one number was computed from.
    async fn selection_at(&self, position: NumberPosition) -> Result<Selection, Problem> {
        let period = match position.previous {
            true => self
                .previous
                .as_ref()
                .ok_or_else(|| invalid("previous: the report has no comparison period"))?,
            false => &self.period,
        };
        let mut selection = self.selection_with_costs(period).await?;
        selection.filters.extend(position.row.map(|key| (self.by, key)));
        if let Some(point) = position.point {
            let starts_ms = period.starts(self.interval)?;
            selection.from_ms = *starts_ms
                .get(point)
                .ok_or_else(|| invalid("point: the series has no such interval"))?;
            selection.until_ms = starts_ms.get(point + 1).copied().unwrap_or(period.until_ms);
        }
        Ok(selection)
    }

    pub(crate) async fn agent_intervals(&self, params: IntervalParams) -> Result<AgentIntervalPage, Problem> {
        if self.kind != ReportKind::Workload {
            return Err(invalid("report: only `workload` has lists of agents' intervals"));
        }
        let (tenant, limit) = (self.identity.tenant, page_limit(params.limit, LIST_PAGE_MAX)?);
        let selection = self.selection_at(params.position()).await?;
        let list = workload::IntervalList::new(self.state, tenant, &self.period.zone, selection, &params.metric)?;
        if params.by_status == Some(true) {
            return list.by_status().await;
        }
        list.page(params.cursor.as_deref(), limit).await
    }

    pub(crate) async fn list(&self, params: ListParams) -> Result<ReportConversationPage, Problem> {
        let currency = params.metric.split_once('.').map(|(_, currency)| currency.to_owned());
        let measure = self
            .measures(currency.as_slice())
            .into_iter()
            .find(|measure| layout::key(measure) == params.metric);
        let measure =
            measure.ok_or_else(|| invalid("metric: this report has no such metric with a list of conversations"))?;
        let is_of_slas = matches!(self.kind, ReportKind::Sla) || measure.metric == ReportMetric::SlaAttainment;
        let request = query::ListMeasured {
            selection: self.selection_at(params.position()).await?,
            measure,
            scope: search_scope(&*self.state.backend, self.identity).await?,
            reader: self.identity.into(),
            order: params.order.unwrap_or_default(),
            cursor: params.cursor,
            limit: page_limit(params.limit, LIST_PAGE_MAX)?,
        };
        let query::MeasuredPage { found, page } = self.state.query(self.identity.tenant, request).await?;
        let slas = if is_of_slas {
            self.slas(&found).await?
        } else {
            BTreeMap::new()
        };
        Ok(ReportConversationPage {
            conversations: found,
            slas,
            total: page.total,
            next_cursor: page.next,
            incomplete: page.incomplete,
        })
    }

    async fn slas(&self, listed: &[query::ReportConversation]) -> Result<BTreeMap<String, SlaProgress>, Problem> {
        let mut slas = BTreeMap::new();
        for chunk in listed.chunks(CONCURRENT_READS) {
            let mut reads = Vec::new();
            for conversation in chunk {
                reads.push(
                    self.state
                        .query(self.identity.tenant, query::Conversation(conversation.id)),
                );
            }
            let views = futures::future::try_join_all(reads).await?;
            for view in views.into_iter().flatten() {
                if let Some(sla) = view.sla.as_deref().and_then(SlaProgress::new) {
                    slas.insert(view.conversation.to_string(), sla);
                }
            }
        }
        Ok(slas)
    }
}
