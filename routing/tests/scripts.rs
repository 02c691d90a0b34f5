//! Runs the golden scripts in `tests/scripts/*.txt`, which contain commands and their expected traces.
//!
//! After every command, the runner checks all invariants, compares the event history with the state, and verifies a
//! snapshot round trip. A rejected command must change nothing. Scripts named `qm_*` test the queue manager. Labels
//! such as R21 in their comments refer to the rows of `docs/reference/routing-capabilities.md`.
//! Scripts named `v2_*` enable log version 2, and the others run in version 1.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p kaiwa-routing --test routing scripts` regenerates the traces. Review the changes
//! before you commit them.

#[path = "script/chat.rs"]
mod chat;
#[path = "script/customers.rs"]
mod customers;
#[path = "script/parse.rs"]
mod parse;
#[path = "script/participants.rs"]
mod participants;
#[path = "script/policy.rs"]
mod policy;
#[path = "script/results.rs"]
mod results;
#[path = "script/runner.rs"]
mod runner;
#[path = "script/send_email.rs"]
mod send_email;
#[path = "script/settings.rs"]
mod settings;
#[path = "script/sla.rs"]
mod sla;
#[path = "script/trace.rs"]
mod trace;
#[path = "script/triage.rs"]
mod triage;

use std::collections::BTreeMap;
use std::path::Path;

use routing::command::FORMAT;

fn names(part: impl Fn(&str) -> bool) -> Vec<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut names: Vec<String> = std::fs::read_dir(&dir)
        .expect("the scripts directory is readable")
        .map(|entry| {
            entry
                .expect("the directory entry is readable")
                .file_name()
                .into_string()
                .expect("the file name is UTF-8")
        })
        .filter(|name| name.ends_with(".txt") && part(name))
        .collect();
    names.sort();
    names
}

fn run(part: impl Fn(&str) -> bool) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    for name in names(part) {
        goldenscript::run(&mut runner::Runner::new(), dir.join(&name))
            .unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}

#[test]
fn state_scripts_match_their_traces() {
    run(|name| !name.starts_with("qm_"));
}

#[test]
fn queue_manager_scripts_match_their_traces() {
    run(|name| name.starts_with("qm_"));
}

/// Checks that the queue manager scripts produce the same decisions if a failover occurs before each `run` command.
/// This shows that all inputs to routing decisions are replicated.
#[test]
fn failover_does_not_change_decisions() {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let decided = |mut runner: runner::Runner, name: &str, script: &str| -> Vec<String> {
        let printed = goldenscript::generate(&mut runner, script).unwrap_or_else(|error| panic!("{name}: {error}"));
        // Timers are excluded. A new leader does not know that one was rejected as not due, so it retries sooner.
        let decisions =
            (printed.lines()).filter(|line| line.starts_with("decided: ") && !line.starts_with("decided: fire"));
        decisions.map(str::to_owned).collect()
    };
    for name in names(|name| name.starts_with("qm_")) {
        let script = std::fs::read_to_string(scripts.join(&name)).expect("a script");
        let one = decided(runner::Runner::new(), &name, &script);
        let many = decided(runner::Runner::with_new_leaders(), &name, &script);
        assert_eq!(one, many, "{name}");
    }
}

/// Checks that the effect of each command and the layout of a snapshot are those of the released [`FORMAT`].
///
/// `format_states.txt` records the state's digest and snapshot hash after each script. Run with `KAIWA_UPDATE=1` to add
/// lines for new scripts. Existing lines are never rewritten, so add a script instead of editing the commands of one.
/// Log version 2 can change until it is released, so its scripts are left out.
#[test]
fn the_format_identifier_covers_the_state_after_each_script() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let (file, header) = (
        tests.join("format_states.txt"),
        format!(
            "# Format {FORMAT}, log version {}.\n",
            routing::state::State::new().version()
        ),
    );
    let recorded = std::fs::read_to_string(&file).expect("format_states.txt is readable");
    let lines = recorded.lines().skip(1);
    let known: BTreeMap<&str, &str> = lines.filter_map(|line| line.split_once(' ')).collect();
    let (mut current, mut changed) = (header.clone(), Vec::new());
    for name in names(|name| !name.starts_with("v2_")) {
        let script = std::fs::read_to_string(tests.join("scripts").join(&name)).expect("a script");
        let mut runner = runner::Runner::with_fixed_estimates();
        goldenscript::generate(&mut runner, &script).unwrap_or_else(|error| panic!("{name}: {error}"));
        let state = runner.state();
        let hashes = format!("{:016x} {:016x}", state.digest(), state.full_hash());
        current.push_str(&format!("{name} {hashes}\n"));
        if known.get(name.as_str()).is_some_and(|before| *before != hashes) {
            changed.push(name);
        }
    }
    assert!(
        changed.is_empty(),
        "The state after these scripts has changed: {changed:?}\n\
         Replicas of a released build would diverge. Make the change depend on `State::version`."
    );
    if current != recorded {
        assert!(
            std::env::var_os("KAIWA_UPDATE").is_some(),
            "format_states.txt is out of date. Run `KAIWA_UPDATE=1 cargo test --workspace format_identifier`."
        );
        std::fs::write(&file, current).expect("format_states.txt is writable");
    }
}

/// Checks that the state accepts the queue manager's offers under every combination of routing strategies. A rejected
/// offer would be retried forever.
#[test]
fn every_policy_combination_produces_valid_offers() {
    let cross = "priority_then_age strict_rank weighted longest_wait deadline ratio cmu";
    let orders = ["", "ageing=30s", "credit=0@1/5@2/8@4", "targets=0@90s/5@30s"];
    let choices = "longest_idle least_loaded most_skilled least_skilled round_robin fixed_order weighted_random fewest_today \
                   least_slowdown";
    for cross in cross.split_whitespace() {
        for order in orders {
            for choice in choices.split_whitespace() {
                let script = format!(
                    "quiet decisions\ntenant acme\nrouting cross={cross} batch=8\nskill billing\n\
                     queue support choice={choice} {order}\n\
                     agent zoe queues=support skills=billing@9 chat=2\nagent ken queues=support skills=billing@8 chat=2\n\
                     start c1 queues=support required=billing@1\nstart c2 queues=support required=billing@5\nstart c3 queues=support\n\
                     sign_in zoe\nsign_in ken\nrun\nstart c4 queues=support\nrun\nshow decision c1\nshow decision c4\n---\n"
                );
                let printed = goldenscript::generate(&mut runner::Runner::new(), &script)
                    .unwrap_or_else(|error| panic!("{cross} {order} {choice}: {error}"));
                let offers = printed
                    .lines()
                    .filter(|line| line.starts_with("decided: offer"))
                    .count();
                assert_eq!(offers, 4, "{cross} {order} {choice}:\n{printed}");
                assert!(!printed.contains("refused"), "{cross} {order} {choice}:\n{printed}");
            }
        }
    }
}
