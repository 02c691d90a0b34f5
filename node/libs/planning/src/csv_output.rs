//! Writes CSV files.

use std::fmt::Display;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use routing::ids::Millis;

/// A writer of CSV text with `COLUMNS` columns.
#[derive(Debug)]
pub struct CsvWriter<const COLUMNS: usize>(csv::Writer<Vec<u8>>);

impl<const COLUMNS: usize> CsvWriter<COLUMNS> {
    /// Starts a file with its header.
    pub fn new(header: [&str; COLUMNS]) -> Self {
        let mut writer = Self(csv::Writer::from_writer(Vec::new()));
        writer.row(header.each_ref().map(|name| name as &dyn Display));
        writer
    }

    /// Appends a row. Text that a spreadsheet would run as a formula gets a leading apostrophe, which
    /// [`CsvReader`](crate::CsvReader) removes.
    pub fn row(&mut self, fields: [&dyn Display; COLUMNS]) {
        let fields = fields.map(|field| match field.to_string() {
            text if is_formula(&text) => format!("'{text}"),
            text => text,
        });
        self.0
            .write_record(fields)
            .expect("rows have equal lengths and go to memory");
    }

    /// Returns the text.
    pub fn finish(self) -> String {
        let bytes = self.0.into_inner().expect("writing to memory cannot fail");
        String::from_utf8(bytes).expect("all fields are strings")
    }
}

pub(crate) fn is_formula(text: &str) -> bool {
    text.starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err()
}

/// Formats Unix milliseconds in RFC 3339 with the offset of `zone`, such as `2027-01-04T09:00:00+09:00`.
pub fn csv_time(at_ms: Millis, zone: &TimeZone) -> String {
    let at = Timestamp::from_millisecond(at_ms.try_into().unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX);
    at.display_with_offset(zone.to_offset(at)).to_string()
}
