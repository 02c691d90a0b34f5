#!/usr/bin/env bash
# htmd drops the row headers of a table, and does not escape a line that follows `<br>` and a newline.
#
# Expected:  Every cell of a table is in the Markdown. White space after `<br>` is not rendered, so it makes no difference.
# Observed:  A `<th>` in a body row disappears, and the row's other cells move under the wrong headings. After `<br>` and a
#            newline, "1." and "--" are not escaped, so text becomes a renumbered list and a signature line makes a heading.
# Versions:  htmd 0.8.0
# Date:      2026-12-30
# Impact:    An imported price table would lose its product names. node/libs/import/src/sources/markup.rs rewrites both first.
# Source:    The HTML standard, "The th element"; CommonMark 0.31.2, sections 4.3 and 5.2
#
# Fails if the behavior changes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/src"
cd "$folder"
cat >Cargo.toml <<'END'
[package]
name = "probe"
edition = "2024"

[dependencies]
htmd = "=0.8.0"
END
cat >src/main.rs <<'END'
fn convert(html: &str) -> String {
    let markdown = htmd::convert(html).unwrap();
    println!("{html:?} became {markdown:?}");
    markdown
}

fn main() {
    let table = convert("<table><thead><tr><th>Size<th>Price<tbody><tr><th scope=row>XL<td>5</table>");
    assert!(!table.contains("XL") && table.contains("\n| 5"));
    assert_eq!(convert("Thanks<br>--<br>Mira"), "Thanks  \n\\--  \nMira");
    assert_eq!(convert("Thanks<br>\n--<br>Mira"), "Thanks  \n --  \nMira");
    assert_eq!(convert("Open on<br>\n1. Mai<br>\n5. Mai"), "Open on  \n 1. Mai  \n 5. Mai");
}
END
cargo run --quiet
