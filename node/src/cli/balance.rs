//! `kaiwa cluster balance`: the leader balancer's plan and settings.

use clap::Args;
use reqwest::Method;
use serde_json::{Value, json};

use super::admin::{Admin, AdminArgs};
use super::status::table;
use super::{CliError, print_json, print_line};

const PATH: &str = "/v1/admin/cluster/balance";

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
    /// Print the plan as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) async fn run(args: &BalanceArgs) -> Result<(), CliError> {
    let admin = Admin::new(&args.admin)?;
    let enabled = (args.enable || args.disable).then_some(args.enable);
    if enabled.is_some() || args.prefer_zone.is_some() {
        let body = json!({ "enabled": enabled, "preferred_zone": args.prefer_zone });
        admin.call(Method::PATCH, PATH, Some(&body)).await?;
    }
    let plan = admin.call(Method::GET, PATH, None).await?;
    if args.json {
        return print_json(&plan);
    }
    print_line(render(&plan).trim_end());
    Ok(())
}

fn render(plan: &Value) -> String {
    let section = |name: &str, fields: &[&str], heads: &[&str]| {
        let row = |item: &Value| -> Vec<String> { fields.iter().map(|field| cell(&item[*field])).collect() };
        let rows: Vec<_> = plan[name].as_array().into_iter().flatten().map(row).collect();
        table(heads, &rows)
    };
    let nodes = section(
        "nodes",
        &["node", "zone", "leaders", "load", "planned_load"],
        &["NODE", "ZONE", "LEADERS", "COMMANDS/S", "AFTER PLAN"],
    );
    let shards = section(
        "shards",
        &["shard", "leader", "load", "cooldown_s", "excluded"],
        &["SHARD", "LEADER", "COMMANDS/S", "COOLDOWN (S)", "EXCLUDED NODES"],
    );
    let transfers = match plan["blocked_by"].as_str() {
        Some(why) => format!("no transfers are planned because {why}"),
        None if plan["transfers"][0].is_null() => "no permitted transfer would improve the balance enough".to_owned(),
        None => section(
            "transfers",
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
