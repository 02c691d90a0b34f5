//! `kaiwa cluster balance`: the balancer's plan and settings.

use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs};
use super::status::table;
use super::{CliError, print_json, print_line};

const PATH: &str = "/v1/admin/cluster/balance";
/// The number of tenants listed by load. Pinned, isolated and throttled tenants are always listed.
const BUSIEST: usize = 10;

#[derive(Debug, Args)]
pub(super) struct BalanceArgs {
    /// Turn the balancer on for the whole cluster
    #[arg(long, conflicts_with = "disable")]
    enable: bool,
    /// Turn the balancer off for the whole cluster
    #[arg(long)]
    disable: bool,
    /// Keep leaders on the nodes with this `node.zone`. An empty string removes the preference
    #[arg(long, value_name = "ZONE")]
    prefer_zone: Option<String>,
    /// Move tenants only off shards with at least this many commands per second. With 0, load never moves a tenant
    #[arg(long, value_name = "RATE")]
    move_above: Option<u32>,
    /// Never throttle a tenant below this many commands per second. 0 turns throttling off
    #[arg(long, value_name = "RATE")]
    throttle_above: Option<u32>,
    /// Add shards for isolated tenants only up to this total
    #[arg(long, value_name = "N")]
    max_shards: Option<u32>,
    /// Print the plan as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) async fn run(args: &BalanceArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let enabled = (args.enable || args.disable).then_some(args.enable);
    let body = json!({
        "enabled": enabled,
        "preferred_zone": args.prefer_zone,
        "move_above": args.move_above,
        "throttle_above": args.throttle_above,
        "max_shards": args.max_shards,
    });
    if body
        .as_object()
        .into_iter()
        .flatten()
        .any(|(_, value)| !value.is_null())
    {
        admin.call(Method::PATCH, PATH, Some(&body)).await?;
    }
    let mut plan = admin.call(Method::GET, PATH, None).await?;
    plan["tenant_plan"] = admin.call(Method::GET, &format!("{PATH}/tenants"), None).await?;
    if args.json {
        return print_json(&plan);
    }
    print_line(render(&plan).trim_end());
    print_line(render_tenants(&plan["tenant_plan"]).trim_end());
    Ok(())
}

/// Renders the given fields of a JSON array of objects as a table.
pub(super) fn section(items: &Value, fields: &[&str], heads: &[&str]) -> String {
    let row = |item: &Value| -> Vec<String> { fields.iter().map(|field| cell(&item[*field])).collect() };
    let rows: Vec<_> = items.as_array().into_iter().flatten().map(row).collect();
    table(heads, &rows)
}

fn render_tenants(plan: &Value) -> String {
    let settings = format!(
        "tenants: --move-above {} --throttle-above {} --max-shards {}",
        plan["move_above"], plan["throttle_above"], plan["max_shards"]
    );
    let shards = section(
        &plan["shards"],
        &["shard", "tenants", "load", "planned_load", "excluded"],
        &["SHARD", "TENANTS", "COMMANDS/S", "AFTER PLAN", "EXCLUDED"],
    );
    let ranked = plan["tenants"].as_array().into_iter().flatten().enumerate();
    let listed =
        ranked.filter(|(rank, one)| *rank < BUSIEST || one["mode"] != "auto" || !one["throttled_to"].is_null());
    let tenants = section(
        &listed.map(|(_, one)| one.clone()).collect::<Value>(),
        &["name", "shard", "load", "mode", "cooldown_s", "throttled_to"],
        &["TENANT", "SHARD", "COMMANDS/S", "MODE", "COOLDOWN (S)", "THROTTLED TO"],
    );
    let moves = match plan["grow_to"].as_u64() {
        Some(shard) => format!("the plan adds shard {shard} for an isolated tenant\n"),
        None if plan["moves"][0].is_null() => "no permitted tenant move would improve the balance enough\n".to_owned(),
        None => section(
            &plan["moves"],
            &["name", "from", "to", "explanation"],
            &["MOVE TENANT", "FROM", "TO", "REASON"],
        ),
    };
    let notes: Vec<String> = plan["notes"].as_array().into_iter().flatten().map(cell).collect();
    format!("\n{settings}\n\n{shards}\n{tenants}\n{moves}{}", notes.join("\n"))
}

fn render(plan: &Value) -> String {
    let nodes = section(
        &plan["nodes"],
        &["node", "zone", "leaders", "load", "planned_load"],
        &["NODE", "ZONE", "LEADERS", "COMMANDS/S", "AFTER PLAN"],
    );
    let shards = section(
        &plan["shards"],
        &["shard", "leader", "load", "cooldown_s", "excluded"],
        &["SHARD", "LEADER", "COMMANDS/S", "COOLDOWN (S)", "EXCLUDED NODES"],
    );
    let transfers = match plan["blocked_by"].as_str() {
        Some(why) => format!("no transfers are planned because {why}"),
        None if plan["transfers"][0].is_null() => "no permitted transfer would improve the balance enough".to_owned(),
        None => section(
            &plan["transfers"],
            &["shard", "from", "to", "explanation"],
            &["MOVE SHARD", "FROM", "TO", "REASON"],
        ),
    };
    let state = match plan["enabled"].as_bool() {
        Some(true) => "enabled (one transfer after every 30 seconds without a leader change)",
        _ => "disabled (the plan is not carried out)",
    };
    let zone = cell(&plan["preferred_zone"]);
    format!("balancer: {state}\npreferred zone: {zone}\n\n{nodes}\n{shards}\n{transfers}")
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(exclusions) => {
            let describe = |one: &Value| format!("{} ({})", one["node"], cell(&one["reason"]));
            exclusions.iter().map(describe).collect::<Vec<_>>().join(", ")
        }
        number => number.to_string(),
    }
}
