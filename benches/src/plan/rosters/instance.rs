//! The instance format of Curtois and Qu, and an evaluation of rosters that shares no code with the solver.

use anyhow::{Context, Result, bail, ensure};

#[derive(Debug, Default)]
pub(super) struct Instance {
    /// The first day is a Monday.
    pub(super) days: usize,
    pub(super) shifts: Vec<ShiftType>,
    pub(super) staff: Vec<Person>,
    pub(super) cover: Vec<Cover>,
}

#[derive(Debug)]
pub(super) struct ShiftType {
    pub(super) id: String,
    pub(super) minutes: u32,
    pub(super) forbidden_next: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Person {
    id: String,
    pub(super) max_shifts: Vec<usize>,
    pub(super) max_minutes: u32,
    pub(super) min_minutes: u32,
    pub(super) max_run: usize,
    pub(super) min_run: usize,
    pub(super) min_days_off: usize,
    pub(super) max_weekends: usize,
    pub(super) days_off: Vec<usize>,
    pub(super) requests: Vec<Request>,
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) day: usize,
    pub(super) shift: usize,
    pub(super) wanted: bool,
    pub(super) weight: u32,
}

#[derive(Debug)]
pub(super) struct Cover {
    pub(super) day: usize,
    pub(super) shift: usize,
    pub(super) required: i64,
    pub(super) under: u32,
    pub(super) over: u32,
}

impl Instance {
    pub(super) fn parse(text: &str) -> Result<Self> {
        let (mut instance, mut section) = (Self::default(), "");
        for (index, line) in text.lines().map(str::trim).enumerate() {
            if let Some(name) = line.strip_prefix("SECTION_") {
                section = name;
            } else if !line.is_empty() && !line.starts_with('#') {
                let fields: Vec<_> = line.split(',').map(str::trim).collect();
                instance
                    .add(section, &fields)
                    .with_context(|| format!("line {}", index + 1))?;
            }
        }
        ensure!(
            instance.days > 0 && !instance.staff.is_empty(),
            "the instance has no days or no staff"
        );
        Ok(instance)
    }

    fn add(&mut self, section: &str, fields: &[&str]) -> Result<()> {
        match (section, fields) {
            ("HORIZON", [days]) if self.days == 0 => self.days = days.parse::<u16>()?.into(),
            ("SHIFTS", [id, minutes, forbidden]) if self.staff.is_empty() => self.shifts.push(ShiftType {
                id: id.to_string(),
                minutes: minutes.parse()?,
                forbidden_next: forbidden.split_terminator('|').map(str::to_owned).collect(),
            }),
            (
                "STAFF",
                [
                    id,
                    quotas,
                    max_minutes,
                    min_minutes,
                    max_run,
                    min_run,
                    min_days_off,
                    max_weekends,
                ],
            ) => {
                let mut max_shifts = vec![self.days; self.shifts.len()];
                for quota in quotas.split_terminator('|') {
                    let (shift, limit) = quota.split_once('=').context("expected SHIFT=LIMIT")?;
                    max_shifts[self.shift(shift)?] = limit.parse()?;
                }
                self.staff.push(Person {
                    id: id.to_string(),
                    max_shifts,
                    max_minutes: max_minutes.parse()?,
                    min_minutes: min_minutes.parse()?,
                    max_run: max_run.parse()?,
                    min_run: min_run.parse()?,
                    min_days_off: min_days_off.parse()?,
                    max_weekends: max_weekends.parse()?,
                    days_off: Vec::new(),
                    requests: Vec::new(),
                });
            }
            ("DAYS_OFF", [id, days @ ..]) => {
                for day in days.iter().filter(|day| !day.is_empty()) {
                    let day = self.day(day)?;
                    self.person(id)?.days_off.push(day);
                }
            }
            ("SHIFT_ON_REQUESTS" | "SHIFT_OFF_REQUESTS", [id, day, shift, weight]) => {
                let request = Request {
                    day: self.day(day)?,
                    shift: self.shift(shift)?,
                    wanted: section == "SHIFT_ON_REQUESTS",
                    weight: weight.parse()?,
                };
                self.person(id)?.requests.push(request);
            }
            ("COVER", [day, shift, required, under, over]) => self.cover.push(Cover {
                day: self.day(day)?,
                shift: self.shift(shift)?,
                required: required.parse()?,
                under: under.parse()?,
                over: over.parse()?,
            }),
            _ => bail!("unexpected row in the section `{section}`"),
        }
        Ok(())
    }

    fn day(&self, text: &str) -> Result<usize> {
        text.parse()
            .ok()
            .filter(|day| *day < self.days)
            .with_context(|| format!("unknown day `{text}`"))
    }

    fn shift(&self, id: &str) -> Result<usize> {
        self.shifts
            .iter()
            .position(|shift| shift.id == id)
            .with_context(|| format!("unknown shift `{id}`"))
    }

    fn person(&mut self, id: &str) -> Result<&mut Person> {
        self.staff
            .iter_mut()
            .find(|person| person.id == id)
            .with_context(|| format!("unknown employee `{id}`"))
    }

    /// Returns the cost of a roster, which has a shift type or none per person and day. Fails if it breaks a hard rule.
    pub(super) fn evaluate(&self, roster: &[Vec<Option<usize>>]) -> Result<i64> {
        ensure!(roster.len() == self.staff.len(), "wrong number of employees");
        let mut cost = 0;
        for (person, line) in self.staff.iter().zip(roster) {
            self.check(person, line)
                .with_context(|| format!("employee {}", person.id))?;
            let unmet = person
                .requests
                .iter()
                .filter(|request| (line[request.day] == Some(request.shift)) != request.wanted);
            cost += unmet.map(|request| i64::from(request.weight)).sum::<i64>();
        }
        for cover in &self.cover {
            let missing = cover.required
                - roster
                    .iter()
                    .filter(|line| line[cover.day] == Some(cover.shift))
                    .count() as i64;
            cost += missing.abs() * i64::from(if missing > 0 { cover.under } else { cover.over });
        }
        Ok(cost)
    }

    fn check(&self, person: &Person, line: &[Option<usize>]) -> Result<()> {
        ensure!(line.len() == self.days, "wrong number of days");
        ensure!(
            person.days_off.iter().all(|day| line[*day].is_none()),
            "works on a day off"
        );
        for pair in line.windows(2) {
            if let [Some(first), Some(second)] = *pair {
                ensure!(
                    !self.shifts[first].forbidden_next.contains(&self.shifts[second].id),
                    "forbidden succession"
                );
            }
        }
        for (shift, limit) in person.max_shifts.iter().enumerate() {
            ensure!(
                line.iter().filter(|day| **day == Some(shift)).count() <= *limit,
                "too many shifts of one type"
            );
        }
        let minutes = line.iter().flatten().map(|shift| self.shifts[*shift].minutes).sum();
        ensure!(
            (person.min_minutes..=person.max_minutes).contains(&minutes),
            "total minutes out of range"
        );
        let runs: Vec<_> = line.chunk_by(|a, b| a.is_some() == b.is_some()).collect();
        for (index, run) in runs.iter().enumerate() {
            // As in the authors' integer model, a run at either end may continue beyond the horizon.
            let at_edge = index == 0 || index == runs.len() - 1;
            let minimum = if run[0].is_some() {
                person.min_run
            } else {
                person.min_days_off
            };
            ensure!(at_edge || run.len() >= minimum, "run too short");
            ensure!(run[0].is_none() || run.len() <= person.max_run, "run too long");
        }
        let weekends = line.chunks(7).filter(|week| week.iter().skip(5).any(Option::is_some));
        ensure!(weekends.count() <= person.max_weekends, "too many weekends");
        Ok(())
    }
}
