//! Expands the shorthand keys of tenant files to the API's structure.
//!
//! For example, `aging_step = "30s"` expands to `order = { linear_aging = { step = "30s" } }`. Files can use either
//! form. Each table below maps shorthand keys to the paths that they stand for.

use routing::limits::PRIORITIES;

use crate::calendars::{DAY_MINUTES, WEEKDAYS};
use crate::schema_reader::ValidationError;
use crate::toml_input::{Item, RawValue, Table};

type ShorthandExpander = &'static [(&'static str, &'static str)];

const QUEUE: ShorthandExpander = &[
    ("aging_step", "order.linear_aging.step"),
    ("credit", "order.accumulating_priority.rates"),
    ("targets", "order.earliest_deadline.targets"),
    ("offline_text", "when_full.offline.text"),
    ("return_wait", "return_when_full.wait_for_assignee"),
    ("closed_text", "when_closed.offline.text"),
    ("closed_move_to", "when_closed.move_queue"),
    ("closing", "at_closing.then"),
    ("closing_move_to", "at_closing.then.move_queue"),
    ("closing_text", "at_closing.text"),
    ("weight", "cross_queue.weight"),
    ("rank", "cross_queue.rank"),
    ("ratio", "cross_queue.ratio"),
    ("cost", "cross_queue.cost"),
];

const WRAP_UP: ShorthandExpander = &[
    ("extension_max", "timed.extension_max"),
    ("manual_longest", "manual.longest"),
];

const ESCALATION: ShorthandExpander = &[
    ("waited", "when.waited"),
    ("longer_than", "when.longer_than"),
    ("raise_priority", "action.raise_priority"),
    ("move_to", "action.move_queue"),
    ("ask", "action.reclassify"),
    ("close", "action.close.text"),
];

const RELAXATION: ShorthandExpander = &[
    ("lower_by", "change.lower_by"),
    ("prefer", "change.prefer"),
    ("drop", "change.drop"),
];

const RING: ShorthandExpander = &[
    ("after", "opens.after"),
    ("while_wait_above", "opens.while.longest_wait_above"),
    ("while_length_above", "opens.while.length_above"),
    ("while_service_level_below", "opens.while.service_level_below"),
    ("while_estimate_above", "opens.while.estimated_wait_above"),
];

const AGENT: ShorthandExpander = &[
    ("channels", "capacity.channels"),
    ("interruptible", "capacity.interruptible"),
    ("other_channels", "capacity.other_channels"),
];

/// The comparisons allowed in an `agent_where` selector.
const TESTS: [&str; 8] = [
    "equals",
    "not_equals",
    "below",
    "at_most",
    "above",
    "at_least",
    "in",
    "not_in",
];

/// Expands all shorthand in `file` in place, and appends any errors to `faults`.
pub(super) fn expand(file: &mut Table, faults: &mut Vec<ValidationError>) {
    for TableCursor { table: queue, .. } in below(file, "queue") {
        for (list, forms) in [
            ("escalations", ESCALATION),
            ("relaxations", RELAXATION),
            ("rings", RING),
        ] {
            for TableCursor { table: step, .. } in below(queue, list) {
                apply(step, forms, faults);
                under(step, &["action", "reclassify"])
                    .into_iter()
                    .for_each(expand_skill_maps);
                flags(step);
            }
        }
        if let Some(wrap_up) = under(queue, &["wrap_up"]) {
            wrap(wrap_up, "timed", "length");
            apply(wrap_up, WRAP_UP, faults);
        }
        apply(queue, QUEUE, faults);
        // The bare string selects the default, which is to wait for the assignee.
        if matches!(queue.get("return_when_full"), Some((_, Item { value: RawValue::Text(how), .. })) if how == "wait_for_assignee")
        {
            queue.remove("return_when_full");
        }
        for (order, slots) in [("accumulating_priority", "rates"), ("earliest_deadline", "targets")] {
            let slots = under(queue, &["order", order]).and_then(|order| order.get_mut(slots));
            slots.into_iter().for_each(|(_, slots)| by_priority(slots, faults));
        }
    }
    for TableCursor { table: agent, .. } in below(file, "agent") {
        wrap(agent, "capacity", "total");
        apply(agent, AGENT, faults);
        if matches!(
            agent.get("queues"),
            Some((
                _,
                Item {
                    value: RawValue::Table(_),
                    ..
                }
            ))
        ) && let Some(queues) = agent.remove("queues")
        {
            agent.insert("memberships".to_owned(), queues);
        }
        under(agent, &["capacity"]).into_iter().for_each(totals);
    }
    for TableCursor { table: calendar, .. } in below(file, "calendar") {
        if let Some((_, week)) = calendar.get_mut("weekly") {
            weekly(week, faults);
        }
        for TableCursor { table: day, .. } in below(calendar, "exceptions") {
            if let Some((_, given)) = day.get_mut("hours") {
                given.value = RawValue::List(hours(given, faults));
            }
        }
    }
    for TableCursor {
        line,
        path,
        table: rule,
    } in below(file, "rule")
    {
        if rule.contains_key("parts") {
            for TableCursor {
                line,
                path,
                table: part,
            } in below(rule, "parts")
            {
                let weight = part.remove_entry("weight");
                let given = classified(std::mem::take(part), line, path);
                part.insert("classification".to_owned(), (line, given));
                part.extend(weight);
            }
        } else {
            let own = ["name", "conditions", "when", "was"];
            let (kept, fields) = std::mem::take(rule)
                .into_iter()
                .partition(|(key, _)| own.contains(&key.as_str()));
            *rule = kept;
            let given = classified(fields, line, path.clone());
            let part = Table::from([("classification".to_owned(), (line, given))]);
            let part = Item {
                line,
                path: path.clone(),
                value: RawValue::Table(part),
            };
            let parts = Item {
                line,
                path,
                value: RawValue::List(vec![part]),
            };
            rule.insert("parts".to_owned(), (line, parts));
        }
    }
    under(file, &["fallback"]).into_iter().for_each(classification);
}

/// A mutable reference to one element of a TOML array of tables, with its line and path for error messages.
struct TableCursor<'t> {
    line: usize,
    path: String,
    table: &'t mut Table,
}

fn below<'t>(table: &'t mut Table, key: &str) -> impl Iterator<Item = TableCursor<'t>> + use<'t> {
    let list = match table.get_mut(key).map(|(_, item)| &mut item.value) {
        Some(RawValue::List(list)) => list.as_mut_slice(),
        _ => &mut [],
    };
    list.iter_mut().filter_map(|item| match &mut item.value {
        RawValue::Table(table) => Some(TableCursor {
            line: item.line,
            path: item.path.clone(),
            table,
        }),
        _ => None,
    })
}

fn under<'t>(table: &'t mut Table, path: &[&str]) -> Option<&'t mut Table> {
    path.iter()
        .try_fold(table, |table, key| match &mut table.get_mut(*key)?.1.value {
            RawValue::Table(inner) => Some(inner),
            _ => None,
        })
}

/// Expands the shorthand keys that are listed in `forms` by moving each value to the full path that the key stands for.
fn apply(table: &mut Table, forms: ShorthandExpander, faults: &mut Vec<ValidationError>) {
    for (short, long) in forms {
        let steps: Vec<&str> = long.split('.').collect();
        if let Some((line, item)) = table.remove(*short) {
            put(table, &steps, line, item, faults);
        }
    }
}

fn put(table: &mut Table, path: &[&str], line: usize, item: Item, faults: &mut Vec<ValidationError>) {
    let [key, rest @ ..] = path else { return };
    let Some(next) = rest.first() else {
        if table.contains_key(*key) {
            faults.push(item.fault(
                "duplicate_field",
                "duplicate setting",
                "remove either the short or the long form",
            ));
        } else {
            table.insert((*key).to_owned(), (line, item));
        }
        return;
    };
    let made = || {
        (
            line,
            Item {
                line,
                path: item.path.clone(),
                value: RawValue::Table(Table::new()),
            },
        )
    };
    let (_, there) = table.entry((*key).to_owned()).or_insert_with(made);
    if let RawValue::Text(word) = &there.value {
        // Accept a variant name that agrees with the shorthand, as in `when_closed = "move"` with `closed_move_to`.
        if *next != word && !next.starts_with(&format!("{word}_")) {
            let wrong = format!("this setting does not apply to the selected option {:?}", word);
            let right = format!("remove it, or select {next:?} instead");
            return faults.push(item.fault("invalid_value", wrong, right));
        }
        there.value = RawValue::Table(Table::new());
    }
    if let RawValue::Table(inner) = &mut there.value {
        put(inner, rest, line, item, faults);
    }
}

/// Wraps a non-table value in a table, so that `timed = "10s"` becomes `timed = { length = "10s" }`.
fn wrap(table: &mut Table, key: &str, field: &str) {
    if let Some((line, item)) = table.get_mut(key)
        && !matches!(item.value, RawValue::Table(_))
    {
        let inner = Table::from([(field.to_owned(), (*line, item.clone()))]);
        item.value = RawValue::Table(inner);
    }
}

/// Expands shorthand in a skill relaxation step: a flag such as `drop = true` becomes `change = "drop"`.
fn flags(step: &mut Table) {
    let Some((_, change)) = step.get_mut("change") else {
        return;
    };
    let RawValue::Table(fields) = &change.value else { return };
    if let Some((
        word,
        (
            _,
            Item {
                value: RawValue::Flag(true),
                ..
            },
        ),
    )) = fields.first_key_value().filter(|_| fields.len() == 1)
    {
        change.value = RawValue::Text(word.clone());
    }
}

/// Expands a table keyed by priority, such as `{ 0 = …, 8 = … }`, to a list with one value per priority. An omitted
/// priority inherits the value of the next lower one.
fn by_priority(slots: &mut Item, faults: &mut Vec<ValidationError>) {
    let RawValue::Table(given) = &slots.value else { return };
    let none = Item {
        value: RawValue::Integer(0),
        ..slots.clone()
    };
    let mut list = vec![none; PRIORITIES];
    for (priority, (_, item)) in given {
        match priority.parse::<usize>().ok().filter(|from| *from < PRIORITIES) {
            Some(from) => list[from..].fill(item.clone()),
            None => faults.push(item.fault("invalid_value", "invalid priority", "expected an integer from 0 to 9")),
        }
    }
    slots.value = RawValue::List(list);
}

/// Computes defaults for an agent's `total` and `interruptible` capacity if they are omitted. Each default is the sum
/// of `concurrent_max * cost` over the channels of that kind.
fn totals(capacity: &mut Table) {
    let Some((
        line,
        Item {
            value: RawValue::Table(channels),
            path,
            ..
        },
    )) = capacity.get("channels")
    else {
        return;
    };
    let (line, path) = (*line, path.clone());
    let number = |channel: &Table, key, usual| match channel.get(key).map(|(_, item)| &item.value) {
        Some(RawValue::Integer(number)) => *number,
        _ => usual,
    };
    let mut units = [0i64; 2];
    for (_, item) in channels.values() {
        let RawValue::Table(channel) = &item.value else {
            continue;
        };
        let soft = matches!(
            channel.get("interruptible"),
            Some((
                _,
                Item {
                    value: RawValue::Flag(true),
                    ..
                }
            ))
        );
        let takes = number(channel, "concurrent_max", 1).saturating_mul(number(channel, "cost", 1));
        units[usize::from(soft)] = units[usize::from(soft)].saturating_add(takes);
    }
    for (key, units) in ["total", "interruptible"].into_iter().zip(units) {
        let units = units.clamp(0, i64::from(u32::MAX));
        let item = Item {
            line,
            path: path.clone(),
            value: RawValue::Integer(units),
        };
        capacity.entry(key.to_owned()).or_insert((line, item));
    }
}

fn classified(mut fields: Table, line: usize, path: String) -> Item {
    classification(&mut fields);
    Item {
        line,
        path,
        value: RawValue::Table(fields),
    }
}

fn classification(fields: &mut Table) {
    expand_skill_maps(fields);
    let Some((line, mut given)) = fields.remove("agent_where") else {
        return;
    };
    if let RawValue::List(tables) = &given.value {
        given.value = RawValue::List(tables.iter().flat_map(selectors).collect());
    }
    fields.insert("selectors".to_owned(), (line, given));
}

/// Expands `{ attribute = "years", at_least = 5, below = 9 }` to one selector per comparison.
fn selectors(given: &Item) -> Vec<Item> {
    let RawValue::Table(table) = &given.value else {
        return vec![given.clone()];
    };
    let (tests, rest): (Table, Table) = (table.clone().into_iter()).partition(|(key, _)| TESTS.contains(&key.as_str()));
    let of = |test: Table| {
        let mut selector = rest.clone();
        if !test.is_empty() {
            selector.insert(
                "test".to_owned(),
                (
                    given.line,
                    Item {
                        value: RawValue::Table(test),
                        ..given.clone()
                    },
                ),
            );
        }
        Item {
            value: RawValue::Table(selector),
            ..given.clone()
        }
    };
    match tests.is_empty() {
        true => vec![of(Table::new())],
        false => tests.into_iter().map(|test| of(Table::from([test]))).collect(),
    }
}

/// Expands skill maps such as `{ billing = 5, "language.ja" = 10 }` to lists of requirements.
fn expand_skill_maps(table: &mut Table) {
    for key in ["required", "preferred"] {
        let Some((_, item)) = table.get_mut(key) else { continue };
        let RawValue::Table(levels) = &item.value else { continue };
        let one = |(skill, (line, level)): (&String, &(usize, Item))| {
            let skill = Item {
                value: RawValue::Text(skill.clone()),
                ..level.clone()
            };
            let one = [("skill", skill), ("level", level.clone())].map(|(key, item)| (key.to_owned(), (*line, item)));
            Item {
                value: RawValue::Table(Table::from(one)),
                ..level.clone()
            }
        };
        item.value = RawValue::List(levels.iter().map(one).collect());
    }
}

/// Expands `{ mon-fri = "09:00-18:00", sat = ["10:00-12:00", "13:00-15:00"] }` to a list of weekly hours.
fn weekly(week: &mut Item, faults: &mut Vec<ValidationError>) {
    let RawValue::Table(days) = &week.value else { return };
    let mut all = Vec::new();
    for (days, (line, item)) in days {
        let place = |day: &str| WEEKDAYS.iter().position(|known| *known == day);
        let (first, last) = days.split_once('-').unwrap_or((days, days));
        let (Some(first), Some(last)) = (place(first), place(last)) else {
            let right = format!("use one of {}, or a range such as mon-fri", WEEKDAYS.join(", "));
            faults.push(item.fault("invalid_value", "invalid weekday", right));
            continue;
        };
        if first > last {
            faults.push(item.fault(
                "invalid_value",
                "the weekday range is reversed",
                "weeks start on Monday",
            ));
        }
        let hours = hours(item, faults);
        for day in first..=last {
            for open in &hours {
                let mut open = open.clone();
                if let RawValue::Table(fields) = &mut open.value {
                    let weekday = Item {
                        value: RawValue::Integer(day as i64 + 1),
                        ..item.clone()
                    };
                    fields.insert("weekday".to_owned(), (*line, weekday));
                }
                all.push((day, open));
            }
        }
    }
    all.sort_by_key(|(day, _)| *day);
    week.value = RawValue::List(all.into_iter().map(|(_, open)| open).collect());
}

/// Parses a time range such as `"09:00-18:00"`, or a list of them.
fn hours(given: &Item, faults: &mut Vec<ValidationError>) -> Vec<Item> {
    let list = match &given.value {
        RawValue::List(list) => list.as_slice(),
        _ => std::slice::from_ref(given),
    };
    let mut hours = Vec::new();
    for item in list {
        let read = match &item.value {
            // Already in the long form.
            RawValue::Table(_) => {
                hours.push(item.clone());
                continue;
            }
            RawValue::Text(text) => text.split_once('-').and_then(|(from, to)| minute(from).zip(minute(to))),
            _ => None,
        };
        match read {
            Some((from, to)) if from < to => {
                let at = |minute: u16| {
                    (
                        item.line,
                        Item {
                            value: RawValue::Integer(minute.into()),
                            ..item.clone()
                        },
                    )
                };
                let open = [("from_minute".to_owned(), at(from)), ("to_minute".to_owned(), at(to))];
                hours.push(Item {
                    value: RawValue::Table(open.into()),
                    ..item.clone()
                });
            }
            _ => {
                let wrong = format!("{} is not a valid time range", item.value.describe());
                let right =
                    "use a range such as \"09:00-18:00\" that ends by 24:00, and split overnight hours across two days";
                faults.push(item.fault("invalid_value", wrong, right));
            }
        }
    }
    hours
}

fn minute(text: &str) -> Option<u16> {
    let (hour, minute) = text.trim().split_once(':')?;
    let number = |text: &str| {
        let plain = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_digit());
        plain.then(|| text.parse::<u16>().ok()).flatten()
    };
    let (hour, minute) = (number(hour)?, number(minute).filter(|minute| *minute < 60)?);
    Some(hour * 60 + minute).filter(|minute| *minute <= DAY_MINUTES)
}
