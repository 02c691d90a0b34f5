//! Quantiles of the normal distribution and of Student's t-distribution.

/// Returns the `p`-quantile of the standard normal distribution, accurate to about nine digits (Acklam's rational
/// approximation).
pub fn normal(p: f64) -> f64 {
    const A: [f64; 6] = [
        -3.969683028665376e1,
        2.209460984245205e2,
        -2.759285104469687e2,
        1.38357751867269e2,
        -3.066479806614716e1,
        2.506628277459239,
    ];
    const B: [f64; 5] = [
        -5.447609879822406e1,
        1.615858368580409e2,
        -1.556989798598866e2,
        6.680131188771972e1,
        -1.328068155288572e1,
    ];
    const C: [f64; 6] = [
        -7.784894002430293e-3,
        -3.223964580411365e-1,
        -2.400758277161838,
        -2.549732539343734,
        4.374664141464968,
        2.938163982698783,
    ];
    const D: [f64; 4] = [
        7.784695709041462e-3,
        3.224671290700398e-1,
        2.445134137142996,
        3.754408661907416,
    ];
    let polynomial = |coefficients: &[f64], x: f64| coefficients.iter().fold(0.0, |sum, c| sum * x + c);
    if p > 0.5 {
        return -normal(1.0 - p);
    }
    if p < 0.02425 {
        let q = (-2.0 * p.ln()).sqrt();
        return polynomial(&C, q) / (polynomial(&D, q) * q + 1.0);
    }
    let q = p - 0.5;
    let r = q * q;
    polynomial(&A, r) * q / (polynomial(&B, r) * r + 1.0)
}

/// Returns the `p`-quantile of Student's t-distribution (Abramowitz and Stegun 26.7.5). It is accurate to three digits
/// for ten or more degrees of freedom.
pub fn student(p: f64, freedom: u32) -> f64 {
    let (z, v) = (normal(p), f64::from(freedom));
    let g1 = (z.powi(3) + z) / 4.0;
    let g2 = (5.0 * z.powi(5) + 16.0 * z.powi(3) + 3.0 * z) / 96.0;
    let g3 = (3.0 * z.powi(7) + 19.0 * z.powi(5) + 17.0 * z.powi(3) - 15.0 * z) / 384.0;
    let g4 = (79.0 * z.powi(9) + 776.0 * z.powi(7) + 1_482.0 * z.powi(5) - 1_920.0 * z.powi(3) - 945.0 * z) / 92_160.0;
    z + g1 / v + g2 / v.powi(2) + g3 / v.powi(3) + g4 / v.powi(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_match_statistical_tables() {
        for (p, z) in [(0.5, 0.0), (0.975, 1.959964), (0.995, 2.575829), (0.00003, -4.012811)] {
            assert!((normal(p) - z).abs() < 1e-5, "{p}: {}", normal(p));
        }
        for (p, freedom, t) in [
            (0.975, 10, 2.2281),
            (0.975, 63, 1.9983),
            (0.9995, 30, 3.6460),
            (0.9995, 60, 3.4602),
        ] {
            assert!(
                (student(p, freedom) - t).abs() < 1e-3,
                "{p} {freedom}: {}",
                student(p, freedom)
            );
        }
    }
}
