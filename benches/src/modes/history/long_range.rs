//! The steps that need a history of their own: a year of reports, and first-contact resolution with many contacts.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::probe::Customer;
use super::queries::{items, report_path};
use super::results::{Metric, Values};
use super::site::{DAY_MS, NODE, Site, customer_id, now_ms};
use super::{Fill, api, import, live, storage};

/// A question and its answer. Reports do not depend on the text.
const MESSAGES: u64 = 2;
const RETURNING_CONTACTS: u64 = 100;
/// The longest period over which contacts are imported. It lies within the default `fcr_window` of seven days.
const CONTACTS_SPAN_MS: u64 = 6 * DAY_MS;
/// The node may still be examining the contacts of the fill.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(180);
/// The pause between reports, which would otherwise compete with that work.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Returns a count from the report on the whole history.
async fn total(site: &Site, name: &str) -> Result<u64> {
    let report = site.get(&report_path(site, "")).await?.body;
    Ok(items(&report, "rows").iter().filter_map(|row| row[name].as_u64()).sum())
}

/// Imports a year in which each agent has `per_agent` conversations, and times reports on all of it.
pub(super) async fn year(site: &mut Site, per_agent: u64, values: &mut Values) -> Result<()> {
    let count = site.history.agents * per_agent;
    import::fill(site, count, MESSAGES, 365 * DAY_MS).await?;
    storage::settle(site).await?;
    let by_agent = site.get(&report_path(site, "&by=agent")).await?;
    values.insert(Metric::YearAgentReportMs, by_agent.ms);
    let by_month = report_path(site, "&by=queue&interval=month&time_zone=Asia/Tokyo");
    values.insert(Metric::YearQueueReportMs, site.get(&by_month).await?.ms);
    let (rows, agents) = (items(&by_agent.body, "rows").len() as u64, site.history.agents);
    ensure!(rows >= agents, "the report has {rows} rows for {agents} agents");
    let closed = total(site, "closed").await?;
    ensure!(closed == count, "the report counts {closed} of {count} conversations");
    Ok(())
}

/// Resolves one conversation for each of `count` contacts. Then runs [`repeats`].
pub(super) async fn contacts(site: &mut Site, fill: Fill, count: u64, values: &mut Values) -> Result<()> {
    let span_ms = import::reference_span_ms(count).min(CONTACTS_SPAN_MS);
    match fill {
        Fill::Live => live::fill(site, count, MESSAGES, Duration::ZERO).await?,
        Fill::Import => import::fill(site, count, MESSAGES, span_ms).await?,
    }
    storage::settle(site).await?;
    repeats(site, values).await
}

/// Returns whether an existing history has at least `count` contacts, all recent enough for [`repeats`].
pub(super) fn has_recent_contacts(site: &Site, count: u64) -> bool {
    site.history.conversations >= count && now_ms() <= site.history.from_ms + CONTACTS_SPAN_MS
}

/// Lets contacts from all parts of the history return, starting with the first. The report must count exactly those as
/// repeat contacts. The history must lie within the `fcr_window`.
pub(super) async fn repeats(site: &Site, values: &mut Values) -> Result<()> {
    let count = site.history.conversations;
    let returning = count.min(RETURNING_CONTACTS);
    values.insert(Metric::Contacts, count as f64);
    values.insert(Metric::ContactsMemoryMb, storage::resident_mb(site, NODE)?);
    values.insert(Metric::Returned, returning as f64);
    for number in 0..returning {
        Customer::start(&site.api, &customer_id(number * count / returning)).await?;
    }
    let mut repeated = 0;
    let counted = api::wait_until(
        "the report to count every repeat contact",
        REPORT_DELAY_MAX,
        async || {
            tokio::time::sleep(REPORT_INTERVAL).await;
            repeated = total(site, "repeated").await?;
            Ok(repeated >= returning)
        },
    )
    .await;
    values.insert(Metric::Repeated, repeated as f64);
    counted?;
    ensure!(
        repeated == returning,
        "{returning} contacts returned, but the report counts {repeated}"
    );
    Ok(())
}
