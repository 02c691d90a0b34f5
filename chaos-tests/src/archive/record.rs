//! What the cluster has acknowledged about a conversation, and the responses that this allows.

use reqwest::StatusCode;
use routing::ids::Seq;
use serde_json::Value;

/// The tag that the workload adds to closed conversations.
pub(super) const TAG: &str = "edited";

#[derive(Clone, Debug)]
pub(super) struct Message {
    /// A word that no other message contains.
    pub marker: String,
    pub seq: Seq,
    pub is_redacted: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// The conversation's position in the workload, which determines its customer and its markers.
    pub number: usize,
    pub id: String,
    /// The number of the customer's last request, for idempotency keys.
    pub requests: u64,
    pub messages: Vec<Message>,
    pub is_tagged: bool,
    pub is_erased: bool,
}

impl Record {
    pub(super) fn customer(&self) -> String {
        format!("customer-{}", self.number)
    }

    /// Returns the marker of the next message. All markers have the same length, so none contains another.
    pub(super) fn next_marker(&self) -> String {
        format!("m{:06}{:04}", self.number, self.messages.len())
    }

    /// Describes what is wrong with a response to a request for the transcript, if anything.
    pub(super) fn wrong_transcript(&self, status: StatusCode, page: &Value) -> Option<String> {
        let id = &self.id;
        let expected = if self.is_erased {
            StatusCode::NOT_FOUND
        } else {
            StatusCode::OK
        };
        if status != expected {
            return Some(format!("reading {id} returned {status} instead of {expected}: {page}"));
        }
        self.messages.iter().find_map(|message| {
            let entries = page["entries"].as_array().into_iter().flatten();
            let matching = entries.filter(|entry| entry.to_string().contains(&message.marker));
            let found: Vec<Seq> = matching.map(|entry| entry["seq"].as_u64().unwrap_or(0)).collect();
            let expected = Vec::from_iter(self.is_visible(message).then_some(message.seq));
            (found != expected).then(|| format!("{id} has {} at {found:?} instead of {expected:?}", message.marker))
        })
    }

    /// Describes what is wrong with the result of a search for a message's marker, if anything.
    pub(super) fn wrong_search(&self, message: &Message, page: &Value) -> Option<String> {
        let hits = page["conversations"].as_array().into_iter().flatten();
        let is_tagged = |hit: &Value| {
            hit["tags"]
                .as_array()
                .is_some_and(|tags| tags.iter().any(|tag| tag == TAG))
        };
        let found: Vec<_> = hits.map(|hit| (hit["conversation"].as_str(), is_tagged(hit))).collect();
        let expected = Vec::from_iter(
            self.is_visible(message)
                .then_some((Some(self.id.as_str()), self.is_tagged)),
        );
        (found != expected || page["total"] != expected.len()).then(|| {
            format!(
                "a search for {} found {found:?} (conversation, tagged) with a total of {} instead of {expected:?}",
                message.marker, page["total"]
            )
        })
    }

    fn is_visible(&self, message: &Message) -> bool {
        !self.is_erased && !message.is_redacted
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(is_redacted: bool, is_erased: bool) -> Record {
        let message = Message {
            marker: "m1".to_owned(),
            seq: 1,
            is_redacted,
        };
        Record {
            id: "one".to_owned(),
            messages: vec![message],
            is_erased,
            ..Record::default()
        }
    }

    #[test]
    fn message_must_be_read_exactly_once_until_it_is_redacted_or_erased() {
        let is_right = |record: Record, status, seqs: &[Seq]| {
            let entries: Vec<_> = seqs.iter().map(|seq| json!({ "seq": seq, "text": "m1" })).collect();
            record
                .wrong_transcript(status, &json!({ "entries": entries }))
                .is_none()
        };
        assert!(is_right(record(false, false), StatusCode::OK, &[1]));
        for seqs in [&[][..], &[2], &[1, 2]] {
            assert!(!is_right(record(false, false), StatusCode::OK, seqs), "{seqs:?}");
        }
        assert!(is_right(record(true, false), StatusCode::OK, &[]));
        assert!(!is_right(record(true, false), StatusCode::OK, &[1]));
        assert!(!is_right(record(true, false), StatusCode::NOT_FOUND, &[]));
        assert!(is_right(record(false, true), StatusCode::NOT_FOUND, &[]));
        assert!(!is_right(record(false, true), StatusCode::OK, &[]));
    }

    #[test]
    fn message_must_be_found_exactly_once_until_it_is_redacted_or_erased() {
        let is_right = |record: Record, ids: &[&str]| {
            let hits: Vec<_> = ids.iter().map(|id| json!({ "conversation": id })).collect();
            let page = json!({ "conversations": hits, "total": ids.len() });
            record.wrong_search(&record.messages[0], &page).is_none()
        };
        assert!(is_right(record(false, false), &["one"]));
        for ids in [&[][..], &["two"], &["one", "one"]] {
            assert!(!is_right(record(false, false), ids), "{ids:?}");
        }
        for gone in [record(true, false), record(false, true)] {
            assert!(is_right(gone.clone(), &[]) && !is_right(gone, &["one"]));
        }
        let tagged = Record {
            is_tagged: true,
            ..record(false, false)
        };
        assert!(!is_right(tagged, &["one"]), "the tag is lost");
    }
}
