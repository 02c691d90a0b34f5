//! Tests that a bot's sign-in status follows changes to its configuration.

use routing::command::{Command, PresenceChange, Principal, Value};
use routing::settings::resources::{BOT_KIND, ResourceChange, ResourceContent, ResourceId};
use routing::settings::{AgentSettings, BOT};
use routing::view::Presence;
use testing::{AIKO, BERT, OWN_TENANT};

/// Checks that deleting a bot signs it out even if the bot's background task is not running, as when a leader's event
/// consumer restarts. The in-memory node never runs that task.
#[tokio::test]
async fn a_deleted_bot_is_signed_out_without_a_subscription() {
    let rig = crate::tests::rig().await;
    let view = |agent| {
        let state = rig.node.state.read();
        state.tenant(OWN_TENANT).unwrap().agent(agent).unwrap()
    };
    let change_bot = |name: &str, body: Option<&str>| {
        let change = ResourceChange {
            resource: ResourceId {
                kind: BOT_KIND.to_owned(),
                name: name.to_owned(),
            },
            expected: None,
            content: body.map(|body| ResourceContent {
                body: body.into(),
                needs: Vec::new(),
            }),
        };
        let command = Command::ChangeResources {
            changes: vec![change],
            by: Principal::Admin("ops".to_owned()),
            note: String::new(),
        };
        rig.run(OWN_TENANT, command);
    };
    let mut settings = AgentSettings::clone(&view(BERT).settings);
    settings.attributes.insert(BOT.to_owned(), Value::Bool(true));
    rig.run(OWN_TENANT, Command::PutAgent { agent: BERT, settings });

    // Aiko is a human agent, so a bot resource with her name has no effect on her.
    for (agent, name, expected) in [(BERT, "bert", Presence::Offline), (AIKO, "aiko", Presence::Available)] {
        let presence = PresenceChange::Available;
        rig.run(OWN_TENANT, Command::SignIn { agent, presence });
        change_bot(name, Some("{}"));
        change_bot(name, Some("{}"));
        assert_eq!(view(agent).presence, Presence::Available, "{name}");
        change_bot(name, None);
        assert_eq!(view(agent).presence, expected, "{name}");
    }
}
