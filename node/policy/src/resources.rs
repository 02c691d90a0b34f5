//! What resources say, kind by kind. A kind is a file of its own here and a line in [`KINDS`]: its routes, its place in the API's
//! description and in tenant files follow from its type.

use std::borrow::Cow;

use routing::resources::{Needed, ResourceContent, ResourceId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

use crate::schema_reader::{self, Names, ValidationError};
use crate::toml_input::Item;

mod article;
mod assistant;
mod bot;
mod campaign;
mod canned_response;
mod channel;
mod customer_field;
mod disposition;
mod flow;
mod integration;
mod llm_provider;
mod redaction_rule;
mod retention_rule;
mod secret;
mod survey;
mod tag;
mod voice_line;
mod webhook;
mod webrtc;
mod widget;

pub use article::Article;
pub use assistant::Assistant;
pub use bot::Bot;
pub use campaign::{Campaign, CampaignMessage};
pub use canned_response::CannedResponse;
pub use channel::{
    ChannelAccount, ChannelDriver, Dkim, EmailService, HttpService, InboundMapping, OutboundMapping, PushService,
    ReceiptMapping, RequestEncoding, Signature, SignatureAlgorithm, SignatureFormat, variables,
};
pub use customer_field::{CustomerField, FieldType};
pub use disposition::Disposition;
pub use flow::{
    Flow, FlowAnswerType, FlowArticle, FlowAsk, FlowChoose, FlowEnd, FlowHandoff, FlowHttpRequest, FlowOption, FlowStep,
};
pub use integration::{Integration, IntegrationLookup, IntegrationNotes, over};
pub use llm_provider::LlmProvider;
pub use redaction_rule::{RedactionRule, Redactor};
pub use retention_rule::RetentionRule;
pub use secret::Secret;
pub use survey::{Survey, SurveyDelay, SurveyQuestion, SurveyQuestionType};
pub use tag::Tag;
pub use voice_line::VoiceLine;
pub use webhook::Webhook;
pub use webrtc::WebRtc;
pub use widget::{ProactiveMessage, Widget, WidgetField, WidgetFieldType, WidgetPosition, WidgetVisibility};

/// Every kind; what names others stands behind them.
pub const KINDS: [Kind; 20] = [
    Kind::of::<CannedResponse>(),
    Kind::of::<Disposition>(),
    Kind::of::<CustomerField>(),
    Kind::of::<Tag>(),
    Kind::of::<RedactionRule>(),
    Kind::of::<RetentionRule>(),
    Kind::of::<Secret>(),
    Kind::of::<LlmProvider>(),
    Kind::of::<Webhook>(),
    Kind::of::<ChannelAccount>(),
    Kind::of::<VoiceLine>(),
    Kind::of::<WebRtc>(),
    Kind::of::<Integration>(),
    Kind::of::<Article>(),
    Kind::of::<Flow>(),
    Kind::of::<Bot>(),
    Kind::of::<Assistant>(),
    Kind::of::<Campaign>(),
    Kind::of::<Survey>(),
    Kind::of::<Widget>(),
];

/// A type that resources of one kind have.
pub trait Resource: ToSchema + Serialize + DeserializeOwned + 'static {
    /// In URLs and in files: `[[canned_response]]`.
    const KIND: &'static str;

    /// Whether agents and supervisors read them.
    const STAFF_READABLE: bool = false;

    /// Fields that go in and never come out.
    const HIDDEN: &'static [&'static str] = &[];

    /// What it names: that must be there, and stays.
    fn needs(&self) -> Vec<Needed> {
        Vec::new()
    }

    /// What is wrong beyond what the schema can say: the field, and why.
    fn validation_error(&self) -> Option<(&'static str, String)> {
        None
    }
}

/// The resource of this type and name.
pub fn id_of<T: Resource>(name: &str) -> ResourceId {
    ResourceId {
        kind: T::KIND.to_owned(),
        name: name.to_owned(),
    }
}

/// A kind of resource.
#[derive(Clone, Copy)]
pub struct Kind {
    /// In URLs and in files.
    pub word: &'static str,
    /// The name of its schema.
    pub type_name: fn() -> Cow<'static, str>,
    /// Its schema, and all that it refers to.
    pub schemas: fn(&mut Vec<(String, RefOr<Schema>)>),
    /// Whether agents and supervisors read them.
    pub for_staff: bool,
    /// Fields that go in and never come out.
    pub hidden: &'static [&'static str],
    /// What a resource names: that must be there.
    pub needs: fn(&Value) -> Vec<Needed>,
    read: fn(&Item, &dyn Names, &mut Vec<ValidationError>) -> Option<ResourceContent>,
}

impl Kind {
    const fn of<T: Resource>() -> Self {
        Self {
            word: T::KIND,
            type_name: T::name,
            schemas: |schemas| {
                schemas.push((T::name().into_owned(), T::schema()));
                T::schemas(schemas);
            },
            for_staff: T::STAFF_READABLE,
            hidden: T::HIDDEN,
            needs: |said| T::deserialize(said).map(|said| said.needs()).unwrap_or_default(),
            read: |item, names, faults| {
                let said: T = schema_reader::read(item, names, faults)?;
                if let Some((field, wrong)) = said.validation_error() {
                    faults.push(item.at([field]).fault("invalid_value", wrong, ""));
                    return None;
                }
                Some(ResourceContent {
                    body: serde_json::to_string(&said).ok()?.into(),
                    needs: said.needs(),
                })
            },
        }
    }

    /// The kind of this word.
    pub fn named(word: &str) -> Option<Self> {
        KINDS.into_iter().find(|kind| kind.word == word)
    }

    /// Reads a resource. What is `None` has at least one new fault.
    pub fn read(&self, item: &Item, names: &dyn Names, faults: &mut Vec<ValidationError>) -> Option<ResourceContent> {
        (self.read)(item, names, faults)
    }
}

#[cfg(test)]
mod tests {
    use routing::ids::QueueId;
    use serde_json::json;

    use super::*;
    use crate::schema_reader::{NoNames, json_tree};

    #[test]
    fn a_resource_says_what_it_names() {
        let queue = QueueId(5);
        let said = json!({"text": "Good day, {{ customer }}.", "queues": [queue]});
        let mut faults = Vec::new();
        let tree = json_tree(said.to_string().as_bytes()).expect("JSON");
        let read = Kind::named("canned_response")
            .expect("a kind")
            .read(&tree, &NoNames, &mut faults);
        let read = read.unwrap_or_else(|| panic!("{faults:?}"));
        assert_eq!(read.needs, [Needed::Queue(queue)]);
        assert!(read.body.contains(&queue.to_string()), "{}", read.body);
    }
}
