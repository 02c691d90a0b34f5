//! Generators for the default configuration file and the configuration reference.

use std::fmt::Write;

use super::settings::{SECTIONS, SETTINGS, Setting};

/// Returns the commented configuration file that `kaiwa config default` prints.
///
/// Required settings have example values that suit a single machine. Optional settings without a default are commented
/// out.
pub fn default_file() -> String {
    let mut text = String::from(
        "# Configuration of a kaiwa node. Override any setting with an environment variable named KAIWA_<SECTION>__<KEY>,\n\
         # for example KAIWA_NODE__ID=2. Run `kaiwa config check FILE` to validate this file.\n",
    );
    for (section, doc) in SECTIONS {
        let _ = write!(text, "\n# {doc}\n[{section}]\n");
        for setting in SETTINGS.iter().filter(|setting| setting.section == *section) {
            let _ = writeln!(text);
            for line in wrapped(setting.doc, 110) {
                let _ = writeln!(text, "# {line}");
            }
            let _ = writeln!(text, "# {}.", sentence(&setting.kind.expected()));
            let (mark, value) = shown(setting);
            let _ = writeln!(text, "{mark}{} = {value}", setting.key);
        }
    }
    text
}

/// Returns the Markdown source of `docs/reference/configuration.md`.
pub fn document() -> String {
    let mut text = String::from(
        "# Configuration\n\n\
         Each node reads one TOML file. `kaiwa config default` prints a complete, commented example, and\n\
         `kaiwa config check FILE` validates a file and reports all errors at once.\n\n\
         You can override any setting with an environment variable named `KAIWA_<SECTION>__<KEY>`, for example\n\
         `KAIWA_NODE__ID=2`. In a variable, separate list items with commas. The exceptions are lists of keys, which use\n\
         the same TOML syntax as in the file.\n\n\
         This page is generated from `node/core/runtime/src/config/settings.rs`.\n",
    );
    for (section, doc) in SECTIONS {
        let _ = write!(
            text,
            "\n## [{section}]\n\n{doc}\n\n| Key | Type | Default | Description |\n|---|---|---|---|\n"
        );
        for setting in SETTINGS.iter().filter(|setting| setting.section == *section) {
            let default = match (setting.needed, setting.default) {
                (true, _) => "required".to_owned(),
                (false, "") => "–".to_owned(),
                (false, default) => format!("`{default}`"),
            };
            let kind = setting.kind.expected().replace('|', "\\|");
            let _ = writeln!(
                text,
                "| `{}` | {kind} | {default} | {} |",
                setting.key,
                setting.doc.replace('|', "\\|")
            );
        }
    }
    text
}

fn shown(setting: &Setting) -> (&'static str, &'static str) {
    match (setting.path().as_str(), setting.default) {
        ("node.id", _) => ("", "1"),
        ("node.data_dir", _) => ("", "\"./data/node-1\""),
        ("tls.ca_file", _) => ("", "\"./certs/ca.pem\""),
        ("tls.cert_file", _) => ("", "\"./certs/node-1.pem\""),
        ("tls.key_file", _) => ("", "\"./certs/node-1.key\""),
        ("node.cluster_advertise", _) => ("# ", "\"10.0.0.1:7000\""),
        ("node.api_advertise", _) => ("# ", "\"https://chat-1.example\""),
        ("auth.public_url", _) => ("# ", "\"https://chat.example\""),
        ("node.api_tls_cert_file", _) => ("# ", "\"./certs/chat.example.pem\""),
        ("node.api_tls_key_file", _) => ("# ", "\"./certs/chat.example.key\""),
        ("node.lmtp_listen", _) => ("# ", "\"127.0.0.1:2424\""),
        ("node.zone", _) => ("# ", "\"eu-west-1a\""),
        ("site.name", _) => ("# ", "\"frankfurt\""),
        ("site.witness_id", _) => ("# ", "100"),
        ("site.witness_address", _) => ("# ", "\"10.0.2.1:7000\""),
        ("quotas.agents", _) => ("# ", "100"),
        ("quotas.open_conversations", _) => ("# ", "10000"),
        ("quotas.file_bytes", _) => ("# ", "1073741824"),
        ("quotas.resources", _) => ("# ", "1000"),
        ("quotas.api_keys", _) => ("# ", "20"),
        ("quotas.requests_per_second", _) => ("# ", "1000"),
        ("files.bucket", _) => ("# ", "\"files\""),
        ("files.endpoint_url", _) => ("# ", "\"http://127.0.0.1:8333\""),
        ("files.access_key" | "files.secret_key", _) => ("# ", "\"…\""),
        ("archive.url", _) => ("# ", "\"s3://archive/kaiwa\""),
        ("archive.endpoint_url", _) => ("# ", "\"http://127.0.0.1:8333\""),
        ("archive.access_key" | "archive.secret_key", _) => ("# ", "\"…\""),
        ("search.opensearch_url", _) => ("# ", "\"https://search.example:9200\""),
        ("search.username" | "search.password", _) => ("# ", "\"…\""),
        ("search.ca_file", _) => ("# ", "\"/etc/kaiwa/search-ca.pem\""),
        ("embeddings.model", _) => ("# ", "\"sentence-transformers/all-MiniLM-L6-v2\""),
        ("embeddings.download_dir", _) => ("# ", "\"/var/cache/kaiwa/models\""),
        ("embeddings.url", _) => ("# ", "\"https://api.openai.com/v1\""),
        ("embeddings.api_key", _) => ("# ", "\"…\""),
        ("log_archive.url", _) => ("# ", "\"s3://backups/kaiwa\""),
        ("log_archive.endpoint_url", _) => ("# ", "\"http://127.0.0.1:8333\""),
        ("log_archive.access_key" | "log_archive.secret_key" | "log_archive.backup_key", _) => ("# ", "\"…\""),
        ("analytics.url", _) => ("# ", "\"s3://warehouse/kaiwa\""),
        ("analytics.endpoint_url", _) => ("# ", "\"http://127.0.0.1:8333\""),
        ("analytics.access_key" | "analytics.secret_key", _) => ("# ", "\"…\""),
        ("files.clamd", _) => ("# ", "\"/run/clamav/clamd.ctl\""),
        ("mail.smtp_url", _) => ("# ", "\"smtps://mail.example\""),
        ("mail.from", _) => ("# ", "\"kaiwa <no-reply@chat.example>\""),
        ("mail.username" | "mail.password", _) => ("# ", "\"…\""),
        ("tracing.otlp_url", _) => ("# ", "\"http://127.0.0.1:4318\""),
        (_, default) => ("", default),
    }
}

fn sentence(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().chain(chars).collect(),
        None => String::new(),
    }
}

fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let full = lines
            .last()
            .is_some_and(|line| !line.is_empty() && line.len() + 1 + word.len() > width);
        if full {
            lines.push(String::new());
        }
        if let Some(line) = lines.last_mut() {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}
