//! Raises the open file limit and divides it among clients, administrators and the node itself.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The maximum number of file descriptors withheld from client connections. They are reserved for storage, peer
/// connections and the admin API.
const RESERVED_MAX: u64 = 1_024;

/// The process's open file limit. Its methods compute how many client and admin connections fit within that limit.
#[derive(Clone, Copy, Debug)]
pub struct Descriptors {
    /// The maximum number of files that this process may have open.
    pub limit: u64,
}

impl Descriptors {
    /// A value that represents a process with no open file limit.
    pub const UNLIMITED: Self = Self { limit: u64::MAX };

    /// Raises the process's soft open file limit to its hard limit, and returns the limit now in effect.
    ///
    /// The soft limit is usually low only for compatibility with `select`. If it cannot be raised, a warning is logged.
    pub fn raise() -> Self {
        let now = getrlimit(Resource::Nofile);
        let raised = Rlimit {
            current: now.maximum,
            maximum: now.maximum,
        };
        if now.current == now.maximum {
            return Self::of(now.current);
        }
        match setrlimit(Resource::Nofile, raised) {
            Ok(()) => Self::of(now.maximum),
            Err(error) => {
                tracing::warn!(%error, soft = now.current, hard = now.maximum, "failed to raise the open file limit");
                Self::of(now.current)
            }
        }
    }

    fn of(limit: Option<u64>) -> Self {
        limit.map_or(Self::UNLIMITED, |limit| Self { limit })
    }

    /// Returns the number of descriptors reserved for storage, peer connections and administration.
    fn reserved(self) -> u64 {
        (self.limit / 4).min(RESERVED_MAX)
    }

    /// Returns the maximum number of client connections that the open file limit allows.
    pub fn for_clients(self) -> u64 {
        self.limit - self.reserved()
    }

    /// Returns the threshold for rejecting clients: a new connection is rejected if its file descriptor number is this
    /// high or higher.
    ///
    /// The kernel assigns the lowest free number, so a descriptor this high means that the process is close to its
    /// limit.
    pub fn client_fd_ceiling(self) -> u64 {
        self.limit - self.reserved() / 2
    }

    /// Returns the maximum number of admin connections that the open file limit allows.
    pub fn for_admins(self) -> u64 {
        (self.limit / 16).max(1)
    }

    /// Returns the threshold for rejecting admin connections: one is rejected if its file descriptor number is this
    /// high or higher. It exceeds [`Self::client_fd_ceiling`], so operators can still connect when clients cannot.
    pub fn admin_fd_ceiling(self) -> u64 {
        self.limit - self.reserved() / 4
    }
}
