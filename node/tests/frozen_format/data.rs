//! Describes the format of all stored and transmitted data other than commands, so that tests can detect changes. This
//! covers database rows, replies, metadata snapshots and messages between nodes.

use std::collections::BTreeSet;

use cluster::serde_types::{TypeVisitor, visit_types};
use engine::metadata::ClusterMetadata;
use engine::metadata::MetadataReply;
use engine::rpc;
use engine::store::report_rows::PackedRow;
use engine::store::{appearances, tables};
use routing::command::{COMMAND_SCHEMA, Command, Envelope};
use routing::conversation::files::FileHead;
use routing::event::feed::FeedItem;
use routing::event::{ClosedConversation, Entry, Receipt};
use routing::ids::{AgentId, Channel, ConversationId, FileId, TenantId};
use routing::platform::appearances::Appearance;
use routing::platform::contacts::{ContactUpdateRecord, Feedback};
use routing::platform::keys::{CustomerNumber, KeyPath};
use routing::rejection::Rejection;
use routing::report::{Metrics, RowKey};
use routing::settings::resources::{ResourceId, ResourceVersion};
use routing::state::State;
use routing::view::Presence;
use serde::de::DeserializeOwned;

use super::sampler::{Schema, explore, insert};

const TENANT: TenantId = TenantId(1);

/// A description of rows, replies and peer frames.
#[derive(Default)]
pub(super) struct Description<'a> {
    frozen: Option<&'a Schema>,
    json_variants: &'a [String],
    /// The current form of everything that is frozen.
    pub schema: Schema,
    /// The names of the variants, types, fields and frame kinds that were added.
    pub added: BTreeSet<String>,
}

impl TypeVisitor for Description<'_> {
    fn visit<T: DeserializeOwned>(&mut self) {
        let (schema, samples) = explore::<T>(self.frozen, self.json_variants, true);
        for (name, description) in schema {
            insert(&mut self.schema, self.frozen, name, description);
        }
        for sample in samples {
            self.added.extend(sample.new_variants);
            self.added
                .extend(sample.new_fields.iter().map(|name| format!("field {name}")));
        }
    }
}

impl Description<'_> {
    fn add(&mut self, name: String, description: String) {
        match self.frozen.is_none_or(|frozen| frozen.contains_key(&name)) {
            true => _ = self.schema.insert(name, description),
            false => _ = self.added.insert(name),
        }
    }
}

/// Describes the current format. See [`explore`] for the arguments.
pub(super) fn describe<'a>(frozen: Option<&'a Schema>, json_variants: &'a [String]) -> Description<'a> {
    let mut all = Description {
        frozen,
        json_variants,
        ..Description::default()
    };
    visit_types(&mut all);
    add_frames(&mut all);
    add_row_values(&mut all);
    add_row_keys(&mut all);
    all.visit::<ClusterMetadata>();
    all.visit::<MetadataReply>();
    all.visit::<Receipt>();
    all.visit::<Rejection>();
    all
}

fn add_frames(all: &mut Description<'_>) {
    all.visit::<engine::archive::status::NodeArchiveStatus>();
    all.visit::<gateway::websocket::fallback::PipeOperation>();
    all.visit::<gateway::websocket::fallback::Outcome>();
    all.visit::<engine::store::journal::Record>();
    all.visit::<engine::store::move_steps::MoveCommand>();
    all.visit::<routing::state::MoveRefusal>();
    all.visit::<routing::state::ShardMove>();
    all.visit::<Option<engine::traffic::TenantLimits>>();
    all.visit::<engine::traffic::TrafficReport>();
    all.visit::<rpc::IndexCall>();
    all.visit::<rpc::ListenCall>();
    all.visit::<rpc::ListenCallV2>();
    all.visit::<rpc::ListenReply>();
    all.visit::<rpc::PushHead>();
    all.visit::<engine::query::AnyQuery>();
    all.visit::<rpc::QueryCall>();
    all.visit::<rpc::QueryReply>();
    all.visit::<rpc::SignalFrame>();
    all.visit::<rpc::TypingFrame>();
    all.visit::<rpc::ViewingFrame>();
    all.visit::<rpc::WirePush>();
    let kinds = [
        rpc::QUERY,
        rpc::LISTEN,
        rpc::TYPING,
        rpc::PUSHES,
        rpc::QUERY_SETTINGS,
        rpc::RIGHTS,
        rpc::REDACTION_RULES,
        rpc::WAIT_FOR_FEED,
        rpc::SIGNAL,
        rpc::ARCHIVE,
        rpc::GATEWAY,
        rpc::VIEWING,
        rpc::TRAFFIC,
        rpc::QUERY_STALE,
        rpc::LISTEN_V2,
        rpc::INDEX,
    ];
    for (position, kind) in kinds.iter().enumerate() {
        all.add(format!("frame kind {position:02}"), format!("{kind:?}"));
    }
}

fn add_row_values(all: &mut Description<'_>) {
    all.visit::<ClosedConversation>();
    all.visit::<ContactUpdateRecord>();
    all.visit::<engine::store::provided_details::ProvidedDetail>();
    all.visit::<ResourceVersion>();
    all.visit::<Entry>();
    all.visit::<FeedItem>();
    all.visit::<tables::FeedData>();
    all.visit::<tables::ContactVisibility>();
    all.visit::<routing::platform::repeats::Mark>();
    all.visit::<Feedback>();
    all.visit::<PackedRow>();
    all.visit::<Metrics>();
    all.visit::<FileHead>();
    all.visit::<Presence>();
    all.visit::<RowKey>();

    // The bytes of an encrypted row also depend on the cipher and on how its key is derived.
    let mut state = State::new();
    let name = "shop".to_owned();
    for (index, command) in (1..).zip([Command::PutTenant { name }, Command::InitializeKeys { seed: [7; 16] }]) {
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key: None,
            command,
        };
        state.apply(index, index, &envelope, &mut Vec::new()).unwrap();
    }
    let keys = state.tenant(TENANT).unwrap().keys();
    let place = KeyPath::conversation(ConversationId(2));
    let encrypted = tables::Encryptor::default()
        .encrypt(TENANT, keys, place, &"text")
        .unwrap();
    all.add("encrypted row".to_owned(), format!("{encrypted:x}"));
    all.add("plain row".to_owned(), format!("{:x}", tables::plain(&"text")));
}

fn add_row_keys(all: &mut Description<'_>) {
    let (conversation, customer, file) = (ConversationId(2), CustomerNumber(3), FileId(4));
    let channel = Channel("sms".to_owned());
    let resource = ResourceId {
        kind: "macro".to_owned(),
        name: "hello".to_owned(),
    };
    let author = (Appearance::Author, "hana@example.org");
    let appearance = appearances::key(TENANT, &Default::default(), author, conversation);
    let keys = [
        (
            tables::ADDRESSES,
            tables::address_key(TENANT, &Default::default(), &channel, "+1", 5, 6),
        ),
        (tables::AUDIT, tables::feed_key(TENANT, 5)),
        (tables::CLOSED, tables::conversation_key(TENANT, conversation)),
        (tables::CUSTOMERS, tables::fact_key(TENANT, customer, 5, 6)),
        (tables::CUSTOMERS, tables::detail_key(TENANT, customer, "name", true)),
        (tables::CUSTOMERS, tables::visit_key(TENANT, customer, conversation)),
        (tables::RESOURCES, tables::resource_key(TENANT, &resource, 5)),
        (tables::ENTRIES, tables::entry_key(TENANT, conversation, 5)),
        (tables::FEED, tables::feed_key(TENANT, 5)),
        (tables::FEEDBACK, tables::feedback_key(TENANT, (conversation, 5))),
        (tables::FILES, tables::file_key(TENANT, file)),
        (tables::FILE_PARTS, tables::part_key(TENANT, file, 5)),
        (tables::PRESENCES, tables::presence_key(TENANT, 5, AgentId(6), 7)),
        (tables::REPORTS, tables::report_key(TENANT, 4, 5, 6, 7)),
        (tables::REPLACEMENTS, tables::replacement_key(TENANT, conversation, 5)),
        (tables::STORED_FILES, tables::child_key(TENANT, conversation, 4)),
        (
            tables::MARKS,
            tables::mark_key(
                TENANT,
                routing::platform::repeats::MarkId {
                    at_ms: 4,
                    index: 5,
                    place: 6,
                    customer,
                },
            ),
        ),
        (tables::DERIVED, tables::child_key(TENANT, conversation, 3)),
        (
            tables::CONTACT_VISIBILITY,
            tables::conversation_key(TENANT, conversation),
        ),
        (tables::RECORD_PARTS, tables::record_part_key(TENANT, 3, 4)),
        (tables::APPEARANCES, appearance.unwrap()),
    ];
    for (position, (table, key)) in keys.into_iter().enumerate() {
        let key = bytes::Bytes::from(key);
        all.add(format!("row key {position:02}"), format!("table {table}, {key:x}"));
    }
}
