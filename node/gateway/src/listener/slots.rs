//! Places: how many connections there are, in all and by address, and who gives theirs up when there are too many.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use runtime::metrics;

use super::ListenerLimits;
use super::connection_state::Visit;

/// Connections that are looked at for the one that has been silent longest. To look at all would cost most when there
/// is least time.
const LOOKED_AT: usize = 16;

/// Of one listener.
pub(super) struct Places {
    name: &'static str,
    most: u64,
    per_address: Option<u64>,
    unread_most: usize,
    unread: Mutex<Unread>,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    all: u64,
    addresses: HashMap<IpAddr, u64>,
    /// Those who may be asked to go: HTTP, and WebSockets that have not greeted.
    strangers: Vec<Arc<Visit>>,
    /// Where the next look begins.
    next: usize,
}

/// Answers that wait for their readers.
#[derive(Default)]
struct Unread {
    /// Of all of them.
    bytes: usize,
    /// Whose, and how much of it waits, by the order in which they began to. Who reads a little now and then keeps their place: or
    /// they could hold what they like, at the cost of those who read.
    answers: BTreeMap<u64, (Arc<Visit>, usize)>,
    /// How many there have been.
    count: u64,
}

/// One connection's place; given back when dropped.
pub(super) struct Place {
    places: Arc<Places>,
    visit: Arc<Visit>,
}

impl Places {
    pub(super) fn new(limits: &ListenerLimits) -> Arc<Self> {
        Arc::new(Self {
            name: limits.name,
            most: limits.connections,
            per_address: limits.per_address,
            unread_most: limits.max_buffered_response_bytes,
            unread: Mutex::default(),
            taken: Mutex::default(),
        })
    }

    /// When all places are taken, the stranger who has been silent longest gives theirs up. `Err` names the limit. Who comes from
    /// nowhere is counted later ([`Self::count`]), or by nobody.
    pub(super) fn take(self: &Arc<Self>, from: Option<IpAddr>) -> Result<Place, &'static str> {
        let visit = Arc::new(Visit::new(Arc::clone(self)));
        let mut taken = self.taken.lock();
        if let Some(address) = from {
            taken.count(&visit, address, self.per_address)?;
        }
        if taken.all >= self.most && !taken.cut_longest() {
            taken.forget(&visit);
            return Err("connections");
        }
        taken.all += 1;
        taken.list(&visit);
        drop(taken);
        metrics::accepted_connections(self.name, 1.0);
        Ok(Place {
            places: Arc::clone(self),
            visit,
        })
    }

    /// Counts a connection among those of an address. `Err` names the limit.
    pub(super) fn count(&self, visit: &Visit, address: IpAddr) -> Result<(), &'static str> {
        self.taken.lock().count(visit, address, self.per_address)
    }

    /// Cuts the stranger who has been silent longest: there are too few descriptors.
    pub(super) fn make_room(&self) {
        self.taken.lock().cut_longest();
    }

    /// Nobody asks this one to go any more.
    pub(super) fn settle(&self, visit: &Arc<Visit>) {
        self.taken.lock().unlist(visit);
    }

    /// So many bytes of an answer wait for their reader. When too many do in all, those that have waited longest are given up.
    pub(super) fn waits_for_reader(&self, visit: &Arc<Visit>, bytes: usize) {
        if visit.waits_for_reader(bytes) != bytes {
            let mut unread = self.unread.lock();
            unread.note(visit, bytes);
            unread.shrink(self.unread_most);
        }
    }
}

impl Unread {
    fn note(&mut self, visit: &Arc<Visit>, bytes: usize) {
        let mut at = visit.unread_at.load(Relaxed);
        let before = self.answers.remove(&at);
        self.bytes -= before.as_ref().map_or(0, |(_, bytes)| *bytes);
        if bytes == 0 || visit.is_cut() {
            return;
        }
        if before.is_none() {
            self.count += 1;
            at = self.count;
            visit.unread_at.store(at, Relaxed);
        }
        self.bytes += bytes;
        self.answers.insert(at, (Arc::clone(visit), bytes));
    }

    fn shrink(&mut self, most: usize) {
        while self.bytes > most
            && let Some((_, (visit, bytes))) = self.answers.pop_first()
        {
            self.bytes -= bytes;
            visit.cut();
        }
    }
}

impl Taken {
    fn count(&mut self, visit: &Visit, address: IpAddr, most: Option<u64>) -> Result<(), &'static str> {
        let address = counted_as(address);
        let from_there = self.addresses.get(&address).copied().unwrap_or(0);
        if most.is_some_and(|most| from_there >= most) {
            return Err("connections_per_address");
        }
        self.forget(visit);
        *self.addresses.entry(address).or_default() += 1;
        *visit.counted.lock() = Some(address);
        Ok(())
    }

    /// Takes back what [`Self::count`] has counted.
    fn forget(&mut self, visit: &Visit) {
        let Some(address) = visit.counted.lock().take() else {
            return;
        };
        if let Entry::Occupied(mut count) = self.addresses.entry(address) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    fn list(&mut self, visit: &Arc<Visit>) {
        visit.listed_at.store(self.strangers.len(), Relaxed);
        self.strangers.push(Arc::clone(visit));
    }

    fn unlist(&mut self, visit: &Arc<Visit>) {
        let at = visit.listed_at.swap(usize::MAX, Relaxed);
        if at < self.strangers.len() {
            self.strangers.swap_remove(at);
            if let Some(moved) = self.strangers.get(at) {
                moved.listed_at.store(at, Relaxed);
            }
        }
    }

    /// Cuts one of those who are waited for; tells whether there was one.
    fn cut_longest(&mut self) -> bool {
        let count = self.strangers.len();
        let looked_at = (0..count.min(LOOKED_AT)).map(|step| (self.next + step) % count);
        let longest = looked_at
            .filter_map(|at| Some((self.strangers[at].waited_for_since()?, at)))
            .min()
            .map(|(_, at)| Arc::clone(&self.strangers[at]));
        self.next = (self.next + LOOKED_AT) % count.max(1);
        if let Some(visit) = &longest {
            self.unlist(visit);
            visit.cut();
        }
        longest.is_some()
    }
}

impl Place {
    pub(super) fn visit(&self) -> &Arc<Visit> {
        &self.visit
    }

    /// See [`Places::waits_for_reader`].
    pub(super) fn waits_for_reader(&self, bytes: usize) {
        self.places.waits_for_reader(&self.visit, bytes);
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.unread.lock().note(&self.visit, 0);
        let mut taken = self.places.taken.lock();
        taken.all -= 1;
        taken.forget(&self.visit);
        taken.unlist(&self.visit);
        drop(taken);
        metrics::accepted_connections(self.places.name, -1.0);
    }
}

/// One who has an IPv6 address has all of its network, 2⁶⁴ of them.
fn counted_as(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_network_is_one_address() {
        let counted = |address: &str| counted_as(address.parse().unwrap());
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), counted("2001:db8:1:2::1"));
        assert_ne!(counted("2001:db8:1:2::1"), counted("2001:db8:1:3::1"));
        assert_eq!(counted("::ffff:192.0.2.7"), counted("192.0.2.7"));
        assert_ne!(counted("192.0.2.7"), counted("192.0.2.8"));
    }
}
