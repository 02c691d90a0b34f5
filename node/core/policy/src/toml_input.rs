//! Reads hand-written TOML and collects all errors, each with its location and a hint on how to fix it.

use std::collections::BTreeMap;
use std::fmt;

use toml::de::{DeTable, DeValue};

/// The location of an error in configuration input.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputLocation {
    /// The file as a whole, with no specific line.
    File,
    /// A line of the file, numbered from 1.
    Line(usize),
    /// The environment variable with this name.
    Env(String),
}

impl fmt::Display for InputLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => f.write_str("file"),
            Self::Line(line) => write!(f, "line {line}"),
            Self::Env(name) => write!(f, "environment {name}"),
        }
    }
}

/// An error in configuration input, with its location and a hint on how to fix it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputError {
    /// The line or environment variable that contains the error.
    pub place: InputLocation,
    /// The path of the affected key, such as `node.id`. Empty if the error concerns no particular key.
    pub path: String,
    /// A description of the problem, which may quote the invalid value.
    pub wrong: String,
    /// A hint on how to fix the problem. May be empty.
    pub right: String,
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.place)?;
        if !self.path.is_empty() {
            write!(f, "`{}`: ", self.path)?;
        }
        f.write_str(&self.wrong)?;
        if !self.right.is_empty() {
            write!(f, "; {}", self.right)?;
        }
        Ok(())
    }
}

/// A collector for all errors in one configuration input.
#[derive(Clone, Debug, Default)]
pub struct InputErrors {
    found: Vec<InputError>,
}

impl InputErrors {
    /// Records an error for the key at `path`. `wrong` describes the problem, and `right` is a hint that may be empty.
    pub fn add(&mut self, place: InputLocation, path: &str, wrong: impl Into<String>, right: impl Into<String>) {
        self.found.push(InputError {
            place,
            path: path.to_owned(),
            wrong: wrong.into(),
            right: right.into(),
        });
    }

    /// Returns whether no errors have been recorded.
    pub fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Returns the recorded errors, sorted by location.
    pub fn into_sorted(mut self) -> Vec<InputError> {
        self.found.sort_by(|a, b| a.place.cmp(&b.place));
        self.found
    }
}

/// A parsed TOML or JSON value with its location in the input.
#[derive(Clone, Debug)]
pub struct Item {
    /// The line number, starting at 1. It is 0 if the value does not come from a TOML file.
    pub line: usize,
    /// The value's path as written, such as `queue[0].order` in TOML or `/order` in JSON.
    pub path: String,
    /// The parsed value, which has not been validated.
    pub value: RawValue,
}

/// A TOML or JSON value that has not been validated.
#[derive(Clone, Debug)]
pub enum RawValue {
    /// A string.
    Text(String),
    /// A signed 64-bit integer.
    Integer(i64),
    /// A floating-point number, or an integer that does not fit in `i64`, as text.
    Float(String),
    /// A boolean.
    Flag(bool),
    /// A TOML date or time, as text.
    Moment(String),
    /// An array, in which each element has its own location.
    List(Vec<Item>),
    /// A TOML table or JSON object.
    Table(Table),
    /// The JSON value `null`.
    Null,
    /// A marker that replaces the value of a duplicate key in a JSON object.
    Twice,
}

/// A TOML table or JSON object. Maps each key to its line number and value.
pub type Table = BTreeMap<String, (usize, Item)>;

impl RawValue {
    /// Describes the value for an error message, such as `the number 3`. Long strings are truncated. Use [`Self::kind`]
    /// if the value may be secret.
    pub fn describe(&self) -> String {
        match self {
            Self::Text(text) => format!("the string {:?}", shortened(text)),
            Self::Integer(number) => format!("the number {number}"),
            Self::Float(number) => format!("the number {number}"),
            Self::Flag(flag) => format!("`{flag}`"),
            Self::Moment(moment) => format!("the date {moment}"),
            Self::List(_) => "a list".to_owned(),
            Self::Table(_) => "an object or table".to_owned(),
            Self::Null | Self::Twice => "`null`".to_owned(),
        }
    }

    /// Describes the value's type, such as `a string`, without revealing the value.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Text(_) => "a string",
            Self::Integer(_) => "a number",
            Self::Float(_) => "a floating-point number",
            Self::Flag(_) => "a boolean",
            Self::Moment(_) => "a date",
            Self::List(_) => "a list",
            Self::Table(_) => "a table",
            Self::Null | Self::Twice => "null",
        }
    }
}

fn shortened(text: &str) -> String {
    const SHOWN_CHARS: usize = 60;
    if text.chars().count() <= SHOWN_CHARS {
        return text.to_owned();
    }
    text.chars().take(SHOWN_CHARS).chain(['…']).collect()
}

/// Parses a TOML document. Adds syntax errors to `mistakes` and returns everything that could still be parsed.
pub fn parse(text: &str, mistakes: &mut InputErrors) -> Table {
    let lines = Lines::of(text);
    let (table, errors) = DeTable::parse_recoverable(text);
    for error in errors {
        let place = error
            .span()
            .map_or(InputLocation::File, |span| InputLocation::Line(lines.line(span.start)));
        mistakes.add(place, "", format!("invalid TOML: {}", error.message().trim()), "");
    }
    table_of(table.get_ref(), &lines, "")
}

/// Parses a single TOML value, for example from an environment variable. Returns `None` if the syntax is invalid.
pub fn parse_value(text: &str) -> Option<RawValue> {
    let value = DeValue::parse(text).ok()?;
    Some(value_of(value.get_ref(), &Lines::of(""), ""))
}

struct Lines {
    starts: Vec<usize>,
}

impl Lines {
    fn of(text: &str) -> Self {
        let ends = text
            .bytes()
            .enumerate()
            .filter(|(_, byte)| *byte == b'\n')
            .map(|(at, _)| at + 1);
        Self {
            starts: std::iter::once(0).chain(ends).collect(),
        }
    }

    fn line(&self, offset: usize) -> usize {
        self.starts.partition_point(|&start| start <= offset)
    }
}

fn table_of(table: &DeTable<'_>, lines: &Lines, path: &str) -> Table {
    let entry = |(key, value): (&_, &_)| {
        let (key, value): (&toml::Spanned<std::borrow::Cow<'_, str>>, &toml::Spanned<DeValue<'_>>) = (key, value);
        let line = lines.line(key.span().start);
        let path = match path {
            "" => key.get_ref().to_string(),
            path => format!("{path}.{}", key.get_ref()),
        };
        let value = value_of(value.get_ref(), lines, &path);
        (key.get_ref().to_string(), (line, Item { line, path, value }))
    };
    table.iter().map(entry).collect()
}

fn value_of(value: &DeValue<'_>, lines: &Lines, path: &str) -> RawValue {
    match value {
        DeValue::String(text) => RawValue::Text(text.to_string()),
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => RawValue::Integer(number),
            Err(_) => RawValue::Float(number.as_str().to_owned()),
        },
        DeValue::Float(number) => RawValue::Float(number.as_str().to_owned()),
        DeValue::Boolean(flag) => RawValue::Flag(*flag),
        DeValue::Datetime(moment) => RawValue::Moment(moment.to_string()),
        DeValue::Array(list) => RawValue::List(
            list.iter()
                .enumerate()
                .map(|(at, item)| {
                    let path = format!("{path}[{at}]");
                    let value = value_of(item.get_ref(), lines, &path);
                    let line = lines.line(item.span().start);
                    Item { line, path, value }
                })
                .collect(),
        ),
        DeValue::Table(table) => RawValue::Table(table_of(table, lines, path)),
    }
}

/// Returns the option most similar to `given`, for a "did you mean" hint. Ignores case, and returns `None` if no option
/// is close.
pub fn nearest<'a>(given: &str, options: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = given.to_lowercase();
    let distances = options
        .into_iter()
        .map(|option| (edits(&given, &option.to_lowercase()), option));
    distances
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, o)| *distance <= 1 + o.len() / 4)
        .map(|(_, o)| o)
}

/// Returns a hint for the unknown name `given`. It suggests the most similar option, or lists up to 24 options if none
/// is close.
pub fn suggestion<'a>(given: &str, options: impl IntoIterator<Item = &'a str> + Clone) -> String {
    const LISTED: usize = 24;
    if let Some(option) = nearest(given, options.clone()) {
        return format!("did you mean `{option}`?");
    }
    // The variants of a union can share a field.
    let mut seen = std::collections::BTreeSet::new();
    let mut all: Vec<&str> = options
        .into_iter()
        .filter(|option| seen.insert(*option))
        .take(LISTED + 1)
        .collect();
    let more = if all.len() > LISTED { ", …" } else { "" };
    all.truncate(LISTED);
    if all.is_empty() {
        "none are defined".to_owned()
    } else {
        format!("expected one of: {}{more}", all.join(", "))
    }
}

/// Returns the optimal string alignment distance: the Levenshtein distance with adjacent transpositions counted as one
/// edit.
fn edits(a: &str, b: &str) -> usize {
    let a: Vec<char> = a.chars().collect();
    let b: Vec<char> = b.chars().collect();
    let mut rows: Vec<Vec<usize>> = vec![(0..=b.len()).collect()];
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let changed = rows[i - 1][j - 1] + usize::from(a[i - 1] != b[j - 1]);
            let mut best = changed.min(rows[i - 1][j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                best = best.min(rows[i - 2][j - 2] + 1);
            }
            row.push(best);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}

/// A typed reader for the keys of one TOML table. [`Reader::finish`] reports the keys that were never read.
///
/// Each getter returns `None` if its key is absent. If the value is invalid, it also records an error.
pub struct Reader<'a> {
    path: String,
    line: usize,
    table: &'a Table,
    known: Vec<&'static str>,
}

impl<'a> Reader<'a> {
    /// Creates a reader for `table`. Its `path` and starting `line` are used in error messages.
    pub fn new(path: impl Into<String>, line: usize, table: &'a Table) -> Self {
        Self {
            path: path.into(),
            line,
            table,
            known: Vec::new(),
        }
    }

    /// Returns the line on which the table begins.
    pub fn line(&self) -> usize {
        self.line
    }

    /// Returns the full dotted path of `key` in this table.
    pub fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() {
            key.to_owned()
        } else {
            format!("{}.{key}", self.path)
        }
    }

    /// Returns the line of `key`, or the table's first line if the key is absent.
    pub fn line_of(&self, key: &str) -> usize {
        self.table.get(key).map_or(self.line, |(line, _)| *line)
    }

    /// Records an error for `key` in `mistakes`. `wrong` describes the problem, and `right` is a hint that may be
    /// empty.
    pub fn wrong(&self, key: &str, mistakes: &mut InputErrors, wrong: impl Into<String>, right: impl Into<String>) {
        mistakes.add(InputLocation::Line(self.line_of(key)), &self.path_of(key), wrong, right);
    }

    /// Returns the raw value of `key`, if present. The key is marked as read and will not be reported as unknown.
    pub fn item(&mut self, key: &'static str) -> Option<&'a Item> {
        self.known.push(key);
        self.table.get(key).map(|(_, item)| item)
    }

    /// Reads an optional string. Records an error and returns `None` if the value has another type.
    pub fn text(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Option<&'a str> {
        let item = self.item(key)?;
        if let RawValue::Text(text) = &item.value {
            return Some(text);
        }
        self.wrong(
            key,
            mistakes,
            format!("{} is not a string", item.value.describe()),
            "enclose it in quotation marks",
        );
        None
    }

    /// Reads a required string. Records an error and returns `None` if it is missing, empty or has another type.
    pub fn required_text(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Option<&'a str> {
        if !self.table.contains_key(key) {
            self.known.push(key);
            self.wrong(key, mistakes, "missing", "expected a non-empty string");
            return None;
        }
        let text = self.text(key, mistakes)?;
        if text.is_empty() {
            self.wrong(key, mistakes, "empty value", "expected a non-empty string");
            return None;
        }
        Some(text)
    }

    /// Reads an optional integer. Records an error and returns `None` if the value is not an integer within `range`.
    pub fn integer(
        &mut self,
        key: &'static str,
        range: std::ops::RangeInclusive<u64>,
        mistakes: &mut InputErrors,
    ) -> Option<u64> {
        let item = self.item(key)?;
        if let RawValue::Integer(number) = item.value
            && let Ok(number) = u64::try_from(number)
            && range.contains(&number)
        {
            return Some(number);
        }
        let right = format!("expected an integer from {} to {}", range.start(), range.end());
        self.wrong(key, mistakes, format!("{} is not valid", item.value.describe()), right);
        None
    }

    /// Reads an optional boolean. Records an error and returns `None` if the value has another type.
    pub fn flag(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Option<bool> {
        let item = self.item(key)?;
        if let RawValue::Flag(flag) = item.value {
            return Some(flag);
        }
        self.wrong(
            key,
            mistakes,
            format!("{} is not a boolean", item.value.describe()),
            "use `true` or `false`",
        );
        None
    }

    /// Reads an optional duration, such as `"1m30s"`, in milliseconds. Records an error and returns `None` if it is
    /// malformed or exceeds `most_ms`.
    pub fn duration_ms(&mut self, key: &'static str, most_ms: u64, mistakes: &mut InputErrors) -> Option<u64> {
        let item = self.item(key)?;
        let parsed = match &item.value {
            RawValue::Text(text) => duration_ms(text),
            _ => None,
        };
        match parsed {
            Some(ms) if ms <= most_ms => return Some(ms),
            Some(_) => {
                let right = format!("at most {} is allowed", format_duration(most_ms));
                self.wrong(key, mistakes, format!("{} is too long", item.value.describe()), right);
            }
            None => {
                let right = "use a duration such as \"20s\", \"250ms\", \"1m30s\", \"24h\" or \"7d\"";
                self.wrong(
                    key,
                    mistakes,
                    format!("{} is not a valid duration", item.value.describe()),
                    right,
                );
            }
        }
        None
    }

    /// Reads an optional list of strings, each with its line number. Records an error if the value is not a list, and
    /// for each element that is not a string.
    pub fn texts(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Option<Vec<(usize, &'a str)>> {
        let item = self.item(key)?;
        let RawValue::List(list) = &item.value else {
            self.wrong(
                key,
                mistakes,
                format!("{} is not a list", item.value.describe()),
                "use [\"…\", \"…\"]",
            );
            return None;
        };
        let mut texts = Vec::new();
        for item in list {
            match &item.value {
                RawValue::Text(text) => texts.push((item.line, text.as_str())),
                other => {
                    let wrong = format!("{} is not a string", other.describe());
                    mistakes.add(
                        InputLocation::Line(item.line),
                        &self.path_of(key),
                        wrong,
                        "enclose it in quotation marks",
                    );
                }
            }
        }
        Some(texts)
    }

    /// Returns a reader for the optional table at `key`. Records an error and returns `None` if the value has another
    /// type.
    pub fn table(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Option<Reader<'a>> {
        let line = self.line_of(key);
        let item = self.item(key)?;
        if let RawValue::Table(table) = &item.value {
            return Some(Reader::new(self.path_of(key), line, table));
        }
        let right = format!("use `[{}]` or `{{ … }}`", self.path_of(key));
        self.wrong(
            key,
            mistakes,
            format!("{} is not a table", item.value.describe()),
            right,
        );
        None
    }

    /// Returns a reader for each `[[key]]` table, or an empty list if the key is absent. Records an error for values of
    /// other types.
    pub fn tables(&mut self, key: &'static str, mistakes: &mut InputErrors) -> Vec<Reader<'a>> {
        let Some(item) = self.item(key) else { return Vec::new() };
        let path = self.path_of(key);
        let right = format!("use `[[{path}]]`");
        let RawValue::List(list) = &item.value else {
            self.wrong(
                key,
                mistakes,
                format!("{} is not a list of tables", item.value.describe()),
                right,
            );
            return Vec::new();
        };
        let mut readers = Vec::new();
        for (at, item) in list.iter().enumerate() {
            match &item.value {
                RawValue::Table(table) => readers.push(Reader::new(format!("{path}[{at}]"), item.line, table)),
                other => {
                    let wrong = format!("{} is not a table", other.describe());
                    mistakes.add(InputLocation::Line(item.line), &path, wrong, right.clone());
                }
            }
        }
        readers
    }

    /// Returns the key, line number and value of every entry, for tables with user-defined keys.
    pub fn entries(&mut self) -> impl Iterator<Item = (&'a str, usize, &'a Item)> + use<'a> {
        self.table.iter().map(|(key, (line, item))| (key.as_str(), *line, item))
    }

    /// Records an "unknown key" error for every key that was not read.
    pub fn finish(self, mistakes: &mut InputErrors) {
        for (key, (line, _)) in self.table {
            if !self.known.contains(&key.as_str()) {
                let right = suggestion(key, self.known.iter().copied());
                mistakes.add(InputLocation::Line(*line), &self.path_of(key), "unknown key", right);
            }
        }
    }
}

/// Parses a duration such as `1m30s` into milliseconds. The units are `d`, `h`, `m`, `s` and `ms`, and must appear in
/// that order. Returns `None` for invalid input or overflow.
pub fn duration_ms(text: &str) -> Option<u64> {
    const UNITS: [(&str, u64); 5] = [
        ("d", 86_400_000),
        ("h", 3_600_000),
        ("m", 60_000),
        ("s", 1_000),
        ("ms", 1),
    ];
    let mut rest = text.trim();
    let mut total: u64 = 0;
    let mut next_unit = 0;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit())?;
        let number: u64 = rest[..digits].parse().ok()?;
        rest = &rest[digits..];
        let unit_end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let at = UNITS.iter().position(|(unit, _)| *unit == &rest[..unit_end])?;
        if at < next_unit {
            return None;
        }
        next_unit = at + 1;
        total = total.checked_add(number.checked_mul(UNITS[at].1)?)?;
        rest = &rest[unit_end..];
    }
    Some(total)
}

/// Formats milliseconds as a duration such as `1m30s`, which [`duration_ms`] can parse.
pub fn format_duration(ms: u64) -> String {
    if ms == 0 {
        return "0s".to_owned();
    }
    let mut rest = ms;
    let mut text = String::new();
    for (unit, length) in [
        ("d", 86_400_000),
        ("h", 3_600_000),
        ("m", 60_000),
        ("s", 1_000),
        ("ms", 1),
    ] {
        if rest >= length {
            text.push_str(&format!("{}{unit}", rest / length));
            rest %= length;
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_lists_each_option_once() {
        assert_eq!(
            suggestion("presence", ["state", "reason", "state"]),
            "expected one of: state, reason"
        );
    }

    #[test]
    fn durations_are_read_and_written() {
        for (text, ms) in [
            ("250ms", 250),
            ("20s", 20_000),
            ("1m30s", 90_000),
            ("24h", 86_400_000),
            ("0s", 0),
            ("7d", 604_800_000),
        ] {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
            assert_eq!(duration_ms(&format_duration(ms)), Some(ms), "{text}");
        }
        for text in [
            "",
            "20",
            "s",
            "20 s",
            "1s1m",
            "-1s",
            "1.5s",
            "1w",
            "99999999999999999999s",
        ] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }

    #[test]
    fn the_nearest_name_is_suggested() {
        assert_eq!(nearest("lisen", ["listen", "advertise"]), Some("listen"));
        assert_eq!(
            nearest("cluster_lsiten", ["cluster_listen", "api_listen"]),
            Some("cluster_listen")
        );
        assert_eq!(nearest("zebra", ["listen", "advertise"]), None);
    }

    #[test]
    fn every_syntax_error_has_a_line() {
        let mut mistakes = InputErrors::default();
        parse("a = 1\nb = = 2\nc = 3\nd = 'x\n", &mut mistakes);
        let found = mistakes.into_sorted();
        assert!(found.iter().any(|m| m.place == InputLocation::Line(2)), "{found:?}");
        assert!(found.iter().any(|m| m.place == InputLocation::Line(4)), "{found:?}");
    }

    #[test]
    fn all_errors_in_a_table_are_reported() {
        let mut mistakes = InputErrors::default();
        let table = parse("name = 3\nsise = 4\nfast = \"yes\"\nwait = \"20 s\"\n", &mut mistakes);
        let mut reader = Reader::new("", 1, &table);
        reader.required_text("name", &mut mistakes);
        reader.integer("size", 1..=9, &mut mistakes);
        reader.flag("fast", &mut mistakes);
        reader.duration_ms("wait", 1_000, &mut mistakes);
        reader.finish(&mut mistakes);
        let texts: Vec<String> = mistakes.into_sorted().iter().map(ToString::to_string).collect();
        assert_eq!(texts.len(), 4, "{texts:#?}");
        assert_eq!(texts[1], "line 2: `sise`: unknown key; did you mean `size`?");
    }
}
