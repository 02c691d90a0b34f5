//! Loads the sample tenant and reads back its queues and agents.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use super::fixture::Personas;
use crate::TenantLoader;
use crate::providers::MESSAGING_CHANNELS;
use crate::token_issuer::TokenIssuer;
use local_cluster::{LocalCluster, load_or_create_secret};
use policy::tenant_file::TenantFile;
use protocol::token::SigningKey;
use protocol::token::{KeyAlgorithm, TenantKey};

/// The ID of the key that signs the demo's tokens.
const KID: &str = "demo";
/// The name of the queue reserved for the person running the demo.
const YOURS: &str = "Website";

/// Returns the sample tenant, with the demo's base URL and SMTP address as its providers. `more` is appended to
/// its file.
pub(super) fn tenant_file(url: &str, smtp: &str, provider_secret: &str, more: &str) -> Result<TenantFile> {
    let channels = MESSAGING_CHANNELS.map(|channel| include_str!("shop/messaging.toml").replace("{channel}", channel));
    let text = include_str!("shop/tenant.toml").to_owned() + include_str!("shop/ai_agent.toml") + &channels.concat();
    let text = (text + more)
        .replace("{url}", url)
        .replace("{smtp}", smtp)
        .replace("{secret}", provider_secret);
    Ok(TenantFile::parse("tenant.toml", &text, [])?)
}

/// Creates or updates the sample tenant, and returns its token issuer and staff. The signing key is stored in the
/// `data` directory.
pub(super) async fn load(
    cluster: &LocalCluster,
    data: &Path,
    mut file: TenantFile,
    load_tenant: TenantLoader,
) -> Result<(TokenIssuer, Personas)> {
    let secret = load_or_create_secret(&data.join("tenant.key"))?;
    file.keys = vec![TenantKey {
        kid: KID.to_owned(),
        algorithm: KeyAlgorithm::Hs256,
        material: secret.clone(),
    }];
    let staff: Vec<String> = file.agents.iter().map(|agent| agent.name.clone()).collect();
    let tenant = load_tenant(cluster.admin_url(1)?, cluster.admin_key().to_owned(), file).await?;
    let personas = read_personas(cluster, &format!("/v1/admin/tenants/{tenant}"), &staff).await?;
    let issuer = TokenIssuer {
        tenant,
        kid: KID.to_owned(),
        key: SigningKey::Hs256(secret),
    };
    Ok((issuer, personas))
}

#[derive(Deserialize)]
struct Row<I, S> {
    id: I,
    settings: S,
}

#[derive(Deserialize)]
struct QueueRow {
    name: String,
}

#[derive(Deserialize)]
struct AgentRow {
    name: String,
    queues: Vec<routing::ids::QueueId>,
    #[serde(default)]
    skills: BTreeMap<String, u8>,
    role: String,
}

async fn read_personas(cluster: &LocalCluster, base: &str, staff: &[String]) -> Result<Personas> {
    let queues = cluster.admin(1, Method::GET, &format!("{base}/queues"), None).await?;
    let mut agents = cluster
        .admin(1, Method::GET, &format!("{base}/agents?limit=500"), None)
        .await?;
    // People whom the user invited in an earlier run are not simulated.
    if let Some(agents) = agents["agents"].as_array_mut() {
        agents.retain(|agent| staff.iter().any(|name| agent["settings"]["name"] == *name));
    }
    who_is_who(&queues["queues"], &agents["agents"])
}

fn who_is_who(queues: &Value, agents: &Value) -> Result<Personas> {
    let queues: Vec<Row<routing::ids::QueueId, QueueRow>> = serde_json::from_value(queues.clone())?;
    let agents: Vec<Row<routing::ids::AgentId, AgentRow>> = serde_json::from_value(agents.clone())?;
    let yours = queues.iter().find(|queue| queue.settings.name == YOURS);
    let yours = yours
        .with_context(|| format!("the sample tenant has no queue `{YOURS}`"))?
        .id;
    let mut personas = Personas::default();
    for queue in queues {
        personas.queues.insert(queue.id, queue.settings.name);
    }
    for agent in agents {
        let AgentRow {
            name,
            queues,
            skills,
            role,
        } = agent.settings;
        let served = queues.iter().filter_map(|queue| personas.queues.get(queue).cloned());
        personas
            .abilities
            .insert(name.clone(), served.chain(skills.into_keys()).collect());
        personas.agents.insert(name.clone(), agent.id);
        if queues.contains(&yours) {
            if role == routing::settings::roles::OWNER {
                personas.yours = name;
            }
            personas.accounts.insert(role, agent.id);
            continue;
        }
        for queue in queues {
            personas
                .members
                .entry(queue)
                .or_default()
                .push((agent.id, name.clone()));
        }
        personas.played.push(name.clone());
        if role == routing::settings::roles::SUPERVISOR {
            personas.supervisor = name;
        }
    }
    anyhow::ensure!(
        !personas.yours.is_empty(),
        "the sample tenant has no owner in the queue `{YOURS}`"
    );
    anyhow::ensure!(!personas.supervisor.is_empty(), "the sample tenant has no supervisor");
    Ok(personas)
}

#[cfg(test)]
mod tests {
    use routing::ids::{AgentId, QueueId};
    use serde_json::json;

    use super::*;

    #[test]
    fn user_has_a_reserved_agent_and_queue() {
        let queues = json!([
            {"id": QueueId(1), "settings": {"name": "sales"}},
            {"id": QueueId(2), "settings": {"name": "Website"}},
        ]);
        let agents = json!([
            {"id": AgentId(1), "settings": {"name": "hana", "queues": [QueueId(1)], "role": "supervisor"}},
            {"id": AgentId(2), "settings": {"name": "you", "queues": [QueueId(2)], "role": "owner"}},
            {"id": AgentId(3), "settings": {"name": "sam", "queues": [QueueId(2)], "role": "supervisor"}},
        ]);
        let personas = who_is_who(&queues, &agents).unwrap();
        assert_eq!((personas.yours.as_str(), personas.supervisor.as_str()), ("you", "hana"));
        assert_eq!(personas.accounts["supervisor"], AgentId(3));
        assert_eq!(personas.played, ["hana"]);
        assert_eq!(personas.members[&QueueId(1)], [(AgentId(1), "hana".to_owned())]);
        assert_eq!(personas.members.len(), 1);
        assert!(who_is_who(&json!([]), &agents).is_err());
    }

    #[test]
    fn sample_tenant_meets_the_demo_requirements() {
        let file = tenant_file(
            "http://127.0.0.1:1",
            "127.0.0.1:2",
            "a-provider-secret-of-sufficient-length",
            &crate::voice::resources(7400),
        )
        .unwrap();
        let yours = file
            .queues
            .iter()
            .position(|queue| queue.name == YOURS)
            .expect("the reserved queue exists") as u128
            + 1;
        let serve: Vec<&str> = file
            .agents
            .iter()
            .filter(|agent| agent.queues.keys().any(|queue| queue.0 == yours))
            .map(|agent| agent.role.as_str())
            .collect();
        assert_eq!(
            serve,
            ["owner", "supervisor", "shared_inbox_agent"],
            "only the user's accounts serve the queue"
        );
        assert!(file.agents.iter().any(|agent| agent.role == "supervisor"));
        assert!(
            file.rules.iter().all(|rule| !rule.conditions.is_empty()),
            "rules need no expression"
        );
        let classification = |name: &str, value: &str| {
            let attributes = [(name.to_owned(), routing::command::Value::Text(value.to_owned()))];
            let situation = policy::rules::RuleContext {
                message: None,
                attributes: &attributes.into_iter().collect(),
                trust: &Default::default(),
                tags: &Default::default(),
                channel: &protocol::frames::web_chat(),
                customer: &routing::ids::CustomerId("ann".to_owned()),
            };
            let classifier = policy::rules::Classifier::default();
            let wishes = policy::rules::RoutingOverrides::default();
            let classified = classifier.classify(&file.rules, file.fallback.as_ref(), situation, &wishes, 0);
            classified.unwrap().classification
        };
        assert_eq!(
            classification("token.chat_widget", "shop")
                .queues
                .first()
                .map(|queue| queue.0),
            Some(yours),
            "a visitor of the sample shop is routed to the user's queue"
        );
        assert_ne!(
            classification("topic", "Support").queues.first().map(|queue| queue.0),
            Some(yours)
        );
    }
}
