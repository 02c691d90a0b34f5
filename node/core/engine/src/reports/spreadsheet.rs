//! Makes text safe to open in a spreadsheet.

use std::borrow::Cow;

/// Prevents CSV injection by prepending an apostrophe to any cell that a spreadsheet would evaluate as a formula.
/// Numbers are left unchanged. This is needed because queue and channel names are untrusted input.
pub fn escape_formula(cell: &str) -> Cow<'_, str> {
    let is_formula = cell.starts_with(['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠']);
    match is_formula && !cell.parse::<f64>().is_ok_and(f64::is_finite) {
        true => Cow::Owned(format!("'{cell}")),
        false => Cow::Borrowed(cell),
    }
}
