//! Generators for the default configuration file and the configuration reference.

use std::fmt::Write;

use super::settings::{ADMIN_KEYS, ENCRYPTION_KEYS, SECTIONS, SETTINGS, Setting};

/// The settings that most deployments set, with their lines in the default file. The values suit a single machine.
pub(super) const ESSENTIAL: &[(&str, &str)] = &[
    ("node.id", "id = 1"),
    ("node.data_dir", r#"data_dir = "./data/node-1""#),
    ("node.cluster_listen", r#"cluster_listen = "127.0.0.1:7000""#),
    ("node.api_listen", r#"api_listen = "127.0.0.1:8000""#),
    ("node.api_advertise", r#"# api_advertise = "https://chat.example""#),
    ("node.trusted_proxies", r#"# trusted_proxies = ["10.0.0.9"]"#),
    ("node.admin_listen", r#"admin_listen = "127.0.0.1:9000""#),
    ("tls.ca_file", r#"ca_file = "./certs/ca.pem""#),
    ("tls.cert_file", r#"cert_file = "./certs/node-1.pem""#),
    ("tls.key_file", r#"key_file = "./certs/node-1.key""#),
    (
        ADMIN_KEYS,
        r#"# admin_keys = [{ name = "ops", key_env = "KAIWA_ADMIN_KEY" }]"#,
    ),
    ("auth.public_url", r#"# public_url = "https://chat.example""#),
    (
        ENCRYPTION_KEYS,
        r#"# keys = [{ name = "first", key_env = "KAIWA_ENCRYPTION_KEY" }]"#,
    ),
    ("egress.allow", r#"# allow = ["10.1.0.0/16", "mail.internal"]"#),
];

/// The sections that only adjust timeouts and limits.
const TUNING_SECTIONS: &[&str] = &["cluster", "limits", "abuse"];

/// A part of the reference.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    Essential,
    Optional,
    Tuning,
}

/// The parts in page order, with their headings and introductions.
const PARTS: [(Part, &str, &str); 3] = [
    (
        Part::Essential,
        "Essential settings",
        "Most deployments set only these. [Installation](../operators/installation.md#install-the-nodes) has an example.",
    ),
    (
        Part::Optional,
        "Optional features",
        "Set these only if you use the feature or the kind of deployment that they describe.",
    ),
    (
        Part::Tuning,
        "Tuning",
        "Keep these defaults unless a guide, a [runbook](../operators/runbooks.md) or a load test gives you a reason to change one.",
    ),
];

/// Returns the commented configuration file that `kaiwa config default` prints. It has only the essential settings.
pub fn default_file() -> String {
    let mut text = String::from(
        "# The essential settings of a kaiwa node. `kaiwa config reference` describes all others.\n\
         # Override any setting with an environment variable named KAIWA_<SECTION>__<KEY>, for example KAIWA_NODE__ID=2.\n\
         # Run `kaiwa config check FILE` to validate this file.\n",
    );
    for (section, doc, settings) in sections(Part::Essential) {
        let _ = write!(text, "\n# {doc}\n[{section}]\n");
        for setting in settings {
            let _ = writeln!(text);
            for line in wrapped(setting.doc, 110) {
                let _ = writeln!(text, "# {line}");
            }
            let _ = writeln!(text, "{}", example(setting).unwrap_or_default());
        }
    }
    text
}

/// Returns the Markdown source of `docs/reference/configuration.md`.
pub fn document() -> String {
    let mut text = String::from(
        "# Configuration\n\n\
         Each node reads one TOML file. Start with the [essential settings](#essential-settings), which `kaiwa config default`\n\
         prints as a commented file. The others are for [optional features](#optional-features) and [tuning](#tuning).\n\
         `kaiwa config check FILE` validates a file and reports all errors at once.\n\n\
         You can override any setting with an environment variable named `KAIWA_<SECTION>__<KEY>`, for example\n\
         `KAIWA_NODE__ID=2`. In a variable, separate list items with commas. The exceptions are lists of keys, which use\n\
         the same TOML syntax as in the file.\n\n\
         This page is generated from `node/core/runtime/src/config/settings.rs`.\n",
    );
    for (part, heading, introduction) in PARTS {
        let _ = write!(text, "\n## {heading}\n\n{introduction}\n");
        for (section, doc, settings) in sections(part) {
            let _ = write!(
                text,
                "\n### [{section}]\n\n{doc}\n\n| Key | Type | Default | Description |\n|---|---|---|---|\n"
            );
            for setting in settings {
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
    }
    text
}

/// Returns the name and description of each section that has settings in `part`, and those settings.
fn sections(part: Part) -> Vec<(&'static str, &'static str, Vec<&'static Setting>)> {
    let mut found = Vec::new();
    for &(section, doc) in SECTIONS {
        let settings: Vec<&Setting> = SETTINGS
            .iter()
            .filter(|setting| setting.section == section && part_of(setting) == part)
            .collect();
        if !settings.is_empty() {
            found.push((section, doc, settings));
        }
    }
    found
}

fn part_of(setting: &Setting) -> Part {
    if example(setting).is_some() {
        Part::Essential
    } else if TUNING_SECTIONS.contains(&setting.section) {
        Part::Tuning
    } else {
        Part::Optional
    }
}

/// Returns an essential setting's line in the default file.
fn example(setting: &Setting) -> Option<&'static str> {
    let path = setting.path();
    ESSENTIAL.iter().find(|(name, _)| *name == path).map(|(_, line)| *line)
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
