//! `kaiwa translations`: exports the built-in catalogs, and validates a directory of translations.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Subcommand;
use i18n::ENGLISH;
use i18n::directory::{Translations, language_of};
use server::translations::{built_in, read};

use super::{CliError, counted, print_line};

#[derive(Debug, Subcommand)]
pub(super) enum TranslationsCommand {
    /// Write this version's English catalogs to a directory, as the source for a translation tool.
    ///
    /// Existing English files are replaced. Files of other languages are never changed.
    Export {
        /// Directory of translations, like the setting `node.translations_dir`
        dir: PathBuf,
        /// Also write the built-in catalogs of this language, such as `ja`
        #[arg(long, value_name = "TAG")]
        language: Option<String>,
    },
    /// Validate a directory of translations, and print how many messages each language has.
    ///
    /// The exit code is 2 if a node would leave out a file or a message.
    Check {
        /// Directory of translations, like the setting `node.translations_dir`
        dir: PathBuf,
    },
}

pub(super) fn run(command: TranslationsCommand) -> Result<(), CliError> {
    match command {
        TranslationsCommand::Export { dir, language } => export(&dir, language.as_deref()),
        TranslationsCommand::Check { dir } => check(&dir),
    }
}

fn export(dir: &Path, language: Option<&str>) -> Result<(), CliError> {
    let files = built_in();
    if let Some(tag) = language
        && !files.keys().any(|path| language_of(path) == language)
    {
        return Err(CliError::Usage(format!(
            "`{tag}` has no built-in catalogs; omit --language, and translate the English ones"
        )));
    }
    let mut written = 0;
    for (path, json) in &files {
        let (tag, target) = (language_of(path), dir.join(path));
        if tag == Some(ENGLISH) || (tag == language && !target.exists()) {
            fs::create_dir_all(target.parent().unwrap_or(dir))
                .and_then(|()| fs::write(&target, json))
                .with_context(|| format!("{} cannot be written", target.display()))?;
            written += 1;
        }
    }
    print_line(&format!("wrote {} to {}", counted(written, "file"), dir.display()));
    Ok(())
}

fn check(dir: &Path) -> Result<(), CliError> {
    let added = read(Some(dir)).map_err(|error| CliError::Usage(format!("{error:#}")))?;
    let files = built_in();
    let all = Translations::parse(&files, &files);
    for (part, added, all) in [
        ("app", &added.app, &all.app),
        ("widget", &added.widget, &all.widget),
        ("server", &added.server, &all.server),
    ] {
        for (tag, catalog) in added {
            let (count, total) = (catalog.len(), all[ENGLISH].len());
            print_line(&format!("{part}/{tag}: {count} of {total} messages"));
        }
    }
    match added.problems.len() {
        0 => Ok(()),
        count => Err(CliError::Usage(format!(
            "{} in {}:\n{}",
            counted(count, "problem"),
            dir.display(),
            added.problems.join("\n")
        ))),
    }
}
