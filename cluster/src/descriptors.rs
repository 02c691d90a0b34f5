//! File descriptors: as many as the system allows, and who may use them.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Most that are kept from clients. A node with more files than that open is safe as well: half of these are free at all times.
const RESERVED_MAX: u64 = 1_024;

/// How many there are.
#[derive(Clone, Copy, Debug)]
pub struct Descriptors {
    /// That this process may have open.
    pub limit: u64,
}

impl Descriptors {
    /// No bound that anybody would meet.
    pub const UNLIMITED: Self = Self { limit: u64::MAX };

    /// Raises the soft limit to the hard one: the soft one is low for the sake of old programs that call `select`.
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
                tracing::warn!(%error, soft = now.current, hard = now.maximum, "the limit of open files stays as it is");
                Self::of(now.current)
            }
        }
    }

    fn of(limit: Option<u64>) -> Self {
        limit.map_or(Self::UNLIMITED, |limit| Self { limit })
    }

    /// Those that no client of the public listener gets: for logs, snapshots, rows, links between nodes, and administration.
    fn kept(self) -> u64 {
        (self.limit / 4).min(RESERVED_MAX)
    }

    /// Connections of clients that there is room for.
    pub fn for_clients(self) -> u64 {
        self.limit - self.kept()
    }

    /// A client's connection that gets this number is not taken: all below are in use.
    pub fn client_fd_ceiling(self) -> u64 {
        self.limit - self.kept() / 2
    }

    /// Connections of administrators that there is room for.
    pub fn for_admins(self) -> u64 {
        (self.limit / 16).max(1)
    }

    /// See [`Self::client_fd_ceiling`].
    pub fn admin_fd_ceiling(self) -> u64 {
        self.limit - self.kept() / 4
    }
}
