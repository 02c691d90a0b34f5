//! Decides which numbers may be dialed and when: the allow-list, the do-not-call list, calling hours and the
//! daily cap.

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::service::records::{Collection, RecordStore};
use engine::{AppState, query};
use hmac::{Hmac, Mac};
use policy::resources::VoiceLine;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha1::Sha1;
use text::phone;
use utoipa::ToSchema;

/// The do-not-call list, by [`NumberKeys::of`].
pub(crate) const DO_NOT_CALL: Collection<DoNotCallEntry> = Collection::new("voice.do_not_call");
/// The number of phone numbers that an import looks up at a time. Each lookup waits for a quorum.
pub(crate) const CONCURRENT_LOOKUPS: usize = 25;
const SECRETS: Collection<[u8; 32]> = Collection::new("voice.number_keys");
/// The calls of the current day, by line.
const DAILY_CALLS: Collection<DailyCalls> = Collection::new("voice.daily_calls");
/// The default of `calls_per_day`: per agent, and at least.
const CALLS_PER_AGENT: u64 = 200;
const CALLS_MIN: u64 = 1_000;
/// The number of recent calls that can be counted again without effect.
const RECENT_CALLS_MAX: usize = 32;
const DAY_MS: u64 = 86_400_000;

#[derive(Default, Serialize, Deserialize)]
struct DailyCalls {
    /// The number of days since the Unix epoch.
    day: u64,
    count: u64,
    /// Hashes that identify the latest calls, oldest first.
    recent: Vec<u32>,
}

/// A phone number that agents must not call.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct DoNotCallEntry {
    /// The number in E.164 format.
    pub number: String,
    /// Why the number was added. May be empty.
    pub reason: String,
    /// When the number was added, in Unix milliseconds.
    pub added_at_ms: u64,
}

/// Derives record keys from phone numbers. Keys are not encrypted, and a plain hash of a number is easy to reverse.
pub(crate) struct NumberKeys(Hmac<Sha1>);

impl NumberKeys {
    /// Loads the tenant's secret, and creates it on first use.
    pub(crate) async fn load(store: &RecordStore) -> Result<Self, Problem> {
        let secret = match store.get(SECRETS, "secret").await? {
            Some(found) => found,
            None => {
                store
                    .update(SECRETS, "secret", |old| Ok(old.unwrap_or_else(rand::random)))
                    .await?
            }
        };
        Hmac::new_from_slice(&secret.value)
            .map(Self)
            .map_err(|_| Problem::internal())
    }

    pub(crate) fn of(&self, number: &str) -> String {
        URL_SAFE_NO_PAD.encode(self.0.clone().chain_update(number).finalize().into_bytes())
    }
}

/// Returns the E.164 form of a number as it is dialed in `country`, or fails with `invalid_phone_number`.
pub(crate) fn parse(country: &str, typed: &str) -> Result<String, Problem> {
    let number = country.parse().ok().and_then(|country| phone::to_e164(typed, country));
    number.filter(|it| phone::has_possible_length(it)).ok_or_else(|| {
        let detail = "the number is not a complete phone number; use a format such as +1 202 555 0123";
        Problem::unprocessable("invalid_phone_number", detail)
    })
}

/// Returns the E.164 form of a number that `line` may dial. Fails with `invalid_phone_number` or
/// `phone_number_not_allowed`.
pub(crate) fn check(line: &VoiceLine, typed: &str) -> Result<String, Problem> {
    let number = parse(&line.country, typed)?;
    if !line.may_dial(&number) {
        runtime::metrics::voice::event("outbound_blocked");
        let detail = "the voice line may not dial this number; see its `allowed_destinations`";
        return Err(Problem::unprocessable("phone_number_not_allowed", detail));
    }
    Ok(number)
}

/// Returns whether an E.164 number is on the do-not-call list.
pub(crate) async fn is_do_not_call(store: &RecordStore, number: &str) -> Result<bool, Problem> {
    let key = NumberKeys::load(store).await?.of(number);
    Ok(store.version(DO_NOT_CALL, &key).await? > 0)
}

/// Like [`check`], for a number that an agent chose. Also fails with `do_not_call`.
pub(crate) async fn check_for_agent(store: &RecordStore, line: &VoiceLine, typed: &str) -> Result<String, Problem> {
    let number = check(line, typed)?;
    check_do_not_call(store, &number).await?;
    Ok(number)
}

/// Fails with `do_not_call` if an E.164 number is on the do-not-call list.
pub(crate) async fn check_do_not_call(store: &RecordStore, number: &str) -> Result<(), Problem> {
    if is_do_not_call(store, number).await? {
        runtime::metrics::voice::event("outbound_do_not_call");
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "do_not_call",
            "the number is on the do-not-call list",
        ));
    }
    Ok(())
}

/// Counts a call that the line `name` is about to dial, or fails with `call_limit_reached`. `call` identifies it, so that a
/// retry is free.
pub(crate) async fn count_call(
    state: &AppState,
    tenant: TenantId,
    (name, line): (&str, &VoiceLine),
    call: &str,
) -> Result<(), Problem> {
    let store = state.records(tenant);
    // The default waits for log version 2, from which an administrator can change it.
    if !store.supports_transactions().await? {
        return Ok(());
    }
    let most = match line.calls_per_day {
        Some(most) => u64::from(most),
        None => CALLS_MIN.max(state.query(tenant, query::Usage).await?.agents * CALLS_PER_AGENT),
    };
    let (day, call) = (now_ms() / DAY_MS, xxhash_rust::xxh3::xxh3_64(call.as_bytes()) as u32);
    let count = move |old: Option<DailyCalls>| {
        // A node whose clock is behind must not start the previous day again.
        let mut calls = old.filter(|old| old.day >= day).unwrap_or_default();
        calls.day = calls.day.max(day);
        if calls.recent.contains(&call) {
            return Ok(calls);
        }
        if calls.count >= most {
            runtime::metrics::rate_limited("calls_per_day");
            let detail =
                format!("the voice line has reached its limit of {most} calls per day; raise its `calls_per_day`");
            return Err(Problem::new(StatusCode::CONFLICT, "call_limit_reached", detail));
        }
        calls.count += 1;
        if calls.recent.len() >= RECENT_CALLS_MAX {
            calls.recent.remove(0);
        }
        calls.recent.push(call);
        Ok(calls)
    };
    store.update(DAILY_CALLS, name, count).await.map(drop)
}

/// Returns when the daily caps are reset next, in Unix milliseconds.
pub(crate) fn next_day_ms() -> u64 {
    (now_ms() / DAY_MS + 1) * DAY_MS
}

/// Returns a time zone in which `number` must not be called at `now_ms`, and the least milliseconds to wait. Returns
/// `None` within the calling hours. `own_zone` is the customer's time zone, if it is known.
pub(crate) fn closed_zone<'a>(
    line: &'a VoiceLine,
    number: &str,
    own_zone: Option<&'a str>,
    now_ms: u64,
) -> Option<(&'a str, u64)> {
    let hours = line.outbound.as_ref()?.calling_hours.as_ref()?;
    let zones = own_zone.map_or_else(|| hours.zones_of(number), |zone| vec![zone]);
    // A zone that this node's database lacks counts as closed.
    let waits = zones
        .into_iter()
        .map(|zone| (zone, hours.waits_ms(zone, now_ms).unwrap_or(3_600_000)));
    waits
        .filter(|(_, wait_ms)| *wait_ms > 0)
        .max_by_key(|(_, wait_ms)| *wait_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line() -> VoiceLine {
        let region = |prefix, zone| serde_json::json!({"prefix": prefix, "time_zone": zone});
        serde_json::from_value(serde_json::json!({
            "secret": "line", "country": "JP", "bridge_url": "http://127.0.0.1:9",
            "allowed_destinations": ["+8190", "+1"], "blocked_destinations": ["+1900"],
            "outbound": {"caller_id": "+81312345678", "calling_hours": {
                "start_time": "09:00", "end_time": "20:00", "days": [1, 2, 3, 4, 5], "time_zone": "Asia/Tokyo",
                "regions": [
                    region("+1", "America/New_York"), region("+1", "America/Los_Angeles"),
                    region("+1212", "America/New_York"),
                ],
            }},
        }))
        .unwrap()
    }

    #[test]
    fn the_allow_list_applies_to_the_normalized_number() {
        for (typed, expected) in [
            ("090-1234-5678", Ok("+819012345678")),
            ("010 1 212 555 0123", Ok("+12125550123")),
            ("010 1 900 555 0123", Err("phone_number_not_allowed")),
            ("+44 20 7946 0123", Err("phone_number_not_allowed")),
            ("+819012345678@example.org", Err("invalid_phone_number")),
            ("110", Err("invalid_phone_number")),
        ] {
            assert_eq!(
                check(&line(), typed).as_deref().map_err(|it| it.code),
                expected,
                "{typed}"
            );
        }
    }

    #[test]
    fn calling_hours_follow_the_callee() {
        const HOUR_MS: u64 = 3_600_000;
        // Friday, 2026-12-25T15:00Z: 10:00 in New York, 07:00 in Los Angeles, and Saturday 00:00 in Tokyo.
        let line = line();
        let closed = |number, zone| closed_zone(&line, number, zone, 1_798_210_800_000);
        assert_eq!(closed("+12125550123", None), None);
        assert_eq!(closed("+13125550123", None), Some(("America/Los_Angeles", 2 * HOUR_MS)));
        assert_eq!(closed("+819012345678", None), Some(("Asia/Tokyo", 57 * HOUR_MS)));
        assert_eq!(closed("+819012345678", Some("Europe/Berlin")), None);
    }
}
