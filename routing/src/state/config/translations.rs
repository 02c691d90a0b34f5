//! The translations of the messages that queues send.
//!
//! A queue posts its message in the command that causes it, so the state needs the translations. It keeps a copy of each
//! `translation` resource in that resource's checkpoint. The kind needs log version 2.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;

use crate::limits::BODY_MAX_BYTES;
use crate::rejection::Rejection;
use crate::settings::resources::{Checkpoint, CheckpointSlot, ResourceId};
use crate::state::draft::Draft;
use crate::state::validate;
use crate::translation::{TRANSLATION_KIND, closest, is_code};

const SLOT: CheckpointSlot = CheckpointSlot::Progress;

#[derive(Deserialize)]
struct Stored {
    texts: BTreeMap<String, String>,
}

/// Keeps the body of the `translation` resource `name`, which is being saved.
pub(crate) fn follow_save(name: &str, body: &Arc<str>, checkpoints: &mut [Checkpoint; 2]) -> Result<(), Rejection> {
    if !is_code(name) {
        return Err(validate::invalid(
            "name",
            "must be a language code, such as `de` or `pt-BR`",
        ));
    }
    let checkpoint = &mut checkpoints[SLOT as usize];
    checkpoint.revision += 1;
    checkpoint.content = Arc::clone(body);
    Ok(())
}

/// Returns the translation of `text` into `language`, if the tenant has one.
pub(crate) fn translate(d: &Draft<'_>, text: &str, language: &str) -> Option<String> {
    let tenant = d.base();
    let names = tenant.resources(TRANSLATION_KIND, "").map(|(id, _)| id.name.as_str());
    closest(language, names).into_iter().find_map(|name| {
        let id = ResourceId {
            kind: TRANSLATION_KIND.to_owned(),
            name: name.to_owned(),
        };
        let mut stored: Stored = serde_json::from_str(&tenant.checkpoint(&id, SLOT)?.content).ok()?;
        stored.texts.remove(text).filter(|text| text.len() <= BODY_MAX_BYTES)
    })
}
