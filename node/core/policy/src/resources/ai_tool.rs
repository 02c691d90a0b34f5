use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use text::template::Template;
use utoipa::ToSchema;

use super::{OAuthClient, RequestEncoding, Resource, ResourceScope, StaffFields};
use crate::mapping::Mapping;

/// A lookup or an action that AI agents can use. Set exactly one of `integration`, `http` and `mcp`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiTool {
    /// What the tool does and when to use it. The model reads this.
    #[schema(min_length = 1, max_length = 1000)]
    pub description: String,
    /// Who must agree before the tool runs.
    pub approval: AiToolApproval,
    /// The question that the customer confirms, by language code, such as `Cancel order {{ order }}?`. It must show
    /// every parameter that the model fills in. Required if `approval` is `customer`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub confirmation: BTreeMap<String, String>,
    /// The tool's inputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 16)]
    pub parameters: Vec<AiToolParameter>,
    /// The name of an integration. The tool returns its cards for the verified customer, and has no parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub integration: Option<String>,
    /// An HTTP request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<AiToolHttp>,
    /// A tool of an MCP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mcp: Option<AiToolMcp>,
    /// Whether repeating a call with the same idempotency key has no further effect. If so, an action that a failover
    /// interrupts is sent again. Otherwise a person is asked to check whether it happened.
    #[serde(default)]
    pub idempotent: bool,
}

/// Who must agree before a tool runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AiToolApproval {
    /// No one, because the tool changes nothing. It may run more than once, and it also runs in tests.
    ReadOnly,
    /// The customer confirms the action in the conversation.
    Customer,
    /// The conversation is handed off, and an agent approves the action in the inbox.
    Agent,
}

/// An input of a tool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiToolParameter {
    /// The argument's name.
    #[schema(pattern = "^[A-Za-z_][A-Za-z0-9_]{0,63}$", example = "order_number")]
    pub name: String,
    /// What the value means. The model reads this.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 300)]
    pub description: String,
    /// The JSON type of the value.
    #[serde(default)]
    pub r#type: AiParameterType,
    /// Whether the model may leave the value out.
    #[serde(default)]
    pub optional: bool,
    /// The allowed values of a string. If empty, any value is allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub values: Vec<String>,
    /// The verified detail with which the server fills this parameter: `id`, `name`, `email`, `phone`, `fields.NAME` or
    /// `attributes.NAME`. The model cannot set it, and the tool is unavailable to customers without that detail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^(id|name|email|phone|(fields|attributes)[.].{1,64})$", example = "email")]
    pub from_contact: Option<String>,
}

/// The JSON type of a tool's parameter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AiParameterType {
    /// Text.
    #[default]
    String,
    /// A number without a fraction.
    Integer,
    /// Any number.
    Number,
    /// `true` or `false`.
    Boolean,
}

/// A tool's HTTP request. Its CEL expressions can use `arguments` and `secrets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiToolHttp {
    /// The HTTP method. The default is `POST` with a body and `GET` without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(pattern = "^(GET|POST|PUT|PATCH|DELETE)$", example = "POST")]
    pub method: Option<String>,
    /// An expression for the URL. Arguments are percent-encoded.
    #[schema(
        max_length = 2048,
        example = "'https://shop.example/orders?email=' + arguments.email"
    )]
    pub url: String,
    /// Expressions for the request headers, by header name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// An expression for the request body, such as `arguments`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 4096)]
    pub body: Option<String>,
    /// The encoding of the request body.
    #[serde(default)]
    pub encoding: RequestEncoding,
    /// A map from aliases to the names of `secret` resources.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The OAuth client whose access token is sent in the `Authorization` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oauth: Option<OAuthClient>,
    /// An expression that selects what the model may read from the response, `answer`. The default is all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 4096)]
    pub result: Option<String>,
}

impl AiToolHttp {
    /// The variables of the expressions that build the request.
    pub const REQUEST_VARIABLES: &'static [&'static str] = &["arguments", "secrets"];
    /// The variables of `result`.
    pub const RESULT_VARIABLES: &'static [&'static str] = &["arguments", "answer"];

    fn expression_error(&self) -> Option<(&'static str, String)> {
        let (request, response) = (Self::REQUEST_VARIABLES, Self::RESULT_VARIABLES);
        let mut all = vec![("http/url", &self.url, request)];
        all.extend(self.headers.values().map(|text| ("http/headers", text, request)));
        all.extend(self.body.iter().map(|text| ("http/body", text, request)));
        all.extend(self.result.iter().map(|text| ("http/result", text, response)));
        all.into_iter()
            .find_map(|(at, text, variables)| Some((at, format!("`{text}`: {}", Mapping::new(text, variables).err()?))))
    }
}

/// A reference to a tool of an MCP server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AiToolMcp {
    /// The name of the `mcp_server`.
    #[schema(min_length = 1, max_length = 64)]
    pub server: String,
    /// The server's name for the tool.
    #[schema(min_length = 1, max_length = 128)]
    pub tool: String,
}

impl AiTool {
    fn oauth(&self) -> Option<&OAuthClient> {
        self.http.as_ref()?.oauth.as_ref()
    }

    /// Returns the parameters that the model fills in.
    pub fn model_parameters(&self) -> impl Iterator<Item = &AiToolParameter> {
        self.parameters.iter().filter(|one| one.from_contact.is_none())
    }

    fn confirmation_error(&self, source: &str) -> Option<String> {
        if source.trim().is_empty() || source.chars().count() > 1000 {
            return Some("each question must have 1 to 1,000 characters".to_owned());
        }
        let template = match Template::parse(source) {
            Ok(template) => template,
            Err(error) => return Some(error.to_string()),
        };
        let is_unknown = |name: &&String| self.parameters.iter().all(|one| one.name != **name);
        if let Some(name) = template.variables().iter().find(is_unknown) {
            return Some(format!("`{name}` is not a parameter of this tool"));
        }
        let hidden = self.model_parameters().find(|one| !template.uses(&one.name))?;
        Some(format!(
            "add {{{{ {} }}}}, so that customers see what they confirm",
            hidden.name
        ))
    }
}

impl Resource for AiTool {
    const KIND: &'static str = "ai_tool";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let error = |field: &'static str, message: &str| Some((field, message.to_owned()));
        let is_read_only = self.approval == AiToolApproval::ReadOnly;
        match (&self.integration, &self.http, &self.mcp) {
            (Some(_), None, None) if !is_read_only || !self.parameters.is_empty() => {
                return error(
                    "integration",
                    "an integration's lookup is `read_only` and has no parameters",
                );
            }
            (None, Some(http), None)
                if is_read_only && matches!(http.method.as_deref(), Some("PUT" | "PATCH" | "DELETE")) =>
            {
                return error(
                    "approval",
                    "this HTTP method changes data, so the customer or an agent must approve it",
                );
            }
            (Some(_), None, None) | (None, Some(_), None) | (None, None, Some(_)) => {}
            _ => return error("http", "set exactly one of `integration`, `http` and `mcp`"),
        }
        if self.approval == AiToolApproval::Customer && self.confirmation.is_empty() {
            return error("confirmation", "write the question that the customer confirms");
        }
        match self
            .confirmation
            .values()
            .find_map(|source| self.confirmation_error(source))
        {
            Some(message) => Some(("confirmation", message)),
            None => self.http.as_ref()?.expression_error(),
        }
    }

    fn nested_error(&self) -> Option<(String, String)> {
        if let Some(error) = self.oauth().and_then(|oauth| oauth.error_at("http/oauth")) {
            return Some(error);
        }
        let all = &self.parameters;
        let index = (1..all.len()).find(|&index| all[..index].iter().any(|other| other.name == all[index].name))?;
        Some((
            format!("parameters/{index}/name"),
            "another parameter has this name".to_owned(),
        ))
    }
}
