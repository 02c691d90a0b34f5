//! Changes to configuration resources (documents). All changes of one command apply atomically.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::Principal;
use crate::documents::{Checkpoint, DocumentChange, DocumentContent, DocumentId, DocumentVersion, Needed};
use crate::event::{Event, Receipt};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::validate;

/// A document that is there. What it says is no part of the state: it is told as an event, under this version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Document {
    pub version: u64,
    pub needs: Vec<Needed>,
    pub checkpoint: Checkpoint,
}

pub(crate) fn change(
    d: &mut Draft<'_>,
    changes: &[DocumentChange],
    by: &Principal,
    note: &str,
) -> Result<Receipt, Rejection> {
    validate::supervisor(d, by)?;
    validate::at_most("note", note.len(), limits::REMARK_MAX_BYTES)?;
    validate::at_most("number of changes", changes.len(), limits::DOCUMENT_CHANGES_MAX)?;
    let version = d.kept().documents_version + 1;
    for DocumentChange {
        document,
        expected,
        content,
    } in changes
    {
        named(document)?;
        if d.changes.documents.contains_key(document) {
            return Err(validate::invalid(&document.to_string(), "it is changed twice"));
        }
        let row = d.document(document);
        let current = row.map_or(0, |row| row.version);
        let checkpoint = match row {
            Some(row) => row.checkpoint.clone(),
            None => Checkpoint {
                begins_after: d.kept().feed.last,
                ..Checkpoint::default()
            },
        };
        if let Some(expected) = expected.filter(|expected| *expected != current) {
            return Err(Rejection::StaleDocument {
                document: document.to_string(),
                expected,
                current,
            });
        }
        match content {
            Some(content) => within_limits(document, content)?,
            None if current == 0 => return Err(Rejection::UnknownDocument(document.to_string())),
            None => {}
        }
        d.put_document(
            document,
            content.as_ref().map(|content| Document {
                version,
                needs: content.needs.clone(),
                checkpoint,
            }),
        );
        d.tell(Event::Document(Arc::new(DocumentVersion {
            document: document.clone(),
            version,
            at_ms: d.at_ms,
            by: by.clone(),
            note: note.to_owned(),
            body: content.as_ref().map(|content| content.body.clone()),
        })));
    }
    validate::at_most("number of documents", d.documents().count(), limits::DOCUMENTS_MAX)?;
    nothing_missing(d, changes)?;
    Ok(Receipt {
        seq: Some(version),
        ..d.receipt()
    })
}

/// No event tells of it, and the document stays in its version.
pub(crate) fn checkpoint(
    d: &mut Draft<'_>,
    document: &DocumentId,
    expected: u64,
    content: &Arc<str>,
) -> Result<Receipt, Rejection> {
    validate::at_most("checkpoint", content.len(), limits::CHECKPOINT_MAX_BYTES)?;
    let row = d.document(document);
    let row = row.ok_or_else(|| Rejection::UnknownDocument(document.to_string()))?;
    let Checkpoint {
        revision, begins_after, ..
    } = row.checkpoint;
    if revision != expected {
        return Err(Rejection::StaleDocument {
            document: format!("the checkpoint of {document}"),
            expected,
            current: revision,
        });
    }
    let content = content.clone();
    let next = Checkpoint {
        revision: revision + 1,
        content,
        begins_after,
    };
    d.changes.checkpoint = Some((document.clone(), next));
    Ok(d.receipt())
}

fn named(document: &DocumentId) -> Result<(), Rejection> {
    for (what, text) in [("kind", &document.kind), ("name", &document.name)] {
        validate::name(what, text)?;
        if text.chars().any(char::is_control) {
            return Err(validate::invalid(what, "there is a control character in it"));
        }
    }
    Ok(())
}

fn within_limits(document: &DocumentId, content: &DocumentContent) -> Result<(), Rejection> {
    validate::at_most(
        &document.to_string(),
        content.body.len(),
        limits::DOCUMENT_BODY_MAX_BYTES,
    )?;
    validate::at_most("what a document names", content.needs.len(), limits::DOCUMENT_NEEDS_MAX)
}

/// Whatever the documents name is there after all changes.
fn nothing_missing(d: &Draft<'_>, changes: &[DocumentChange]) -> Result<(), Rejection> {
    for needed in changes
        .iter()
        .filter_map(|change| change.content.as_ref())
        .flat_map(|content| &content.needs)
    {
        match needed {
            Needed::Queue(queue) => _ = d.queue(*queue)?,
            Needed::Document(other) if d.document(other).is_some() => {}
            Needed::Document(other) => return Err(Rejection::UnknownDocument(other.to_string())),
        }
    }
    for gone in changes.iter().filter(|change| change.content.is_none()) {
        let gone = &gone.document;
        if let Some(by) = who_needs(d, &Needed::Document(gone.clone())) {
            return Err(Rejection::InUse {
                what: gone.to_string(),
                by: by.to_string(),
            });
        }
    }
    Ok(())
}

/// The first document that names it.
pub(crate) fn who_needs<'d>(d: &'d Draft<'_>, needed: &Needed) -> Option<&'d DocumentId> {
    let mut all = d.documents();
    all.find(|(_, row)| row.needs.contains(needed)).map(|(id, _)| id)
}
