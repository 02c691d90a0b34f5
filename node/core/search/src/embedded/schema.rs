//! The tantivy schema, and the translation of records and conditions to it.

use std::ops::Bound;

use tantivy::query::{
    AllQuery, BooleanQuery, EmptyQuery, Occur, PhraseQuery, Query, RangeQuery, RegexPhraseQuery, TermQuery,
    TermSetQuery,
};
use tantivy::schema::{FAST, Field, IndexRecordOption, STORED, Schema, TextFieldIndexing, TextOptions};
use tantivy::{TantivyDocument, Term};

use crate::plan::{Condition, TextField};
use crate::record::{Column, Record};

/// The column with the first 64 bits of the ID.
pub(super) const ID_HIGH: &str = "id_high";
/// The column with the last 64 bits of the ID.
pub(super) const ID_LOW: &str = "id_low";
/// The column with a conversation's facts.
pub(super) const FACTS: &str = "facts";

/// The largest set of terms that becomes a union, which can skip documents. A `TermSetQuery` first reads every posting
/// of its terms, so it takes time in proportion to all of history.
const UNION_TERMS_MAX: usize = 64;

pub(super) struct Fields {
    pub(super) keywords: Field,
    pub(super) text: Field,
    /// A contact's ID, which is the only stored field.
    pub(super) customer: Field,
    title: Field,
    id_high: Field,
    id_low: Field,
    facts: Field,
    /// The fields of [`Column::ALL`].
    columns: [Field; 5],
}

pub(super) fn build() -> (Schema, Fields) {
    // Relevance does not depend on the length of a field, so no field has norms.
    let indexed = |tokenizer: &str, option: IndexRecordOption| {
        let indexing = TextFieldIndexing::default()
            .set_tokenizer(tokenizer)
            .set_index_option(option)
            .set_fieldnorms(false);
        TextOptions::default().set_indexing_options(indexing)
    };
    let tokens = indexed("whitespace", IndexRecordOption::WithFreqsAndPositions);
    let mut schema = Schema::builder();
    let fields = Fields {
        keywords: schema.add_text_field("keywords", indexed("raw", IndexRecordOption::Basic)),
        text: schema.add_text_field(TextField::Text.name(), tokens.clone()),
        customer: schema.add_text_field("customer", STORED),
        title: schema.add_text_field(TextField::Title.name(), tokens),
        id_high: schema.add_u64_field(ID_HIGH, FAST),
        id_low: schema.add_u64_field(ID_LOW, FAST),
        facts: schema.add_bytes_field(FACTS, FAST),
        columns: Column::ALL.map(|column| schema.add_u64_field(column.name(), FAST)),
    };
    (schema.build(), fields)
}

impl Fields {
    pub(super) fn document(&self, record: &Record) -> TantivyDocument {
        let mut document = TantivyDocument::new();
        // tantivy leaves a gap between the positions of two values, so a phrase cannot span them.
        for (field, values) in [
            (self.keywords, &record.keywords),
            (self.title, &record.title),
            (self.text, &record.text),
        ] {
            for value in values {
                document.add_text(field, value);
            }
        }
        document.add_u64(self.id_high, (record.id >> 64) as u64);
        document.add_u64(self.id_low, record.id as u64);
        for (field, number) in self.columns.into_iter().zip(record.numbers) {
            document.add_u64(field, number);
        }
        if !record.facts.is_empty() {
            document.add_bytes(self.facts, &record.facts);
        }
        if let Some(customer) = &record.customer {
            document.add_text(self.customer, &customer.0);
        }
        document
    }

    pub(super) fn query(&self, condition: &Condition) -> Box<dyn Query> {
        let queries = |conditions: &[Condition]| conditions.iter().map(|each| self.query(each)).collect::<Vec<_>>();
        match condition {
            Condition::And(all) if all.is_empty() => Box::new(AllQuery),
            Condition::And(all) => Box::new(BooleanQuery::intersection(queries(all))),
            Condition::Or(any) if any.is_empty() => Box::new(EmptyQuery),
            Condition::Or(any) => Box::new(BooleanQuery::union(queries(any))),
            Condition::Not(excluded) => {
                let all: Box<dyn Query> = Box::new(AllQuery);
                Box::new(BooleanQuery::new(vec![
                    (Occur::Must, all),
                    (Occur::MustNot, self.query(excluded)),
                ]))
            }
            Condition::Keywords(keywords) => any_term(self.keywords, keywords),
            Condition::Range(column, min, max) => range(self.columns[*column as usize], *min, *max),
            Condition::CreatedBefore(0) => Box::new(EmptyQuery),
            Condition::CreatedBefore(ms) => range(self.id_high, 0, (ms << 16) - 1),
            Condition::Words(field, words) => any_term(self.text_field(*field), words),
            Condition::Prefix(field, prefix) => {
                let bound = |text: &str| Bound::Included(Term::from_field_text(self.text_field(*field), text));
                Box::new(RangeQuery::new(bound(prefix), bound(&format!("{prefix}{}", char::MAX))))
            }
            Condition::Phrase(field, tokens) => Box::new(PhraseQuery::new(terms(self.text_field(*field), tokens))),
            Condition::PhrasePrefix(field, tokens, prefix) => {
                // `PhrasePrefixQuery` silently drops matches beyond its limit of expansions, whereas this query fails.
                // Tokens contain no punctuation, so they need no escaping.
                let patterns = tokens.iter().cloned().chain([format!("{prefix}.*")]).collect();
                Box::new(RegexPhraseQuery::new(self.text_field(*field), patterns))
            }
        }
    }

    fn text_field(&self, field: TextField) -> Field {
        match field {
            TextField::Title => self.title,
            TextField::Text => self.text,
        }
    }
}

fn terms(field: Field, texts: &[String]) -> Vec<Term> {
    texts.iter().map(|text| Term::from_field_text(field, text)).collect()
}

fn any_term(field: Field, texts: &[String]) -> Box<dyn Query> {
    match texts {
        [] => Box::new(EmptyQuery),
        [text] => Box::new(TermQuery::new(
            Term::from_field_text(field, text),
            IndexRecordOption::Basic,
        )),
        _ if texts.len() <= UNION_TERMS_MAX => Box::new(BooleanQuery::union(
            texts.chunks(1).map(|text| any_term(field, text)).collect(),
        )),
        _ => Box::new(TermSetQuery::new(terms(field, texts))),
    }
}

fn range(field: Field, min: u64, max: u64) -> Box<dyn Query> {
    let bound = |value| Bound::Included(Term::from_field_u64(field, value));
    Box::new(RangeQuery::new(bound(min), bound(max)))
}
