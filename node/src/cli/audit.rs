//! `kaiwa audit`: exports and verifies a tenant's audit log.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::PathBuf;

use anyhow::anyhow;
use clap::Subcommand;
use routing::event::audit::AuditVerifier;

use super::admin::{Admin, AdminArgs};
use super::tenant::named;
use super::{CliError, block_on, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum AuditCommand {
    /// Write all retained audit records to standard output, as one JSON object per line
    Export {
        /// Tenant name or ID (`ten_…`)
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// Export only the records after this record number. With 0, the export starts at the oldest retained record
        #[arg(long, value_name = "NUMBER", default_value_t = 0)]
        after: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Verify the hash chain of an exported audit log, and fail at the first record that is missing or modified
    Verify {
        /// File written by `kaiwa audit export`, or `-` for standard input
        #[arg(value_name = "FILE", default_value = "-")]
        file: PathBuf,
    },
}

pub(super) fn run(command: AuditCommand) -> Result<(), CliError> {
    match command {
        AuditCommand::Export { tenant, after, admin } => block_on(export(&tenant, after, &admin))?,
        AuditCommand::Verify { file } if file.as_os_str() == "-" => verify(io::stdin().lock(), "standard input"),
        AuditCommand::Verify { file } => {
            let name = file.display().to_string();
            let opened = File::open(&file).map_err(|error| CliError::Usage(format!("{name}: {error}")))?;
            verify(BufReader::new(opened), &name)
        }
    }
}

async fn export(tenant: &str, mut after: u64, admin: &AdminArgs) -> Result<(), CliError> {
    let admin = Admin::new(admin)?;
    let tenant = named(&admin, tenant).await?.id;
    loop {
        let path = format!("/v1/admin/tenants/{tenant}/audit?limit=500&after={after}");
        let page = admin.download(&path, Vec::new()).await?;
        let Some(last) = page.split(|byte| *byte == b'\n').rfind(|line| !line.is_empty()) else {
            return Ok(());
        };
        let last: serde_json::Value = serde_json::from_slice(last).map_err(anyhow::Error::from)?;
        after = last["number"]
            .as_u64()
            .ok_or_else(|| anyhow!("the node returned an audit record without a `number` field"))?;
        // Do not ignore write errors here, because a truncated export would look complete.
        io::stdout().write_all(&page).map_err(anyhow::Error::from)?;
    }
}

fn verify(from: impl BufRead, name: &str) -> Result<(), CliError> {
    let mut verifier = AuditVerifier::default();
    for line in from.lines() {
        let line = line.map_err(|error| anyhow!("{name}: {error}"))?;
        verifier.read(&line).map_err(|fault| anyhow!("{name}: {fault}"))?;
    }
    let (first, last) = verifier.numbers();
    if last == 0 {
        return Err(CliError::Failed(anyhow!("{name}: no audit records found")));
    }
    if first > 1 {
        print_line(&format!(
            "note: the export begins with record {first}; earlier records were not exported or are no longer retained"
        ));
    }
    print_line(&format!(
        "records {first} to {last} are intact; the last hash is {}",
        verifier.hash()
    ));
    Ok(())
}
