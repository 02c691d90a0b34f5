//! The filters of conversation lists and searches, and the lists for staff.

use engine::http::input::{optional_integer, page_limit};
use engine::query::{
    self, AssigneeFilter, ConversationFilter, Direction, FoundConversations, SearchCriteria, Sort, SortKey, TimeBounds,
    is_full,
};
use engine::service::scope::search_scope;
use engine::{AppState, Reply};
use protocol::access::{Action, Identity};
use protocol::conversation::ConversationPage;
use protocol::limits::{PAGE_MAX, SEARCH_TEXT_MAX_CHARS};
use routing::event::{ConversationView, Phase};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId};
use runtime::problem::Problem;
use serde::Deserialize;
use serde::de::value::{Error as ValueError, StrDeserializer};
use utoipa::{IntoParams, ToSchema};

/// The phases that the status `open` stands for.
const OPEN: [Phase; 6] = [
    Phase::Waiting,
    Phase::Offered,
    Phase::Assigned,
    Phase::Paused,
    Phase::WrapUp,
    Phase::Scheduled,
];
/// The maximum number of tags in a filter.
const TAGS_MAX: usize = 20;

/// The value by which conversations are sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConversationSort {
    /// When the conversation started.
    Started,
    /// When the conversation last changed.
    Updated,
    /// When the conversation was closed.
    Closed,
    /// The conversation's priority.
    Priority,
    /// How well the conversation matches `text`.
    Relevance,
}

/// The direction of a sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SortOrder {
    /// The smallest or oldest first.
    Asc,
    /// The largest or newest first.
    Desc,
}

/// The filter, sort and pagination parameters for listing and searching conversations. All filters must match.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ConversationListParams {
    /// Words that must all occur in the conversation's messages, notes, file names, attributes or tags. Put a phrase in
    /// double quotes, and end a prefix with `*`. Case, accents and character width are ignored.
    #[param(max_length = 200)]
    pub text: Option<String>,
    /// A comma-separated list of phases. `open` stands for all phases except `closed`.
    #[param(
        pattern = "^(open|waiting|offered|assigned|paused|wrap_up|scheduled|closed)(,(open|waiting|offered|assigned|paused|wrap_up|scheduled|closed))*$"
    )]
    pub status: Option<String>,
    /// An agent ID, `me` or `none`. A closed conversation matches its last assignee.
    #[param(pattern = "^(me|none|agt_[0-9a-zA-Z]+)$")]
    pub assignee: Option<String>,
    /// Returns the open conversations in which this agent is involved in any role. It can be combined only with `status`.
    pub agent: Option<AgentId>,
    /// The name of a team. Returns the conversations in its queues and those assigned to its members.
    pub team: Option<String>,
    /// The conversation's current or last queue.
    pub queue: Option<QueueId>,
    /// The conversation's channel.
    pub channel: Option<String>,
    /// A comma-separated list of tags, all of which the conversation must have.
    pub tag: Option<String>,
    /// An attribute and its exact value, as `name:value`.
    #[param(pattern = ":")]
    pub field: Option<String>,
    /// The conversation's disposition code.
    pub disposition: Option<String>,
    /// A customer ID. Returns the conversations of its contact, including those of merged IDs.
    pub customer: Option<String>,
    /// The earliest start, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub started_from_ms: Option<Millis>,
    /// The exclusive upper bound of the start, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub started_until_ms: Option<Millis>,
    /// The earliest time of the last change, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub updated_from_ms: Option<Millis>,
    /// The exclusive upper bound of the last change, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub updated_until_ms: Option<Millis>,
    /// The earliest time of closing, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub closed_from_ms: Option<Millis>,
    /// The exclusive upper bound of the time of closing, in Unix milliseconds.
    #[serde(deserialize_with = "optional_integer")]
    pub closed_until_ms: Option<Millis>,
    /// The value to sort by. Defaults to `started`.
    #[param(inline)]
    pub sort: Option<ConversationSort>,
    /// The direction of the sort. Defaults to `desc`.
    #[param(inline)]
    pub order: Option<SortOrder>,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<String>,
    /// The maximum number of results to return, from 1 to 500. A list defaults to 100. A search defaults to 20 and
    /// returns at most 50.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

fn bad_parameter(detail: impl Into<String>) -> Problem {
    Problem::bad_request("bad_parameter", detail.into())
}

/// Checks the length of a `text` parameter, and returns it. A missing one is blank.
pub(crate) fn search_text(text: Option<&str>) -> Result<String, Problem> {
    match text.unwrap_or_default() {
        text if text.chars().count() <= SEARCH_TEXT_MAX_CHARS => Ok(text.to_owned()),
        _ => Err(bad_parameter(format!(
            "`text` must be at most {SEARCH_TEXT_MAX_CHARS} characters long"
        ))),
    }
}

/// Parses a `field` parameter into a list of (name, value).
pub(crate) fn field_filter(field: Option<&str>) -> Result<Vec<(String, String)>, Problem> {
    match field.map(|field| field.split_once(':')) {
        None => Ok(Vec::new()),
        Some(Some((name, value))) => Ok(vec![(name.to_owned(), value.to_owned())]),
        Some(None) => Err(bad_parameter("`field` must have the form `name:value`")),
    }
}

impl ConversationListParams {
    /// Returns only the pagination parameters.
    fn paging(&self) -> Self {
        Self {
            cursor: self.cursor.clone(),
            limit: self.limit,
            ..Self::default()
        }
    }

    /// Returns whether anything other than pagination is requested.
    pub(crate) fn has_filters(&self) -> bool {
        *self != self.paging()
    }

    /// Returns the cursor of a list that does not use the index.
    pub(crate) fn id_cursor(&self) -> Result<Option<ConversationId>, Problem> {
        let cursor = self.cursor.as_deref().map(str::parse::<ConversationId>).transpose();
        cursor.map_err(|_| bad_parameter("`cursor` must be the `next_cursor` value of the previous page"))
    }

    fn phases(&self) -> Result<Vec<Phase>, Problem> {
        let mut phases = Vec::new();
        for name in self.status.iter().flat_map(|status| status.split(',')) {
            match Phase::deserialize(StrDeserializer::<ValueError>::new(name)) {
                Ok(phase) => phases.push(phase),
                Err(_) if name == "open" => phases.extend(OPEN),
                Err(_) => return Err(bad_parameter("`status` must list `open` or phases of conversations")),
            }
        }
        phases.sort_unstable();
        phases.dedup();
        Ok(phases)
    }

    fn assignee(&self, identity: &Identity) -> Result<Option<AssigneeFilter>, Problem> {
        let agent = match self.assignee.as_deref() {
            None => return Ok(None),
            Some("none") => return Ok(Some(AssigneeFilter::Nobody)),
            Some("me") => identity.agent(),
            Some(id) => id.parse().ok(),
        };
        let agent =
            agent.ok_or_else(|| bad_parameter("`assignee` must be an agent ID, `none`, or `me` for a person"))?;
        Ok(Some(AssigneeFilter::Agent(agent)))
    }

    fn criteria(&self, identity: &Identity) -> Result<SearchCriteria, Problem> {
        let tags = self.tag.iter().flat_map(|tags| tags.split(','));
        let tags: Vec<String> = tags.map(str::to_owned).collect();
        if tags.len() > TAGS_MAX {
            return Err(bad_parameter(format!("`tag` can list at most {TAGS_MAX} tags")));
        }
        let bounds = |from_ms, until_ms| TimeBounds { from_ms, until_ms };
        Ok(SearchCriteria {
            phases: self.phases()?,
            assignee: self.assignee(identity)?,
            team: self.team.clone(),
            queue: self.queue,
            channel: self.channel.clone().map(Channel),
            tags,
            fields: field_filter(self.field.as_deref())?,
            disposition: self.disposition.clone(),
            customer: self.customer.clone().map(CustomerId),
            started: bounds(self.started_from_ms, self.started_until_ms),
            updated: bounds(self.updated_from_ms, self.updated_until_ms),
            closed: bounds(self.closed_from_ms, self.closed_until_ms),
        })
    }

    fn sort(&self) -> Sort {
        Sort {
            key: match self.sort {
                None | Some(ConversationSort::Started) => SortKey::Started,
                Some(ConversationSort::Updated) => SortKey::Updated,
                Some(ConversationSort::Closed) => SortKey::Closed,
                Some(ConversationSort::Priority) => SortKey::Priority,
                Some(ConversationSort::Relevance) => SortKey::Relevance,
            },
            direction: match self.order {
                Some(SortOrder::Asc) => Direction::Ascending,
                None | Some(SortOrder::Desc) => Direction::Descending,
            },
        }
    }

    /// Returns the agent whose open conversations are all that is requested, if there is one.
    fn single_agent(&self, identity: &Identity) -> Result<Option<AgentId>, Problem> {
        if !self.has_filters() {
            return Ok(identity.agent().filter(|_| !identity.has_authority(Action::Read)));
        }
        let simple = Self {
            status: self.status.clone(),
            agent: self.agent,
            assignee: self.assignee.clone().filter(|_| self.agent.is_none()),
            ..self.paging()
        };
        if *self != simple {
            return Ok(None);
        }
        let phases = self.phases()?;
        let is_open = !phases.is_empty() && !phases.contains(&Phase::Closed);
        Ok(match self.assignee(identity)? {
            Some(AssigneeFilter::Agent(agent)) if is_open => Some(agent),
            _ => self.agent,
        })
    }
}

/// Returns a page of the conversations that match `params` and that `identity` may read, from the search index.
pub(crate) async fn find(
    state: &AppState,
    identity: &Identity,
    params: &ConversationListParams,
    limit: usize,
    excerpts: bool,
) -> Result<FoundConversations, Problem> {
    if params.agent.is_some() {
        return Err(bad_parameter(
            "`agent` can be combined only with `status`; use `assignee` instead",
        ));
    }
    let search = query::Search {
        text: search_text(params.text.as_deref())?,
        criteria: params.criteria(identity)?,
        scope: search_scope(&*state.backend, identity).await?,
        sort: params.sort(),
        cursor: params.cursor.clone(),
        limit,
        excerpts,
    };
    state.query(identity.tenant, search).await
}

/// Returns a page of the conversations that match `params`, for a caller who is not a customer.
pub(crate) async fn staff_page(
    state: &AppState,
    identity: &Identity,
    params: &ConversationListParams,
) -> Reply<ConversationPage> {
    let limit = page_limit(params.limit, PAGE_MAX)?;
    if let Some(agent) = params.single_agent(identity)? {
        return agent_page(state, identity, params, agent, limit).await;
    }
    let FoundConversations { found, page } = find(state, identity, params, limit, false).await?;
    let conversations = found.iter().map(|hit| state.render_conversation(identity, &hit.view));
    Ok(axum::Json(ConversationPage {
        conversations: conversations.collect(),
        next_cursor: page.next,
        total: Some(page.total),
        incomplete: page.incomplete,
    }))
}

/// Lists an agent's open conversations without the index, so that they can keep working while it is unavailable.
async fn agent_page(
    state: &AppState,
    identity: &Identity,
    params: &ConversationListParams,
    agent: AgentId,
    limit: usize,
) -> Reply<ConversationPage> {
    let (phases, before) = (params.phases()?, params.id_cursor()?);
    let (mut views, mut after) = (Vec::<ConversationView>::new(), None);
    loop {
        let next = query::Conversations {
            filter: ConversationFilter::Agent(agent),
            after,
            limit: PAGE_MAX,
        };
        let page = state.query(identity.tenant, next).await?;
        let has_more = is_full(&page, PAGE_MAX);
        after = page.last().map(|view| view.conversation);
        views.extend(page);
        if !has_more {
            break;
        }
    }
    views.retain(|view| {
        let has_role = params.assignee.is_none() || view.agent == Some(agent);
        has_role && identity.may_see(view) && (phases.is_empty() || phases.contains(&view.phase))
    });
    let total = views.len() as u64;
    views.retain(|view| before.is_none_or(|before| view.conversation < before));
    views.reverse();
    let has_more = views.len() > limit;
    views.truncate(limit);
    let conversations = views.iter().map(|view| state.render_conversation(identity, view));
    Ok(axum::Json(ConversationPage {
        conversations: conversations.collect(),
        next_cursor: views
            .last()
            .filter(|_| has_more)
            .map(|view| view.conversation.to_string()),
        total: Some(total),
        incomplete: false,
    }))
}
