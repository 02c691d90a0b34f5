//! The Erlang C and Erlang A queueing models. Rates and times share one arbitrary time unit.
//!
//! The sources are Erlang (1917) for queues without abandonment, Palm (1957) and Garnett, Mandelbaum and Reiman (2002)
//! for queues with abandonment, and Cobham (1954) for priorities.

/// The weight of the states in which all servers are busy, above which the other states are negligible.
const SATURATED: f64 = 1e30;

/// An M/M/n+M queue with one customer class.
#[derive(Clone, Copy, Debug)]
pub struct Station {
    /// The arrival rate, above 0.
    pub lambda: f64,
    /// The service rate per server.
    pub mu: f64,
    /// The abandonment rate per waiting customer. 0 selects Erlang C.
    pub theta: f64,
    /// The number of servers, at least 1.
    pub servers: u32,
}

/// The states of a queue in which all servers are busy.
struct BusyStates {
    /// Their total probability, relative to that of the one with an empty queue.
    weight: f64,
    /// Their mean queue length.
    queue: f64,
    /// The probability that a customer who arrives in one of them is served within the target.
    in_time: f64,
}

/// The steady-state performance measures of a queue.
#[derive(Clone, Copy, Debug)]
pub struct LongRun {
    /// The probability that an arriving customer has to wait, P(W > 0).
    pub wait_probability: f64,
    /// The mean wait of all customers, including those who abandon, `E[W]`.
    pub wait: f64,
    /// The fraction of customers who abandon before they are served.
    pub abandonment: f64,
    /// The mean number of waiting customers, `E[Q]`.
    pub queue: f64,
    /// The mean fraction of servers that are busy.
    pub occupancy: f64,
}

/// Returns the Erlang B blocking probability: the fraction of arrivals that find all servers busy in a system without a
/// queue. `a` is the offered load λ/µ.
fn erlang_b(a: f64, servers: u32) -> f64 {
    (1..=servers).fold(1.0, |b, k| a * b / (f64::from(k) + a * b))
}

impl Station {
    fn capacity(&self) -> f64 {
        f64::from(self.servers) * self.mu
    }

    /// Returns whether the queue has a steady state, which requires abandonment or an arrival rate below the service
    /// capacity.
    pub fn stable(&self) -> bool {
        self.theta > 0.0 || self.lambda < self.capacity()
    }

    /// Sums over the queue lengths. A customer who finds k others waiting is served with probability nµ/(nµ + (k+1)θ).
    /// The tail of that customer's wait is a partial sum of a negative binomial series (Riordan 1962).
    fn busy_states(&self, target: f64) -> BusyStates {
        let (lambda, theta, capacity) = (self.lambda, self.theta, self.capacity());
        if theta == 0.0 {
            let spare = (capacity - lambda).max(0.0);
            return BusyStates {
                weight: capacity / spare,
                queue: lambda / spare,
                in_time: -(-spare * target).exp_m1(),
            };
        }
        let span = -(-theta * target).exp_m1() / theta;
        // With a target of hours, the first terms of the series underflow unless they are kept as logarithms.
        let mut log_term = -(capacity + theta) * target;
        let (mut weight, mut late, mut waiting) = (1.0, 0.0, 0.0);
        let (mut total, mut queue, mut in_time) = (0.0, 0.0, 0.0);
        while weight > 1e-12 * total {
            if total > SATURATED {
                return self.saturated(target);
            }
            let departures = capacity + (waiting + 1.0) * theta;
            late += log_term.exp();
            total += weight;
            queue += weight * waiting;
            in_time += weight * capacity / departures * (1.0 - late).max(0.0);
            waiting += 1.0;
            log_term += (departures * span / waiting).ln();
            weight *= lambda / departures;
        }
        BusyStates {
            weight: total,
            queue: queue / total,
            in_time: in_time / total,
        }
    }

    /// Returns the fluid limit for servers that are never idle, in which all served customers wait equally long (Whitt
    /// 2004). It bounds the work for very long queues.
    fn saturated(&self, target: f64) -> BusyStates {
        let served = self.capacity() / self.lambda;
        BusyStates {
            weight: f64::INFINITY,
            queue: (self.lambda - self.capacity()) / self.theta,
            in_time: if -served.ln() / self.theta <= target {
                served
            } else {
                0.0
            },
        }
    }

    /// Returns the results of [`Self::long_run`] and [`Self::service_level`] for the cost of one.
    pub fn solve(&self, target: f64) -> (LongRun, f64) {
        let busy = self.busy_states(target);
        // Relative to π_n, the states 0 to n have a total weight of 1/B.
        let idle = 1.0 / erlang_b(self.lambda / self.mu, self.servers) - 1.0;
        let wait_probability = 1.0 / (1.0 + idle / busy.weight);
        let queue = wait_probability * busy.queue;
        let abandonment = if self.theta > 0.0 {
            self.theta * queue / self.lambda
        } else {
            0.0
        };
        let long_run = LongRun {
            wait_probability,
            wait: queue / self.lambda,
            abandonment,
            queue,
            occupancy: (self.lambda * (1.0 - abandonment) / self.capacity()).min(1.0),
        };
        (long_run, 1.0 - wait_probability * (1.0 - busy.in_time))
    }

    /// Returns the steady-state measures. The wait and the queue are infinite unless the station is [`Self::stable`].
    pub fn long_run(&self) -> LongRun {
        self.solve(0.0).0
    }

    /// Returns the fraction of all arriving customers whose service starts within `target`.
    pub fn service_level(&self, target: f64) -> f64 {
        self.solve(target).1
    }
}

/// Returns the mean wait of each class under strict non-preemptive priority. `lambdas` holds the arrival rates, highest
/// priority first. All classes share µ and θ.
pub fn priority_waits(station: &Station, lambdas: &[f64]) -> Vec<f64> {
    let wait_probability = station.long_run().wait_probability;
    let mut before = (0.0, 0.0);
    lambdas
        .iter()
        .map(|lambda| {
            // Together, the classes up to this one act as a single top-priority class. While all servers are busy,
            // its queue is an independent birth-death chain.
            let together = before.0 + lambda;
            let queue = wait_probability
                * Station {
                    lambda: together,
                    ..*station
                }
                .busy_states(0.0)
                .queue;
            let own = queue - before.1;
            before = (together, queue);
            own / lambda
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn close(is: f64, printed: f64, digits: i32) {
        let half = 0.5000001 * 10f64.powi(-digits);
        assert!((is - printed).abs() <= half, "{is} is not {printed} to {digits} digits");
    }

    fn station(lambda: f64, mu: f64, theta: f64, servers: u32) -> Station {
        Station {
            lambda,
            mu,
            theta,
            servers,
        }
    }

    /// Returns the Erlang C probability of waiting, P(W > 0), which assumes no abandonment.
    fn erlang_c(a: f64, servers: u32) -> f64 {
        let (b, rho) = (erlang_b(a, servers), a / f64::from(servers));
        b / (1.0 - rho * (1.0 - b))
    }

    #[test]
    fn erlang_c_matches_reference_values() {
        for (lambda, servers, target, p, wait, level) in [
            (4.0, 5, 0.5, 0.55411, 0.55411, 0.66391),
            (8.0, 10, 0.5, 0.40918, 0.20459, 0.84947),
            (100.0, 105, 0.1, 0.51571, 0.10314, 0.68721),
        ] {
            let station = station(lambda, 1.0, 0.0, servers);
            let long_run = station.long_run();
            close(erlang_c(lambda, servers), p, 5);
            close(long_run.wait_probability, p, 5);
            close(long_run.wait, wait, 5);
            close(station.service_level(target), level, 5);
            let closed_form = 1.0 - p * (-(f64::from(servers) - lambda) * target).exp();
            close(closed_form, level, 4);
        }
    }

    #[test]
    fn erlang_a_matches_reference_values() {
        for (lambda, mu, theta, servers, target, p, abandonment, wait, level, occupancy) in [
            (4.0, 1.0, 0.5, 5, 0.5, 0.41505, 0.07797, 0.15594, 0.82521, 0.73763),
            (
                10.0,
                1.0,
                0.5,
                10,
                1.0 / 3.0,
                0.61966,
                0.10391,
                0.20783,
                0.67421,
                0.89609,
            ),
            (
                12.0,
                1.0,
                0.5,
                10,
                1.0 / 3.0,
                0.85038,
                0.19566,
                0.39131,
                0.39897,
                0.96521,
            ),
            (105.0, 1.0, 2.0, 100, 0.1, 0.59222, 0.07396, 0.03698, 0.81632, 0.97234),
            (3.6, 0.125, 0.5, 30, 0.5, 0.30692, 0.07793, 0.15587, 0.82397, 0.88518),
        ] {
            let station = station(lambda, mu, theta, servers);
            let long_run = station.long_run();
            close(long_run.wait_probability, p, 5);
            close(long_run.abandonment, abandonment, 5);
            close(long_run.wait, wait, 5);
            close(long_run.occupancy, occupancy, 5);
            close(station.service_level(target), level, 5);
        }
        close(station(10.0, 1.0, 0.5, 10).long_run().queue, 2.07826, 5);
    }

    #[test]
    fn priority_waits_match_reference_values() {
        let waits = priority_waits(&station(8.0, 1.0, 0.0, 10), &[3.0, 5.0]);
        close(waits[0], 0.058454, 6);
        close(waits[1], 0.292272, 6);
        // Cobham: E[W_k] = C/(nµ) / ((1 − σ_{k−1})(1 − σ_k)).
        close(waits[1], erlang_c(8.0, 10) / 10.0 / (0.7 * 0.2), 9);
        let waits = priority_waits(&station(10.0, 1.0, 0.5, 10), &[4.0, 6.0]);
        close(waits[0], 0.088290, 6);
        close(waits[1], 0.287518, 6);
        close(0.5 * waits[0], 0.044145, 6);
        close(0.5 * waits[1], 0.143759, 6);
    }

    #[test]
    fn overload_has_an_infinite_wait_that_sorts_last() {
        let overloaded = station(20.0, 1.0, 0.0, 14);
        assert!(!overloaded.stable());
        assert_eq!(overloaded.long_run().wait, f64::INFINITY);
        assert_eq!(overloaded.service_level(1e6), 0.0);
        close(station(2_000.0, 1.0, 1e-4, 1_400).long_run().abandonment, 0.3, 9);
    }

    #[test]
    fn service_level_never_falls_as_the_target_grows_to_days() {
        for (theta, servers) in [(0.0, 14), (0.0, 21), (0.001, 21), (0.5, 14), (0.001, 14)] {
            let station = station(20.0, 1.0, theta, servers);
            let levels: Vec<_> = (-8..14).map(|power| station.service_level(2f64.powi(power))).collect();
            assert!(levels.is_sorted_by(|a, b| *a <= b + 1e-9), "{station:?}: {levels:?}");
            if station.stable() {
                close(levels[21], 1.0 - station.long_run().abandonment, 6);
            }
        }
    }
}
