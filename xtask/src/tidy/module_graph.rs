//! Finds dependency cycles between sibling modules.
//!
//! A path in module `a::b` that names an item of `a::c::d` makes `a::b` depend on `a::c`. Re-exports are followed to the module
//! that defines the item. Paths between a module and its ancestors or descendants, comments, and `#[cfg(test)]` items are ignored.
//! The analysis reads tokens, so it does not see method calls or paths inside string literals.

use std::collections::{BTreeMap, BTreeSet};

/// A Rust path, split at `::`. Paths that identify a module are relative to the crate root.
type Path<'a> = Vec<&'a str>;

/// The longest chain of re-exports that is followed.
const MAX_REEXPORTS: usize = 8;

/// Finds the groups of sibling modules that depend on each other. Maps each group, written as `parent::{a, b}`, to one
/// example reference for each dependency in it.
///
/// `sources` maps the file names under `src`, without extension, to their contents. `root` is the name of the crate's
/// root file.
pub(super) fn cycles(sources: &BTreeMap<String, String>, root: &str) -> BTreeMap<String, Vec<String>> {
    let mut index = Index::default();
    index.scan(sources, &[], &tokenize(&sources[root]));

    let mut edges: BTreeMap<(Path<'_>, Path<'_>), String> = BTreeMap::new();
    for (from, path) in &index.references {
        let Some(to) = index.resolve(from, path, MAX_REEXPORTS) else {
            continue;
        };
        if let Some(depth) = from.iter().zip(&to).position(|(a, b)| a != b) {
            let example = format!("{} uses {}", from.join("::"), path.join("::"));
            edges.insert((from[..=depth].to_vec(), to[..=depth].to_vec()), example);
        }
    }

    let mut reachable = BTreeMap::new();
    for module in &index.modules {
        let mut seen = BTreeSet::new();
        let mut pending = vec![module];
        while let Some(next) = pending.pop() {
            for (from, to) in edges.keys() {
                if from == next && seen.insert(to) {
                    pending.push(to);
                }
            }
        }
        reachable.insert(module, seen);
    }

    let mut cycles: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for ((from, to), example) in &edges {
        if reachable[to].contains(from) {
            let depth = from.len() - 1;
            let group = reachable[from].iter().filter(|other| reachable[**other].contains(from));
            let names: Vec<&str> = group.map(|module| module[depth]).collect();
            let parent: String = from[..depth].iter().flat_map(|name| [*name, "::"]).collect();
            let name = format!("{parent}{{{}}}", names.join(", "));
            cycles.entry(name).or_default().push(example.clone());
        }
    }
    cycles
}

/// A crate's modules, with their definitions, imports and references to paths. Each item is stored with the path of its
/// containing module.
#[derive(Default)]
struct Index<'a> {
    modules: BTreeSet<Path<'a>>,
    definitions: BTreeSet<(Path<'a>, &'a str)>,
    imports: BTreeMap<(Path<'a>, &'a str), Path<'a>>,
    globs: Vec<(Path<'a>, Path<'a>)>,
    references: Vec<(Path<'a>, Path<'a>)>,
}

impl<'a> Index<'a> {
    fn scan(&mut self, sources: &'a BTreeMap<String, String>, module: &[&'a str], mut tokens: &[&'a str]) {
        self.modules.insert(module.to_vec());
        loop {
            let consumed = match *tokens {
                [] => return,
                ["#", "[", "cfg", "(", "test", ")", "]", ..] => item_len(tokens),
                ["mod", name, ";", ..] => {
                    let child = [module, &[name]].concat();
                    let file = child.join("/");
                    let source = sources.get(&file).unwrap_or_else(|| panic!("{file}.rs is missing"));
                    self.scan(sources, &child, &tokenize(source));
                    3
                }
                ["mod", name, "{", ..] => {
                    let len = item_len(tokens);
                    self.scan(sources, &[module, &[name]].concat(), &tokens[3..len - 1]);
                    len
                }
                ["use", next, ..] if next != "<" => 1 + self.scan_use(module, Vec::new(), &tokens[1..]),
                [
                    "struct" | "enum" | "trait" | "type" | "fn" | "const" | "static",
                    name,
                    ..,
                ] => {
                    self.definitions.insert((module.to_vec(), name));
                    1
                }
                [first, "::", ..] if is_word(first) => {
                    let rest = tokens[1..].as_chunks::<2>().0.iter();
                    let rest = rest.take_while(|pair| pair[0] == "::" && is_word(pair[1]));
                    let path: Path<'a> = std::iter::once(first).chain(rest.map(|pair| pair[1])).collect();
                    let len = 2 * path.len() - 1;
                    self.references.push((module.to_vec(), path));
                    len
                }
                _ => 1,
            };
            tokens = &tokens[consumed..];
        }
    }

    /// Records the `use` tree at the start of `tokens`, with `path` as its prefix. Returns the number of tokens in the
    /// tree.
    fn scan_use(&mut self, module: &[&'a str], mut path: Path<'a>, tokens: &[&'a str]) -> usize {
        match *tokens {
            ["{", ..] => {
                let mut len = 1;
                while tokens[len] != "}" {
                    len += self.scan_use(module, path.clone(), &tokens[len..]);
                    len += usize::from(tokens[len] == ",");
                }
                len + 1
            }
            ["*", ..] => {
                self.globs.push((module.to_vec(), path.clone()));
                self.references.push((module.to_vec(), path));
                1
            }
            ["::", ..] => 1 + self.scan_use(module, path, &tokens[1..]),
            [segment, "::", ..] => {
                path.push(segment);
                2 + self.scan_use(module, path, &tokens[2..])
            }
            _ => {
                if tokens[0] != "self" {
                    path.push(tokens[0]);
                }
                let (name, len) = match *tokens {
                    [_, "as", alias, ..] => (alias, 3),
                    _ => (path[path.len() - 1], 1),
                };
                self.imports.insert((module.to_vec(), name), path.clone());
                self.references.push((module.to_vec(), path));
                len
            }
        }
    }

    /// Resolves `path` as written in `module`, and returns the module that defines its target. Returns `None` for local
    /// names and for items outside the crate.
    fn resolve(&self, module: &[&'a str], path: &[&'a str], reexports: usize) -> Option<Path<'a>> {
        let reexports = reexports.checked_sub(1)?;
        let mut module = module.to_vec();
        for (position, &segment) in path.iter().enumerate() {
            let child = [module.as_slice(), &[segment]].concat();
            if segment == "crate" {
                module.clear();
            } else if segment == "super" {
                module.pop();
            } else if self.modules.contains(&child) {
                module = child;
            } else if let Some(import) = self.imports.get(&(module.clone(), segment)) {
                let path = [import.as_slice(), &path[position + 1..]].concat();
                return self.resolve(&module, &path, reexports);
            } else if segment != "self" {
                if position == 0 {
                    return None;
                }
                let globs = self.globs.iter().filter(|(owner, _)| *owner == module);
                let globs = globs.filter_map(|(_, glob)| self.resolve(&module, glob, reexports));
                let mut candidates = std::iter::once(module.clone()).chain(globs);
                let owner = candidates.find(|owner| self.definitions.contains(&(owner.clone(), segment)));
                return Some(owner.unwrap_or_else(|| module.clone()));
            }
        }
        Some(module)
    }
}

fn is_word(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphabetic() || c == '_')
}

/// Returns the length, in tokens, of the Rust item at the start of `tokens`.
fn item_len(tokens: &[&str]) -> usize {
    let mut depth = 0;
    for (position, &token) in tokens.iter().enumerate() {
        match (token, depth) {
            ("(" | "[" | "{", _) => depth += 1,
            (")" | "]" | "}", 0) => return position,
            ("}", 1) | (";", 0) => return position + 1,
            (")" | "]" | "}", _) => depth -= 1,
            _ => {}
        }
    }
    tokens.len()
}

/// Splits Rust source into words, `::` and single characters. Drops comments and string and character literals.
fn tokenize(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while let Some(first) = rest.chars().next() {
        let len = ignored_len(rest).unwrap_or_else(|| {
            let word_end = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
            let len = match word_end.unwrap_or(rest.len()) {
                0 if rest.starts_with("::") => 2,
                0 => first.len_utf8(),
                len => len,
            };
            tokens.push(&rest[..len]);
            len
        });
        rest = rest[len..].trim_start();
    }
    tokens
}

/// Returns the length in bytes of the comment or literal at the start of `text`, if there is one.
fn ignored_len(text: &str) -> Option<usize> {
    let through = |start: usize, end: &str| text[start..].find(end).map_or(text.len(), |at| start + at + end.len());
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let quoted = raw.trim_start_matches('#');
        let content = quoted.strip_prefix('"')?;
        let end = format!("\"{}", &raw[..raw.len() - quoted.len()]);
        return Some(through(text.len() - content.len(), &end));
    }
    match text.as_bytes() {
        [b'/', b'/', ..] => Some(through(2, "\n")),
        [b'/', b'*', ..] => Some(through(2, "*/")),
        [b'\'', b'\\', ..] => Some(through(3, "'")),
        // Without a closing quote, this is a lifetime.
        [b'\'', ..] => text
            .char_indices()
            .nth(2)
            .filter(|(_, c)| *c == '\'')
            .map(|(at, _)| at + 1),
        [b'"', ..] => {
            let mut at = 1;
            while text.as_bytes()[at] != b'"' {
                at += if text.as_bytes()[at] == b'\\' { 2 } else { 1 };
            }
            Some(at + 1)
        }
        _ => None,
    }
}

fn cycle_names(files: &[(&str, &str)]) -> Vec<String> {
    let sources = files.iter().map(|&(name, text)| (name.to_owned(), text.to_owned()));
    cycles(&BTreeMap::from_iter(sources), "lib").into_keys().collect()
}

#[test]
fn detects_a_cycle_through_a_descendant_and_a_reexport() {
    let files = [
        ("lib", "mod a; mod b; mod c; mod d; pub use self::a::A;"),
        ("a", "mod inner; pub struct A;"),
        ("a/inner", "use crate::{b::{self, B as Other}, d};"),
        ("b", "pub struct B<'a>(&'a super::c::C);"),
        ("c", "use crate::A; pub struct C(A);"),
        ("d", ""),
    ];
    assert_eq!(cycle_names(&files), ["{a, b, c}"]);
}

#[test]
fn detects_a_nested_cycle_through_a_glob() {
    let files = [
        ("lib", "mod p { mod a; mod b; pub use self::a::*; }"),
        ("p/a", "pub struct A(super::b::B);"),
        ("p/b", "pub struct B(Box<super::A>);"),
    ];
    assert_eq!(cycle_names(&files), ["p::{a, b}"]);
}

#[test]
fn ignores_ancestors_comments_literals_and_tests() {
    let b = r##"
        /// See [`crate::a::A`].
        pub struct B(crate::Root);
        const TEXT: (char, &str, &str) = ('"', "\" crate::a::A", r#"" crate::a::A"#);
        #[cfg(test)]
        mod tests { use crate::a::A; }
    "##;
    let lib = ("lib", "mod a; mod b; struct Root(a::A);");
    let a = ("a", "pub struct A(crate::b::B);");
    assert!(cycle_names(&[lib, a, ("b", b)]).is_empty());
    let b = format!("{b} use crate::a::A;");
    assert_eq!(cycle_names(&[lib, a, ("b", b.as_str())]), ["{a, b}"]);
}
