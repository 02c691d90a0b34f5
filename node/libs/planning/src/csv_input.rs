//! Reads CSV files by column name, with errors that name the line.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use csv::{ErrorKind, Position, Reader, ReaderBuilder, StringRecord, Trim};
use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, TimeZone};
use routing::ids::Millis;

use crate::csv_output::is_formula;
use crate::local_date::LocalDate;

/// The most columns of a file, as in a spreadsheet.
const COLUMNS_MAX: usize = 16_384;

/// An error in a CSV file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct CsvError {
    /// The line of the file, starting at 1.
    pub line: u64,
    /// What is wrong with the line.
    pub message: String,
}

/// A reader of CSV text that starts with a header. The delimiter is a comma, a semicolon or a tab.
#[derive(Debug)]
pub struct CsvReader<'a> {
    text: &'a str,
    reader: Reader<&'a [u8]>,
    header: Vec<String>,
    record: StringRecord,
    decimal_comma: bool,
}

impl<'a> CsvReader<'a> {
    /// Reads the header. Column names are converted to lowercase, with underscores for spaces.
    ///
    /// # Errors
    ///
    /// Fails if the header is malformed, has too many columns or has a name twice.
    pub fn new(text: &'a str) -> Result<Self, CsvError> {
        let first_line = text.trim_start().lines().next().unwrap_or_default();
        let delimiter = first_line.bytes().find(|byte| b",;\t".contains(byte));
        let mut reader = ReaderBuilder::new()
            .delimiter(delimiter.unwrap_or(b','))
            .trim(Trim::Headers)
            .from_reader(text.as_bytes());
        let names = reader.headers().map_err(|error| malformed(text, &error))?;
        if names.len() > COLUMNS_MAX {
            let message = format!("the header has more than {COLUMNS_MAX} columns");
            return Err(CsvError { line: 1, message });
        }
        let header: Vec<String> = names.iter().map(|name| name.to_lowercase().replace(' ', "_")).collect();
        let mut seen = std::collections::BTreeSet::new();
        if let Some(name) = header.iter().find(|name| !name.is_empty() && !seen.insert(*name)) {
            let message = format!("the header has the column `{name:.40}` twice");
            return Err(CsvError { line: 1, message });
        }
        Ok(Self {
            text,
            reader,
            header,
            record: StringRecord::new(),
            decimal_comma: delimiter == Some(b';'),
        })
    }

    /// Returns the index of the first of the synonymous `names` that the header has.
    pub fn column(&self, names: &[&str]) -> Option<usize> {
        let position = |name: &&str| self.header.iter().position(|column| column == name);
        names.iter().find_map(position)
    }

    /// Returns the index of a column like [`Self::column`].
    ///
    /// # Errors
    ///
    /// Fails if the header has none of the names.
    pub fn required_column(&self, names: &[&str]) -> Result<usize, CsvError> {
        self.column(names).ok_or_else(|| CsvError {
            line: 1,
            message: format!("the header needs a column named `{}`", names.join("` or `")),
        })
    }

    /// Checks that the header has only `known` columns.
    ///
    /// # Errors
    ///
    /// Names the first other column.
    pub fn reject_other_columns(&self, known: &[&str]) -> Result<(), CsvError> {
        let is_unknown = |name: &&String| !name.is_empty() && !known.contains(&name.as_str());
        self.header.iter().find(is_unknown).map_or(Ok(()), |name| {
            let message = format!("the column `{name:.40}` is unknown; use `{}`", known.join("`, `"));
            Err(CsvError { line: 1, message })
        })
    }

    /// Returns the next row that is not blank, or `None` at the end of the file.
    ///
    /// # Errors
    ///
    /// Fails if the row has a different number of fields than the header.
    pub fn next_row(&mut self) -> Result<Option<CsvRow<'_>>, CsvError> {
        loop {
            match self.reader.read_record(&mut self.record) {
                Ok(true) if self.record.as_slice().trim().is_empty() => {}
                Ok(more) => return Ok(more.then_some(CsvRow(self))),
                Err(error) => return Err(malformed(self.text, &error)),
            }
        }
    }
}

/// The current row of a [`CsvReader`].
#[derive(Clone, Copy, Debug)]
pub struct CsvRow<'a>(&'a CsvReader<'a>);

impl<'a> CsvRow<'a> {
    /// Returns the line on which the row starts, counting from 1.
    pub fn line(&self) -> u64 {
        line_at(self.0.text, self.0.record.position())
    }

    /// Returns a field without surrounding whitespace.
    pub fn text(&self, column: usize) -> &'a str {
        let text = self.0.record.get(column).unwrap_or_default().trim();
        text.strip_prefix('\'').filter(|rest| is_formula(rest)).unwrap_or(text)
    }

    /// Parses an ISO 8601 time into Unix milliseconds. A time without an offset is in `zone`. If daylight saving time
    /// repeats it, the result is its first occurrence.
    ///
    /// # Errors
    ///
    /// Fails if the field is not a time, or if daylight saving time skips it.
    pub fn time(&self, column: usize, zone: &TimeZone) -> Result<Millis, CsvError> {
        let first = self.occurrences(column, zone)?.first().copied();
        first.ok_or_else(|| {
            self.invalid(
                column,
                "a time that daylight saving time does not skip; check the time zone",
            )
        })
    }

    /// Returns the instants that a time can mean: none if it is skipped, and two if it is repeated.
    pub(crate) fn occurrences(&self, column: usize, zone: &TimeZone) -> Result<Vec<Millis>, CsvError> {
        let invalid = || self.invalid(column, "a time such as 2027-01-04 09:30 or 2027-01-04T09:30:00+01:00");
        let pieces = Pieces::parse(self.text(column))
            .ok()
            .filter(|pieces| LocalDate::YEARS.contains(&pieces.date().year()));
        let pieces = pieces.ok_or_else(invalid)?;
        let local = pieces.date().to_datetime(pieces.time().ok_or_else(invalid)?);
        let offsets = match (pieces.to_numeric_offset(), zone.to_ambiguous_timestamp(local).offset()) {
            (Some(offset), _) | (None, AmbiguousOffset::Unambiguous { offset }) => vec![offset],
            (None, AmbiguousOffset::Fold { before, after }) => vec![before, after],
            (None, AmbiguousOffset::Gap { .. }) => Vec::new(),
        };
        let millis = |at: Timestamp| at.as_millisecond() as Millis;
        offsets
            .into_iter()
            .map(|offset| offset.to_timestamp(local).map(millis).map_err(|_| invalid()))
            .collect()
    }

    /// Returns a field's number, if it is one. A file separated by semicolons may use decimal commas.
    pub fn parse_number<T: FromStr>(&self, column: usize) -> Option<T> {
        let text = self.text(column);
        // `1,000` could be one or a thousand, so it is not accepted.
        let is_ambiguous = matches!(text.split_once(','), Some((whole, rest)) if whole != "0" && rest.len() == 3);
        if self.0.decimal_comma && !is_ambiguous {
            text.replace(',', ".").parse().ok()
        } else {
            text.parse().ok()
        }
    }

    /// Parses a field as a number.
    ///
    /// # Errors
    ///
    /// Fails if the field is not a number within `range`.
    pub fn number<T>(&self, column: usize, range: RangeInclusive<T>) -> Result<T, CsvError>
    where
        T: FromStr + PartialOrd + Display,
    {
        let number = self.parse_number::<T>(column).filter(|number| range.contains(number));
        number.ok_or_else(|| self.invalid(column, format!("a number from {} to {}", range.start(), range.end())))
    }

    /// Parses a field like [`Self::number`]. Returns `None` if the column is absent or the field is empty.
    ///
    /// # Errors
    ///
    /// Fails if the field has text that is not a number within `range`.
    pub fn optional_number<T>(&self, column: Option<usize>, range: RangeInclusive<T>) -> Result<Option<T>, CsvError>
    where
        T: FromStr + PartialOrd + Display,
    {
        let column = column.filter(|column| !self.text(*column).is_empty());
        column.map(|column| self.number(column, range)).transpose()
    }

    /// Returns an error that quotes a field and says what was `expected` instead.
    pub fn invalid(&self, column: usize, expected: impl Display) -> CsvError {
        let name = self.0.header.get(column).map_or("", String::as_str);
        let value: String = self.text(column).chars().take(40).collect();
        self.error(format!("`{name}` is {value:?}; expected {expected}"))
    }

    /// Returns an error on this row's line.
    pub fn error(&self, message: impl Into<String>) -> CsvError {
        CsvError {
            line: self.line(),
            message: message.into(),
        }
    }
}

/// Returns the line of a record. Its position precedes any blank lines, and the LF of the previous record's CRLF.
fn line_at(text: &str, position: Option<&Position>) -> u64 {
    position.map_or(1, |position| {
        let rest = text.as_bytes().get(position.byte() as usize..).unwrap_or_default();
        let breaks = rest.iter().take_while(|byte| b"\r\n".contains(byte));
        position.line() + breaks.filter(|byte| **byte == b'\n').count() as u64
    })
}

fn malformed(text: &str, error: &csv::Error) -> CsvError {
    let message = match error.kind() {
        ErrorKind::UnequalLengths { expected_len, len, .. } => {
            format!("the row has {len} fields, but the header has {expected_len}")
        }
        _ => error.to_string(),
    };
    let line = line_at(text, error.position());
    CsvError { line, message }
}
