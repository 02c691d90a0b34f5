//! Measures how often search finds the right article, and how often it answers a question that no article covers.

use std::fs;
use std::io::{Write, stdout};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use clap::Args;
use serde_json::json;

use super::node::{ENGLISH_MODEL, Hit, NODE, Node, NodeArgs};

/// The expected article of a question that no article answers.
const OUT_OF_SCOPE: &str = "-";

const FIRST: &str = "right article first";
const RIGHT: &str = "answered right";
const UNCOVERED: &str = "out of scope answered";
const YES_NO: &str = "yes and no understood";

/// `(data set, measure, baselines, target)`, in percent. The target of [`UNCOVERED`] is a maximum.
/// `benches/RESULTS.md` describes the baselines.
const REFERENCES: [(&str, &str, &str, Option<f64>); 10] = [
    (
        "banking77",
        FIRST,
        "previous 68.1, BM25 67.1, MiniLM 82.4, hybrid 83.2",
        Some(85.0),
    ),
    (
        "clinc150",
        FIRST,
        "previous 69.8, BM25 77.7, MiniLM 85.5, hybrid 87.0",
        None,
    ),
    ("clinc150", RIGHT, "previous 69.8", Some(80.0)),
    (
        "clinc150",
        UNCOVERED,
        "previous 69.5, hybrid 3.2 at 69.8 right",
        Some(5.0),
    ),
    ("clinc150", YES_NO, "previous under 1", Some(90.0)),
    (
        "hint3-sofmattress",
        FIRST,
        "previous 73.6, BM25 71.0, MiniLM 74.9, hybrid 78.8",
        None,
    ),
    ("hint3-sofmattress", RIGHT, "previous 73.6", Some(73.6)),
    (
        "hint3-sofmattress",
        UNCOVERED,
        "previous 54.2, hybrid 27.1 at 73.6 right",
        Some(20.0),
    ),
    (
        "ja-certificate-faq",
        FIRST,
        "previous 55.8, BM25 47.7, MiniLM 37.2, hybrid 54.7",
        Some(63.0),
    ),
    ("ja-certificate-faq", UNCOVERED, "previous 41.3", None),
];

#[derive(Debug, Args)]
pub(crate) struct AccuracyArgs {
    /// Directories with `articles.tsv` (name, language, title, text) and `questions.tsv` (the right article or `-`,
    /// question). Both files start with a header line
    #[arg(required = true, value_name = "DIR")]
    sets: Vec<PathBuf>,
    /// Embedding model for data sets in English
    #[arg(long, default_value = ENGLISH_MODEL)]
    model: String,
    /// Embedding model for other data sets
    #[arg(long, default_value = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2")]
    multilingual_model: String,
    /// Use no model. The targets do not apply
    #[arg(long)]
    keywords_only: bool,
    /// Also report the results at these confidence thresholds, in percent
    #[arg(long, value_name = "PERCENT", value_delimiter = ',')]
    thresholds: Vec<u8>,
    #[command(flatten)]
    node: NodeArgs,
}

/// A measure's name, and its outcome for each question that it applies to.
type Measure = (String, Vec<bool>);

pub(super) async fn run(args: &AccuracyArgs) -> Result<bool> {
    writeln!(
        stdout(),
        "| Data set | Measure | Questions | Percent | Baselines | Target |\n|---|---|---|---|---|---|"
    )?;
    let mut meets_all = true;
    for directory in &args.sets {
        let set = directory.file_name().unwrap_or_default().to_string_lossy();
        for (measure, outcomes) in measure(args, directory).await? {
            let (count, total) = (outcomes.iter().filter(|outcome| **outcome).count(), outcomes.len());
            if total == 0 {
                continue;
            }
            let percent = (1_000.0 * count as f64 / total as f64).round() / 10.0;
            let reference = REFERENCES.iter().find(|row| set == row.0 && measure == row.1);
            let (baselines, target) = reference.map_or(("", None), |row| (row.2, row.3));
            let mut verdict = String::new();
            if let Some(target) = target.filter(|_| !args.keywords_only) {
                let is_met = if measure == UNCOVERED {
                    percent <= target
                } else {
                    percent >= target
                };
                meets_all &= is_met;
                verdict = format!("{target}: {}", if is_met { "met" } else { "missed" });
            }
            writeln!(
                stdout(),
                "| {set} | {measure} | {count} of {total} | {percent:.1} | {baselines} | {verdict} |"
            )?;
        }
    }
    Ok(meets_all)
}

async fn measure(args: &AccuracyArgs, directory: &Path) -> Result<Vec<Measure>> {
    let articles = read_table::<4>(&directory.join("articles.tsv"))?;
    let questions = read_table::<2>(&directory.join("questions.tsv"))?;
    let [_, language, ..] = articles.first().context("the data set has no articles")?;
    let is_english = articles.iter().all(|[_, language, ..]| language == "en");
    let model = if is_english {
        &args.model
    } else {
        &args.multilingual_model
    };
    let mut node = Node::start(&args.node, (!args.keywords_only).then_some(model.as_str())).await?;
    node.publish(&articles).await?;
    let (mut results, mut replies) = (Vec::new(), Vec::new());
    for [expected, question] in &questions {
        results.push((expected.as_str(), node.search(question, language).await?));
        if ["yes", "no"].contains(&expected.as_str()) {
            replies.push(understands(&node, question, expected).await?);
        }
    }
    node.cluster.stop(NODE).await?;

    let in_top = |count: usize| -> Vec<bool> {
        let in_scope = results.iter().filter(|(expected, _)| *expected != OUT_OF_SCOPE);
        in_scope
            .map(|(expected, hits)| hits.iter().take(count).any(|hit| hit.name == *expected))
            .collect()
    };
    let mut measures = vec![
        (FIRST.to_owned(), in_top(1)),
        ("right article in the top three".to_owned(), in_top(3)),
    ];
    measures.extend(answers(&results, None));
    measures.extend(
        args.thresholds
            .iter()
            .flat_map(|percent| answers(&results, Some(*percent))),
    );
    measures.push((YES_NO.to_owned(), replies));
    Ok(measures)
}

/// Returns what a bot would do at a threshold in percent, or else at the server's default.
fn answers(results: &[(&str, Vec<Hit>)], threshold: Option<u8>) -> [Measure; 3] {
    let (mut right, mut wrong, mut uncovered) = (Vec::new(), Vec::new(), Vec::new());
    for (expected, hits) in results {
        let answer = hits
            .first()
            .filter(|hit| threshold.map_or(hit.confident, |percent| hit.confidence * 100.0 >= f64::from(percent)));
        if *expected == OUT_OF_SCOPE {
            uncovered.push(answer.is_some());
        } else {
            right.push(answer.is_some_and(|hit| hit.name == *expected));
            wrong.push(answer.is_some_and(|hit| hit.name != *expected));
        }
    }
    let suffix = threshold.map(|percent| format!(" at {percent}%")).unwrap_or_default();
    [(RIGHT, right), ("answered wrong", wrong), (UNCOVERED, uncovered)]
        .map(|(name, outcomes)| (format!("{name}{suffix}"), outcomes))
}

/// Returns whether a flow takes `reply` to "Did this help?" as the option `expected`.
async fn understands(node: &Node, reply: &str, expected: &str) -> Result<bool> {
    let options = json!([{ "value": "yes", "helpful": true }, { "value": "no", "helpful": false }]);
    let step = json!({ "say": { "en": "Did this help?" }, "choose": { "save_to": "helped", "options": options } });
    let flow = json!({ "steps": [step] });
    let asked = node.admin("flows/try", Some(json!({ "flow": flow }))).await?;
    let turn = json!({ "flow": flow, "text": reply, "flow_state": asked["flow_state"] });
    Ok(node.admin("flows/try", Some(turn)).await?["attributes"]["helped"] == expected)
}

fn read_table<const COLUMNS: usize>(path: &Path) -> Result<Vec<[String; COLUMNS]>> {
    let text = fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))?;
    let rows = text.lines().enumerate().skip(1).map(|(index, line)| {
        let fields = Vec::from_iter(line.split('\t').map(str::to_owned));
        <[String; COLUMNS]>::try_from(fields)
            .map_err(|_| anyhow!("{}:{}: expected {COLUMNS} columns", path.display(), index + 1))
    });
    rows.collect()
}
