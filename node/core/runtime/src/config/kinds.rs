//! The value types of configuration settings, and how each is parsed, validated and displayed.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use cluster::transport::{NodeId, PeerAddress};
use ipnet::IpNet;
use policy::toml_input::{self, InputErrors, RawValue, Reader, Table};

use super::{AdminKey, Allowance, Draft, Secret, key_source};
use crate::egress::Allowlist;
use crate::wrapping::KeySource;

/// The value type of a setting. Each variant holds a function that stores the parsed value in a [`Draft`].
pub enum Kind {
    /// An integer between the given minimum and maximum, inclusive.
    Integer(u64, u64, fn(&mut Draft<'_>, u64)),
    /// A boolean, `true` or `false`.
    Flag(fn(&mut Draft<'_>, bool)),
    /// A non-empty string.
    Text(fn(&mut Draft<'_>, String)),
    /// A non-empty string that is redacted in output and error messages.
    Secret(fn(&mut Draft<'_>, Secret)),
    /// One of a fixed list of strings.
    Choice(&'static [&'static str], fn(&mut Draft<'_>, &str)),
    /// The path of a file or directory.
    Path(fn(&mut Draft<'_>, PathBuf)),
    /// An IP address and port to listen on.
    Listen(fn(&mut Draft<'_>, SocketAddr)),
    /// A host and port to which other nodes connect. A host name is resolved on each connection attempt.
    Advertise(fn(&mut Draft<'_>, PeerAddress)),
    /// A list of node IDs with their addresses, each written like `2=10.0.0.5:7000`.
    Peers(fn(&mut Draft<'_>, BTreeMap<NodeId, PeerAddress>)),
    /// An `http://` or `https://` URL without a path.
    Url(fn(&mut Draft<'_>, String)),
    /// A log filter, such as `info,gateway::websocket=debug`.
    Filter(fn(&mut Draft<'_>, String)),
    /// A list of strings. In an environment variable, they are separated by commas.
    Texts(fn(&mut Draft<'_>, Vec<String>)),
    /// A list of IP addresses or CIDR networks. In an environment variable, they are separated by commas.
    Networks(fn(&mut Draft<'_>, Vec<IpNet>)),
    /// A list of IP addresses, CIDR networks or host names. In an environment variable, they are separated by commas.
    Destinations(fn(&mut Draft<'_>, Allowlist)),
    /// Three limits: per visitor, per address and per tenant. In an environment variable, they are separated by commas.
    Allowance(fn(&mut Draft<'_>, Allowance)),
    /// A list of named secret keys, each with at least the given number of bytes.
    Keys(usize, fn(&mut Draft<'_>, Vec<AdminKey>)),
    /// A table that says where a wrapping key is.
    Source(fn(&mut Draft<'_>, KeySource)),
    /// A list of such tables.
    Sources(fn(&mut Draft<'_>, Vec<KeySource>)),
}

/// The reason why a setting's value was rejected.
pub struct InvalidValue {
    /// A description of the problem with the value.
    pub wrong: String,
    /// A hint on how to correct the value.
    pub right: String,
}

const WRITTEN_IN_FULL: &str = "enclose the value in quotation marks";

impl Kind {
    /// Returns a description of the valid values, for error messages and documentation.
    pub fn expected(&self) -> String {
        match self {
            Self::Integer(least, most, _) if *most == i64::MAX as u64 => format!("an integer of at least {least}"),
            Self::Integer(least, most, _) => format!("an integer from {least} to {most}"),
            Self::Flag(_) => "`true` or `false`".to_owned(),
            Self::Text(_) | Self::Secret(_) => "a string".to_owned(),
            Self::Choice(words, _) => format!("one of \"{}\"", words.join("\", \"")),
            Self::Path(_) => "a path".to_owned(),
            Self::Listen(_) => "an IP address and port, such as \"127.0.0.1:7000\"".to_owned(),
            Self::Advertise(_) => "a host and port, such as \"10.0.0.5:7000\"".to_owned(),
            Self::Peers(_) => "a list of node IDs and addresses, such as [\"2=10.0.0.5:7000\"]".to_owned(),
            Self::Url(_) => "a URL without a path, such as \"https://chat.example\"".to_owned(),
            Self::Filter(_) => "a log filter, such as \"info,gateway::websocket=debug\"".to_owned(),
            Self::Texts(_) => "a list of strings".to_owned(),
            Self::Destinations(_) => {
                "a list of IP addresses, networks or host names, such as [\"10.1.0.0/16\", \"mail.internal\"]"
                    .to_owned()
            }
            Self::Allowance(_) => "three integers, for a visitor, an address and a tenant".to_owned(),
            Self::Networks(_) => {
                "a list of IP addresses or networks, such as [\"10.0.0.5\", \"10.1.0.0/16\"]".to_owned()
            }
            Self::Keys(..) => "a list of keys, such as [{ name = \"ops\", key_env = \"KAIWA_OPS_KEY\" }]".to_owned(),
            Self::Source(_) => key_source::FORMS.to_owned(),
            Self::Sources(_) => format!("a list of {}", key_source::FORMS),
        }
    }

    /// Converts the text of an environment variable to a value of this type. Text that cannot be converted is returned
    /// as a string, which [`Self::read`] then rejects.
    pub fn from_variable(&self, text: &str) -> RawValue {
        let as_text = || RawValue::Text(text.to_owned());
        match self {
            Self::Integer(..) => text.trim().parse().map_or_else(|_| as_text(), RawValue::Integer),
            Self::Flag(_) => text.trim().parse().map_or_else(|_| as_text(), RawValue::Flag),
            Self::Allowance(_) => {
                toml_input::parse_value(&format!("[{}]", text.trim_matches(['[', ']']))).unwrap_or_else(as_text)
            }
            Self::Keys(..) | Self::Source(_) | Self::Sources(_) => {
                toml_input::parse_value(text).unwrap_or_else(as_text)
            }
            Self::Texts(_) | Self::Peers(_) | Self::Destinations(_) | Self::Networks(_) => {
                let texts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
                RawValue::List(
                    texts
                        .map(|t| toml_input::Item {
                            line: 0,
                            path: String::new(),
                            value: RawValue::Text(t.to_owned()),
                        })
                        .collect(),
                )
            }
            _ => as_text(),
        }
    }

    /// Validates `value` and stores it in `draft`.
    ///
    /// # Errors
    /// Fails if the value has the wrong type or format, or is out of range.
    pub fn read(&self, value: &RawValue, draft: &mut Draft<'_>) -> Result<(), InvalidValue> {
        match (self, value) {
            (Self::Integer(least, most, set), RawValue::Integer(number)) => {
                let number = u64::try_from(*number)
                    .ok()
                    .filter(|number| (least..=most).contains(&number));
                set(draft, number.ok_or_else(|| self.invalid_value(value))?);
            }
            (Self::Flag(set), RawValue::Flag(flag)) => set(draft, *flag),
            (Self::Texts(set), RawValue::List(_)) => set(draft, texts(value).ok_or_else(|| self.invalid_value(value))?),
            (Self::Peers(set), RawValue::List(_)) => {
                let peers = texts(value).and_then(|texts| texts.iter().map(|text| peer(text)).collect());
                set(draft, peers.ok_or_else(|| self.invalid_value(value))?);
            }
            (Self::Destinations(set), RawValue::List(_)) => {
                let allowlist = texts(value).and_then(|texts| Allowlist::parse(&texts));
                set(draft, allowlist.ok_or_else(|| self.invalid_value(value))?);
            }
            (Self::Allowance(set), RawValue::List(items)) => {
                let limit = |item: &toml_input::Item| match item.value {
                    RawValue::Integer(number) => u32::try_from(number).ok(),
                    _ => None,
                };
                let limits: Option<Vec<u32>> = items.iter().map(limit).collect();
                let Some(&[visitor, address, tenant]) = limits.as_deref() else {
                    return Err(self.invalid_value(value));
                };
                set(
                    draft,
                    Allowance {
                        visitor,
                        address,
                        tenant,
                    },
                );
            }
            (Self::Networks(set), RawValue::List(_)) => {
                let networks = texts(value).and_then(|texts| texts.iter().map(|text| network(text)).collect());
                set(draft, networks.ok_or_else(|| self.invalid_value(value))?);
            }
            (Self::Keys(min_bytes, set), RawValue::List(_)) => {
                let keys = named_keys(value, *min_bytes, draft.environment)?;
                set(draft, keys);
            }
            (Self::Source(set), _) => set(draft, self.source(value)?),
            (Self::Sources(set), RawValue::List(items)) => {
                let sources: Result<Vec<_>, _> = items.iter().map(|item| self.source(&item.value)).collect();
                set(draft, sources?);
            }
            (Self::Secret(set), RawValue::Text(text)) if !text.is_empty() => set(draft, Secret(text.clone())),
            (Self::Keys(..) | Self::Secret(_) | Self::Sources(_), _) => {
                return Err(InvalidValue {
                    wrong: format!("{} is not valid", value.kind()),
                    right: self.right(value),
                });
            }
            (_, RawValue::Text(text)) if !text.is_empty() => self.read_text(text, draft)?,
            _ => return Err(self.invalid_value(value)),
        }
        Ok(())
    }

    fn source(&self, value: &RawValue) -> Result<KeySource, InvalidValue> {
        key_source::parse(value).map_err(|wrong| InvalidValue {
            wrong,
            right: self.right(value),
        })
    }

    fn read_text(&self, text: &str, draft: &mut Draft<'_>) -> Result<(), InvalidValue> {
        let refuse = || self.invalid_value(&RawValue::Text(text.to_owned()));
        match self {
            Self::Text(set) => set(draft, text.to_owned()),
            Self::Path(set) => set(draft, PathBuf::from(text)),
            Self::Choice(words, set) => {
                let word = words.iter().find(|word| **word == text).ok_or_else(refuse)?;
                set(draft, word);
            }
            Self::Listen(set) => set(draft, text.parse().map_err(|_| refuse())?),
            Self::Advertise(set) => set(draft, text.parse().map_err(|_| refuse())?),
            Self::Url(set) => {
                let url = text.trim_end_matches('/');
                let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
                let fits = rest.is_some_and(|r| !r.is_empty() && !r.contains(['/', '?', '#', ' ', '@']));
                set(draft, fits.then(|| url.to_owned()).ok_or_else(refuse)?);
            }
            Self::Filter(set) => {
                crate::config::check_filter(text).map_err(|reason| InvalidValue {
                    wrong: format!("{:?} is not a valid log filter: {reason}", text),
                    right: self.right(&RawValue::Text(text.to_owned())),
                })?;
                set(draft, text.to_owned());
            }
            Self::Integer(..)
            | Self::Flag(_)
            | Self::Secret(_)
            | Self::Texts(_)
            | Self::Peers(_)
            | Self::Destinations(_)
            | Self::Allowance(_)
            | Self::Networks(_)
            | Self::Source(_)
            | Self::Sources(_)
            | Self::Keys(..) => {
                return Err(refuse());
            }
        }
        Ok(())
    }

    /// Formats a valid value in TOML syntax for display. Secrets are redacted, and admin keys are shown only by name.
    pub fn shown(&self, value: &RawValue) -> String {
        match value {
            _ if matches!(self, Self::Secret(_)) => "\"[redacted]\"".to_owned(),
            RawValue::Text(text) => format!("{text:?}"),
            RawValue::Integer(number) => number.to_string(),
            RawValue::Flag(flag) => flag.to_string(),
            RawValue::List(items) => {
                let shown: Vec<String> = items.iter().map(|item| self.shown(&item.value)).collect();
                format!("[{}]", shown.join(", "))
            }
            RawValue::Table(_) if matches!(self, Self::Source(_) | Self::Sources(_)) => {
                key_source::parse(value).map_or_else(|_| String::new(), |source| format!("{:?}", source.to_string()))
            }
            RawValue::Table(table) => table
                .get("name")
                .map_or_else(String::new, |(_, name)| self.shown(&name.value)),
            RawValue::Float(_) | RawValue::Moment(_) | RawValue::Null | RawValue::Twice => String::new(),
        }
    }

    fn invalid_value(&self, value: &RawValue) -> InvalidValue {
        InvalidValue {
            wrong: format!("{} is not valid", value.describe()),
            right: self.right(value),
        }
    }

    fn right(&self, value: &RawValue) -> String {
        match (self, value) {
            (Self::Choice(words, _), RawValue::Text(text)) => match toml_input::nearest(text, words.iter().copied()) {
                Some(word) => format!("did you mean \"{word}\"?"),
                None => format!("expected {}", self.expected()),
            },
            _ => format!("expected {}", self.expected()),
        }
    }
}

/// Parses a node ID and address, such as `2=10.0.0.5:7000`.
fn peer(text: &str) -> Option<(NodeId, PeerAddress)> {
    let (node, address) = text.split_once('=')?;
    Some((NodeId(node.trim().parse().ok()?), address.trim().parse().ok()?))
}

/// Parses a CIDR network or a single IP address.
fn network(text: &str) -> Option<IpNet> {
    text.parse()
        .ok()
        .or_else(|| text.parse().map(|address: IpAddr| address.into()).ok())
}

fn texts(value: &RawValue) -> Option<Vec<String>> {
    let RawValue::List(list) = value else { return None };
    let text = |item: &toml_input::Item| match &item.value {
        RawValue::Text(text) if !text.is_empty() => Some(text.clone()),
        _ => None,
    };
    list.iter().map(text).collect()
}

/// The minimum length of an admin API key, in bytes.
pub const ADMIN_KEY_MIN_BYTES: usize = 16;

fn named_keys(
    value: &RawValue,
    min_bytes: usize,
    environment: &[(String, String)],
) -> Result<Vec<AdminKey>, InvalidValue> {
    let holder: Table = [(
        "keys".to_owned(),
        (
            0,
            toml_input::Item {
                line: 0,
                path: String::new(),
                value: value.clone(),
            },
        ),
    )]
    .into();
    let mut errors = InputErrors::default();
    let mut outer = Reader::new("", 0, &holder);
    let mut keys: Vec<AdminKey> = Vec::new();
    for mut reader in outer.tables("keys", &mut errors) {
        if let Some(key) = named_key(&mut reader, min_bytes, environment, &mut errors) {
            if keys.iter().any(|other| other.name == key.name) {
                reader.wrong(
                    "name",
                    &mut errors,
                    format!("{:?} is used for more than one key", key.name),
                    "give each key a unique name",
                );
            }
            keys.push(key);
        }
        reader.finish(&mut errors);
    }
    let found = errors.into_sorted();
    if found.is_empty() {
        return Ok(keys);
    }
    let words = |m: &toml_input::InputError| match m.right.as_str() {
        "" => format!("`{}`: {}", m.path, m.wrong),
        right => format!("`{}`: {} ({right})", m.path, m.wrong),
    };
    let wrong = found.iter().map(words).collect::<Vec<_>>().join("; ");
    Err(InvalidValue {
        wrong,
        right: "write each key as { name = \"…\", key = \"…\" } or { name = \"…\", key_env = \"…\" }".to_owned(),
    })
}

fn named_key(
    reader: &mut Reader<'_>,
    min_bytes: usize,
    environment: &[(String, String)],
    mistakes: &mut InputErrors,
) -> Option<AdminKey> {
    let name = reader.required_text("name", mistakes);
    // Errors must never include the secret itself.
    let mut secret = |key: &'static str, mistakes: &mut InputErrors| match &reader.item(key)?.value {
        RawValue::Text(text) => Some(text.clone()),
        other => {
            reader.wrong(
                key,
                mistakes,
                format!("{} is not a string", other.kind()),
                WRITTEN_IN_FULL,
            );
            None
        }
    };
    let (key, variable) = (secret("key", mistakes), secret("key_env", mistakes));
    let file = secret("key_file", mistakes);
    let (key, field, subject) = match (key, variable, file) {
        (Some(key), None, None) => (key, "key", "the key".to_owned()),
        (None, None, Some(file)) => match std::fs::read_to_string(&file) {
            Ok(text) => (
                text.trim().to_owned(),
                "key_file",
                format!("the key in the file {file}"),
            ),
            Err(error) => {
                let wrong = format!("cannot read {file}: {error}");
                reader.wrong("key_file", mistakes, wrong, "the file must hold the key as text");
                return None;
            }
        },
        (None, Some(variable), None) => match environment.iter().find(|(name, _)| *name == variable) {
            Some((_, value)) => (
                value.clone(),
                "key_env",
                format!("the key in the environment variable {variable}"),
            ),
            None => {
                reader.wrong(
                    "key_env",
                    mistakes,
                    format!("the environment variable {variable} is not set"),
                    "set it to the key's secret",
                );
                return None;
            }
        },
        _ => {
            reader.wrong(
                "key",
                mistakes,
                "exactly one of `key`, `key_env` and `key_file` is required",
                "`key` holds the secret, and the others name an environment variable or a file that holds it",
            );
            return None;
        }
    };
    if key.len() < min_bytes {
        let right = format!("use at least {min_bytes} random bytes");
        reader.wrong(
            field,
            mistakes,
            format!("{subject} is only {} bytes long", key.len()),
            right,
        );
        return None;
    }
    Some(AdminKey {
        name: name?.to_owned(),
        key,
    })
}
