//! Reads the rows of a table and day in pages, and turns them into a Parquet file.

use std::time::Duration;

use engine::AppState;
use engine::query::{self, AgentRecord, ConversationFact, Query, dated_from};
use engine::reports::{Grouping, ReportLine, ReportQuery};
use engine::store::report_rows::DAY_MS;
use futures::{StreamExt, stream};
use policy::resources::{Resource, Team};
use protocol::limits::PAGE_MAX;
use routing::ids::{AgentId, Millis, TenantId};
use routing::report::QUARTER_HOUR_MS;
use routing::view::Presence;
use runtime::problem::Problem;

use crate::encode::{Content, Pages, encode};
use crate::table::AnalyticsTable;
use crate::{schema, transcript};

/// How often a query is repeated after a temporary error, which would otherwise waste the file so far.
const RETRIES: u32 = 3;
const RETRY_DELAY_MAX_MS: u64 = 1_000;

/// Builds the files of one tenant.
#[derive(Clone)]
pub(crate) struct Exporter {
    pub state: AppState,
    pub tenant: TenantId,
}

impl Exporter {
    pub(crate) async fn query<Q: Query + Clone + Sync>(&self, query: Q) -> Result<Q::Output, Problem> {
        for _ in 0..RETRIES {
            let delay_ms = match self.state.query(self.tenant, query.clone()).await {
                Err(Problem {
                    retry_after_ms: Some(delay_ms),
                    ..
                }) => delay_ms.min(RETRY_DELAY_MAX_MS),
                result => return result,
            };
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
        self.state.query(self.tenant, query).await
    }

    /// Returns the file of a table. `day` counts from the Unix epoch, and dimension tables ignore it.
    pub(crate) fn file(&self, table: AnalyticsTable, day: u32) -> Result<Content, Problem> {
        let day = (u64::from(day) * DAY_MS, (u64::from(day) + 1) * DAY_MS);
        let mut by = Grouping {
            interval: true,
            ..Grouping::default()
        };
        let mut columns = schema::interval_columns();
        match table {
            AnalyticsTable::Conversations => encode(
                schema::conversations(),
                self.conversations(day, false, |fact| vec![fact]),
            ),
            AnalyticsTable::HandlingSegments => encode(
                schema::handling_segments(),
                self.conversations(day, true, transcript::segments),
            ),
            AnalyticsTable::Messages => encode(schema::messages(), self.conversations(day, true, transcript::messages)),
            AnalyticsTable::Presence => encode(schema::presence(), self.presence(day)),
            AnalyticsTable::QueueIntervals => {
                (by.queue, by.channel) = (true, true);
                columns.splice(1..1, schema::queue_columns());
                encode(columns, self.intervals(day, by))
            }
            AnalyticsTable::AgentIntervals => {
                by.agent = true;
                columns.splice(1..1, schema::agent_columns());
                encode(columns, self.intervals(day, by))
            }
            AnalyticsTable::Queues => {
                let all = self.pages(
                    (),
                    |this, ()| async move { Ok((this.query(query::Queues).await?, None)) },
                );
                encode(schema::queues(), all)
            }
            AnalyticsTable::Agents => encode(schema::agents(), self.agents()),
            AnalyticsTable::Teams => encode(schema::teams(), self.teams()),
        }
    }

    /// Streams pages. `read` returns the rows at a position, and the next position if there is one.
    fn pages<P, R, F>(&self, first: P, read: impl Fn(Self, P) -> F + Send + 'static) -> Pages<R>
    where
        P: Send + 'static,
        R: Send + 'static,
        F: Future<Output = Result<(Vec<R>, Option<P>), Problem>> + Send + 'static,
    {
        let this = self.clone();
        let pages = stream::try_unfold(Some(first), move |position| {
            let page = position.map(|position| read(this.clone(), position));
            async move {
                match page {
                    Some(page) => page.await.map(Some),
                    None => Ok(None),
                }
            }
        });
        pages.boxed()
    }

    fn conversations<R: Send + 'static>(
        &self,
        (from_ms, until_ms): (Millis, Millis),
        with_entries: bool,
        rows: fn(ConversationFact) -> Vec<R>,
    ) -> Pages<R> {
        self.pages(dated_from(from_ms), move |this, from| async move {
            let until = dated_from(until_ms);
            let page = this
                .query(query::ConversationFacts {
                    from,
                    until,
                    with_entries,
                })
                .await?;
            Ok((page.facts.into_iter().flat_map(rows).collect(), page.next))
        })
    }

    fn presence(&self, (start_ms, end_ms): (Millis, Millis)) -> Pages<(AgentId, Millis, Presence)> {
        self.pages(start_ms, move |this, from_ms| async move {
            let until_ms = from_ms + QUARTER_HOUR_MS;
            let changes = this.query(query::PresenceFacts { from_ms, until_ms }).await?;
            Ok((changes, (until_ms < end_ms).then_some(until_ms)))
        })
    }

    /// Reads a day's intervals in as few reports as the limit on their rows allows.
    fn intervals(&self, (start_ms, end_ms): (Millis, Millis), by: Grouping) -> Pages<ReportLine> {
        let quarters = DAY_MS / QUARTER_HOUR_MS;
        self.pages((start_ms, quarters), move |this, (from_ms, quarters)| async move {
            let until_ms = end_ms.min(from_ms + quarters * QUARTER_HOUR_MS);
            let report = ReportQuery {
                from_ms,
                until_ms,
                by,
                ..ReportQuery::default()
            };
            match this.query(query::Report(report)).await {
                Ok(lines) => Ok((lines, (until_ms < end_ms).then_some((until_ms, quarters)))),
                Err(problem) if problem.code == "too_large" && quarters > 1 => {
                    Ok((Vec::new(), Some((from_ms, quarters.div_ceil(4)))))
                }
                Err(problem) => Err(problem),
            }
        })
    }

    fn agents(&self) -> Pages<AgentRecord> {
        self.pages(None, |this, after| async move {
            let page = this.query(query::Agents { after, limit: PAGE_MAX }).await?;
            let next = page.last().map(|last| Some(last.agent));
            Ok((page, next))
        })
    }

    fn teams(&self) -> Pages<(String, Team)> {
        self.pages(String::new(), |this, after| async move {
            let (kind, limit) = (Team::KIND.to_owned(), PAGE_MAX);
            let page = this.query(query::Resources { kind, after, limit }).await?;
            let next = page.last().map(|last| last.resource.name.clone());
            let teams = page.into_iter().filter_map(|version| {
                let team: Team = serde_json::from_str(version.body.as_deref()?).ok()?;
                Some((version.resource.name, team))
            });
            Ok((teams.collect(), next))
        })
    }
}
