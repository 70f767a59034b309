//! Helpful errors and warnings for cron patterns. The cron library decides what is valid, but its messages name neither
//! the field nor a remedy.

use croner::Cron;

/// One of the five fields.
struct Field {
    name: &'static str,
    first: u32,
    last: u32,
    /// The names of its values, from `first` on.
    names: &'static [&'static str],
    /// The unit to suggest for `every` in place of a step in this field.
    unit: Option<char>,
    /// What it takes besides numbers, ranges and steps.
    more: &'static str,
}

const MONTHS: &[&str] = &[
    "JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC",
];
const WEEKDAYS: &[&str] = &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

#[rustfmt::skip]
const FIELDS: [Field; 5] = [
    Field { name: "minute", first: 0, last: 59, names: &[], unit: Some('m'), more: "" },
    Field { name: "hour", first: 0, last: 23, names: &[], unit: Some('h'), more: "" },
    Field { name: "day", first: 1, last: 31, names: &[], unit: Some('d'), more: ", L, LW, 15W" },
    Field { name: "month", first: 1, last: 12, names: MONTHS, unit: None, more: ", JAN to DEC" },
    Field { name: "weekday", first: 0, last: 6, names: WEEKDAYS, unit: Some('d'), more: ", SUN to SAT, FRI#2, FRI#L" },
];

/// What to write for a text that does not have five fields.
pub(super) fn for_field_count(fields: &[&str]) -> String {
    let meant = match fields.concat().to_ascii_lowercase().as_str() {
        "@hourly" => "0 * * * *",
        "@daily" | "@midnight" => "0 0 * * *",
        "@weekly" => "0 0 * * SUN",
        "@monthly" => "0 0 1 * *",
        "@yearly" | "@annually" => "0 0 1 1 *",
        _ => {
            return match fields {
                ["@every", interval] => format!("write every: {interval} instead of cron"),
                _ => format!(
                    "five fields are needed, not {}; write minute, hour, day, month and weekday, such as \"0 2 * * *\"",
                    fields.len()
                ),
            };
        }
    };
    format!("write \"{meant}\"")
}

/// Names the first item in the five fields that the library refuses, and says what to write instead.
pub(super) fn for_refused(fields: &[&str]) -> Option<String> {
    let (place, part) = parts(fields).find(|(place, part)| !is_valid(*place, part))?;
    let field = &FIELDS[place];
    let Field {
        name,
        first,
        last,
        more,
        ..
    } = field;
    Some(
        match field.meant(part).filter(|meant| is_valid(place, meant)) {
            Some(meant) => format!("the {name} cannot be {part:?}; write {meant}"),
            None => format!(
                "the {name} cannot be {part:?}; use {first} to {last}{more}, *, a list (1,3), a range (1-5) or a step (*/2)"
            ),
        },
    )
}

/// A warning if a step of a valid pattern is larger than its field. Such a step never repeats, so `*/90 * * * *`
/// ticks every hour.
pub fn cron_warning(pattern: &str) -> Option<String> {
    let fields: Vec<&str> = pattern.split_whitespace().collect();
    parts(&fields).find_map(|(place, part)| {
        let Field { name, first, last, unit, .. } = FIELDS.get(place)?;
        let step: u32 = part.split_once('/')?.1.parse().ok()?;
        let count = last - first + 1;
        let advice = match unit {
            Some(unit) => format!("for an interval, write every: {step}{unit} instead of cron"),
            None => "a schedule ticks at least once a year".to_owned(),
        };
        (step > count).then(|| {
            format!(
                "the step in \"{part}\" is larger than the {count} values of the {name}, so only its first value matches; {advice}"
            )
        })
    })
}

/// The comma-separated items of all fields, each with the index of its field.
fn parts<'p>(fields: &[&'p str]) -> impl Iterator<Item = (usize, &'p str)> {
    let fields = fields.iter().copied().enumerate();
    fields
        .flat_map(|(place, field)| field.split(',').map(move |part| (place, part)))
        .filter(|(_, part)| !part.is_empty())
}

fn is_valid(place: usize, part: &str) -> bool {
    let mut alone = ["*"; 5];
    alone[place] = part;
    part.is_ascii() && alone.join(" ").parse::<Cron>().is_ok()
}

impl Field {
    /// Rewrites an item that other schedulers accept into the form that the library accepts.
    fn meant(&self, part: &str) -> Option<String> {
        if let Some((range, step)) = part.split_once('/') {
            return match range {
                "" => Some(format!("*/{step}")),
                start => Some(format!("{start}-{}/{step}", self.last)),
            };
        }
        let Some((from, to)) = part.split_once('-') else {
            return Some(self.shown(self.value(part)?));
        };
        let range = |from, to| match from == to {
            true => self.shown(from),
            false => format!("{}-{}", self.shown(from), self.shown(to)),
        };
        let (from, to) = (self.value(from)?, self.value(to)?);
        Some(match from <= to {
            true => range(from, to),
            false => format!("{},{}", range(from, self.last), range(self.first, to)),
        })
    }

    /// The value of a number, or of a word that begins with a name.
    fn value(&self, text: &str) -> Option<u32> {
        let word = text.to_ascii_uppercase();
        let is_word = word.bytes().all(|byte| byte.is_ascii_alphabetic());
        let mut named = (self.first..).zip(self.names);
        let named = named.find(|(_, name)| is_word && word.starts_with(**name));
        let value = named.map(|(value, _)| value).or_else(|| text.parse().ok());
        value.filter(|value| (self.first..=self.last).contains(value))
    }

    fn shown(&self, value: u32) -> String {
        let name = (self.first..)
            .zip(self.names)
            .find(|(known, _)| *known == value);
        name.map_or_else(|| value.to_string(), |(_, name)| (*name).to_owned())
    }
}
