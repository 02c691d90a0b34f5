//! Kinds of settings: how each is read, refused and shown.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use cluster::transport::{NodeId, PeerAddress};
use ipnet::IpNet;
use policy::toml_input::{self, InputErrors, RawValue, Reader, Table};

use super::{AdminKey, Draft, Secret};

/// Kind of a setting, with the place that its value goes to.
pub enum Kind {
    /// Whole number of a range.
    Integer(u64, u64, fn(&mut Draft<'_>, u64)),
    /// Truth.
    Flag(fn(&mut Draft<'_>, bool)),
    /// Any text but the empty one.
    Text(fn(&mut Draft<'_>, String)),
    /// Any text but the empty one. It is never shown.
    Secret(fn(&mut Draft<'_>, Secret)),
    /// One of these words.
    Choice(&'static [&'static str], fn(&mut Draft<'_>, &str)),
    /// Folder or file.
    Path(fn(&mut Draft<'_>, PathBuf)),
    /// Address to listen at.
    Listen(fn(&mut Draft<'_>, SocketAddr)),
    /// Address that other nodes connect to; a host name is looked up at each connect.
    Advertise(fn(&mut Draft<'_>, PeerAddress)),
    /// Such addresses by number of the node: `2=10.0.0.5:7000`.
    Peers(fn(&mut Draft<'_>, BTreeMap<NodeId, PeerAddress>)),
    /// `http://` or `https://`, without a path.
    Url(fn(&mut Draft<'_>, String)),
    /// Levels per module.
    Filter(fn(&mut Draft<'_>, String)),
    /// List of texts; in a variable, separated by commas.
    Texts(fn(&mut Draft<'_>, Vec<String>)),
    /// Addresses, or networks of them; in a variable, separated by commas.
    Networks(fn(&mut Draft<'_>, Vec<IpNet>)),
    /// Keys of the admin API.
    AdminKeys(fn(&mut Draft<'_>, Vec<AdminKey>)),
}

/// Why a value was not taken.
pub struct InvalidValue {
    /// What is wrong.
    pub wrong: String,
    /// What would be right.
    pub right: String,
}

const WRITTEN_IN_FULL: &str = "write it in quotation marks";

impl Kind {
    /// What a right value is.
    pub fn expected(&self) -> String {
        match self {
            Self::Integer(least, most, _) if *most == i64::MAX as u64 => format!("a whole number from {least}"),
            Self::Integer(least, most, _) => format!("a whole number from {least} to {most}"),
            Self::Flag(_) => "`true` or `false`".to_owned(),
            Self::Text(_) | Self::Secret(_) => "a text".to_owned(),
            Self::Choice(words, _) => format!("one of \"{}\"", words.join("\", \"")),
            Self::Path(_) => "a path".to_owned(),
            Self::Listen(_) => "an IP address and a port, \"127.0.0.1:7000\"".to_owned(),
            Self::Advertise(_) => "a host and a port, \"10.0.0.5:7000\"".to_owned(),
            Self::Peers(_) => "nodes and where they are, [\"2=10.0.0.5:7000\"]".to_owned(),
            Self::Url(_) => "a URL without a path, \"https://chat.example\"".to_owned(),
            Self::Filter(_) => "levels, \"info,gateway::websocket=debug\"".to_owned(),
            Self::Texts(_) => "a list of texts, [\"…\"]".to_owned(),
            Self::Networks(_) => "addresses or networks, [\"10.0.0.5\", \"10.1.0.0/16\"]".to_owned(),
            Self::AdminKeys(_) => "a list, [{ name = \"ops\", key_env = \"KAIWA_OPS_KEY\" }]".to_owned(),
        }
    }

    /// The value that a variable's text stands for.
    pub fn from_variable(&self, text: &str) -> RawValue {
        let as_text = || RawValue::Text(text.to_owned());
        match self {
            Self::Integer(..) => text.trim().parse().map_or_else(|_| as_text(), RawValue::Integer),
            Self::Flag(_) => text.trim().parse().map_or_else(|_| as_text(), RawValue::Flag),
            Self::AdminKeys(_) => toml_input::parse_value(text).unwrap_or_else(as_text),
            Self::Texts(_) | Self::Peers(_) | Self::Networks(_) => {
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

    /// Puts a value where it goes, or says why not.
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
            (Self::Networks(set), RawValue::List(_)) => {
                let networks = texts(value).and_then(|texts| texts.iter().map(|text| network(text)).collect());
                set(draft, networks.ok_or_else(|| self.invalid_value(value))?);
            }
            (Self::AdminKeys(set), RawValue::List(_)) => {
                let keys = admin_keys(value, draft.environment)?;
                set(draft, keys);
            }
            (Self::Secret(set), RawValue::Text(text)) if !text.is_empty() => set(draft, Secret(text.clone())),
            (Self::AdminKeys(_) | Self::Secret(_), _) => {
                return Err(InvalidValue {
                    wrong: format!("{} does not fit", value.kind()),
                    right: self.right(value),
                });
            }
            (_, RawValue::Text(text)) if !text.is_empty() => self.read_text(text, draft)?,
            _ => return Err(self.invalid_value(value)),
        }
        Ok(())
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
                    wrong: format!("{:?} is not a filter: {reason}", text),
                    right: self.right(&RawValue::Text(text.to_owned())),
                })?;
                set(draft, text.to_owned());
            }
            Self::Integer(..)
            | Self::Flag(_)
            | Self::Secret(_)
            | Self::Texts(_)
            | Self::Peers(_)
            | Self::Networks(_)
            | Self::AdminKeys(_) => {
                return Err(refuse());
            }
        }
        Ok(())
    }

    /// A value that was taken, as TOML. Of keys, the names.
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
            RawValue::Table(table) => table
                .get("name")
                .map_or_else(String::new, |(_, name)| self.shown(&name.value)),
            RawValue::Float(_) | RawValue::Moment(_) | RawValue::Null | RawValue::Twice => String::new(),
        }
    }

    fn invalid_value(&self, value: &RawValue) -> InvalidValue {
        InvalidValue {
            wrong: format!("{} does not fit", value.describe()),
            right: self.right(value),
        }
    }

    fn right(&self, value: &RawValue) -> String {
        match (self, value) {
            (Self::Choice(words, _), RawValue::Text(text)) => match toml_input::nearest(text, words.iter().copied()) {
                Some(word) => format!("did you mean \"{word}\"?"),
                None => format!("wanted is {}", self.expected()),
            },
            _ => format!("wanted is {}", self.expected()),
        }
    }
}

/// `2=10.0.0.5:7000`.
fn peer(text: &str) -> Option<(NodeId, PeerAddress)> {
    let (node, address) = text.split_once('=')?;
    Some((NodeId(node.trim().parse().ok()?), address.trim().parse().ok()?))
}

/// A lone address is a network of one.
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

/// Least length of an admin key, in bytes.
pub const ADMIN_KEY_MIN_BYTES: usize = 16;

fn admin_keys(value: &RawValue, environment: &[(String, String)]) -> Result<Vec<AdminKey>, InvalidValue> {
    let holder: Table = [(
        "admin_keys".to_owned(),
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
    let mut mistakes = InputErrors::default();
    let mut outer = Reader::new("", 0, &holder);
    let mut keys: Vec<AdminKey> = Vec::new();
    for mut reader in outer.tables("admin_keys", &mut mistakes) {
        if let Some(key) = admin_key(&mut reader, environment, &mut mistakes) {
            if keys.iter().any(|other| other.name == key.name) {
                reader.wrong(
                    "name",
                    &mut mistakes,
                    format!("{:?} is there twice", key.name),
                    "names must differ",
                );
            }
            keys.push(key);
        }
        reader.finish(&mut mistakes);
    }
    let found = mistakes.into_sorted();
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
        right: "each is { name = \"…\", key = \"…\" } or { name = \"…\", key_env = \"…\" }".to_owned(),
    })
}

fn admin_key(
    reader: &mut Reader<'_>,
    environment: &[(String, String)],
    mistakes: &mut InputErrors,
) -> Option<AdminKey> {
    let name = reader.required_text("name", mistakes);
    // Whatever is wrong with a key, it is not repeated in the error.
    let mut secret = |key: &'static str, mistakes: &mut InputErrors| match &reader.item(key)?.value {
        RawValue::Text(text) => Some(text.clone()),
        other => {
            reader.wrong(
                key,
                mistakes,
                format!("{} is not a text", other.kind()),
                WRITTEN_IN_FULL,
            );
            None
        }
    };
    let (key, variable) = (secret("key", mistakes), secret("key_env", mistakes));
    let key = match (key, variable) {
        (Some(key), None) => key,
        (None, Some(variable)) => match environment.iter().find(|(name, _)| *name == variable) {
            Some((_, value)) => value.clone(),
            None => {
                reader.wrong(
                    "key_env",
                    mistakes,
                    format!("the variable {variable} is not set"),
                    "set it",
                );
                return None;
            }
        },
        _ => {
            reader.wrong(
                "key",
                mistakes,
                "a key is given by either `key` or `key_env`",
                "write one of them",
            );
            return None;
        }
    };
    if key.len() < ADMIN_KEY_MIN_BYTES {
        let right = format!("at least {ADMIN_KEY_MIN_BYTES}, drawn at random");
        reader.wrong("key", mistakes, format!("{} bytes are too few", key.len()), right);
        return None;
    }
    Some(AdminKey {
        name: name?.to_owned(),
        key,
    })
}
