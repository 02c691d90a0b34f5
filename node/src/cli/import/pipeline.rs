//! Sends the records of an export to the cluster in batches, while a thread reads the next ones.

use std::mem::take;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use import::convert::{self, Converter, Prepared, STANDARD_FIELDS};
use import::record::{Content, Conversation, Item, Items, Kind, Record, Status};
use policy::resources::{ConversationField, CustomerField};
use protocol::import::{ImportContact, ImportStatus, REQUEST_MAX_BYTES, to_ndjson};
use routing::helpdesk::FIELD_ATTRIBUTES;
use routing::platform::contacts::BUILT_IN_FIELDS;
use serde::Serialize;

use super::attachments::{Copied, Downloader};
use super::client::Client;
use super::report::{Entry, Outcome, Report};
use super::resources::Resources;
use crate::cli::CliError;

const BATCH_RECORDS: usize = 250;
/// The number of conversations in the first batch. Batches double from there, so that the first results appear soon.
const FIRST_BATCH_CONVERSATIONS: usize = 16;
/// The size at which a batch is sent, including the attachments that it holds in memory.
const BATCH_BYTES: usize = 1 << 20;
/// The age at which a batch is sent, because the URLs of attachments expire.
const BATCH_AGE: Duration = Duration::from_secs(10);
/// The size limit for a conversation without the content of its attachments. It fits into any batch.
const LINE_MAX_BYTES: usize = REQUEST_MAX_BYTES - BATCH_BYTES;
/// An upper bound for what an attachment, or the note about a missing one, adds to a line.
const ATTACHMENT_BYTES: usize = 1 << 10;
/// The number of records that are read ahead. Each can hold the attachments of an email thread.
const READ_AHEAD: usize = 16;
const CONCURRENT_COPIES: usize = 4;

/// Companies or contacts that have not been sent yet.
#[derive(Default)]
struct Lines {
    body: Vec<u8>,
    entries: Vec<Entry>,
}

impl Lines {
    fn push(&mut self, line: &impl Serialize, entry: Entry) -> anyhow::Result<()> {
        serde_json::to_writer(&mut self.body, line)?;
        self.body.push(b'\n');
        self.entries.push(entry);
        Ok(())
    }
}

type Conversations = Vec<(Entry, Prepared)>;

#[derive(Default)]
struct Batch {
    companies: Lines,
    contacts: Lines,
    conversations: Conversations,
    conversation_bytes: usize,
}

impl Batch {
    fn is_full(&self) -> bool {
        self.companies.entries.len() + self.contacts.entries.len() + self.conversations.len() >= BATCH_RECORDS
            || self.companies.body.len() + self.contacts.body.len() + self.conversation_bytes >= BATCH_BYTES
    }
}

pub(super) struct Pipeline<'a> {
    client: &'a Client,
    report: &'a mut Report,
    converter: Converter,
    downloader: Downloader,
    resources: Resources<'a>,
    include_open: bool,
    batch: Batch,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(
        client: &'a Client,
        report: &'a mut Report,
        converter: Converter,
        downloader: Downloader,
        include_open: bool,
    ) -> Self {
        Self {
            client,
            report,
            converter,
            downloader,
            resources: Resources::new(client),
            include_open,
            batch: Batch::default(),
        }
    }

    pub(super) async fn run(mut self, items: Items) -> Result<(), CliError> {
        let (sender, mut receiver) = tokio::sync::mpsc::channel(READ_AHEAD);
        let reader = std::thread::spawn(move || {
            for item in items {
                if sender.blocking_send(item?).is_err() {
                    break;
                }
            }
            anyhow::Ok(())
        });
        let (mut sent, mut limit) = (Instant::now(), FIRST_BATCH_CONVERSATIONS);
        while let Some(item) = receiver.recv().await {
            self.add(item).await?;
            let conversations = self.batch.conversations.len();
            if conversations >= limit || self.batch.is_full() || sent.elapsed() >= BATCH_AGE {
                limit += conversations;
                self.flush().await?;
                sent = Instant::now();
            }
        }
        self.flush().await?;
        let summary = &mut self.report.summary;
        for (group, queue) in self.converter.groups {
            summary
                .groups
                .insert(group.unwrap_or_else(|| "(none)".to_owned()), queue);
        }
        for (person, agent) in self.converter.agents {
            let email = person.email.map(|email| format!(" <{email}>")).unwrap_or_default();
            summary.agents.insert(person.name + &email, agent);
        }
        Ok(reader
            .join()
            .map_err(|_| anyhow::anyhow!("the reader stopped unexpectedly"))??)
    }

    async fn add(&mut self, item: Item) -> Result<(), CliError> {
        let (kind, id) = item.record.identity();
        // Contacts need the IDs of their companies.
        if kind != Kind::Company && !self.batch.companies.entries.is_empty() {
            self.flush().await?;
        }
        let mut entry = Entry::new(kind, id.cloned(), item.location);
        entry.warnings = item.warnings;
        let entry = match item.record {
            Record::Company(company) => {
                let line = convert::company(company, &mut entry.warnings);
                return Ok(self.batch.companies.push(&line, entry)?);
            }
            Record::Contact(contact) => {
                let line = self.converter.contact(contact, &mut entry.warnings);
                self.define_contact_fields(&line).await?;
                return Ok(self.batch.contacts.push(&line, entry)?);
            }
            Record::Conversation(conversation) => return self.add_conversation(*conversation, entry).await,
            Record::CannedResponse(response) => self.resources.canned_response(response, entry).await?,
            Record::Article(article) => self.resources.article(&self.converter.source, article, entry).await?,
            Record::Rejected(omission) => entry.with(Outcome::Failed, omission.reason),
            Record::Skipped(omission) => entry.with(Outcome::Skipped, omission.reason),
        };
        self.report.add(entry)
    }

    async fn define_contact_fields(&mut self, contact: &ImportContact) -> Result<(), CliError> {
        for (name, value) in &contact.fields {
            if !STANDARD_FIELDS
                .iter()
                .chain(&BUILT_IN_FIELDS)
                .any(|known| known == name)
                && let Some(failure) = self.resources.define_field::<CustomerField>(name, value).await?
            {
                self.report.add(failure)?;
            }
        }
        Ok(())
    }

    async fn add_conversation(&mut self, conversation: Conversation, mut entry: Entry) -> Result<(), CliError> {
        if conversation.status != Status::Closed && !self.include_open {
            return self
                .report
                .add(entry.with(Outcome::Skipped, "it is not resolved; pass --include-open to import it"));
        }
        let prepared = match self.converter.conversation(conversation, &mut entry.warnings) {
            Ok(prepared) => prepared,
            Err(reason) => return self.report.add(entry.with(Outcome::Failed, reason)),
        };
        let bytes = to_ndjson([&prepared.line]).len() + prepared.attachments.len() * ATTACHMENT_BYTES;
        if bytes > LINE_MAX_BYTES {
            return self.report.add(entry.with(
                Outcome::Failed,
                format!("it has more than {} MiB of text", LINE_MAX_BYTES >> 20),
            ));
        }
        // An export can have two versions of a ticket. The files of the second depend on what the first has stored.
        if self.batch.conversations.iter().any(|(other, _)| other.id == entry.id) {
            self.flush().await?;
        }
        self.define_contact_fields(&prepared.line.contact).await?;
        for (name, value) in &prepared.line.attributes {
            if let Some(name) = name.strip_prefix(FIELD_ATTRIBUTES)
                && let Some(failure) = self.resources.define_field::<ConversationField>(name, value).await?
            {
                self.report.add(failure)?;
            }
        }
        let inline = prepared
            .attachments
            .iter()
            .map(|(_, attachment)| match &attachment.content {
                Content::Bytes(bytes) => bytes.len(),
                Content::Url(_) => 0,
            });
        self.batch.conversation_bytes += bytes + inline.sum::<usize>();
        self.batch.conversations.push((entry, prepared));
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), CliError> {
        let batch = take(&mut self.batch);
        for (route, lines) in [("companies", batch.companies), ("contacts", batch.contacts)] {
            let response = self.client.import(route, &lines.body, self.client.dry_run).await?;
            for (entry, result) in lines.entries.into_iter().zip(response.results) {
                if entry.kind == Kind::Company && result.status != ImportStatus::Erased {
                    self.converter
                        .companies
                        .extend(entry.id.clone().zip(result.customer.clone()));
                }
                self.report.add(entry.with_result(result))?;
            }
        }
        let mut conversations = batch.conversations;
        while !conversations.is_empty() {
            let ready = self.copy_attachments(conversations).await?;
            conversations = self.send(ready).await?;
        }
        Ok(())
    }

    /// Stores the attachments of the conversations that a dry run finds to be new and valid. Returns those to send.
    async fn copy_attachments(&mut self, conversations: Conversations) -> Result<Conversations, CliError> {
        let (client, downloader) = (self.client, &self.downloader);
        let with_files = conversations
            .iter()
            .filter(|(_, prepared)| !prepared.attachments.is_empty());
        let body = to_ndjson(with_files.map(|(_, prepared)| &prepared.line));
        let mut checks = client.import("conversations", &body, true).await?.results.into_iter();
        let copies = stream::iter(conversations).map(|(entry, mut prepared)| {
            let check = if prepared.attachments.is_empty() {
                None
            } else {
                checks.next()
            };
            async move {
                let copied = match check.map(|check| (check.status, check.conversation, check.error)) {
                    Some((ImportStatus::Imported, Some(id), _)) => {
                        Some(downloader.copy(client, id, &mut prepared).await?)
                    }
                    // It must not be stored without its files if it becomes valid in the meantime.
                    Some((.., Some(error))) => Some(Copied::Postponed(error)),
                    _ => None,
                };
                Ok::<_, CliError>((entry, prepared, copied))
            }
        });
        let (mut copies, mut ready) = (copies.buffer_unordered(CONCURRENT_COPIES), Vec::new());
        while let Some((entry, prepared, copied)) = copies.next().await.transpose()? {
            match copied {
                Some(Copied::Postponed(reason)) => {
                    self.report.add(entry.with(Outcome::Failed, reason))?;
                    continue;
                }
                Some(Copied::Ready { missing }) => {
                    let file = Entry::new(Kind::Attachment, entry.id.clone(), entry.location.clone());
                    for _ in missing.len()..prepared.attachments.len() {
                        self.report.add(file.clone())?;
                    }
                    for reason in missing {
                        self.report.add(file.clone().with(Outcome::Skipped, reason))?;
                    }
                }
                None => {}
            }
            ready.push((entry, prepared));
        }
        // Conversations are numbered in this order, which must not depend on the speed of downloads.
        ready.sort_by_cached_key(|(_, prepared)| (prepared.line.started_at_ms, prepared.line.external_id.clone()));
        Ok(ready)
    }

    /// Imports conversations. Returns a follow-up for each one that has new messages since an earlier import.
    async fn send(&mut self, conversations: Conversations) -> Result<Conversations, CliError> {
        let body = to_ndjson(conversations.iter().map(|(_, prepared)| &prepared.line));
        let response = self.client.import("conversations", &body, self.client.dry_run).await?;
        self.report.summary.messages += response.messages;
        let mut follow_ups = Vec::new();
        for ((entry, prepared), result) in conversations.into_iter().zip(response.results) {
            let id = entry.id.as_deref().unwrap_or_default();
            let follow_up = result
                .imported_until_ms
                .and_then(|after_ms| prepared.follow_up(id, after_ms));
            let mut entry = entry.with_result(result);
            if let Some(follow_up) = follow_up {
                let reason = format!(
                    "it has new messages, which belong to the follow-up `{}`",
                    follow_up.line.external_id
                );
                entry = entry.with(Outcome::Changed, reason);
                follow_ups.push((
                    Entry::new(entry.kind, entry.id.clone(), entry.location.clone()),
                    follow_up,
                ));
            }
            self.report.add(entry)?;
        }
        Ok(follow_ups)
    }
}
