//! Fuzz targets for the decoders of untrusted input.
//!
//! No input may cause a decoder to panic, hang, or allocate far more memory than the input justifies. The targets do
//! not check that the decoded values are correct, and they start no node.
//!
//! This command runs each target for a minute:
//!
//! ```sh
//! cargo xtask suite fuzz
//! ```
//!
//! `KAIWA_FUZZ` selects the target that a process runs. To add a target, add an entry to [`DECODERS`] and its initial
//! corpus to [`seeds`].

#![cfg_attr(feature = "libfuzzer", no_main)]
#![allow(unsafe_code, reason = "libFuzzer calls a function without a mangled name")]
#![allow(
    clippy::print_stdout,
    reason = "`cargo xtask suite fuzz` reads the target names from stdout"
)]
#![cfg_attr(not(feature = "libfuzzer"), allow(dead_code, reason = "only libFuzzer calls it"))]

mod email;

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use engine::store::log_codec;
use policy::tenant_file::TenantFile;
use protocol::frames::ClientEnvelope;
use routing::command::{Author, Body, Command, Explanation, PresenceChange};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, QueueId, TenantId};
use routing::settings::{AgentSettings, Capacity, Classification, Membership, QueueSettings, Rule};
use routing::state::State;

const TENANT: &str = include_str!("../../../ops/sample-tenant.toml");

type Decoder = fn(&[u8]);

const DECODERS: [(&str, Decoder); 11] = [
    ("client-frames", |bytes| {
        if let Ok(text) = std::str::from_utf8(bytes) {
            let _ = ClientEnvelope::parse(text);
        }
    }),
    #[cfg(feature = "libfuzzer")]
    ("node-frames", cluster::fuzz::frames),
    #[cfg(not(feature = "libfuzzer"))]
    ("node-frames", |_| {}),
    ("commands", |bytes| {
        if let Ok(envelope) = log_codec::decode(bytes) {
            let mut state = state();
            let _ = state.apply(state.index() + 1, 1_000_000, &envelope, &mut Vec::new());
        }
    }),
    ("states", |mut bytes| _ = State::read(&mut bytes)),
    ("backups", |bytes| {
        _ = cluster::backup::verify(bytes, routing::command::FORMAT)
    }),
    ("mail-message", email::message),
    ("mail-html", email::html),
    ("mail-tnef", email::tnef),
    ("mail-classification", email::classification),
    ("tenant-files", |bytes| {
        if let Ok(text) = std::str::from_utf8(bytes) {
            let _ = TenantFile::parse("fuzz", text, []);
        }
    }),
    ("rules", |bytes| {
        if let Ok(when) = std::str::from_utf8(bytes) {
            let (name, when) = ("rule".to_owned(), when.to_owned());
            let parts = vec![(1, Classification::default())];
            let _ = policy::rules::check(&Rule {
                name,
                conditions: Default::default(),
                when,
                parts,
            });
        }
    }),
];

/// Returns the encoded commands that set up a tenant with one assigned conversation.
fn commands() -> Vec<Vec<u8>> {
    let (queue, agent, conversation) = (QueueId(1), AgentId(1), ConversationId(1));
    let body = Body {
        media_type: "text/plain".to_owned(),
        text: "hello".to_owned(),
    };
    let commands = [
        Command::PutTenant {
            name: "shop".to_owned(),
        },
        Command::PutQueue {
            queue,
            settings: QueueSettings::named("support"),
        },
        Command::PutAgent {
            agent,
            settings: AgentSettings {
                name: "mia".to_owned(),
                queues: Membership::plain([queue]),
                capacity: Capacity::every_channel(3),
                ..AgentSettings::default()
            },
        },
        Command::SignIn {
            agent,
            presence: PresenceChange::Available,
        },
        Command::StartConversation {
            conversation,
            channel: Channel("chat".to_owned()),
            customer: CustomerId("hana".to_owned()),
            attributes: Default::default(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![queue],
                ..Classification::default()
            },
            message: Some(body.clone()),
            schedule: None,
            callback: None,
        },
        Command::Offer {
            conversation,
            agent,
            explanation: Explanation::default(),
        },
        Command::AcceptOffer {
            conversation,
            agent,
            epoch: Epoch(1),
        },
        Command::PostMessage {
            conversation,
            author: Author::Customer,
            body,
        },
    ];
    let encode = |command| log_codec::encode(TenantId(1), None, command).expect("a small command");
    commands.into_iter().map(|command| encode(command).to_vec()).collect()
}

/// Returns the routing state that results from applying [`commands`].
fn state() -> State {
    static COMMANDS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(commands);
    let mut state = State::new();
    for (index, bytes) in (1..).zip(COMMANDS.iter()) {
        let envelope = log_codec::decode(bytes).expect("a freshly encoded command decodes");
        state
            .apply(index, 1_000, &envelope, &mut Vec::new())
            .expect("a valid command");
    }
    state
}

/// Returns the initial corpus for the named decoder, or no inputs if it has none.
fn seeds(decoder: &str) -> Vec<Vec<u8>> {
    match decoder {
        "client-frames" => [
            r#"{"v":1,"type":"hello","token":"a.b.c","instance":1,"resume":{"conversations":{}}}"#,
            r#"{"type":"start","id":1,"number":1,"channel":"web_chat","attributes":{"a":1}}"#,
            r#"{"type":"message","id":2,"number":2,"conversation":"conv_00000000000000000000000000000001","body":{"text":"hello"}}"#,
        ]
        .map(|frame| frame.as_bytes().to_vec())
        .into(),
        "commands" => commands(),
        "states" => {
            let mut bytes = Vec::new();
            state().capture().write(&mut bytes).expect("writing to memory succeeds");
            vec![bytes]
        }
        "mail-message" | "mail-classification" => email::MESSAGES.map(Vec::from).into(),
        "mail-html" => vec![email::HTML.into()],
        "mail-tnef" => vec![email::tnef_seed()],
        "tenant-files" => vec![TENANT.as_bytes().to_vec()],
        "rules" => ["channel == 'mail' && attributes.orders > 3", "attributes.name.startsWith('a') || time.hour < 9"]
            .map(|when| when.as_bytes().to_vec())
            .into(),
        _ => Vec::new(),
    }
}

/// Returns the decoder named by `KAIWA_FUZZ`, and writes its initial corpus to the directory `KAIWA_FUZZ_SEEDS` if that
/// is set.
///
/// If `KAIWA_FUZZ` names no decoder, prints the names of all decoders and exits.
fn selected_decoder() -> Decoder {
    let name = std::env::var("KAIWA_FUZZ").unwrap_or_default();
    let Some((_, decoder)) = DECODERS.into_iter().find(|(known, _)| *known == name) else {
        for (name, _) in DECODERS {
            println!("{name}");
        }
        std::process::exit(0);
    };
    if let Some(dir) = std::env::var_os("KAIWA_FUZZ_SEEDS") {
        for (number, seed) in seeds(&name).into_iter().enumerate() {
            fs::write(Path::new(&dir).join(format!("seed-{number}")), seed)
                .expect("KAIWA_FUZZ_SEEDS is a writable directory");
        }
    }
    decoder
}

#[cfg(feature = "libfuzzer")]
mod fuzzing {
    use std::sync::OnceLock;

    static DECODER: OnceLock<super::Decoder> = OnceLock::new();

    libfuzzer_sys::fuzz_target!(
        init: DECODER.set(super::selected_decoder()).unwrap_or_default(),
        |bytes: &[u8]| {
            if let Some(decoder) = DECODER.get() {
                decoder(bytes);
            }
        }
    );
}

#[cfg(not(feature = "libfuzzer"))]
fn main() {
    eprintln!("this binary was built without libFuzzer; run `cargo xtask suite fuzz`");
}
