//! Queries a running node.

use std::time::Duration;

use anyhow::Context;
use api::admin::backups::BackupList;
use api::admin::sites::model::SitesBody;
use engine::archive::status::ArchiveStatus;
use protocol::status::StatusBody;
use serde::de::IgnoredAny;

use super::metrics::Scrape;
use crate::cli::CliError;
use crate::cli::admin::Admin;

/// One node's responses. None of the requests needs a quorum.
pub(super) struct NodeSurvey {
    pub(super) status: StatusBody,
    pub(super) readiness: Result<IgnoredAny, CliError>,
    pub(super) metrics: Result<Scrape, CliError>,
    pub(super) backups: Result<BackupList, CliError>,
    pub(super) archive: Result<ArchiveStatus, CliError>,
    pub(super) sites: Result<SitesBody, CliError>,
}

impl NodeSurvey {
    /// Fails if the node does not return its status.
    pub(super) async fn take(admin: &Admin, timeout: Duration) -> Result<Self, CliError> {
        let status = admin.get("/v1/admin/cluster/status?probe=true").await?;
        let (readiness, metrics, backups, archive, sites) = tokio::join!(
            admin.get::<IgnoredAny>("/readyz"),
            scrape(admin, timeout),
            admin.get::<BackupList>("/v1/admin/cluster/backups"),
            admin.get::<ArchiveStatus>("/v1/admin/archive"),
            admin.get::<SitesBody>("/v1/admin/cluster/sites"),
        );
        Ok(Self {
            status,
            readiness,
            metrics,
            backups,
            archive,
            sites,
        })
    }
}

async fn scrape(admin: &Admin, timeout: Duration) -> Result<Scrape, CliError> {
    let download = tokio::time::timeout(timeout, admin.download("/metrics", Vec::<u8>::new()));
    let text = download.await.context("/metrics did not respond")??;
    Ok(Scrape::parse(&String::from_utf8_lossy(&text)).context("/metrics is not in the Prometheus text format")?)
}
