//! Compares the table with the source code, and generates the reference page and the web app's copy.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::{ANYONE, ReservedAttribute, TABLE, Writer, check};

const INTRODUCTION: &str = "\
# Reserved attributes

<!-- Generated from node/core/protocol/src/attribute/reserved.rs. Do not edit. -->

kaiwa writes or interprets the conversation attributes on this page. All other names are free for your own use.

The table has the stored names, whose [prefix](../administrators/routing.md#routing-rules) shows the source. An agent who
sets `summary` writes `staff.summary`, and the claim `churn_risk` of a signed token becomes `token.churn_risk`. A name
without a prefix also covers its `staff.` and `token.` forms, unless they have their own rows.

The owner of an attribute can always write it. The column **Also written by** lists the other sources that can set or
remove it. Any other write has this result:

| Source | Result |
|---|---|
| A request of a member of staff or an API key | It fails with `reserved_attribute`. Sending the current value again is allowed. |
| A claim of a signed token | The claim is stored with the prefix `claim_`, so `recording` becomes `token.claim_recording`. Routing rules, flows and templates still read it as `recording`. The API and the conditions of triggers and views use the stored name. A claim that is named `claim_recording` gets a second prefix. |
| A flow | It cannot be saved. A flow that was saved earlier skips the attribute, and says so in an internal note or, in a call, in `staff.ivr_error`. |
| A webhook bot | The attribute is skipped, with an internal note. |
| A campaign's variable | It fills the message, but is not stored as an attribute. |
| An import | The line fails. An import adds no prefix, so this applies only to a name that has one. |

## Upgrade from 1.0

Version 1.0 let anyone write these names. After the upgrade:

- Run `kaiwa tenant export`, and load the file with `--dry-run`. It reports each saved flow that sets a reserved
  attribute. The flow builder marks all such fields of a flow.
- Values that are already stored stay in effect. To find the conversations that have one, use a filter such as
  `GET /v1/conversations?field=staff.transcript_of:VALUE`.
- A caller with both `settings:write` and `conversations:write` can remove a reserved `staff.` attribute. Like all
  `token.` attributes, a reserved one cannot be removed.

## Names

**Shown** says whether agents see the attribute under **Provided information**. The API returns it in either case.

| Name | Owner | Also written by | Shown | Description |
|---|---|---|---|---|
";

/// What precedes the name of a prefixed attribute in Rust or TypeScript, and the prefix that it stands for.
const OPENINGS: [(&str, &str); 6] = [
    ("\"staff.", "staff."),
    ("\"token.", "token."),
    ("{STAFF_ATTRIBUTES}", "staff."),
    ("{TOKEN_ATTRIBUTES}", "token."),
    ("{STAFF}", "staff."),
    ("{TOKEN}", "token."),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Collects the prefixed names in the product code under `directory`, each with a file that uses it.
fn names_in_source(directory: &str, names: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(root().join(directory)).unwrap() {
        let entry = entry.unwrap();
        let path = format!("{directory}/{}", entry.file_name().to_string_lossy());
        let skipped = ["/tests", ".test.", "/e2e", "/node_modules", "/dist/", "/target/", "/."];
        if skipped.iter().any(|part| path.contains(part)) {
            continue;
        }
        if entry.path().is_dir() {
            names_in_source(&path, names);
        } else if [".rs", ".ts", ".tsx"].iter().any(|ending| path.ends_with(ending)) {
            let text = fs::read_to_string(entry.path()).unwrap();
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            for line in lines.filter(|line| !line.trim_start().starts_with(['/', '*'])) {
                for (opening, prefix) in OPENINGS {
                    let rests = line.split(opening).skip(1);
                    let found = rests.filter_map(|rest| {
                        rest.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '.')
                            .next()
                    });
                    let found = found.filter(|name| !name.is_empty());
                    names.extend(found.map(|name| (format!("{prefix}{name}"), path.clone())));
                }
            }
        }
    }
}

fn pattern(row: &ReservedAttribute) -> String {
    format!("{}{}", row.name, if row.is_prefix() { "*" } else { "" })
}

fn writers(row: &ReservedAttribute) -> String {
    let label = |writer: &Writer| match writer {
        Writer::Customer => "customers",
        Writer::Token => "signed tokens",
        Writer::Staff => "staff",
        Writer::ApiKey => "API keys",
        Writer::Bot => "bots",
        Writer::Import => "imports",
    };
    match row.writers {
        [] => "none".to_owned(),
        all if all == ANYONE => "anyone".to_owned(),
        some => Vec::from_iter(some.iter().map(label)).join(", "),
    }
}

fn assert_up_to_date(path: &str, expected: &str) {
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        fs::write(root().join(path), expected).unwrap();
    }
    assert!(
        fs::read_to_string(root().join(path)).unwrap_or_default() == expected,
        "{path} is out of date: run the test with KAIWA_UPDATE=1"
    );
}

#[test]
fn the_table_covers_every_prefixed_name_in_the_source() {
    let mut names = BTreeMap::new();
    names_in_source("node", &mut names);
    names_in_source("routing/src", &mut names);
    assert!(names.contains_key("staff.transcript_of") && names.contains_key("token.callee"));
    names.retain(|name, _| ReservedAttribute::find(name).is_none());
    assert!(
        names.is_empty(),
        "keep this state in a record, or add the names to the table of reserved attributes: {names:#?}"
    );
}

#[test]
fn rows_are_distinct_and_unprefixed_names_are_unrestricted() {
    assert_eq!(BTreeSet::from_iter(TABLE.iter().map(|row| row.name)).len(), TABLE.len());
    // Channels write these as the customer, and bots store answers under them without a check.
    for row in TABLE.iter().filter(|row| !row.name.contains('.')) {
        assert_eq!(row.writers, ANYONE, "{}", row.name);
    }
}

#[test]
fn the_most_specific_row_decides() {
    for (writer, name, is_allowed) in [
        (Writer::Staff, "staff.recipient", false),
        (Writer::Token, "token.recipient", true),
        (Writer::Token, "token.recording", false),
        (Writer::Token, "token.recording_consent", true),
        (Writer::Token, "token.staff.recipient", true),
        (Writer::Staff, "staff.recording", true),
        (Writer::Staff, "staff.field.order", true),
        (Writer::Bot, "staff.field.order", false),
    ] {
        assert_eq!(check(writer, name).is_ok(), is_allowed, "{writer:?} {name}");
    }
}

#[test]
fn the_reserved_attributes_page_is_up_to_date() {
    let mut page = INTRODUCTION.to_owned();
    for row in TABLE {
        let (name, writers, shown) = (pattern(row), writers(row), if row.is_shown { "Yes" } else { "No" });
        page += &format!(
            "| `{name}` | {} | {writers} | {shown} | {} |\n",
            row.owner, row.description
        );
    }
    assert_up_to_date("docs/reference/reserved-attributes.md", &page);
}

#[test]
fn the_attribute_table_of_the_web_app_is_up_to_date() {
    let shown: BTreeMap<String, bool> = TABLE.iter().map(|row| (pattern(row), row.is_shown)).collect();
    let json = serde_json::to_string_pretty(&shown).unwrap() + "\n";
    assert_up_to_date("node/web/app/panel/shownAttributes.generated.json", &json);
}
