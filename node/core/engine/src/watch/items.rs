//! The items of a topic, and the frames that turn one state of them into another.

use std::collections::BTreeMap;

use protocol::frames::VERSION;
use protocol::merge_patch;
use serde::Serialize;

/// The size in bytes above which an update continues in another frame. The largest item fits in the rest of a frame.
const FRAME_BYTES: usize = 32 << 10;

/// A topic's items. Keys and values are kept as JSON, so that watches can share them and compare them cheaply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Items(BTreeMap<String, String>);

fn json(value: &(impl Serialize + ?Sized)) -> String {
    serde_json::to_string(value).expect("API types always serialize to JSON")
}

impl Items {
    /// Adds or replaces an item. `key` must serialize as a string.
    pub fn insert(&mut self, key: &(impl Serialize + ?Sized), value: &impl Serialize) {
        self.0.insert(json(key), json(value));
    }

    /// Returns the `watch_update` frames that turn `before` into these items. With `None`, they replace all items.
    pub(super) fn update_frames(&self, watch: u32, before: Option<&Self>) -> Vec<String> {
        let mut parts = vec![Part::default()];
        let mut add = |change: Change, key: &str, value: Option<&str>| {
            if parts.last().is_some_and(|part| part.len() >= FRAME_BYTES) {
                parts.push(Part::default());
            }
            parts
                .last_mut()
                .into_iter()
                .for_each(|part| part.add(change, key, value));
        };
        // Both maps are sorted, so one pass over each finds the difference.
        let mut old = before.into_iter().flat_map(|before| &before.0).peekable();
        for (key, value) in &self.0 {
            while let Some((gone, _)) = old.next_if(|(other, _)| *other < key) {
                add(Change::Remove, gone, None);
            }
            let old = old.next_if(|(other, _)| *other == key).map(|(_, old)| old);
            if old != Some(value) {
                match old.and_then(|old| patch(old, value)) {
                    Some(patch) => add(Change::Patch, key, Some(&patch)),
                    None => add(Change::Set, key, Some(value)),
                }
            }
        }
        old.for_each(|(gone, _)| add(Change::Remove, gone, None));
        if before.is_some() && parts[0].len() == 0 {
            return Vec::new();
        }
        let frame = |(position, part): (usize, &Part)| {
            part.frame(watch, before.is_none() && position == 0, position + 1 < parts.len())
        };
        parts.iter().enumerate().map(frame).collect()
    }
}

/// Returns the merge patch between two values of an item, if there is one that is shorter than the new value.
fn patch(old: &str, new: &str) -> Option<String> {
    let parse = |text: &str| text.starts_with('{').then(|| serde_json::from_str(text).ok())?;
    let patch = json(&merge_patch::diff(&parse(old)?, parse(new)?)?);
    (patch.len() < new.len()).then_some(patch)
}

#[derive(Clone, Copy)]
enum Change {
    Set,
    Patch,
    Remove,
}

/// The text before and after the list of each [`Change`] in a frame.
const DELIMITERS: [[&str; 2]; 3] = [[r#","set":{"#, "}"], [r#","patch":{"#, "}"], [r#","remove":["#, "]"]];

/// One frame's list of each [`Change`], without its delimiters.
#[derive(Default)]
struct Part([String; 3]);

impl Part {
    fn len(&self) -> usize {
        self.0.iter().map(String::len).sum()
    }

    fn add(&mut self, change: Change, key: &str, value: Option<&str>) {
        let list = &mut self.0[change as usize];
        list.extend([if list.is_empty() { "" } else { "," }, key]);
        list.extend(value.into_iter().flat_map(|value| [":", value]));
    }

    /// Serializes a `ServerFrame::WatchUpdate` without parsing the items again.
    fn frame(&self, watch: u32, reset: bool, more: bool) -> String {
        let mut text = format!(r#"{{"v":{VERSION},"type":"watch_update","watch":{watch}"#);
        text.extend(reset.then_some(r#","reset":true"#));
        for (list, [open, close]) in self.0.iter().zip(DELIMITERS).filter(|(list, _)| !list.is_empty()) {
            text.extend([open, list, close]);
        }
        text.extend(more.then_some(r#","more":true"#));
        text + "}"
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use protocol::frames::ServerFrame;
    use serde_json::Value;

    use super::*;

    fn states() -> impl Strategy<Value = Vec<BTreeMap<String, Value>>> {
        let small = prop_oneof![Just(Value::Null), (0..2).prop_map(Value::from)].prop_recursive(2, 8, 3, |inner| {
            prop::collection::btree_map("[ab]", inner, 0..3).prop_map(Value::from_iter)
        });
        let value = prop_oneof![
            small.clone(),
            small.prop_map(|small| serde_json::json!({"changing": small, "constant": "longer than the changes"})),
            Just(Value::from("\"".repeat(FRAME_BYTES / 4)))
        ];
        prop::collection::vec(prop::collection::btree_map("[a\" é]{0,2}", value, 0..8), 1..5)
    }

    proptest! {
        #[test]
        fn client_that_applies_the_frames_has_the_items(states in states()) {
            let (mut client, mut sent) = (BTreeMap::from([("old".to_owned(), Value::Null)]), None);
            for state in states {
                let mut items = Items::default();
                state.iter().for_each(|(key, value)| items.insert(key, value));
                let frames = items.update_frames(7, sent.as_ref());
                prop_assert_eq!(frames.is_empty(), sent.as_ref() == Some(&items));
                for (position, text) in frames.iter().enumerate() {
                    let Ok(ServerFrame::WatchUpdate { watch: 7, reset, set, patch, remove, more }) = ServerFrame::parse(text) else {
                        panic!("not an update: {text}");
                    };
                    prop_assert_eq!(more, position + 1 < frames.len());
                    client.retain(|key, _| !reset && !remove.contains(key));
                    for (key, value) in set {
                        prop_assert_ne!(client.insert(key, value.clone()), Some(value), "an unchanged item was sent");
                    }
                    for (key, patch) in patch {
                        merge_patch::apply(client.get_mut(&key).unwrap(), patch);
                    }
                }
                prop_assert_eq!(&client, &state);
                sent = Some(items);
            }
        }
    }
}
