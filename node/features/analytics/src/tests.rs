//! Tests that read the files back. `cargo xtask suite history duckdb` runs the documented queries on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::json;
use testing::{AIKO, OTHER_TENANT, OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

use crate::encode::{Column, Value, encode};
use crate::export::Exporter;
use crate::{AnalyticsFeature, SyncOptions, SyncReport, schema, sync};

type Row = BTreeMap<String, Field>;

fn rows_of(file: Bytes) -> Vec<Row> {
    let reader = SerializedFileReader::new(file).unwrap();
    let rows = reader.get_row_iter(None).unwrap();
    rows.map(|row| row.unwrap().into_columns().into_iter().collect())
        .collect()
}

fn text(value: impl ToString) -> Field {
    Field::Str(value.to_string())
}

fn list(field: &Field) -> &[Field] {
    match field {
        Field::ListInternal(list) => list.elements(),
        other => panic!("not a list: {other:?}"),
    }
}

struct Export {
    node: TestNode,
    store: Arc<dyn ObjectStore>,
    /// The path of a closed conversation with two messages and a rating.
    path: String,
}

impl Export {
    async fn new() -> Self {
        let node = TestNode::new(vec![Arc::new(AnalyticsFeature::default())]).await;
        let (id, epoch) = node.assigned_conversation().await;
        let (path, ann, aiko) = (format!("/v1/conversations/{id}"), customer("ann"), agent("aiko"));
        let (messages, epoch) = (format!("{path}/messages"), json!({ "epoch": epoch }));
        node.post(&messages, &ann, json!({"body": {"text": "こんにちは"}}))
            .await
            .ok();
        node.post(
            &messages,
            &aiko,
            json!({"epoch": epoch["epoch"], "body": {"text": "Hi"}}),
        )
        .await
        .ok();
        node.post(&format!("{path}/close"), &aiko, epoch.clone()).await.ok();
        node.post(&format!("{path}/wrap-up/finish"), &aiko, epoch).await;
        node.post(
            &format!("{path}/rating"),
            &ann,
            json!({"rating": 4, "comment": "Quick"}),
        )
        .await
        .ok();
        let store = Arc::new(InMemory::new());
        Self { node, store, path }
    }

    async fn sync(&self) -> anyhow::Result<SyncReport> {
        let (state, tenant, from, until) = (self.node.state.clone(), OWN_TENANT, None, None);
        sync(
            &Exporter { state, tenant },
            &self.store,
            &SyncOptions { tenant, from, until },
        )
        .await
    }

    async fn rows(&self, table: &str) -> Vec<Row> {
        let (prefix, mut rows) = (Path::from(format!("v1/{table}")), Vec::new());
        let mut files = self.store.list(Some(&prefix));
        while let Some(file) = files.try_next().await.unwrap() {
            let content = self.store.get(&file.location).await.unwrap();
            rows.extend(rows_of(content.bytes().await.unwrap()));
        }
        rows
    }
}

#[tokio::test]
async fn files_are_the_same_before_and_after_archiving() {
    let mut export = Export::new().await;
    export.sync().await.unwrap();
    let conversations = export.rows("conversations").await;
    assert_eq!(conversations.len(), 1);
    let row = &conversations[0];
    assert_eq!((&row["queue_id"], &row["agent_id"]), (&text(QUEUE), &text(AIKO)));
    assert_eq!(
        (&row["status"], &row["wait_result"]),
        (&text("closed"), &text("answered"))
    );
    assert_eq!((&row["rating"], &row["disposition"]), (&Field::Long(4), &Field::Null));
    assert!(matches!(row["started_at"], Field::TimestampMillis(_)));
    let messages = export.rows("messages").await;
    let lengths: Vec<_> = messages
        .iter()
        .map(|row| (row["author"].clone(), row["characters"].clone()))
        .collect();
    assert!(lengths.ends_with(&[(text("customer"), Field::Long(5)), (text("agent"), Field::Long(2))]));
    let segments = export.rows("handling_segments").await;
    assert_eq!((segments.len(), &segments[0]["end_reason"]), (1, &text("closed")));
    let intervals = export.rows("queue_intervals").await;
    assert!(intervals.iter().any(|row| row["answered"] == Field::Long(1)));
    assert!(
        export
            .rows("presence")
            .await
            .iter()
            .any(|row| row["status"] == text("available"))
    );
    let agents = export.rows("agents").await;
    assert!(agents.iter().any(|row| list(&row["queue_ids"]) == [text(QUEUE)]));

    assert_eq!(export.node.archive_now().await.len(), 1);
    export.store = Arc::new(InMemory::new());
    export.sync().await.unwrap();
    assert_eq!(export.rows("conversations").await, conversations);
    assert_eq!(export.rows("messages").await, messages);
    assert_eq!(export.rows("handling_segments").await, segments);
}

#[tokio::test]
async fn later_changes_reach_the_files() {
    let export = Export::new().await;
    let (node, sue) = (&export.node, supervisor());
    node.resource("tag", "refund", json!({})).await.ok();
    node.archive_now().await;
    let first = export.sync().await.unwrap();
    assert!(
        export.sync().await.unwrap().written + 4 <= first.written,
        "only KPIs may be rewritten"
    );
    let key = export.rows("conversations").await[0]["contact_key"].clone();

    node.call(
        "PATCH",
        &format!("{}/tags", export.path),
        &sue,
        json!({"add": ["refund"]}),
    )
    .await
    .ok();
    export.sync().await.unwrap();
    assert_eq!(list(&export.rows("conversations").await[0]["tags"]), [text("refund")]);

    node.post("/v1/conversations", &customer("bob"), json!({"channel": "web_chat"}))
        .await
        .ok();
    export.sync().await.unwrap();
    node.post("/v1/contacts/bob/merge", &sue, json!({"merged_id": "ann"}))
        .await
        .ok();
    export.sync().await.unwrap();
    let rows = export.rows("conversations").await;
    assert_eq!(rows[0]["contact_key"], rows[1]["contact_key"]);
    assert_ne!(rows[0]["contact_key"], key);

    node.call("DELETE", &export.path, &sue, json!(null)).await.ok();
    export.sync().await.unwrap();
    assert_eq!(export.rows("conversations").await.len(), 1);
    assert!(export.rows("handling_segments").await.is_empty());
}

#[tokio::test]
async fn only_own_partitions_without_data_are_deleted() {
    let export = Export::new().await;
    let [expired, foreign] =
        ["data", "mine"].map(|name| Path::from(format!("v1/messages/day=2001-01-01/{name}.parquet")));
    for path in [&expired, &foreign] {
        export.store.put(path, "old".into()).await.unwrap();
    }
    assert_eq!(export.sync().await.unwrap().deleted, 1);
    assert!(export.store.head(&expired).await.is_err() && export.store.head(&foreign).await.is_ok());

    let (state, tenant, from, until) = (export.node.state.clone(), OTHER_TENANT, None, None);
    let refused = sync(
        &Exporter { state, tenant },
        &export.store,
        &SyncOptions { tenant, from, until },
    )
    .await;
    assert!(refused.unwrap_err().to_string().contains("holds the export of"));
}

#[tokio::test]
async fn invalid_days_and_cursors_are_refused() {
    let export = Export::new().await;
    for (rest, code) in [
        ("tables/messages", "bad_parameter"),
        ("tables/messages?day=2026-02-30", "bad_parameter"),
        ("changes?cursor=1", "bad_cursor"),
    ] {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/analytics/{rest}");
        assert_eq!(export.node.admin("GET", &path, None).await.problem(), (400, code));
    }
}

#[tokio::test]
async fn large_file_is_streamed_in_row_groups() {
    let columns: Vec<Column<u64>> = vec![("number", Value::<u64>::Integer(|row| Some(*row)), "")];
    let pages = stream::iter([0..40_000_u64, 40_000..40_005]).map(|range| Ok(range.collect()));
    let parts: Vec<Bytes> = encode(columns, pages.boxed()).unwrap().try_collect().await.unwrap();
    assert_eq!(parts.len(), 2);
    let rows = rows_of(parts.concat().into());
    assert_eq!((rows.len(), &rows[40_004]["number"]), (40_005, &Field::Long(40_004)));
}

fn markdown<R>(columns: Vec<Column<R>>) -> String {
    let mut table = "| Column | Type | Description |\n|---|---|---|".to_owned();
    for (name, value, description) in columns {
        let kind = match value {
            Value::Text(_) => "string",
            Value::Integer(_) => "int64",
            Value::Timestamp(_) => "timestamp",
            Value::Boolean(_) => "boolean",
            Value::TextList(_) => "list of strings",
        };
        table.push_str(&format!("\n| `{name}` | {kind} | {description} |"));
    }
    table
}

#[test]
fn documented_schema_matches_the_code() {
    let page = include_str!("../../../../docs/supervisors/analytics.md");
    assert!(page.contains(&format!("This is version {}.", crate::SCHEMA_VERSION)));
    let documented: Vec<&str> = page
        .split("\n\n")
        .filter(|block| block.starts_with("| Column |"))
        .collect();
    let actual = [
        markdown(schema::conversations()),
        markdown(schema::handling_segments()),
        markdown(schema::messages()),
        markdown(schema::presence()),
        markdown(schema::interval_columns()),
        markdown(schema::queue_columns()),
        markdown(schema::agent_columns()),
        markdown(schema::queues()),
        markdown(schema::agents()),
        markdown(schema::teams()),
    ];
    assert_eq!(documented, actual);
}
