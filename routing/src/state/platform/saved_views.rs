//! Stores saved views. The service layer decides who may change a shared one.

use std::sync::Arc;

use crate::event::Receipt;
use crate::ids::{AgentId, ViewId};
use crate::rejection::Rejection;
use crate::settings::references::{TYPED_REFERENCES_SINCE, required_by_view};
use crate::settings::saved_views::{SAVED_VIEWS_MAX, SavedView, VIEW_FILTER_MAX_BYTES, VIEW_NAME_MAX_BYTES};
use crate::state::config::references;
use crate::state::draft::Draft;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

pub(crate) fn put(
    d: &mut Draft<'_>,
    agent: AgentId,
    id: ViewId,
    saved: Option<&SavedView>,
) -> Result<Receipt, Rejection> {
    d.agent(agent)?;
    if let Some(saved) = saved {
        validate::length("view name", saved.name.len(), VIEW_NAME_MAX_BYTES)?;
        let bytes = saved.filter.iter().map(|(name, value)| name.len() + value.len()).sum();
        validate::length("view filter", bytes, VIEW_FILTER_MAX_BYTES)?;
        let existing = d.base().saved_views((!saved.shared).then_some(agent));
        let others = existing.filter(|(other, _)| *other != id).count();
        validate::at_most("number of saved views", others + 1, SAVED_VIEWS_MAX)?;
        if saved.shared && d.version >= TYPED_REFERENCES_SINCE {
            let before = d.base().saved_views(None).find(|(other, _)| *other == id);
            for (_, needed) in required_by_view(before.map(|(_, view)| view), saved) {
                references::must_exist(d, &needed)?;
            }
        }
    }
    d.changes.saved_view = Some((agent, id, saved.cloned().map(Arc::new)));
    Ok(d.receipt())
}

impl Tenant {
    /// Returns the personal views of `owner`, or the shared views if it is `None`, ordered by ID.
    pub fn saved_views(&self, owner: Option<AgentId>) -> impl Iterator<Item = (ViewId, &SavedView)> {
        let rows = self.stored.saved_views.iter_from((owner, ViewId(0)));
        rows.map_while(move |(key, view)| (key.0 == owner).then_some((key.1, &**view)))
    }

    pub(crate) fn commit_saved_view(&mut self, agent: AgentId, id: ViewId, saved: Option<Arc<SavedView>>) {
        for owner in [None, Some(agent)] {
            self.stored.saved_views.remove(&(owner, id));
        }
        if let Some(saved) = saved {
            self.stored
                .saved_views
                .put(((!saved.shared).then_some(agent), id), saved);
        }
    }

    pub(crate) fn remove_personal_views(&mut self, agent: AgentId) {
        let ids: Vec<ViewId> = self.saved_views(Some(agent)).map(|(id, _)| id).collect();
        for id in ids {
            self.stored.saved_views.remove(&(Some(agent), id));
        }
    }
}
