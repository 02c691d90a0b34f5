//! `kaiwa audit …`: the audit log of a tenant, written and verified.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::PathBuf;

use anyhow::anyhow;
use clap::Subcommand;
use routing::audit::AuditVerifier;

use super::admin::{Admin, AdminArgs};
use super::tenant::named;
use super::{CliError, block_on, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum AuditCommand {
    /// Writes all records that are kept to standard output, a line of JSON each
    Export {
        /// Its id, `ten_…`, or its name
        #[arg(value_name = "TENANT")]
        tenant: String,
        /// The number of the last record that is known; without it, from the oldest that is kept
        #[arg(long, value_name = "NUMBER", default_value_t = 0)]
        after: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Verifies what was exported: names the first record that is wrong, and fails then
    Verify {
        /// What was exported; `-`: standard input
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
            .ok_or_else(|| anyhow!("a record without a number"))?;
        // Half an export would be taken for a whole one.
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
        return Err(CliError::Failed(anyhow!("{name}: there is no record in it")));
    }
    if first > 1 {
        print_line(&format!(
            "note: it begins with record {first}: what is older is not in it, or kept no longer"
        ));
    }
    print_line(&format!(
        "records {first} to {last} are as they were written; the last hash is {}",
        verifier.hash()
    ));
    Ok(())
}
