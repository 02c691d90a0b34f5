//! The exact result for infinite servers under sinusoidal load (Eick, Massey and Whitt 1993).
//!
//! The Erlang models are in [`planning::erlang`]. Models without a closed form are solved numerically in `chain.rs`.

/// Returns the mean number of customers in service at time `t` in an M_t/M/∞ queue with arrival rate λ(t) = `mean` +
/// `amplitude`·sin(ωt).
pub(crate) fn offered_load(mean: f64, amplitude: f64, omega: f64, mu: f64, t: f64) -> f64 {
    let (scale, phase) = (omega / mu, omega * t);
    (mean + amplitude * (phase.sin() - scale * phase.cos()) / (1.0 + scale * scale)) / mu
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sinusoidal_load_matches_reference_values() {
        let omega = std::f64::consts::TAU / 24.0;
        for (t, load) in [(0.0, 85.30), (6.0, 156.15), (12.0, 114.70), (18.0, 43.85)] {
            assert!((offered_load(100.0, 60.0, omega, 1.0, t) - load).abs() <= 0.005);
        }
    }
}
