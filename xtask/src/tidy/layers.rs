//! The rules for dependencies between the workspace's crates. A crate's folder decides which rule applies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cargo_metadata::DependencyKind;

use super::{packages, root};

/// The core crates that serve the features' routes, and are therefore above them.
const HOSTS: [&str; 3] = ["api", "gateway", "server"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layer {
    /// Depends on no other crate of the workspace.
    Standalone,
    /// `node/core`: does not depend on a feature. Only `server` does, to register them.
    Core,
    /// `node/features`: plugs into the engine, and does not depend on the [`HOSTS`].
    Feature,
    /// `node/libs`: does not depend on the engine.
    Library,
    /// `node/tools`, the load harness and the chaos tests: talk to a node from outside, so do not link the engine.
    Tool,
    /// The `kaiwa` binary and the fuzz targets, which may depend on anything.
    Binary,
}

impl Layer {
    fn of(directory: &Path) -> Self {
        let parts: Vec<&str> = directory.iter().filter_map(|part| part.to_str()).collect();
        match parts[..] {
            ["routing" | "cluster"] | ["node", "web"] | ["xtask", ..] => Self::Standalone,
            ["node", "core", _] => Self::Core,
            ["node", "features", _] => Self::Feature,
            ["node", "libs", _] => Self::Library,
            ["node", "tools", _] | ["benches" | "chaos-tests"] => Self::Tool,
            ["node"] | ["chaos-tests", "fuzz"] => Self::Binary,
            _ => panic!("move {directory:?} into node/core, node/features, node/libs or node/tools"),
        }
    }
}

/// Maps each crate to its layer and to the workspace crates that its product code depends on directly.
type Graph = BTreeMap<String, (Layer, Vec<String>)>;

fn workspace() -> Graph {
    let short_name = |package: &str| package.strip_prefix("kaiwa-").unwrap_or(package).to_owned();
    let mut graph = Graph::new();
    for package in packages() {
        let directory = package.manifest_path.parent().expect("a manifest is in a directory");
        let relative = directory.as_std_path().strip_prefix(root());
        let layer = Layer::of(relative.expect("a crate is in the workspace"));
        // Binaries depend on `workspace-hack`, so that building one alone reuses the workspace build.
        let has_binary = package.targets.iter().any(|target| target.is_bin());
        let dependencies = package
            .dependencies
            .iter()
            .filter(|dependency| dependency.path.is_some() && dependency.kind != DependencyKind::Development)
            .map(|dependency| short_name(&dependency.name))
            .filter(|name| !(has_binary && name == "workspace-hack"));
        graph.insert(short_name(&package.name), (layer, dependencies.collect()));
    }
    graph
}

/// Returns a message for each direct or indirect dependency that breaks the rule of its crate's layer.
fn violations(graph: &Graph) -> Vec<String> {
    let mut found = Vec::new();
    for (from, (layer, direct)) in graph {
        let (mut reachable, mut pending) = (BTreeSet::new(), Vec::from_iter(direct));
        while let Some(next) = pending.pop() {
            if reachable.insert(next) {
                pending.extend(&graph[next].1);
            }
        }
        for to in reachable {
            let (target, is_host) = (graph[to].0, HOSTS.contains(&to.as_str()));
            let is_allowed = match (layer, target) {
                (Layer::Binary, _) => true,
                (Layer::Standalone, _) | (_, Layer::Binary) => false,
                (_, Layer::Tool) => *layer == Layer::Tool,
                (Layer::Library | Layer::Tool, _) => to != "engine" && target != Layer::Feature,
                (Layer::Feature, _) => !is_host,
                (Layer::Core, Layer::Feature) => from == "server",
                (Layer::Core, _) => !is_host || from == "server" || from == "testing",
            };
            if !is_allowed {
                found.push(format!("{from} may not depend on {to}"));
            }
        }
    }
    found
}

#[test]
fn crates_follow_the_rule_of_their_folder() {
    assert_eq!(violations(&workspace()), [""; 0]);
}

#[test]
fn each_rule_detects_a_violation() {
    for (from, to, expected) in [
        ("cluster", "routing", "routing"),
        ("engine", "quality", "quality"),
        ("api", "quality", "quality"),
        ("gateway", "api", "api"),
        ("quality", "api", "api"),
        ("quality", "client", "client"),
        ("text", "backup", "engine"),
        ("bridge", "engine", "engine"),
        ("bench", "voice", "voice"),
    ] {
        let mut graph = workspace();
        graph.get_mut(from).unwrap().1.push(to.to_owned());
        let expected = format!("{from} may not depend on {expected}");
        assert!(violations(&graph).contains(&expected), "{expected}");
    }
}
