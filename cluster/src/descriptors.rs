//! Raises the open file limit and divides it among clients, administrators and the node itself.

use std::os::fd::{AsFd, OwnedFd, RawFd};

use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The maximum number of file descriptors withheld from client connections. They are reserved for storage, peer
/// connections and the admin API.
const RESERVED_MAX: u64 = 1_024;
/// The highest number from which peer sockets are numbered. The kernel's table has a slot for every lower one.
const PEER_FD_FLOOR_MAX: u64 = 65_000;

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

    /// Returns the limit that is in effect.
    pub(crate) fn current() -> Self {
        Self::of(getrlimit(Resource::Nofile).current)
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

    /// Gives a peer socket a higher file descriptor than those of the clients, if one is free.
    ///
    /// When a process dies, Linux closes its sockets one by one from the highest descriptor down. A failover begins when
    /// the peer sockets close, so it would otherwise wait for every client's socket, and then compete with the clients
    /// that are reconnecting.
    pub(crate) fn above_clients<S: AsFd + From<OwnedFd>>(self, socket: S) -> S {
        let floor = self.admin_fd_ceiling().min(PEER_FD_FLOOR_MAX);
        fcntl_dupfd_cloexec(&socket, floor as RawFd).map_or(socket, S::from)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::fd::AsRawFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn peer_socket_moves_above_the_clients_and_leaves_no_copy() {
        let descriptors = Descriptors { limit: 256 };
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        let mut ours = descriptors.above_clients(ours);
        assert!(ours.as_raw_fd() as u64 >= descriptors.client_fd_ceiling());
        ours.write_all(b"hello").unwrap();
        drop(ours);
        let mut received = Vec::new();
        theirs.read_to_end(&mut received).unwrap();
        assert_eq!(received, b"hello");
    }
}
