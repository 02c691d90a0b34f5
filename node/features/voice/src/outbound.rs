//! Calls that agents place: click to call, external transfers, preview dialing campaigns and the do-not-call list.
//!
//! An outbound call is a conversation that starts assigned to its agent. A bridge picks it up, connects the agent, and
//! then dials the customer.

mod call_list;
mod campaigns;
mod cleanup;
mod dial;
mod dialer;
mod do_not_call;
mod external;

use engine::AppState;
use utoipa_axum::router::OpenApiRouter;

pub(crate) use self::call_list::CONTACTS;
pub(crate) use self::cleanup::{ListCleanup, erase_entries, export_entries, export_exclusions, keep_exclusions};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    dial::routes()
        .merge(external::routes())
        .merge(do_not_call::routes())
        .merge(campaigns::routes())
        .merge(dialer::routes())
}
