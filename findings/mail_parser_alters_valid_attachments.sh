#!/usr/bin/env bash
# The mail-parser crate silently alters attachments of valid email.
#
# Expected:  `contents()` returns the attached bytes. A boundary counts only at the start of a line.
# Observed:  A file ends where `--` and the boundary occur inside a line: with the boundary "part", `run --partial` becomes `run `.
#            A Base64 text/csv file in Shift_JIS comes back as U+FFFD characters. `is_encoding_problem` is false in both cases.
# Versions:  mail-parser 0.11.9
# Date:      2026-12-28
# Impact:    Text files that are not UTF-8 are destroyed. Truncation needs a short boundary, as scripts write them. The part's offsets
#            are wrong then too, so the file cannot be recovered from them. node/libs/mail/src/mime.rs splits parts itself.
# Source:    RFC 2046, section 5.1.1: "The boundary delimiter MUST occur at the beginning of a line"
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
edition = "2021"

[dependencies]
mail-parser = "=0.11.9"
END
cat >src/main.rs <<'END'
fn attachment(part: &str) -> String {
    let raw = format!("Content-Type: multipart/mixed; boundary=part\r\n\r\n--part\r\nContent-Disposition: attachment\r\n{part}\r\n--part--\r\n");
    let message = mail_parser::MessageParser::default().parse(&raw).unwrap();
    let file = message.attachment(0).unwrap();
    assert!(!file.is_encoding_problem);
    let content = String::from_utf8(file.contents().to_vec()).unwrap();
    println!("{part:?} became {content:?}");
    content
}

fn main() {
    assert_eq!(attachment("Content-Type: application/octet-stream\r\n\r\nrun --partial"), "run ");
    assert_eq!(attachment("Content-Type: text/csv\r\nContent-Transfer-Encoding: base64\r\n\r\ngqA="), "\u{fffd}\u{fffd}");
}
END
cargo run --quiet
