//! Reads the expiry times of a conversation's [grants](routing::platform::grants), and gives one to the grants of
//! release 1.0.

use std::collections::BTreeMap;

use routing::command::Command;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::platform::grants::{EXPIRY_COLLECTION, Expiry, GRANT_LIFETIME_MS, GRANTS_SINCE, Grantee};
use routing::platform::records::KeyRange;
use runtime::error::EngineError;

use crate::executor::CommandExecutor;
use crate::query::{self, RecordHeads};

const PAGE_KEYS: usize = 256;

/// The expiry times of one conversation's grants, in Unix milliseconds.
pub type Expiries = BTreeMap<Grantee, Millis>;

/// Returns the expiry times that the state has for a conversation, or `None` under log version 1, in which no grant
/// expires.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn expiries(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<Option<Expiries>, EngineError> {
    match core.require_version(tenant, GRANTS_SINCE).await {
        Err(EngineError::NotSwitchedOn { .. }) => return Ok(None),
        enabled => enabled?,
    }
    let (mut all, mut range) = (Expiries::new(), KeyRange::prefix(format!("{conversation}/")));
    loop {
        let page = RecordHeads {
            collection: EXPIRY_COLLECTION.to_owned(),
            range: range.clone(),
            limit: PAGE_KEYS,
        };
        let (_, heads) = core.query(tenant, page).await?;
        let found = heads.iter().filter_map(|(key, _)| Expiry::parse(key));
        all.extend(found.map(|expiry| (expiry.grantee, expiry.at_ms)));
        match heads.get(PAGE_KEYS - 1) {
            Some((last, _)) => range = range.after(last),
            None => return Ok(Some(all)),
        }
    }
}

/// Lets each of a conversation's grants from log version 1 expire one lifetime after its last activity. If that time has
/// passed, the grant ends at once.
pub(super) async fn adopt(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    conversation: ConversationId,
) -> Result<(), EngineError> {
    let Some(view) = core.query(tenant, query::Conversation(conversation)).await? else {
        return Ok(());
    };
    let Some(known) = expiries(core, tenant, conversation).await? else {
        return Ok(());
    };
    let mut grantees = Grantee::all_in(&view.features);
    grantees.retain(|grantee| !known.contains_key(grantee));
    for grantee in grantees {
        let command = Command::ChangeGrant {
            conversation,
            grantee,
            expires_at_ms: Some(view.updated_at_ms.saturating_add(GRANT_LIFETIME_MS)),
        };
        core.command(tenant, None, command).await?;
    }
    Ok(())
}
