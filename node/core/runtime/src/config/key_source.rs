//! Parses the table that says where a wrapping key is.

use std::path::PathBuf;

use policy::toml_input::{InputErrors, RawValue, Reader};

use crate::wrapping::{KeySource, Transit};

/// The valid forms, for error messages and documentation.
pub(super) const FORMS: &str =
    "{ file = \"…\" }, { command = [\"…\"] } or { transit_url = \"…\", key = \"…\", token_file = \"…\" }";

/// Returns the source, or what is wrong with `value`. An error never quotes the value, which may be a key.
pub(super) fn parse(value: &RawValue) -> Result<KeySource, String> {
    let RawValue::Table(table) = value else {
        return Err(format!("{} is not valid", value.kind()));
    };
    let (mut reader, mut errors) = (Reader::new("", 0, table), InputErrors::default());
    let source = if table.contains_key("file") {
        let path = reader.required_text("file", &mut errors);
        path.map(|path| KeySource::File(path.into()))
    } else if table.contains_key("command") {
        let words = reader.texts("command", &mut errors).unwrap_or_default();
        let mut words = words.into_iter().map(|(_, word)| word.to_owned());
        words.next().map(|program| KeySource::Command(program, words.collect()))
    } else {
        transit(&mut reader, &mut errors).map(KeySource::Transit)
    };
    reader.finish(&mut errors);
    let names: Vec<String> = errors.into_sorted().into_iter().map(|error| error.path).collect();
    match source {
        _ if !names.is_empty() => Err(format!("missing, invalid or unknown: `{}`", names.join("`, `"))),
        Some(source) => Ok(source),
        None => Err("the command is empty".to_owned()),
    }
}

fn transit(reader: &mut Reader<'_>, errors: &mut InputErrors) -> Option<Transit> {
    let url = reader.required_text("transit_url", errors);
    if url.is_some_and(|url| !url.starts_with("https://") && !url.starts_with("http://")) {
        reader.wrong("transit_url", errors, "invalid", "");
    }
    let key = reader.required_text("key", errors);
    // The name becomes part of a URL and of the key's version.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if key.is_some_and(|key| !key.bytes().all(is_plain)) {
        reader.wrong("key", errors, "invalid", "");
    }
    let token_file = reader.required_text("token_file", errors);
    let ca_file = reader.text("ca_file", errors).map(PathBuf::from);
    Some(Transit {
        url: url?.trim_end_matches('/').to_owned(),
        key: key?.to_owned(),
        token_file: token_file?.into(),
        ca_file,
    })
}

#[cfg(test)]
mod tests {
    use policy::toml_input::parse_value;

    use super::*;

    #[test]
    fn exactly_one_complete_source_is_accepted() {
        let read = |text: &str| parse(&parse_value(text).unwrap());
        assert_eq!(read("{ file = '/k' }"), Ok(KeySource::File("/k".into())));
        let command = KeySource::Command("cat".to_owned(), vec!["/k".to_owned()]);
        assert_eq!(read("{ command = ['cat', '/k'] }"), Ok(command));
        assert!(read("{ transit_url = 'https://v/v1/transit', key = 'k', token_file = '/t' }").is_ok());
        for text in [
            "'secret'",
            "{}",
            "{ command = [] }",
            "{ command = 'echo secret' }",
            "{ file = '/k', command = ['cat'] }",
            "{ transit_url = 'https://v/v1/transit', key = 'k', token = 'secret' }",
            "{ transit_url = 'https://v/v1/transit', key = 'a b', token_file = '/t' }",
        ] {
            assert!(read(text).is_err_and(|why| !why.contains("secret")), "{text}");
        }
    }
}
