//! The parameters of the report routes.

use engine::measures::Selection;
use engine::query::ReportListOrder;
use policy::resources::{ReportDimension, ReportKind, ReportLanguage};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::calendar::CalendarInterval;
use crate::period::ReportComparison;

/// What identifies a report. See the parameters of the same names.
#[derive(Debug, Default)]
pub(crate) struct ReportRequest {
    pub report: ReportKind,
    pub from: String,
    pub to: String,
    pub time_zone: Option<String>,
    pub compare: ReportComparison,
    pub interval: Option<CalendarInterval>,
    pub by: Option<ReportDimension>,
    pub filters: Vec<(ReportDimension, String)>,
}

/// Converts a comma-separated list into the alternatives of a filter.
fn any_of(keys: &str) -> String {
    keys.replace(',', &Selection::OR.to_string())
}

/// Declares parameters that include those of a [`ReportRequest`]. `#[serde(flatten)]` would accept unknown ones.
macro_rules! report_params {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Debug, Deserialize, IntoParams)]
        #[into_params(parameter_in = Query)]
        #[serde(deny_unknown_fields)]
        pub(crate) struct $name {
            /// The report. Defaults to `overview`.
            #[param(inline)]
            report: Option<ReportKind>,
            /// The first day of the period.
            #[param(format = Date, example = "2026-01-01")]
            from: String,
            /// The last day of the period.
            #[param(format = Date, example = "2026-01-31")]
            to: String,
            /// The IANA time zone of the days and intervals. Defaults to the workspace's.
            #[param(example = "Asia/Tokyo")]
            time_zone: Option<String>,
            /// The period to compare with. Defaults to `previous`.
            #[param(inline)]
            compare: Option<ReportComparison>,
            /// The length of the series' intervals. The default depends on the period.
            #[param(inline)]
            interval: Option<CalendarInterval>,
            /// What each row stands for. The default depends on the report.
            #[param(inline)]
            by: Option<ReportDimension>,
            /// Limits the report to this agent's ID. An empty value selects conversations without one.
            agent: Option<String>,
            /// Limits the report to this team. An empty value selects conversations without one.
            team: Option<String>,
            /// Limits the report to this queue's ID. An empty value selects conversations without one.
            queue: Option<String>,
            /// Limits the report to this channel.
            channel: Option<String>,
            /// Limits the report to this tag. An empty value selects conversations without one.
            tag: Option<String>,
            /// Limits the report to this tag or `topic` attribute. An empty value selects conversations without one.
            topic: Option<String>,
            /// Limits the report to this disposition. An empty value selects conversations without one.
            disposition: Option<String>,
            /// Limits the report to this SLA policy. An empty value selects conversations without one.
            sla: Option<String>,
            /// Limits the report to this reason for a handoff. An empty value selects conversations without one.
            handoff_reason: Option<String>,
            /// Limits the report to any of these agents' IDs, separated by commas.
            agents: Option<String>,
            /// Limits the report to any of these teams, separated by commas.
            teams: Option<String>,
            /// Limits the report to any of these queues' IDs, separated by commas.
            queues: Option<String>,
            /// Limits the report to any of these channels, separated by commas.
            channels: Option<String>,
            /// Limits the report to any of these tags, separated by commas.
            tags: Option<String>,
            $($fields)*
        }

        impl $name {
            pub(crate) fn request(&self) -> ReportRequest {
                let filters = [
                    (ReportDimension::Agent, &self.agent),
                    (ReportDimension::Team, &self.team),
                    (ReportDimension::Queue, &self.queue),
                    (ReportDimension::Channel, &self.channel),
                    (ReportDimension::Tag, &self.tag),
                    (ReportDimension::Topic, &self.topic),
                    (ReportDimension::Disposition, &self.disposition),
                    (ReportDimension::Sla, &self.sla),
                    (ReportDimension::HandoffReason, &self.handoff_reason),
                ];
                let lists = [
                    (ReportDimension::Agent, &self.agents),
                    (ReportDimension::Team, &self.teams),
                    (ReportDimension::Queue, &self.queues),
                    (ReportDimension::Channel, &self.channels),
                    (ReportDimension::Tag, &self.tags),
                ];
                let filters = filters.into_iter().filter_map(|(by, key)| Some((by, key.clone()?)));
                let lists = lists.into_iter().filter_map(|(by, keys)| Some((by, any_of(keys.as_deref()?))));
                ReportRequest {
                    report: self.report.unwrap_or_default(),
                    from: self.from.clone(),
                    to: self.to.clone(),
                    time_zone: self.time_zone.clone(),
                    compare: self.compare.unwrap_or_default(),
                    interval: self.interval,
                    by: self.by,
                    filters: filters.chain(lists).collect(),
                }
            }
        }
    };
}

/// The form in which a report is returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportFormat {
    #[default]
    Json,
    Csv,
    SeriesCsv,
}

report_params!(SummaryParams {
    /// The language of the labels and definitions. Defaults to `en`.
    #[param(inline)]
    pub language: Option<ReportLanguage>,
    /// Any BCP 47 tag, which takes precedence over `language`. Labels that have no translation in it are in English.
    #[param(example = "pt-BR")]
    pub locale: Option<String>,
    /// `json` (default), `csv` for the rows, or `series_csv` for the time series.
    #[param(inline)]
    pub format: Option<ReportFormat>,
});

/// What identifies one number of a report, apart from its metric. See the parameters of the same names.
#[derive(Debug)]
pub(crate) struct NumberPosition {
    pub row: Option<String>,
    pub point: Option<usize>,
    pub previous: bool,
}

/// Declares the parameters of a page of the list behind a number.
macro_rules! list_params {
    ($name:ident { $($fields:tt)* }) => {
        report_params!($name {
            $($fields)*
            /// The `key` of the number's row, if it is in one.
            row: Option<String>,
            /// The index of the number's interval, if it is in a series.
            point: Option<usize>,
            /// Whether the number is in the comparison period.
            previous: Option<bool>,
            /// The `next_cursor` of the previous page.
            pub cursor: Option<String>,
            /// The maximum page size. Defaults to 100.
            #[param(minimum = 1, maximum = 100)]
            pub limit: Option<usize>,
        });

        impl $name {
            pub(crate) fn position(&self) -> NumberPosition {
                NumberPosition {
                    row: self.row.clone(),
                    point: self.point,
                    previous: self.previous == Some(true),
                }
            }
        }
    };
}

list_params!(ListParams {
    /// The `key` of the number's metric.
    #[param(example = "created")]
    pub metric: String,
    /// The order of the list. Defaults to `newest`.
    #[param(inline)]
    pub order: Option<ReportListOrder>,
    /// Whether the page is for a download. It then needs `data:export`, and is recorded in the audit log as an export.
    pub export: Option<bool>,
});

list_params!(IntervalParams {
    /// The `key` of the number's metric.
    #[param(example = "online_time")]
    pub metric: String,
    /// Whether to combine each agent's intervals of one status into a single item, from the first start to the last end.
    /// The `value` is then the total time in that status, and all items are on one page. Only for `online_time`.
    pub by_status: Option<bool>,
});
