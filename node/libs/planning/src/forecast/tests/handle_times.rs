//! The prediction intervals of handle time.

use super::*;

#[test]
fn handle_time_bounds_cover_quiet_and_busy_intervals() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut all = history(-56..56, |_, local| [0.0, 200.0, 8.0][local.hour() as usize / 8]);
    for seen in all.observations.iter_mut().filter(|seen| seen.handled > 0) {
        // Exponential handle times, whose mean varies by 10% between intervals.
        for shape in [f64::from(seen.handled), 100.0] {
            seen.total_handle_seconds *= Gamma::new(shape, 1.0 / shape).unwrap().sample(&mut rng);
        }
    }
    let series = run(&all, &options(56));
    assert_eq!(series.intervals[0].handle_bounds, None);
    for handled in [8, 200] {
        let future = all.observations.iter().filter(|seen| seen.start_ms >= midnight(0));
        let (mut count, mut in_80, mut in_95) = (0.0, 0.0, 0.0);
        for (seen, interval) in future
            .zip(&series.intervals)
            .filter(|(seen, _)| seen.handled == handled)
        {
            let own = interval.handle_bounds.unwrap();
            let actual = (seen.total_handle_seconds / f64::from(handled)).round() as u32;
            count += 1.0;
            in_80 += f64::from((own.lower_80..=own.upper_80).contains(&actual));
            in_95 += f64::from((own.lower_95..=own.upper_95).contains(&actual));
        }
        assert!((0.76..0.84).contains(&(in_80 / count)), "{handled}: {in_80} of {count}");
        assert!((0.92..0.98).contains(&(in_95 / count)), "{handled}: {in_95} of {count}");
    }
}
