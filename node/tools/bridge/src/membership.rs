//! The bridge's registration with the cluster, which the heartbeat keeps current.

use anyhow::{Result, ensure};
use call_control::BridgeStatus;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::BridgeArgs;

/// The identity under which the bridge owns calls.
#[derive(Clone)]
pub(super) struct Instance {
    pub id: String,
    /// Canceled once the cluster knows the instance. Its calls would count as ownerless before that.
    pub registered: CancellationToken,
    /// Canceled when the instance's calls must hang up without closing their conversations.
    pub ended: CancellationToken,
}

impl Instance {
    fn new() -> Self {
        Self {
            id: format!("{:016x}", rand::random::<u64>()),
            registered: CancellationToken::new(),
            ended: CancellationToken::new(),
        }
    }
}

pub(super) struct Membership {
    instance: Mutex<Instance>,
    /// The status, except for the instance and the load. A notified change is sent at once.
    pub status: watch::Sender<BridgeStatus>,
    /// Whether the last acknowledged heartbeat said that the bridge takes calls.
    pub is_ready: watch::Sender<bool>,
    pub checks_carrier: watch::Sender<bool>,
}

impl Membership {
    pub(super) fn new(args: &BridgeArgs) -> Result<Self> {
        let name = args.name.clone().unwrap_or_else(|| {
            let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
            format!("{}/{}:{}", host.trim(), args.kamailio.ip(), args.sip_port)
        });
        ensure!(
            (1..=100).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic()),
            "invalid bridge name `{name}`: set --name to at most 100 ASCII characters without spaces"
        );
        Ok(Self {
            instance: Mutex::new(Instance::new()),
            status: watch::Sender::new(BridgeStatus {
                name,
                version: env!("CARGO_PKG_VERSION").to_owned(),
                url: args.url.as_ref().map(ToString::to_string),
                calls_max: args.calls_max.into(),
                ..BridgeStatus::default()
            }),
            is_ready: watch::Sender::new(false),
            checks_carrier: watch::Sender::new(false),
        })
    }

    pub(super) fn instance(&self) -> Instance {
        self.instance.lock().clone()
    }

    pub(super) fn takes_calls(&self) -> bool {
        self.instance().registered.is_cancelled() && !self.status.borrow().draining
    }

    /// Hangs up all calls and continues as a new instance, so that the cluster recovers them as after a restart.
    pub(super) fn abandon_calls(&self) {
        std::mem::replace(&mut *self.instance.lock(), Instance::new())
            .ended
            .cancel();
        self.status.send_modify(|_| ());
    }

    /// Changes the status, and sends a heartbeat if it differs.
    pub(super) fn update(&self, change: impl FnOnce(&mut BridgeStatus)) {
        self.status.send_if_modified(|status| {
            let before = status.clone();
            change(status);
            *status != before
        });
    }

    /// Notes an inbound call for the next regular heartbeat.
    pub(super) fn note_inbound_call(&self) {
        self.status.send_if_modified(|status| {
            status.last_inbound_ms = Some(runtime::clock::now_ms());
            false
        });
    }
}
