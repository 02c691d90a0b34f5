//! Finds and reads the files of an export.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

/// A file of an export.
pub(super) struct Input {
    path: PathBuf,
    /// The path within the export.
    pub(super) name: String,
}

/// Returns the file `root`, or the files below the directory `root` in a stable order, without hidden ones.
pub(super) fn list(root: &Path) -> Result<Vec<Input>> {
    let (mut files, mut pending) = (Vec::new(), vec![root.to_owned()]);
    while let Some(path) = pending.pop() {
        let context = || format!("cannot read {}", path.display());
        if fs::metadata(&path).with_context(context)?.is_dir() {
            for entry in fs::read_dir(&path).with_context(context)? {
                let entry = entry?;
                ensure!(
                    !entry.file_type()?.is_symlink(),
                    "{} is a symbolic link; replace it with the file",
                    entry.path().display()
                );
                if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                    pending.push(entry.path());
                }
            }
        } else {
            let name = match path == root {
                true => path.file_name().unwrap_or_default().display().to_string(),
                false => path.strip_prefix(root)?.display().to_string(),
            };
            files.push(Input { path, name });
        }
    }
    ensure!(!files.is_empty(), "{} contains no files", root.display());
    files.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(files)
}

impl Input {
    /// Opens the file after its byte order mark, if it has one.
    pub(super) fn open(&self) -> Result<BufReader<File>> {
        const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
        let file = File::open(&self.path).with_context(|| format!("cannot read {}", self.path.display()))?;
        let mut reader = BufReader::new(file);
        if reader.fill_buf()?.starts_with(BYTE_ORDER_MARK) {
            reader.consume(BYTE_ORDER_MARK.len());
        }
        Ok(reader)
    }

    /// Returns the location and the JSON value of each line that is not blank.
    pub(super) fn json_lines(&self) -> Result<impl Iterator<Item = Result<(String, Result<Value>)>>> {
        let lines = self.open()?.split(b'\n').zip(1_u64..);
        let lines = lines.filter(|(line, _)| !line.as_ref().is_ok_and(|line| line.trim_ascii().is_empty()));
        Ok(lines.map(|(line, number)| {
            let value = serde_json::from_slice(&line?).context("the line is not valid JSON");
            Ok((format!("{}:{number}", self.name), value))
        }))
    }
}
