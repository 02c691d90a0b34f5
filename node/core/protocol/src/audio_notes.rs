//! The internal notes that kaiwa writes about audio: transcripts, and events such as a paused recording.
//!
//! They are plain text, so that they are redacted, searched and exported like other notes. A parameter of the media
//! type lets a client show a transcript with its audio, or an event in the reader's language.

use routing::command::{Body, Command, Principal};
use routing::event::EntryKind;
use routing::ids::{ConversationId, Seq};

/// The name of the notes' author.
pub const ACTOR: &str = "voice";
const TRANSCRIPT_OF: &str = "text/plain; transcript-of=";

/// Returns the command that adds the transcript of the file entry `of`.
pub fn transcript(conversation: ConversationId, of: Seq, text: &str) -> Command {
    note(conversation, format!("{TRANSCRIPT_OF}{of}"), text)
}

/// Returns the command that records the event `name`, which `text` describes in English.
pub fn event(conversation: ConversationId, name: &str, text: &str) -> Command {
    note(conversation, format!("text/plain; event={name}"), text)
}

/// Returns the sequence number of the file entry that `entry` transcribes, if it is a transcript.
pub fn transcript_of(entry: &EntryKind) -> Option<Seq> {
    match entry {
        EntryKind::Note {
            by: Principal::Admin(name),
            body,
        } if name == ACTOR => body.media_type.strip_prefix(TRANSCRIPT_OF)?.parse().ok(),
        _ => None,
    }
}

fn note(conversation: ConversationId, media_type: String, text: &str) -> Command {
    Command::PostNote {
        conversation,
        by: Principal::Admin(ACTOR.to_owned()),
        body: Body {
            media_type,
            text: text.to_owned(),
        },
    }
}
