//! Plots the main results against the size of the history.

use anyhow::Result;
use plotters::coord::Shift;
use plotters::prelude::*;

use super::results::{Metric, Results, format_number};
use crate::modes::page::failed;

const SIZE: (u32, u32) = (1_200, 900);
const CURRENT: RGBColor = RGBColor(31, 119, 180);
const BASELINE: RGBColor = RGBColor(214, 93, 14);
const PANELS: [Metric; 9] = [
    Metric::SearchOldestMs,
    Metric::DiskBytesPerMessage,
    Metric::MemoryMb,
    Metric::BackupStallMs,
    Metric::AddNodeS,
    Metric::RestoreS,
    Metric::IntradayMs,
    Metric::BusyP99Ms,
    Metric::RestartS,
];
/// Smaller values are clamped to this, because the axes are logarithmic.
const VALUE_MIN: f64 = 0.01;

/// Pairs of a size and a value.
type Points = Vec<(f64, f64)>;

/// Returns an SVG image with one panel per metric.
pub(super) fn draw(results: &Results, baseline: Option<&Results>) -> Result<String> {
    let title = match baseline {
        Some(_) => "Cost by size of the history: this build (blue) and the baseline (orange)",
        None => "Cost by size of the history",
    };
    let mut svg = String::new();
    {
        let root = SVGBackend::with_string(&mut svg, SIZE).into_drawing_area();
        root.fill(&WHITE).map_err(failed)?;
        let body = root.titled(title, ("sans-serif", 22)).map_err(failed)?;
        for (area, metric) in body.split_evenly((3, 3)).iter().zip(PANELS) {
            let before = baseline.map(|baseline| points(baseline, metric)).unwrap_or_default();
            panel(area, metric, &[(before, BASELINE), (points(results, metric), CURRENT)])?;
        }
        root.present().map_err(failed)?;
    }
    Ok(svg)
}

fn points(results: &Results, metric: Metric) -> Points {
    let sizes = results.sizes.iter();
    sizes
        .filter_map(|(size, column)| Some((*size as f64, column.get(metric)?.max(VALUE_MIN))))
        .collect()
}

/// Returns the range between the powers of ten that enclose all `values`.
fn decades(values: impl Iterator<Item = f64>) -> std::ops::Range<f64> {
    let (least, most) = values.fold((f64::INFINITY, 0.0_f64), |(least, most), value| {
        (least.min(value), most.max(value))
    });
    10_f64.powf(least.log10().floor())..10_f64.powf(most.log10().floor() + 1.0)
}

fn panel(area: &DrawingArea<SVGBackend<'_>, Shift>, metric: Metric, lines: &[(Points, RGBColor)]) -> Result<()> {
    let all = || lines.iter().flat_map(|(points, _)| points);
    if all().next().is_none() {
        return Ok(());
    }
    let (x, y) = (decades(all().map(|point| point.0)), decades(all().map(|point| point.1)));
    let label = |value: &f64| format_number((value * 100.0).round() / 100.0);
    let mut chart = ChartBuilder::on(area)
        .caption(metric.label(), ("sans-serif", 15))
        .margin(10)
        .margin_right(30)
        .x_label_area_size(36)
        .y_label_area_size(52)
        .build_cartesian_2d(x.log_scale(), y.log_scale())
        .map_err(failed)?;
    chart
        .configure_mesh()
        .x_desc("conversations")
        .x_labels(5)
        .y_labels(6)
        .x_label_formatter(&label)
        .y_label_formatter(&label)
        .light_line_style(WHITE.mix(0.0))
        .bold_line_style(RGBColor(225, 225, 225))
        .draw()
        .map_err(failed)?;
    for (points, color) in lines {
        let line = LineSeries::new(points.iter().copied(), color.stroke_width(2));
        chart.draw_series(line).map_err(failed)?;
        let dots = points.iter().map(|point| Circle::new(*point, 3, color.filled()));
        chart.draw_series(dots).map_err(failed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_measured_metrics_get_a_panel() {
        let mut results = Results::default();
        results
            .sizes
            .entry(1_000)
            .or_default()
            .values
            .insert(Metric::MemoryMb, 100.0);
        let svg = draw(&results, Some(&Results::default())).unwrap();
        assert!(svg.contains(Metric::MemoryMb.label()) && !svg.contains(Metric::RestoreS.label()));
        assert_eq!(svg.matches("<circle").count(), 1);
    }
}
