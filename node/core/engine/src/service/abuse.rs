//! Charges the work of anonymous visitors to their budgets, before it reaches the log.
//!
//! Every REST request and WebSocket command runs in the scope of a [`Client`]. The service layer charges that client,
//! so a new route or frame is covered without code of its own. Staff, signed-in customers, channels and background
//! work are never charged.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use protocol::access::Identity;
use routing::command::{Command, Schedule, ScheduleUntil, Value};
use routing::ids::{CustomerId, TenantId};
use runtime::budgets::{Budget, Budgets, ConnectionPermit, Consumer};
use runtime::clock;
use runtime::problem::Problem;

const DAY_MS: u64 = 86_400_000;

tokio::task_local! {
    static CLIENT: Client;
}

/// The origin of a request or connection. Cheap to clone.
#[derive(Clone)]
pub struct Client(Arc<Origin>);

struct Origin {
    budgets: Budgets,
    address: IpAddr,
    visitor: OnceLock<(TenantId, CustomerId)>,
}

impl Client {
    /// Creates a client at `address` that has not authenticated yet.
    pub fn new(budgets: Budgets, address: IpAddr) -> Self {
        Self(Arc::new(Origin {
            budgets,
            address,
            visitor: OnceLock::new(),
        }))
    }

    /// Returns the client whose request is being handled, or `None` in background work.
    pub fn current() -> Option<Self> {
        CLIENT.try_with(Self::clone).ok()
    }

    /// Runs `work` on behalf of this client.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CLIENT.scope(self, work)
    }

    /// Calls `work` on behalf of this client.
    pub fn sync_scope<T>(self, work: impl FnOnce() -> T) -> T {
        CLIENT.sync_scope(self, work)
    }

    /// Returns the client's IP address.
    pub fn address(&self) -> IpAddr {
        self.0.address
    }

    /// Records who the client is, and charges one request if that is an anonymous visitor.
    ///
    /// # Errors
    /// Returns `rate_limited` (429) if the budget is exhausted.
    pub fn authenticate(&self, identity: &Identity) -> Result<(), Problem> {
        if let Some(visitor) = identity.customer().filter(|customer| customer.is_visitor()) {
            self.0.visitor.get_or_init(|| (identity.tenant, visitor.clone()));
        }
        self.charge(Budget::Requests, 1)
    }

    /// Returns whether the client has authenticated as an anonymous visitor.
    pub fn is_visitor(&self) -> bool {
        self.0.visitor.get().is_some()
    }

    fn visitor(&self) -> Option<Consumer<'_>> {
        self.0.visitor.get().map(|(tenant, visitor)| Consumer {
            address: self.0.address,
            tenant: Some(*tenant),
            visitor: Some(visitor),
        })
    }

    /// Charges the client's budgets if it is an anonymous visitor.
    ///
    /// # Errors
    /// Returns `rate_limited` (429) if a budget is exhausted.
    pub fn charge(&self, budget: Budget, amount: u64) -> Result<(), Problem> {
        let visitor = self.visitor();
        visitor.map_or(Ok(()), |visitor| self.0.budgets.charge(visitor, budget, amount))
    }

    /// Charges one unit to the client's address, for a request without a valid token. If `tenant` is given, its budget
    /// is charged too.
    ///
    /// # Errors
    /// Returns `rate_limited` (429) if a budget is exhausted.
    pub fn charge_address(&self, tenant: Option<TenantId>, budget: Budget) -> Result<(), Problem> {
        let consumer = Consumer {
            address: self.0.address,
            tenant,
            visitor: None,
        };
        self.0.budgets.charge(consumer, budget, 1)
    }

    /// Charges a failed authentication if the error `code` reports an invalid credential. Only failures are refused, so
    /// valid credentials from the same address keep working.
    ///
    /// # Errors
    /// Returns `rate_limited` (429), which replaces the original error, if the budget is exhausted.
    pub fn charge_failure(&self, code: &str) -> Result<(), Problem> {
        match code {
            "token_invalid" | "api_key_invalid" | "link_invalid" => self.charge_address(None, Budget::AuthFailures),
            _ => Ok(()),
        }
    }

    /// Counts a WebSocket connection if the client is an anonymous visitor.
    ///
    /// # Errors
    /// Returns `too_many_connections` (429) if a limit is reached.
    pub fn connect(&self) -> Result<Option<ConnectionPermit>, Problem> {
        let visitor = self.visitor();
        visitor.map(|visitor| self.0.budgets.connect(visitor)).transpose()
    }

    fn charge_schedule(&self, schedule: &Schedule) -> Result<(), Problem> {
        let (ScheduleUntil::At { at_ms } | ScheduleUntil::AgentReturns { latest_ms: at_ms, .. }) = schedule.until;
        if let Some(days) = self.0.budgets.schedule_max_days(self.0.address)
            && at_ms > clock::now_ms() + days * DAY_MS
        {
            let detail = format!("an anonymous visitor can schedule a conversation at most {days} days ahead");
            return Err(Problem::invalid("invalid_value", "/schedule/at_ms", detail));
        }
        self.charge(Budget::Scheduled, 1)
    }

    fn charge_attributes<'a>(
        &self,
        attributes: impl Iterator<Item = (&'a String, Option<&'a Value>)>,
    ) -> Result<(), Problem> {
        let sizes = attributes.map(|(name, value)| match value {
            Some(Value::Text(text)) => name.len() + text.len(),
            _ => name.len(),
        });
        self.charge(Budget::AttributeKib, kib(sizes.sum()))
    }
}

fn kib(bytes: usize) -> u64 {
    bytes.div_ceil(1_024) as u64
}

/// Calls `charge` if the current client is an anonymous visitor.
fn with_visitor(charge: impl FnOnce(&Client) -> Result<(), Problem>) -> Result<(), Problem> {
    let charged = CLIENT.try_with(|client| client.visitor().map(|_| charge(client)));
    charged.ok().flatten().unwrap_or(Ok(()))
}

/// Charges one unit to the current client if it is an anonymous visitor.
///
/// # Errors
/// Returns `rate_limited` (429) if a budget is exhausted.
pub fn charge(budget: Budget) -> Result<(), Problem> {
    with_visitor(|client| client.charge(budget, 1))
}

/// Charges one unit to the current client's address. See [`Client::charge_address`].
///
/// # Errors
/// Returns `rate_limited` (429) if a budget is exhausted.
pub fn charge_address(tenant: Option<TenantId>, budget: Budget) -> Result<(), Problem> {
    Client::current().map_or(Ok(()), |client| client.charge_address(tenant, budget))
}

/// Charges the current client for what a command consumes.
pub(super) fn charge_command(command: &Command) -> Result<(), Problem> {
    with_visitor(|client| {
        match command {
            // `Budget::Conversations` was charged earlier, before the routing rules ran.
            Command::StartConversation {
                attributes,
                message,
                schedule,
                callback,
                ..
            } => {
                if let Some(schedule) = schedule {
                    client.charge_schedule(schedule)?;
                }
                client.charge(Budget::Callbacks, callback.is_some().into())?;
                client.charge_attributes(attributes.iter().map(|(name, value)| (name, Some(value))))?;
                client.charge(
                    Budget::MessageKib,
                    kib(message.as_ref().map_or(0, |body| body.text.len())),
                )?;
            }
            Command::PostMessage { body, .. } => client.charge(Budget::MessageKib, kib(body.text.len()))?,
            // The record holds the previous version.
            Command::Revise(revision) => {
                let bytes = revision.replacement.body.text.len() + revision.record.json.len();
                client.charge(Budget::MessageKib, kib(bytes))?;
            }
            Command::SetAttributes { attributes, .. } => {
                client.charge_attributes(attributes.iter().map(|(name, value)| (name, value.as_ref())))?;
            }
            Command::Schedule { schedule, .. } => client.charge_schedule(schedule)?,
            Command::RequestCallback { .. } => client.charge(Budget::Callbacks, 1)?,
            Command::Rate { .. } | Command::UpdateContacts { .. } => client.charge(Budget::Feedback, 1)?,
            Command::BeginFile { bytes, .. } => {
                client.charge(Budget::Uploads, 1)?;
                client.charge(Budget::UploadKib, bytes.div_ceil(1_024))?;
            }
            // The whole upload was charged when it began.
            Command::AppendFile { .. } | Command::FinishFile { .. } | Command::RemoveFile { .. } => return Ok(()),
            _ => {}
        }
        client.charge(Budget::Messages, 1)
    })
}
