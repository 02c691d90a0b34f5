//! Who is notified of a change of a request's status.

use engine::notifications::NotificationKind::{
    RequestApproved, RequestDenied, SwapProposed, SwapRequested, TimeOffRequested,
};
use engine::notifications::{Notice, Recipients};
use protocol::access::Permission;
use routing::ids::AgentId;

use super::model::{AgentRequest, AgentRequestStatus as Status};
use crate::published::MY_SCHEDULE_PATH;

/// Returns the notices for the status that a request has entered through `by`. They leave out its reason and notes, which can be
/// health data.
pub(super) fn of(request: &AgentRequest, by: Option<AgentId>) -> Vec<Notice> {
    let zone = policy::time_zones::current().get(&request.time_zone);
    let zone = zone.unwrap_or(jiff::tz::TimeZone::UTC);
    let (start_ms, end_ms) = request.change.period();
    let [first, last] = [start_ms, end_ms.saturating_sub(1)].map(|at_ms| {
        let at = jiff::Timestamp::from_millisecond(at_ms as i64).unwrap_or_default();
        at.to_zoned(zone.clone()).date()
    });
    let dates = match first == last {
        true => first.to_string(),
        false => format!("{first} – {last}"),
    };
    let notice = |recipients, kind| Notice {
        by: Some(request.agent),
        reference: request.id.clone(),
        detail: Some(dates.clone()),
        path: Some(MY_SCHEDULE_PATH.to_owned()),
        ..Notice::new(recipients, kind)
    };
    let kind = match request.change.is_time_off() {
        true => TimeOffRequested,
        false => SwapRequested,
    };
    let mut notices = vec![Notice {
        about: request.parties().collect(),
        path: Some("/workforce/requests".to_owned()),
        is_withdrawal: request.status != Status::Pending,
        ..notice(Recipients::Permission(Permission::WorkforceManage), kind)
    }];
    notices.extend(request.change.colleague().map(|colleague| Notice {
        is_withdrawal: request.status != Status::AwaitingColleague,
        ..notice(Recipients::Agents(vec![colleague]), SwapProposed)
    }));
    let outcome = match request.status {
        Status::Approved => Some(RequestApproved),
        Status::Declined | Status::Denied | Status::Canceled if by != Some(request.agent) => Some(RequestDenied),
        _ => None,
    };
    notices.extend(outcome.map(|kind| Notice {
        by,
        ..notice(Recipients::Agents(request.parties().collect()), kind)
    }));
    notices
}
