//! `kaiwa export`: writes a tenant's facts to a directory or bucket.

use std::io::Seek;

use analytics::{AnalyticsChanges, AnalyticsTable, Source, SyncOptions};
use clap::{Args, Subcommand};
use futures::future::BoxFuture;
use jiff::civil::Date;
use object_store::buffered::BufWriter;
use reqwest::Method;
use runtime::object_store::{S3Options, Timeouts};

use super::admin::{Admin, AdminArgs, read};
use super::tenant::named;
use super::{CliError, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum ExportCommand {
    /// Write conversations, agent activity and KPIs as Parquet files, one per table and UTC day.
    ///
    /// Run the command again to add new days, rewrite changed ones and delete expired ones. For a bucket, it reads
    /// `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION` and `AWS_ENDPOINT_URL`.
    Parquet(ParquetArgs),
}

#[derive(Debug, Args)]
pub(super) struct ParquetArgs {
    /// Tenant name or ID (`ten_…`)
    #[arg(long, value_name = "TENANT")]
    tenant: String,
    /// First UTC day to add, such as `2026-01-01`. Files from earlier runs are updated whatever their day
    #[arg(long, value_name = "DATE")]
    from: Option<Date>,
    /// First UTC day not to add
    #[arg(long, value_name = "DATE")]
    until: Option<Date>,
    /// Directory or `s3://bucket/prefix`
    #[arg(value_name = "DESTINATION")]
    destination: String,
    #[command(flatten)]
    admin: AdminArgs,
}

/// A tenant's export on a node's admin API.
struct Remote {
    admin: Admin,
    base: String,
}

impl Source for Remote {
    fn changes<'a>(&'a self, cursor: Option<&'a str>) -> BoxFuture<'a, anyhow::Result<AnalyticsChanges>> {
        Box::pin(async move {
            let query = cursor.map(|cursor| format!("?cursor={cursor}")).unwrap_or_default();
            let path = format!("{}/changes{query}", self.base);
            Ok(read(self.admin.call_until_done(Method::GET, &path, None).await?)?)
        })
    }

    fn copy<'a>(
        &'a self,
        table: AnalyticsTable,
        day: Option<&'a str>,
        to: &'a mut BufWriter,
    ) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let query = day.map(|day| format!("?day={day}")).unwrap_or_default();
            let path = format!("{}/tables/{}{query}", self.base, table.name());
            let mut file = self.admin.download(&path, tempfile::tempfile()?).await?;
            file.rewind()?;
            let mut file = tokio::fs::File::from_std(file);
            tokio::io::copy(&mut file, to).await?;
            Ok(())
        })
    }
}

pub(super) async fn run(ExportCommand::Parquet(args): ExportCommand) -> Result<(), CliError> {
    if args.from.zip(args.until).is_some_and(|(from, until)| from >= until) {
        return Err(CliError::Usage(
            "the period is empty: --from must be earlier than --until".to_owned(),
        ));
    }
    let admin = Admin::new(&args.admin)?;
    let tenant = named(&admin, &args.tenant).await?.id;
    let store = runtime::object_store::open(&args.destination, &S3Options::from_env(), Timeouts::BATCH)?;
    let base = format!("/v1/admin/tenants/{tenant}/analytics");
    let [from, until] = [args.from, args.until].map(|day| day.map(|day| day.to_string()));
    let (remote, options) = (Remote { admin, base }, SyncOptions { tenant, from, until });
    let report = match analytics::sync(&remote, &store, &options).await {
        Ok(report) => report,
        // An unreachable node has its own exit code.
        Err(error) if matches!(error.downcast_ref::<CliError>(), Some(CliError::Unreachable { .. })) => {
            return Err(error.downcast::<CliError>().unwrap_or_else(CliError::Failed));
        }
        Err(error) => return Err(error.into()),
    };
    print_line(&format!(
        "wrote {} partitions and deleted {}",
        report.written, report.deleted
    ));
    Ok(())
}
