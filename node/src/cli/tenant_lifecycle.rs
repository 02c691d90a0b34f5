//! `kaiwa tenant quotas`, `dump` and `delete`.

use std::io::{self, BufRead, BufReader, BufWriter, Seek};
use std::path::Path;

use anyhow::{Context, anyhow};
use reqwest::{Method, Url};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::admin::Admin;
use super::{CliError, print_json, print_line};

/// Applies changes of the form `NAME=NUMBER` or `NAME=default`, and prints the tenant's quotas and usage.
pub(super) async fn quotas(admin: &Admin, tenant: &str, changes: &[String]) -> Result<(), CliError> {
    let path = format!("/v1/admin/tenants/{tenant}/quotas");
    if !changes.is_empty() {
        let mut overrides = admin.call(Method::GET, &path, None).await?["overrides"].take();
        for change in changes {
            let invalid = || {
                CliError::Usage(format!(
                    "invalid quota `{change}`: expected NAME=NUMBER or NAME=default"
                ))
            };
            let (name, value) = change.split_once('=').ok_or_else(invalid)?;
            overrides[name] = match value {
                "default" => Value::Null,
                number => json!(number.parse::<u64>().map_err(|_| invalid())?),
            };
        }
        admin.call_until_done(Method::PUT, &path, Some(&overrides)).await?;
    }
    print_json(&admin.call(Method::GET, &path, None).await?)
}

/// Downloads the tenant's export to the new file `output`, and checks that it is complete.
pub(super) async fn dump(admin: &Admin, tenant: &str, output: &Path) -> Result<(), CliError> {
    let file =
        ::cluster::private::create_file(output).with_context(|| format!("cannot create {}", output.display()))?;
    let written = admin
        .download(&format!("/v1/admin/tenants/{tenant}/export"), BufWriter::new(file))
        .await?;
    let verify = move || -> io::Result<bool> {
        let mut file = written.into_inner()?;
        file.rewind()?;
        is_complete(BufReader::new(file))
    };
    if !verify().with_context(|| format!("cannot write {}", output.display()))? {
        return Err(CliError::Failed(anyhow!(
            "the export in {} is incomplete; try again",
            output.display()
        )));
    }
    print_line(&format!("exported tenant {tenant} to {}", output.display()));
    Ok(())
}

/// Returns whether the last line of an export is a trailer with the hash of all earlier lines.
fn is_complete(export: impl BufRead) -> io::Result<bool> {
    let (mut hash, mut last) = (Sha256::new(), None::<Vec<u8>>);
    for line in export.split(b'\n') {
        if let Some(previous) = last.replace(line?) {
            hash.update(&previous);
            hash.update(b"\n");
        }
    }
    let trailer: Value = serde_json::from_slice(&last.unwrap_or_default()).unwrap_or_default();
    let sha256: String = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(trailer["type"] == "end" && trailer["data"]["sha256"] == sha256)
}

/// Deletes the tenant. `confirm` must be its name.
pub(super) async fn delete(admin: &Admin, tenant: &str, confirm: &str) -> Result<(), CliError> {
    let url = Url::parse_with_params(admin.url(), [("confirm", confirm)]).context("invalid admin URL")?;
    let path = format!("/v1/admin/tenants/{tenant}?{}", url.query().unwrap_or_default());
    admin.call(Method::DELETE, &path, None).await?;
    print_line(&format!("deleted tenant {tenant}"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_export_is_incomplete() {
        let record = "{\"type\":\"tenant\",\"data\":{}}\n";
        let sha256: String = Sha256::digest(record)
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let trailer = format!("{}\n", json!({ "type": "end", "data": { "sha256": sha256 } }));
        assert!(is_complete(format!("{record}{trailer}").as_bytes()).unwrap());
        for export in [record, trailer.as_str(), ""] {
            assert!(!is_complete(export.as_bytes()).unwrap());
        }
    }
}
