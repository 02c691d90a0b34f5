//! Arrival processes for customers and messages. Their times depend on the seed and never on the cluster's behavior.

use policy::toml_input::{InputErrors, InputLocation, RawValue, Reader, suggestion};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::distribution::{Unit, needed, optional, scalar};

/// The step size for integrating a time-varying rate, in seconds.
const CELL_S: f64 = 0.01;
const KINDS: [&str; 8] = [
    "constant", "poisson", "profile", "step", "ramp", "sine", "spike", "trace",
];

/// An arrival rate as a function of time. Rates are per second, and times are in seconds since the start of the run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Rate {
    /// A constant rate.
    Flat(f64),
    /// A rate interpolated linearly between `(time, rate)` points. It is constant before the first point and after the
    /// last.
    Profile(Vec<(f64, f64)>),
    /// A sinusoidal rate, clamped to a minimum of 0.
    Sine { mean: f64, amplitude: f64, period_s: f64 },
    /// A rate of `base` that changes to `peak` at `at_s` for `lasting_s` seconds.
    Spike {
        base: f64,
        peak: f64,
        at_s: f64,
        lasting_s: f64,
    },
    /// An explicit list of arrival times in ascending order.
    Trace(Vec<f64>),
}

impl Rate {
    /// Returns the arrivals per second at `s` seconds into the run. For a trace, this is the average over the
    /// surrounding five seconds.
    pub(crate) fn at(&self, s: f64) -> f64 {
        match self {
            Self::Flat(rate) => *rate,
            Self::Profile(points) => {
                let after = points.partition_point(|(at, _)| *at <= s);
                match (after.checked_sub(1).map(|n| points[n]), points.get(after)) {
                    (Some((from, a)), Some(&(to, b))) => a + (b - a) * (s - from) / (to - from),
                    (Some((_, a)), None) => a,
                    (None, Some(&(_, b))) => b,
                    (None, None) => 0.0,
                }
            }
            Self::Sine {
                mean,
                amplitude,
                period_s,
            } => (mean + amplitude * (std::f64::consts::TAU * s / period_s).sin()).max(0.0),
            Self::Spike {
                base,
                peak,
                at_s,
                lasting_s,
            } => {
                if (*at_s..at_s + lasting_s).contains(&s) {
                    *peak
                } else {
                    *base
                }
            }
            Self::Trace(times) => {
                let until = |s: f64| times.partition_point(|at| *at < s) as f64;
                (until(s + 2.5) - until(s - 2.5)) / 5.0
            }
        }
    }
}

/// An arrival process, defined by its rate and the spacing of arrivals.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Arrivals {
    /// The number of arrivals per second over time.
    pub rate: Rate,
    /// Whether arrivals are evenly spaced. Otherwise they follow a Poisson process.
    pub even: bool,
}

/// The state needed to generate the times of an arrival process in ascending order.
#[derive(Debug)]
pub(crate) struct Schedule {
    arrivals: Arrivals,
    scale: f64,
    until_s: f64,
    rng: ChaCha8Rng,
    at_s: f64,
    next_in_trace: usize,
}

impl Arrivals {
    /// Returns whether this is a Poisson process with a constant rate.
    pub(crate) fn steady_poisson(&self) -> bool {
        !self.even && matches!(self.rate, Rate::Flat(_))
    }

    /// Returns the arrival times before `until_s`, in seconds. The same arguments always produce the same times.
    ///
    /// `scale` multiplies the rate. For a trace, each arrival is repeated `scale` times, with the fractional part
    /// rounded randomly.
    pub(crate) fn schedule(&self, scale: f64, until_s: f64, seed: u64) -> impl Iterator<Item = f64> + Send + use<> {
        let mut schedule = Schedule {
            arrivals: self.clone(),
            scale,
            until_s,
            rng: ChaCha8Rng::seed_from_u64(seed),
            at_s: 0.0,
            next_in_trace: 0,
        };
        let mut copies = 0.0;
        std::iter::from_fn(move || {
            if let Rate::Trace(times) = &schedule.arrivals.rate {
                while copies < 1.0 {
                    schedule.at_s = *times.get(schedule.next_in_trace)?;
                    schedule.next_in_trace += 1;
                    copies = (schedule.scale + schedule.rng.random::<f64>()).floor();
                }
                copies -= 1.0;
                return (schedule.at_s < schedule.until_s).then_some(schedule.at_s);
            }
            schedule.next_by_rate()
        })
    }
}

impl Schedule {
    /// Returns the next arrival time, or `None` at the end of the schedule.
    ///
    /// To support a varying rate, it first draws the gap that would apply at one arrival per second. It then advances
    /// time until the integral of the actual rate equals that gap.
    fn next_by_rate(&mut self) -> Option<f64> {
        let mut wanted = if self.arrivals.even {
            1.0
        } else {
            -(1.0 - self.rng.random::<f64>()).ln()
        };
        if let Rate::Flat(rate) = self.arrivals.rate {
            self.at_s += wanted / (rate * self.scale);
            return (self.at_s < self.until_s).then_some(self.at_s);
        }
        while self.at_s < self.until_s {
            // Align steps to fixed boundaries so that rounding errors do not accumulate.
            let end_s = ((self.at_s / CELL_S + 1e-9).floor() + 1.0) * CELL_S;
            let rate = self.arrivals.rate.at(f64::midpoint(self.at_s, end_s)) * self.scale;
            let gathers = rate * (end_s - self.at_s);
            if gathers >= wanted {
                self.at_s += wanted / rate;
                return (self.at_s < self.until_s).then_some(self.at_s);
            }
            wanted -= gathers;
            self.at_s = end_s;
        }
        None
    }
}

/// Reads the arrival process `{ kind = "…", … }` at `key`, adding any validation problems to `errors`. Trace files are
/// resolved relative to `folder`. Returns `None` if the key is absent or unusable.
pub(crate) fn read(
    reader: &mut Reader<'_>,
    key: &'static str,
    folder: &std::path::Path,
    errors: &mut InputErrors,
) -> Option<Arrivals> {
    let mut table = reader.table(key, errors)?;
    let kind = table.required_text("kind", errors).unwrap_or_default().to_owned();
    let mut even = table.flag("even", errors).unwrap_or(kind == "constant");
    let mut rate = |key: &'static str| needed(&mut table, key, Unit::Number, errors);
    let read = match kind.as_str() {
        "" => None,
        "constant" | "poisson" => Some(Rate::Flat(rate("rate"))),
        "ramp" => {
            let (from, to) = (rate("from"), rate("to"));
            let over_s = needed(&mut table, "over", Unit::Time, errors) / 1e3;
            Some(Rate::Profile(vec![(0.0, from), (over_s.max(1e-3), to)]))
        }
        "step" => {
            let (before, after) = (rate("before"), rate("after"));
            let at_s = needed(&mut table, "at", Unit::Time, errors) / 1e3;
            Some(Rate::Profile(vec![(at_s, before), (at_s + 1e-6, after)]))
        }
        "sine" => {
            let (mean, amplitude) = (rate("mean"), rate("amplitude"));
            let period_s = needed(&mut table, "period", Unit::Time, errors) / 1e3;
            Some(Rate::Sine {
                mean,
                amplitude,
                period_s: period_s.max(1e-3),
            })
        }
        "spike" => {
            let (base, peak) = (rate("base"), rate("peak"));
            let mut seconds = |key| needed(&mut table, key, Unit::Time, errors) / 1e3;
            Some(Rate::Spike {
                base,
                peak,
                at_s: seconds("at"),
                lasting_s: seconds("lasting"),
            })
        }
        "profile" => Some(Rate::Profile(profile(&mut table, errors))),
        "trace" => {
            even = false;
            trace(&mut table, folder, errors).map(Rate::Trace)
        }
        other => {
            table.wrong(
                "kind",
                errors,
                format!("unknown arrival kind {other:?}"),
                suggestion(other, KINDS),
            );
            return None;
        }
    };
    table.finish(errors);
    read.map(|rate| Arrivals { rate, even })
}

fn profile(table: &mut Reader<'_>, errors: &mut InputErrors) -> Vec<(f64, f64)> {
    let mut points: Vec<(f64, f64)> = Vec::new();
    for mut point in table.tables("points", errors) {
        let at_s = needed(&mut point, "at", Unit::Time, errors) / 1e3;
        let rate = needed(&mut point, "rate", Unit::Number, errors);
        if points.last().is_some_and(|(last, _)| *last >= at_s) {
            point.wrong(
                "at",
                errors,
                "not later than the previous point",
                "list the points in chronological order",
            );
        }
        points.push((at_s, rate));
        point.finish(errors);
    }
    if points.is_empty() {
        let right = "expected a list such as [{ at = \"0s\", rate = 1 }, …]";
        table.wrong("points", errors, "no points", right);
    }
    points
}

/// Reads sorted arrival times in seconds, either from the list `at` or from `file`, which has one time per line.
fn trace(table: &mut Reader<'_>, folder: &std::path::Path, errors: &mut InputErrors) -> Option<Vec<f64>> {
    let mut times: Vec<f64> = Vec::new();
    if let Some(item) = table.item("at") {
        let RawValue::List(list) = &item.value else {
            table.wrong("at", errors, "not a list", "expected a list such as [\"1s\", \"2s\"]");
            return None;
        };
        for item in list {
            match scalar(item, Unit::Time) {
                Some(ms) => times.push(ms / 1e3),
                None => {
                    let wrong = format!("{} is not a valid duration", item.value.describe());
                    errors.add(InputLocation::Line(item.line), &table.path_of("at"), wrong, "");
                }
            }
        }
    } else {
        let name = table.required_text("file", errors)?;
        match std::fs::read_to_string(folder.join(name)) {
            Ok(text) => {
                for (n, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
                    match line.trim().parse::<f64>() {
                        Ok(s) if s.is_finite() && s >= 0.0 => times.push(s),
                        _ => {
                            let wrong = format!("line {} of {name} is not a valid time: {line:?}", n + 1);
                            table.wrong(
                                "file",
                                errors,
                                wrong,
                                "each line must contain a number of seconds since the start of the run",
                            );
                            return None;
                        }
                    }
                }
            }
            Err(error) => table.wrong(
                "file",
                errors,
                format!("failed to read {name}: {error}"),
                "the path is relative to the scenario file",
            ),
        }
    }
    times.sort_by(f64::total_cmp);
    Some(times)
}

/// Reads the percentage at `key` and returns it as a fraction, or 0 if the key is absent. A value above 100 is reported
/// in `errors`.
pub(crate) fn share(reader: &mut Reader<'_>, key: &'static str, errors: &mut InputErrors) -> f64 {
    let percent = optional(reader, key, Unit::Number, errors).unwrap_or(0.0);
    if percent > 100.0 {
        reader.wrong(
            key,
            errors,
            format!("{percent} is out of range"),
            "expected a percentage from 0 to 100",
        );
    }
    percent / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(rate: Rate, even: bool, from_s: f64, until_s: f64) -> f64 {
        let times = Arrivals { rate, even }.schedule(1.0, 100.0, 5);
        times.filter(|at| (from_s..until_s).contains(at)).count() as f64
    }

    #[test]
    fn arrival_counts_follow_the_rate() {
        let near = |found: f64, wanted: f64, what: &str| {
            assert!(
                (found - wanted).abs() <= 5.0 * wanted.sqrt() + 1.0,
                "{what}: got {found}, expected {wanted}"
            );
        };
        near(count(Rate::Flat(50.0), false, 0.0, 100.0), 5_000.0, "flat");
        let ramp = Rate::Profile(vec![(0.0, 0.0), (100.0, 100.0)]);
        near(count(ramp.clone(), false, 0.0, 50.0), 1_250.0, "ramp, first half");
        near(count(ramp, false, 50.0, 100.0), 3_750.0, "ramp, second half");
        let sine = Rate::Sine {
            mean: 50.0,
            amplitude: 50.0,
            period_s: 100.0,
        };
        let half = 50.0 * 50.0 + 50.0 * 100.0 / std::f64::consts::PI;
        near(count(sine, false, 0.0, 50.0), half, "sine");
        let spike = Rate::Spike {
            base: 1.0,
            peak: 100.0,
            at_s: 40.0,
            lasting_s: 10.0,
        };
        near(count(spike.clone(), false, 40.0, 50.0), 1_000.0, "spike");
        near(count(spike, false, 50.0, 100.0), 50.0, "after the spike");
        assert_eq!(count(Rate::Trace(vec![1.0, 2.0, 2.0, 99.0]), false, 0.0, 50.0), 3.0);
    }

    #[test]
    fn even_arrivals_are_equally_spaced() {
        let times: Vec<f64> = Arrivals {
            rate: Rate::Flat(10.0),
            even: true,
        }
        .schedule(2.0, 10.0, 5)
        .collect();
        assert!(times.len().abs_diff(200) <= 1, "{}", times.len());
        assert!(times.windows(2).all(|pair| (pair[1] - pair[0] - 0.05).abs() < 1e-9));
        let ramp = Rate::Profile(vec![(0.0, 10.0), (100.0, 10.0)]);
        assert!((count(ramp, true, 0.0, 100.0) - 1_000.0).abs() <= 1.0);
    }

    #[test]
    fn same_seed_gives_same_times() {
        let arrivals = Arrivals {
            rate: Rate::Flat(10.0),
            even: false,
        };
        let times = |seed| arrivals.schedule(1.0, 50.0, seed).collect::<Vec<f64>>();
        assert_eq!(times(7), times(7));
        assert_ne!(times(7), times(8));
    }

    #[test]
    fn poisson_gaps_have_unit_coefficient_of_variation() {
        let arrivals = Arrivals {
            rate: Rate::Profile(vec![(0.0, 100.0), (90.0, 100.0)]),
            even: false,
        };
        let times: Vec<f64> = arrivals.schedule(1.0, 100.0, 3).collect();
        let gaps: Vec<f64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64;
        assert!((0.95..1.05).contains(&(variance.sqrt() / mean)));
    }
}
