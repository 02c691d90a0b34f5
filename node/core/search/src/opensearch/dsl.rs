//! The OpenSearch mapping, and the translation of records and conditions to it.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use routing::ids::CustomerId;
use serde_json::{Value, json};

use crate::plan::{Condition, Hit, Hits, Plan};
use crate::query::Direction;
use crate::record::{Column, Record};

/// The size of a page of facts, which is the most that OpenSearch allows by default. Tests use tiny pages.
const SCAN_PAGE: usize = if cfg!(test) { 2 } else { 10_000 };
/// The most values that OpenSearch allows in one `terms` query by default.
const TERMS_MAX: usize = 65_536;

pub(super) fn index_definition(alias: &str, shards: u64) -> Value {
    // kaiwa has already tokenized the text. The gap keeps a phrase from spanning two messages.
    let tokens = json!({"type": "text", "analyzer": "whitespace", "norms": false, "position_increment_gap": 1});
    let mut properties = json!({
        "id": {"type": "keyword"},
        "keywords": {"type": "keyword", "doc_values": false},
        "title": tokens,
        "text": tokens,
        "customer": {"type": "keyword", "index": false},
        "facts": {"type": "keyword", "index": false},
        "position": {"type": "keyword", "index": false, "doc_values": false, "store": true},
    });
    for column in Column::ALL {
        properties[column.name()] = json!({"type": "long"});
    }
    json!({
        "settings": {
            "index.number_of_shards": shards,
            "index.auto_expand_replicas": "0-1",
            // By default, a purge skips segments with less than 10% of deleted documents.
            "index.merge.policy.expunge_deletes_allowed": 0,
            // By default, deleted documents are kept for 12 hours for a replica that is offline.
            "index.soft_deletes.retention_lease.period": "1h",
        },
        "mappings": {"dynamic": "strict", "_source": {"enabled": false}, "properties": properties},
        "aliases": {alias: {}},
    })
}

pub(super) fn document(record: Record) -> Value {
    let mut document = json!({
        "id": format!("{:032x}", record.id),
        "keywords": record.keywords,
        "title": record.title,
        "text": record.text,
    });
    for (column, number) in Column::ALL.into_iter().zip(record.numbers) {
        document[column.name()] = json!(number);
    }
    if !record.facts.is_empty() {
        document["facts"] = json!(BASE64_STANDARD.encode(&record.facts));
    }
    if let Some(customer) = record.customer {
        document["customer"] = json!(customer.0);
    }
    document
}

pub(super) fn query(condition: &Condition) -> Value {
    let queries = |conditions: &[Condition]| conditions.iter().map(query).collect::<Vec<_>>();
    match condition {
        Condition::And(all) if all.is_empty() => json!({"match_all": {}}),
        Condition::And(all) => json!({"bool": {"filter": queries(all)}}),
        Condition::Or(any) if any.is_empty() => json!({"match_none": {}}),
        Condition::Or(any) => json!({"bool": {"should": queries(any), "minimum_should_match": 1}}),
        Condition::Not(excluded) => json!({"bool": {"filter": {"match_all": {}}, "must_not": query(excluded)}}),
        Condition::Keywords(keywords) if keywords.len() > TERMS_MAX => {
            let parts = keywords
                .chunks(TERMS_MAX)
                .map(|part| Condition::Keywords(part.to_vec()));
            query(&Condition::Or(parts.collect()))
        }
        Condition::Keywords(keywords) => json!({"terms": {"keywords": keywords}}),
        Condition::Range(column, min, max) => json!({"range": {column.name(): {"gte": min, "lte": max}}}),
        Condition::CreatedBefore(ms) => json!({"range": {"id": {"lt": format!("{ms:012x}")}}}),
        Condition::Words(field, words) => json!({"terms": {field.name(): words}}),
        Condition::Prefix(field, prefix) => json!({"prefix": {field.name(): prefix}}),
        Condition::Phrase(field, tokens) => json!({"match_phrase": {field.name(): tokens.join(" ")}}),
        Condition::PhrasePrefix(field, tokens, prefix) => {
            // `match_phrase_prefix` silently drops matches beyond its limit of expansions, whereas this query fails.
            let mut clauses: Vec<Value> = tokens
                .iter()
                .map(|token| json!({"span_term": {field.name(): token}}))
                .collect();
            clauses.push(json!({"span_multi": {"match": {"prefix": {field.name(): prefix}}}}));
            json!({"span_near": {"clauses": clauses, "slop": 0, "in_order": true}})
        }
    }
}

pub(super) fn search(plan: &Plan) -> Value {
    let order = match plan.direction {
        Direction::Ascending => "asc",
        Direction::Descending => "desc",
    };
    let key = plan.column.map_or("_score", Column::name);
    let boosts: Vec<Value> = plan
        .boosts
        .iter()
        .map(|(condition, points)| json!({"constant_score": {"filter": query(condition), "boost": points}}))
        .collect();
    let mut body = json!({
        "query": {"bool": {"filter": query(&plan.condition), "should": boosts}},
        "sort": [{key: order}, {"id": order}],
        "size": plan.fetch_limit(),
        "track_total_hits": plan.count,
        "_source": false,
        "docvalue_fields": ["customer"],
    });
    if let Some((value, id)) = plan.after {
        body["search_after"] = json!([value, format!("{id:032x}")]);
    }
    body
}

/// Reads the response to a search. Returns `None` if it is malformed.
pub(super) fn hits(response: &Value) -> Option<Hits> {
    let mut hits = Vec::new();
    for hit in response["hits"]["hits"].as_array()? {
        let (value, id) = (&hit["sort"][0], &hit["sort"][1]);
        hits.push(Hit {
            // A score is a whole number in floating-point notation.
            value: value.as_u64().or_else(|| value.as_f64().map(|score| score as u64))?,
            id: u128::from_str_radix(id.as_str()?, 16).ok()?,
            customer: hit["fields"]["customer"][0]
                .as_str()
                .map(|id| CustomerId(id.to_owned())),
        });
    }
    let total = response["hits"]["total"]["value"].as_u64().unwrap_or(0);
    Some(Hits { hits, total })
}

/// Returns the request for the first page of facts. IDs never change, so no document can occur on two pages.
pub(super) fn scan(condition: &Condition) -> Value {
    json!({
        "query": {"bool": {"filter": query(condition)}},
        "sort": [{"id": "asc"}],
        "size": SCAN_PAGE,
        "track_total_hits": false,
        "stored_fields": "_none_",
        "docvalue_fields": ["facts"],
    })
}

/// Visits a page of facts, and returns the `search_after` of the next page, which is null after the last one. Returns
/// `None` if the response is malformed.
pub(super) fn visit_facts(response: &Value, visit: &dyn Fn(&[u8])) -> Option<Value> {
    let hits = response["hits"]["hits"].as_array()?;
    for encoded in hits.iter().filter_map(|hit| hit["fields"]["facts"][0].as_str()) {
        visit(&BASE64_STANDARD.decode(encoded).ok()?);
    }
    hits.get(SCAN_PAGE - 1)
        .map_or(Some(Value::Null), |last| last.get("sort").cloned())
}
