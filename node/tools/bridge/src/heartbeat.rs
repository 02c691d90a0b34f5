//! Heartbeats to the cluster, and the health checks whose results they carry.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use call_control::{BridgeHeartbeat, BridgeStatus};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Bridge, call, desk};

/// Shorter than a restart of rtpengine, which would otherwise go unnoticed.
const RTPENGINE_INTERVAL: Duration = Duration::from_millis(250);
const KAMAILIO_INTERVAL: Duration = Duration::from_secs(2);
const KAMAILIO_TIMEOUT: Duration = Duration::from_secs(4);
const CARRIER_INTERVAL: Duration = Duration::from_secs(30);
const CARRIER_RETRY: Duration = Duration::from_secs(5);
/// How long a stopping bridge tries to tell the cluster.
const SIGN_OFF_MAX: Duration = Duration::from_secs(3);

fn status(bridge: &Bridge, instance: String) -> BridgeStatus {
    BridgeStatus {
        instance,
        callers: bridge.callers() as u32,
        callbacks: bridge.callbacks() as u32,
        events: bridge.metrics.counters(),
        ..bridge.membership.status.borrow().clone()
    }
}

/// Sends heartbeats and starts the calls that the cluster assigns. Returns only if another bridge took this one's name.
pub(super) async fn run(bridge: &Arc<Bridge>) -> Result<()> {
    let membership = &bridge.membership;
    let (mut changes, mut cursor, mut wait) = (membership.status.subscribe(), 0, false);
    loop {
        changes.mark_unchanged();
        let instance = membership.instance();
        let heartbeat = BridgeHeartbeat {
            status: status(bridge, instance.id),
            cursor,
            wait,
            stopped: false,
        };
        let response = tokio::select! {
            response = bridge.nodes.heartbeat(&heartbeat) => response,
            _ = changes.changed(), if wait => None,
        };
        wait = response.is_some() && !changes.has_changed()?;
        let Some(response) = response.filter(|_| !instance.ended.is_cancelled()) else {
            continue;
        };
        let status = heartbeat.status;
        ensure!(
            !response.replaced,
            "another bridge has started with the name `{}`; give each bridge its own --name",
            status.name
        );
        instance.registered.cancel();
        membership
            .is_ready
            .send_replace(status.checks.is_usable() && !status.draining);
        membership.checks_carrier.send_replace(response.check_carrier);
        cursor = response.cursor;
        for report in response.calls {
            if !report
                .conversation
                .is_some_and(|id| bridge.calls.lock().contains_key(&id))
            {
                bridge.metrics.calls_recovered.increment(report.recovered.into());
                call::begin(bridge, report, None);
            }
        }
    }
}

/// Tells the cluster to reassign this bridge's calls now. If that fails, it does so when the lease expires.
pub(super) async fn sign_off(bridge: &Bridge) {
    let heartbeat = BridgeHeartbeat {
        status: status(bridge, bridge.membership.instance().id),
        stopped: true,
        ..BridgeHeartbeat::default()
    };
    let _ = timeout(SIGN_OFF_MAX, async {
        while bridge.nodes.heartbeat(&heartbeat).await.is_none() {}
    })
    .await;
}

/// Checks rtpengine, Kamailio and the carrier for as long as the bridge runs.
pub(super) async fn check_health(bridge: Arc<Bridge>) {
    tokio::join!(
        check_rtpengine(&bridge),
        check_kamailio(&bridge),
        check_carrier(&bridge)
    );
}

fn record(check: &mut Option<bool>, name: &str, result: Option<bool>) {
    match (std::mem::replace(check, result), result) {
        (None | Some(true), Some(false)) => tracing::warn!(check = name, "health check failed"),
        (Some(false), Some(true)) => tracing::info!(check = name, "health check passes again"),
        _ => {}
    }
}

async fn check_rtpengine(bridge: &Bridge) {
    let mut was_running = false;
    loop {
        let result = desk::rtpengine(bridge, json!({ "command": "ping" })).await;
        bridge
            .membership
            .update(|status| record(&mut status.checks.rtpengine, "rtpengine", Some(result.is_ok())));
        was_running |= result.is_ok();
        // Only a closed port proves that the media sessions are gone. A slow rtpengine may still carry audio.
        let cause = result
            .err()
            .and_then(|error| Some(error.downcast_ref::<std::io::Error>()?.kind()));
        if was_running && cause == Some(ErrorKind::ConnectionRefused) {
            tracing::error!("rtpengine has stopped; hanging up all calls so that the callers can be called back");
            bridge.membership.abandon_calls();
            was_running = false;
        }
        sleep(RTPENGINE_INTERVAL).await;
    }
}

async fn check_kamailio(bridge: &Bridge) {
    loop {
        let response = timeout(KAMAILIO_TIMEOUT, bridge.sip.options("kamailio"))
            .await
            .ok()
            .flatten();
        let response = response.filter(|response| response.status_code.code() == 200);
        let mut headers = response.iter().flat_map(|response| response.headers.iter());
        let registration =
            headers.find_map(|header| Some(header.to_string().strip_prefix("X-Registration:")?.trim() == "ok"));
        drop(headers);
        bridge.membership.update(|status| {
            record(&mut status.checks.kamailio, "kamailio", Some(response.is_some()));
            record(&mut status.checks.registration, "registration", registration);
        });
        sleep(KAMAILIO_INTERVAL).await;
    }
}

async fn check_carrier(bridge: &Bridge) {
    let membership = &bridge.membership;
    loop {
        let applies = *membership.checks_carrier.borrow() && membership.status.borrow().checks.kamailio == Some(true);
        let mut result = None;
        if applies {
            // Many carriers reject OPTIONS, which still shows that they are reachable. 477 and 478 are Kamailio's codes
            // for a failed connection and an unknown host.
            let code = bridge
                .sip
                .options("+")
                .await
                .map(|response| response.status_code.code());
            result = Some(!matches!(code, None | Some(408 | 477 | 478 | 502..=504)));
        }
        membership.update(|status| record(&mut status.checks.carrier, "carrier", result));
        sleep(match result {
            None => KAMAILIO_INTERVAL,
            Some(false) => CARRIER_RETRY,
            Some(true) => CARRIER_INTERVAL,
        })
        .await;
    }
}
