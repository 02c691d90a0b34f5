//! The topic `conversations`: the first page of a list.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use engine::query::{AssigneeFilter, Impact};
use engine::service::scope::open_scope;
use engine::watch::{Interest, Items, Loaded, Others, Source, Topic, WatchRequest};
use futures::future::BoxFuture;
use protocol::access::{Permission, Requirement};
use runtime::problem::Problem;

use super::{ConversationListParams, bad_parameter, present_ms, search_text, staff_page, until_next_step};

/// A conversation list as a topic. Each row is an item, so an update has only the rows that changed.
pub(crate) const TOPIC: Topic = Topic {
    name: "conversations",
    requirement: Requirement::any_of(&[Permission::ConversationsHandle, Permission::ConversationsRead]),
    open: |request| Box::pin(open(request)),
};

struct List {
    params: ConversationListParams,
    interest: Interest,
}

async fn open(request: &WatchRequest) -> Result<Box<dyn Source>, Problem> {
    let WatchRequest { state, identity, .. } = request;
    let params = ConversationListParams::from_pairs(&request.params);
    let params = params.map_err(|detail| bad_parameter(format!("invalid parameters: {detail:.300}")))?;
    if params.cursor.is_some() {
        return Err(bad_parameter("a watch has no `cursor`; raise `limit` instead"));
    }
    let (text, criteria) = (
        search_text(params.text.as_deref())?,
        params.criteria(state, identity).await?,
    );
    let assignee = match criteria.assignee {
        Some(AssigneeFilter::Agent(agent)) => Some(agent),
        _ => None,
    };
    let only = criteria.agent.or(assignee).or(criteria.mentioned);
    let interest = Interest {
        impact: Impact::Row,
        agent: only.or(identity.agent()),
        others: only.is_none().then(|| Others {
            scope: open_scope(identity),
            queue: criteria.queue,
        }),
        // The index also finds the members of a company.
        uses_index: criteria.list_needs_index(&text) || criteria.customers.is_some(),
    };
    Ok(Box::new(List { params, interest }))
}

impl Source for List {
    fn interest(&self) -> Option<Interest> {
        Some(self.interest.clone())
    }

    fn load<'a>(&'a mut self, request: &'a WatchRequest, pace: Duration) -> BoxFuture<'a, Result<Loaded, Problem>> {
        Box::pin(async move {
            let step_ms = self.params.has_ages().then(present_ms);
            let Json(mut page) = staff_page(&request.state, &request.identity, &self.params).await?;
            let (rows, mut items) = (std::mem::take(&mut page.conversations), Items::default());
            rows.iter().for_each(|row| items.insert(&row.conversation, row));
            // No change of a conversation announces that the index is complete again.
            let reload_after = page.incomplete.then(|| 4 * pace);
            let reload_after = reload_after.or(step_ms.map(|step_ms| until_next_step(step_ms, pace)));
            let mut page = serde_json::to_value(page).map_err(|_| Problem::internal())?;
            page["conversations"] = rows.iter().map(|row| row.conversation.to_string()).collect();
            items.insert("page", &page);
            let items = Arc::new(items);
            Ok(Loaded { items, reload_after })
        })
    }
}
