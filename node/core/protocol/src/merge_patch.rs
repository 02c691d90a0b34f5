//! JSON merge patches (RFC 7396), with which a watch updates a part of an item.

use serde_json::{Map, Value};

/// Returns the patch that turns `before` into `after`, or `None` if there is none. A patch cannot set a member to
/// `null`, because that removes it.
pub fn diff(before: &Value, after: Value) -> Option<Value> {
    let Value::Object(after) = after else {
        return (!after.is_null()).then_some(after);
    };
    let removed = before.as_object().into_iter().flat_map(Map::keys);
    let removed = removed.filter(|name| !after.contains_key(*name));
    let mut patch: Map<_, _> = removed.map(|name| (name.clone(), Value::Null)).collect();
    for (name, value) in after {
        if before.get(&name) != Some(&value) {
            let change = diff(&before[&name], value)?;
            patch.insert(name, change);
        }
    }
    Some(Value::Object(patch))
}

/// Applies `patch` to `target`.
pub fn apply(target: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        return *target = patch;
    };
    let mut members = match target.take() {
        Value::Object(members) => members,
        _ => Map::new(),
    };
    for (name, change) in patch {
        match change {
            Value::Null => drop(members.remove(&name)),
            change => apply(members.entry(name).or_insert(Value::Null), change),
        }
    }
    *target = Value::Object(members);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn patch_has_only_the_members_that_changed() {
        let before = json!({"same": null, "gone": 1, "nested": {"same": [1], "text": "a"}, "list": [1, 2], "was": 5});
        let after = json!({"same": null, "nested": {"same": [1], "text": "b"}, "list": [null], "was": {}});
        let patch = diff(&before, after.clone()).unwrap();
        assert_eq!(
            patch,
            json!({"gone": null, "nested": {"text": "b"}, "list": [null], "was": {}})
        );
        let mut patched = before.clone();
        apply(&mut patched, patch);
        assert_eq!(patched, after);
        assert_eq!(diff(&before, json!({"nested": {"text": null}})), None);
    }
}
