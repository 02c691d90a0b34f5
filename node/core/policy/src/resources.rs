//! The types of a tenant's configuration resources, such as webhooks, bots and canned responses.
//!
//! Each kind has its own submodule and an entry in [`KINDS`]. Its REST routes, OpenAPI schema and tenant file syntax
//! are derived from its type.

use std::borrow::Cow;

use protocol::access::{Permission, Requirement};
use routing::settings::resources::{Needed, ResourceContent, ResourceId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

use crate::schema_reader::{self, Names, ValidationError};
use crate::toml_input::Item;

mod agent_status;
mod ai_agent;
mod ai_tool;
mod article;
mod assistant;
mod automation_action;
mod automation_rule;
mod blocklist;
mod bot;
mod call_campaign;
mod campaign;
mod canned_response;
mod channel;
mod costs;
mod custom_field;
mod destinations;
mod display_name;
mod disposition;
mod flow;
mod help_center;
mod integration;
mod llm_provider;
mod mailbox_oauth;
mod mailbox_sending;
mod mcp_server;
mod modules;
mod oauth_client;
mod push;
mod redaction_rule;
pub mod references;
mod report_schedule;
mod retention_policy;
mod retention_rule;
mod role;
mod sampling_rule;
mod scorecard;
mod secret;
mod segment;
mod staff_policy;
mod stream;
mod survey;
mod tag;
mod team;
mod translation;
mod url;
mod voice_audio;
mod voice_line;
mod voice_outbound;
mod voice_trunk;
mod webhook;
mod webrtc;
mod widget;

pub use agent_status::AgentStatus;
pub use ai_agent::{AiAgent, AiOutcome, AiTestCase};
pub use ai_tool::{AiParameterType, AiTool, AiToolApproval, AiToolHttp, AiToolMcp, AiToolParameter};
pub use article::{Article, ArticleCategory};
pub use assistant::Assistant;
pub use automation_action::{AutomationAction, NotifyRecipient};
pub use automation_rule::{AutomationRule, AutomationTrigger, Macro};
pub use blocklist::{Blocklist, BlocklistEntry};
pub use bot::Bot;
pub use call_campaign::CallCampaign;
pub use campaign::{Campaign, CampaignMessage, fill_template};
pub use canned_response::{CannedFile, CannedResponse};
pub use channel::{
    ChannelAccount, ChannelDriver, ChoiceLimits, Dkim, EmailService, HttpService, InboundMapping, OutboundMapping,
    ReceiptMapping, RequestEncoding, Signature, SignatureAlgorithm, SignatureFormat, variables,
};
pub use costs::Costs;
pub use custom_field::{ConversationField, CustomField, CustomerField, FieldType};
pub use destinations::SendingLimits;
pub use display_name::DisplayName;
pub use disposition::Disposition;
pub use flow::{
    Flow, FlowAnswerType, FlowArticle, FlowAsk, FlowBranch, FlowCallback, FlowCheckQueue, FlowChoose, FlowEnd,
    FlowHandoff, FlowHttpRequest, FlowInput, FlowOption, FlowPosition, FlowProblem, FlowSendMessage, FlowStep,
    FlowVoicemail, Ivr,
};
pub use help_center::HelpCenter;
pub use integration::{Integration, IntegrationLookup, IntegrationNotes, over};
pub use llm_provider::LlmProvider;
pub use mailbox_oauth::{MailboxOAuth, OAuthProvider};
pub use mailbox_sending::{PlusAddressing, render_signature};
pub use mcp_server::McpServer;
pub use modules::Modules;
pub use oauth_client::{OAuthClient, OAuthClientAuthMethod};
pub use push::{ApnsSettings, FcmSettings, PushService, browser_push_services};
pub use redaction_rule::{RedactionRule, Redactor};
pub use report_schedule::{ReportDimension, ReportFrequency, ReportKind, ReportLanguage, ReportSchedule};
pub use retention_policy::RetentionPolicy;
pub use retention_rule::RetentionRule;
pub use role::CustomRole;
pub use sampling_rule::SamplingRule;
pub use scorecard::{RatingScale, Scorecard, ScorecardQuestion};
pub use secret::Secret;
pub use segment::ContactSegment;
pub use staff_policy::StaffPolicy;
pub use stream::{Stream, StreamAuthentication, StreamBroker};
pub use survey::{Survey, SurveyDelay, SurveyQuestion, SurveyQuestionType};
pub use tag::Tag;
pub use team::Team;
pub use translation::{Translation, Translations};
pub use voice_audio::{RecordingConsent, TranscriptionRule, VoicemailSettings};
pub use voice_line::VoiceLine;
pub use voice_outbound::{CallingHours, CallingRegion, OutboundCalling, QueueCallerId};
pub use voice_trunk::{SipTransport, SipTrunk};
pub use webhook::{Webhook, WebhookHeader};
pub use webrtc::WebRtc;
pub use widget::{
    ProactiveMessage, Widget, WidgetCobrowse, WidgetDevice, WidgetField, WidgetFieldType, WidgetPosition,
    WidgetTargeting, WidgetTheme, WidgetVisibility,
};

/// All configuration resource kinds, in dependency order: each kind refers only to kinds earlier in the list.
pub const KINDS: [Kind; 45] = [
    Kind::of::<CustomRole>(),
    Kind::of::<Team>(),
    Kind::of::<StaffPolicy>(),
    Kind::of::<CannedResponse>(),
    Kind::of::<Disposition>(),
    Kind::of::<CustomerField>(),
    Kind::of::<ConversationField>(),
    Kind::of::<Tag>(),
    Kind::of::<AgentStatus>(),
    Kind::of::<RedactionRule>(),
    Kind::of::<RetentionRule>(),
    Kind::of::<RetentionPolicy>(),
    Kind::of::<Secret>(),
    Kind::of::<LlmProvider>(),
    Kind::of::<Webhook>(),
    Kind::of::<Stream>(),
    Kind::of::<ChannelAccount>(),
    Kind::of::<WebRtc>(),
    Kind::of::<Integration>(),
    Kind::of::<ArticleCategory>(),
    Kind::of::<Article>(),
    Kind::of::<McpServer>(),
    Kind::of::<AiTool>(),
    Kind::of::<AiAgent>(),
    Kind::of::<Flow>(),
    Kind::of::<VoiceLine>(),
    Kind::of::<Bot>(),
    Kind::of::<Assistant>(),
    Kind::of::<Campaign>(),
    Kind::of::<CallCampaign>(),
    Kind::of::<Survey>(),
    Kind::of::<ContactSegment>(),
    Kind::of::<Widget>(),
    Kind::of::<HelpCenter>(),
    Kind::of::<BlocklistEntry>(),
    Kind::of::<AutomationRule>(),
    Kind::of::<Macro>(),
    Kind::of::<Costs>(),
    Kind::of::<Modules>(),
    Kind::of::<ReportSchedule>(),
    Kind::of::<Scorecard>(),
    Kind::of::<SamplingRule>(),
    Kind::of::<TranscriptionRule>(),
    Kind::of::<DisplayName>(),
    Kind::of::<Translation>(),
];

/// What a member whom teams limit to some queues may do with a kind of resource, if their permissions allow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceScope {
    /// The resource belongs to no queue, like a tag. A limited member may read and change it.
    Shared,
    /// The resource has a `queues` field. A limited member may not change it if that lists a queue outside their own.
    ListedQueues,
    /// The resource acts on all queues. A limited member may only read it.
    Workspace,
    /// The resource names customers of any queue. A limited member may neither read nor change it.
    Customers,
}

/// The part of a resource that all staff may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StaffFields {
    /// Nothing, not even its name.
    None,
    /// Its name and these top-level fields.
    Only(&'static [&'static str]),
    /// Everything, for content that is written for staff or customers to read.
    All,
}

/// The body of a named configuration resource, such as a webhook or a canned response.
pub trait Resource: ToSchema + Serialize + DeserializeOwned + 'static {
    /// The name of the resource kind in URLs and tenant files, such as `canned_response`.
    const KIND: &'static str;

    /// How a team's limit on queues applies to resources of this kind.
    const SCOPE: ResourceScope;

    /// The fields that all staff may read, without the permission to read settings.
    const STAFF_FIELDS: StaffFields;

    /// The permission that creating, changing or deleting a resource of this kind requires.
    const WRITE_PERMISSION: Permission = Permission::SettingsWrite;

    /// The names of write-only fields, which the API never returns.
    const HIDDEN: &'static [&'static str] = &[];

    /// Returns the queues and resources without which this resource cannot be stored. Declare them in [`references`]
    /// instead of overriding this method.
    fn needs(&self) -> Vec<Needed> {
        // `to_value` would compile a second serializer for every kind.
        let body = serde_json::to_string(self).unwrap_or_default();
        references::required(Self::KIND, &serde_json::from_str::<Value>(&body).unwrap_or_default())
    }

    /// Checks constraints that the schema cannot express. Returns the invalid field's path, such as `email/smtp`, and
    /// an error message, or `None` if the resource is valid.
    fn validation_error(&self) -> Option<(&'static str, String)> {
        None
    }

    /// Like [`Self::validation_error`], for fields whose path contains a list index, such as `steps/2/next`.
    fn nested_error(&self) -> Option<(String, String)> {
        None
    }
}

/// Returns the ID of the resource of type `T` with the given name.
pub fn id_of<T: Resource>(name: &str) -> ResourceId {
    ResourceId {
        kind: T::KIND.to_owned(),
        name: name.to_owned(),
    }
}

/// Returns whether the resource is a custom role or a team, and therefore affects permissions.
pub fn defines_access(id: &ResourceId) -> bool {
    id.kind == CustomRole::KIND || id.kind == Team::KIND
}

/// A type-erased description of a [`Resource`] type, for code that handles all resource kinds.
#[derive(Clone, Copy)]
pub struct Kind {
    /// The name of the kind in URLs and tenant files, such as `canned_response`.
    pub word: &'static str,
    /// Returns the name of the kind's OpenAPI schema.
    pub type_name: fn() -> Cow<'static, str>,
    /// Appends the kind's OpenAPI schema and all schemas that it refers to.
    pub schemas: fn(&mut Vec<(String, RefOr<Schema>)>),
    /// How a team's limit on queues applies to resources of this kind.
    pub scope: ResourceScope,
    /// The fields that all staff may read.
    pub staff_fields: StaffFields,
    /// The permission that changing a resource of this kind requires.
    pub write_permission: Permission,
    /// The names of write-only fields, which the API never returns.
    pub hidden: &'static [&'static str],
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
            scope: T::SCOPE,
            staff_fields: T::STAFF_FIELDS,
            write_permission: T::WRITE_PERMISSION,
            hidden: T::HIDDEN,
            read: |item, names, faults| {
                let content: T = schema_reader::read(item, names, faults)?;
                let error = content
                    .validation_error()
                    .map(|(path, message)| (path.to_owned(), message));
                if let Some((path, message)) = error.or_else(|| content.nested_error()) {
                    let mut fault = item.at(path.split('/')).fault("invalid_value", message, "");
                    if item.line == 0 {
                        // In JSON, the pointer names the field even if it was omitted, so that a form can mark it.
                        fault.path = format!("{}/{path}", item.path);
                    }
                    faults.push(fault);
                    return None;
                }
                Some(ResourceContent {
                    body: serde_json::to_string(&content).ok()?.into(),
                    needs: content.needs(),
                })
            },
        }
    }

    /// Returns what reading resources of this kind, and their earlier versions, requires.
    pub fn read_requirement(&self) -> Requirement {
        match self.write_permission {
            Permission::SettingsWrite => Requirement::any_of(&[Permission::SettingsRead]),
            Permission::MembersWrite => Requirement::any_of(&[Permission::MembersRead]),
            write @ (Permission::ContentWrite | Permission::DataErase | Permission::QualityManage) => {
                Requirement::any_of(&[Permission::SettingsRead, write])
            }
            write => Requirement::any_of(&[write]),
        }
    }

    /// Returns what changing resources of this kind requires. A report schedule also accepts `content:write`, if all of
    /// its recipients are members who can read its report.
    pub fn write_requirement(&self) -> Requirement {
        match self.word == ReportSchedule::KIND {
            true => Requirement::any_of(&[self.write_permission, Permission::ContentWrite]),
            false => Requirement::any_of(&[self.write_permission]),
        }
    }

    /// Looks up a resource kind by its name in URLs and tenant files.
    pub fn named(word: &str) -> Option<Self> {
        KINDS.into_iter().find(|kind| kind.word == word)
    }

    /// Validates `item` as a resource of this kind and returns its JSON body and references. If it is invalid, appends
    /// at least one error to `faults` and returns `None`.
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
    fn resource_reports_its_references() {
        let queue = QueueId(5);
        let content = json!({"text": "Good day, {{ customer }}.", "queues": [queue]});
        let mut faults = Vec::new();
        let tree = json_tree(content.to_string().as_bytes()).expect("JSON");
        let read = Kind::named("canned_response")
            .expect("a kind")
            .read(&tree, &NoNames, &mut faults);
        let read = read.unwrap_or_else(|| panic!("{faults:?}"));
        assert_eq!(read.needs, [Needed::Queue(queue)]);
        assert!(read.body.contains(&queue.to_string()), "{}", read.body);
    }
}
