//! Finds a calendar date in a message.
//!
//! Date words are first translated to English. Patterns then pick out the date expressions, and `interim` resolves the
//! relative ones. It cannot be given the whole message, because it reads any word that starts with "mon" as Monday.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use interim::{Dialect, parse_date_string};
use jiff::ToSpan;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use regex::{Captures, Regex};

use crate::normalize::{fold, strip_marks};
use crate::number::{base_language, replace_phrase, with_digits};

/// The English terms that precede the weekdays and months in each line of `date/words.txt`.
const TERMS: &str = "2 days ago|in 2 days|yesterday|today|tomorrow|next week|last week|this week|next|last";
const WEEKDAYS: &str = "monday|tuesday|wednesday|thursday|friday|saturday|sunday";
const MONTHS: &str = "january|february|march|april|may|june|july|august|september|october|november|december";

/// What an incomplete date such as "Monday" is relative to.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The current date in the relevant time zone.
    pub today: Date,
    /// The language code of the conversation. English and Japanese are always understood.
    pub language: &'a str,
    /// Whether an incomplete date means its previous occurrence instead of its next one.
    pub past: bool,
}

type Resolver = fn(&Captures<'_>, Context<'_>) -> Option<Date>;

/// The date expressions other than weekdays, most specific first.
static PATTERNS: LazyLock<Vec<(Regex, Resolver)>> = LazyLock::new(|| {
    let patterns: [(&str, Resolver); 10] = [
        (
            r"\b(?<year>\d{4})[-/.](?<month>\d\d?)[-/.](?<day>\d\d?)\b",
            calendar_date,
        ),
        (
            r"((?<year>\d+|来|今|去|昨)[年년]の? ?)?(?<month>\d+)[月월]の? ?(?<day>\d+)[日号號일]?",
            calendar_date,
        ),
        (r"\b(?<a>\d\d?)[-/.](?<b>\d\d?)[-/.](?<year>\d{4}|\d\d)\b", numeric_date),
        (r"\b(?<a>\d\d?)/(?<b>\d\d?)\b", numeric_date),
        (
            r"\b(?<day>\d\d?)(st|nd|rd|th|er|\.)? ?(of |de )?(?<month>MONTH)\b(,? (de )?(?<year>\d{4}))?",
            calendar_date,
        ),
        (
            r"\b(?<month>MONTH)[ .]+(the )?(?<day>\d\d?)(st|nd|rd|th)?\b(,? (?<year>\d{4}))?",
            calendar_date,
        ),
        (
            r"\b(in )?(?<count>\d+|a) (of )?(?<unit>day|week|month|year)s?\b( (?<direction>ago|from now|from today))?",
            offset,
        ),
        (
            r"(?<count>\d+)(?<unit>日|天|週間|[かヶカ]月|年)(?<direction>[前後后])",
            offset,
        ),
        (r"\b(today|tomorrow|yesterday)\b", |found, context| {
            resolve(&found[0], context.today)
        }),
        (
            r"((?<shift>[来今先])月の?)?\b(?<day>\d\d?)((st|nd|rd|th)\b|日)",
            day_of_month,
        ),
    ];
    patterns
        .into_iter()
        .map(|(pattern, resolver)| (compile(pattern), resolver))
        .collect()
});

/// Words that change a date in a way that is not understood, if they remain after the date itself is removed.
static QUALIFIER: LazyLock<Regex> = LazyLock::new(|| {
    compile(
        r"\b(not|cant|cannot|doesnt|wont|except|after next|before last|days? before|days? after|every|month|year|nicht|pas)\b|以外|無理|ダメ|だめ|再|毎|大 |[来先]月|^ *間",
    )
});

fn compile(pattern: &str) -> Regex {
    // An ASCII word boundary also lies between a digit and a Japanese character.
    let pattern = pattern
        .replace("MONTH", MONTHS)
        .replace(r"\b", r"(?-u:\b)")
        .replace(r"\d", "[0-9]");
    Regex::new(&pattern).expect("a valid pattern")
}

/// Returns the date in a message, or `None` if there is none, if it is ambiguous, or if there are several.
///
/// ```
/// use jiff::civil::date;
/// use nlu::date::{Context, find};
///
/// let context = Context { today: date(2027, 1, 1), language: "en", past: false };
/// assert_eq!(find("Monday would be great", context), Some(date(2027, 1, 4)));
/// ```
pub fn find(text: &str, context: Context<'_>) -> Option<Date> {
    let mut text = translate(text, context.language);
    let mut dates = BTreeSet::new();
    for (pattern, resolver) in PATTERNS.iter() {
        let take = |found: &Captures<'_>| {
            dates.insert(resolver(found, context));
            " "
        };
        text = pattern.replace_all(&text, take).into_owned();
    }
    if dates.len() > 1 || QUALIFIER.is_match(&text) {
        return None;
    }
    let weekdays: Vec<(i8, &str)> = (0..)
        .zip(WEEKDAYS.split('|'))
        .filter(|(_, name)| text.contains(name))
        .collect();
    match (dates.pop_first(), &weekdays[..]) {
        (Some(date), []) => date,
        (Some(date), [(index, _)]) => date.filter(|date| date.weekday().to_monday_zero_offset() == *index),
        (None, [(index, name)]) => weekday(&text, *index, name, context),
        _ => None,
    }
}

/// Rewrites date words in English and numbers in digits.
fn translate(text: &str, language: &str) -> String {
    // These phrases only look like dates. For example, "morning" can contain the word for "tomorrow".
    let mut text = [
        "first thing",
        "i sat",
        "the sun",
        "la mañana",
        "guten morgen",
        "上午",
        "下午",
        "早上",
        "晚上",
    ]
    .iter()
    .fold(fold(text), |text, time| replace_phrase(&text, time, " "));
    let lines = include_str!("date/words.txt")
        .lines()
        .filter_map(|line| line.split_once(": "));
    for (_, line) in lines.filter(|(code, _)| ["*", base_language(language)].contains(code)) {
        let terms = [TERMS, WEEKDAYS, MONTHS].into_iter().flat_map(|terms| terms.split('|'));
        for (term, phrases) in terms.zip(line.split(',')) {
            for phrase in phrases.trim().split('/').filter(|phrase| !phrase.is_empty()) {
                let term = format!(" {term} ");
                text = replace_phrase(&replace_phrase(&text, phrase, &term), &strip_marks(phrase), &term);
            }
        }
    }
    strip_marks(&with_digits(&text, language))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn resolve(phrase: &str, today: Date) -> Option<Date> {
    let noon = today.at(12, 0, 0, 0).to_zoned(TimeZone::UTC).ok()?;
    Some(parse_date_string(phrase, noon, Dialect::Us).ok()?.date())
}

/// Resolves the weekday `name`, which is `index` days after Monday. Weeks start on Monday.
fn weekday(text: &str, index: i8, name: &str, Context { today, past, .. }: Context<'_>) -> Option<Date> {
    let mut weeks = [("next week", 7), ("last week", -7), ("this week", 0)].into_iter();
    if let Some((_, shift)) = weeks.find(|(week, _)| text.contains(week)) {
        return today
            .checked_add((index - today.weekday().to_monday_zero_offset() + shift).days())
            .ok();
    }
    match text.contains("last") || (past && !text.contains("next")) {
        true => resolve(&format!("last {name}"), today.yesterday().ok()?),
        false => resolve(name, today),
    }
}

fn offset(found: &Captures<'_>, context: Context<'_>) -> Option<Date> {
    let count: u8 = found["count"].replace('a', "1").parse().ok()?;
    let unit = match &found["unit"] {
        "day" | "日" | "天" => "days",
        "week" | "週間" => "weeks",
        "year" | "年" => "years",
        _ => "months",
    };
    let is_past = match found.name("direction") {
        Some(direction) => ["ago", "前"].contains(&direction.as_str()),
        None => context.past && !found[0].starts_with("in"),
    };
    resolve(
        &format!("{count} {unit}{}", if is_past { " ago" } else { "" }),
        context.today,
    )
}

fn calendar_date(found: &Captures<'_>, context: Context<'_>) -> Option<Date> {
    let named = (1..).zip(MONTHS.split('|')).find(|(_, name)| *name == &found["month"]);
    let month = named
        .map(|(number, _)| number)
        .or_else(|| found["month"].parse().ok())?;
    with_year(found, month, found["day"].parse().ok()?, context)
}

/// Resolves a date such as 3/4. In English its order is unknown, unless only one order is possible.
fn numeric_date(found: &Captures<'_>, context: Context<'_>) -> Option<Date> {
    let (a, b): (i8, i8) = (found["a"].parse().ok()?, found["b"].parse().ok()?);
    let (month, day) = match base_language(context.language) {
        "ja" | "zh" | "ko" if found.name("year").is_some() => return None,
        _ if a > 12 || b > 12 || a == b => (a.min(b), a.max(b)),
        "en" => return None,
        "ja" | "zh" | "ko" => (a, b),
        _ => (b, a),
    };
    with_year(found, month, day, context)
}

fn with_year(found: &Captures<'_>, month: i8, day: i8, context: Context<'_>) -> Option<Date> {
    let current = context.today.year();
    let year = match found.name("year").map(|year| year.as_str()) {
        // Leap days are at most eight years apart.
        None => {
            return nearest(
                (current - 8..=current + 8).filter_map(|year| Date::new(year, month, day).ok()),
                context,
            );
        }
        Some("来") => current + 1,
        Some("今") => current,
        Some("去" | "昨") => current - 1,
        Some(digits) => match digits.parse::<i16>().ok()? {
            year @ 1000.. => year,
            // A short year before 年 may count from the start of an era.
            _ if found.name("month").is_some() => return None,
            year if 2000 + year > current + 20 => 1900 + year,
            year => 2000 + year,
        },
    };
    Date::new(year, month, day).ok()
}

fn day_of_month(found: &Captures<'_>, context: Context<'_>) -> Option<Date> {
    let day = found["day"].parse().ok()?;
    let in_month = |shift: i32| {
        context
            .today
            .checked_add(shift.months())
            .ok()?
            .with()
            .day(day)
            .build()
            .ok()
    };
    match found.name("shift").map(|shift| shift.as_str()) {
        Some("来") => in_month(1),
        Some("先") => in_month(-1),
        Some(_) => in_month(0),
        None => nearest((-2..=2).filter_map(in_month), context),
    }
}

fn nearest(dates: impl Iterator<Item = Date>, context: Context<'_>) -> Option<Date> {
    match context.past {
        true => dates.filter(|date| *date <= context.today).max(),
        false => dates.filter(|date| *date >= context.today).min(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Finds a date on Tuesday, December 29, 2026.
    fn found(text: &str, language: &str, past: bool) -> Option<String> {
        let today = jiff::civil::date(2026, 12, 29);
        find(text, Context { today, language, past }).map(|date| date.to_string())
    }

    #[test]
    fn reads_absolute_and_relative_dates() {
        for (language, texts, date) in [
            (
                "en",
                "Monday|next mon at 3pm|Monday, January 4th|the fourth of January|Jan. 4, 2027|the 4th|in six days",
                "2027-01-04",
            ),
            ("en", "Tuesday|in a week|a week from today|2027/1/5", "2027-01-05"),
            (
                "en",
                "the day after tomorrow|12/31|31.12.26|may I come on Thursday?",
                "2026-12-31",
            ),
            ("en", "Friday next week", "2027-01-08"),
            ("en", "last Tuesday|a week ago", "2026-12-22"),
            (
                "ja",
                "月曜日|来週の月曜でお願いします|１月４日|2027年1月4日に|来年の一月四日|来月4日|6日後|1/4",
                "2027-01-04",
            ),
            ("ja", "一昨日|先週の日曜日|二日前", "2026-12-27"),
            ("zh-Hans", "下周一下午|1月4号", "2027-01-04"),
            ("ko", "다음 주 월요일|1월 4일", "2027-01-04"),
            ("de", "am Montag|4. Januar|4.1.2027", "2027-01-04"),
            ("es", "el lunes por la mañana|cuatro de enero", "2027-01-04"),
            ("fr", "lundi dernier|hier", "2026-12-28"),
        ] {
            for text in texts.split('|') {
                assert_eq!(found(text, language, false).as_deref(), Some(date), "{text}");
            }
        }
    }

    #[test]
    fn incomplete_dates_can_refer_to_the_past() {
        for (text, date) in [
            ("Monday", "2026-12-28"),
            ("March 3", "2026-03-03"),
            ("the 31st", "2026-10-31"),
        ] {
            assert_eq!(found(text, "en", true).as_deref(), Some(date), "{text}");
        }
    }

    #[test]
    fn does_not_guess() {
        let texts = "|money|maybe|12|March|next week|3/4|2027-02-30|Monday or Friday|not Monday|Friday, January 4|\
            the Monday after next|the day before Friday|I sat down|月曜以外|再来週の月曜|令和9年1月4日";
        for text in texts.split('|') {
            assert_eq!(found(text, "en", false), None, "{text}");
        }
    }
}
