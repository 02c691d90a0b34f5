//! Passes records to the import, and turns the errors of single records into report entries.

use std::collections::HashSet;
use std::sync::mpsc::SyncSender;
use std::thread;

use anyhow::{Result, anyhow};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::api::{ApiError, is_not_found};
use super::json::{self, Id};
use crate::record::{Contact, Item, Kind, Omission, Record};

/// The number of conversations that are requested from an API at the same time.
const CONCURRENCY: usize = 4;

/// What a reader left out of a record or changed in it.
pub(super) type Warnings = Vec<String>;

/// The reason that a valid record is left out on purpose.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Skip(pub(super) &'static str);

pub(super) struct Output {
    sender: SyncSender<Item>,
    conversations: HashSet<String>,
}

impl Output {
    pub(super) fn new(sender: SyncSender<Item>, done: HashSet<String>) -> Self {
        Self {
            sender,
            conversations: done,
        }
    }

    pub(super) fn send(&self, item: Item) -> Result<()> {
        self.sender.send(item).map_err(|_| anyhow!("the import has stopped"))
    }

    /// Reports a record that is not imported.
    pub(super) fn omit(&self, kind: Kind, location: String, error: impl Into<anyhow::Error>) -> Result<()> {
        self.send(Item::new(location, omission(kind, None, error.into())?))
    }

    /// Returns whether an interrupted run has imported a conversation.
    pub(super) fn is_done(&self, id: &str) -> bool {
        self.conversations.contains(id)
    }

    /// Converts and sends each element of an API's list, whose location is `collection` followed by its ID.
    pub(super) fn each<T: DeserializeOwned>(
        &self,
        kind: Kind,
        collection: &str,
        elements: impl IntoIterator<Item = Result<Value>>,
        mut to_record: impl FnMut(T, &mut Warnings) -> Result<Record>,
    ) -> Result<()> {
        for element in elements {
            let element = element?;
            self.send(convert(kind, location(collection, &element), element, &mut to_record)?)?;
        }
        Ok(())
    }

    /// Like [`Self::each`], for conversations that need further requests. Converts several at a time, keeps their
    /// order, and leaves out those that are done. A list repeats a conversation that changes while it is read.
    pub(super) fn each_conversation<T: DeserializeOwned>(
        &mut self,
        collection: &str,
        mut elements: impl Iterator<Item = Result<Value>>,
        to_record: impl Fn(T, &mut Warnings) -> Result<Record> + Sync,
    ) -> Result<()> {
        let read = |element| convert(Kind::Conversation, location(collection, &element), element, &to_record);
        loop {
            let new = elements.by_ref().filter(|element| {
                let id = element.as_ref().ok().and_then(Id::of);
                id.is_none_or(|id| self.conversations.insert(id.0))
            });
            let batch: Vec<Value> = new.take(CONCURRENCY).collect::<Result<_>>()?;
            if batch.is_empty() {
                return Ok(());
            }
            thread::scope(|scope| {
                let workers: Vec<_> = batch.into_iter().map(|element| scope.spawn(|| read(element))).collect();
                workers
                    .into_iter()
                    .try_for_each(|worker| self.send(worker.join().map_err(|_| anyhow!("the reader panicked"))??))
            })?;
        }
    }

    /// Reports the failure of a part that the import can do without, such as a help center that is not enabled.
    pub(super) fn optional<T: Default>(&self, kind: Kind, collection: &str, result: Result<T>) -> Result<T> {
        result.or_else(|error| {
            let error = match is_not_found(&error) {
                true => error.context(Skip("the account does not have this feature")),
                false => error,
            };
            self.omit(kind, collection.to_owned(), error).map(|()| T::default())
        })
    }
}

fn location(collection: &str, element: &Value) -> String {
    format!("{collection}/{}", Id::of(element).unwrap_or_default())
}

/// Converts a JSON object to an item. Fails only if the rest of the import would fail too.
pub(super) fn convert<T: DeserializeOwned>(
    kind: Kind,
    location: String,
    object: Value,
    to_record: impl FnOnce(T, &mut Warnings) -> Result<Record>,
) -> Result<Item> {
    let id = Id::of(&object).map(|id| id.0);
    let mut warnings = Vec::new();
    let record = json::parse(object).and_then(|parsed| to_record(parsed, &mut warnings));
    let record = record.or_else(|error| omission(kind, id, error))?;
    warnings.sort();
    warnings.dedup();
    Ok(Item {
        location,
        record,
        warnings,
    })
}

pub(super) fn omission(kind: Kind, id: Option<String>, error: anyhow::Error) -> Result<Record> {
    if error.downcast_ref().is_some_and(ApiError::is_fatal) {
        return Err(error);
    }
    let omission = Omission {
        kind,
        id,
        reason: format!("{error:#}"),
    };
    Ok(match error.is::<Skip>() {
        true => Record::Skipped(omission),
        false => Record::Rejected(omission),
    })
}

/// Returns the part of a contact that a conversation needs. Readers keep it in memory for every user.
pub(super) fn summary(contact: &Contact) -> Contact {
    Contact {
        notes: None,
        fields: Default::default(),
        ..contact.clone()
    }
}
