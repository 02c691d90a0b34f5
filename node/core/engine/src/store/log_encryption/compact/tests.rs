//! Tests of the compact schema's layout and nonces.

use std::collections::BTreeSet;

use proptest::prelude::{any, proptest};
use proptest::sample::Index;

use super::*;

const TENANT: TenantId = TenantId(1);
const LOG_KEY: Seed = [7; 16];
const CHAT: ConversationId = ConversationId(2);
const MIA: AgentId = AgentId(3);
const ASSIGNEE: Author = Author::Agent {
    agent: MIA,
    epoch: Epoch(4),
};

fn post(author: Author, media_type: &str, text: &str) -> Command {
    let (media_type, text) = (media_type.to_owned(), text.to_owned());
    Command::PostMessage {
        conversation: CHAT,
        author,
        body: Body { media_type, text },
    }
}

fn read(reader: Reader) -> Command {
    Command::MarkRead {
        conversation: CHAT,
        reader,
        seq: u64::MAX,
    }
}

fn key(principal: Principal) -> IdempotencyKey {
    IdempotencyKey {
        principal,
        instance: 5,
        number: 6,
    }
}

fn customer(id: &str) -> Principal {
    Principal::Customer(CustomerId(id.to_owned()))
}

fn decode(bytes: &[u8], subkeys: &mut Subkeys) -> Envelope {
    let sealed = Sealed::of(bytes).unwrap().unwrap();
    sealed.open(subkeys, |_| Some(LOG_KEY)).unwrap().into_envelope()
}

/// The bytes were computed with another implementation of AES-GCM. They are part of the data format.
#[test]
fn encoding_matches_golden_bytes() {
    let encoder = Encoder::new(TENANT, LOG_KEY);
    *encoder.subkey.write() = Subkey::new(&LOG_KEY, TENANT, 9);
    encoder.subkey.read().used.store(8, Ordering::Relaxed);
    let bytes = encoder.encode(Some(&key(Principal::Agent(MIA))), &post(ASSIGNEE, "text/plain", "hi"));
    let golden = concat!(
        "06000000000000000000000000000000010000000000000000000000000000000900000008d1ee8d53fe015bc83bcb053c0d",
        "74af5205d6e8c0923bfb066ab54e743eaadeb79bfd371022c9f29111822092c0fd36824b3030dc30ad27adf40bb6f12c9fcf",
        "58c428e3969d6b8c49ecd86ab42be32f1c092fd5b0f234a5",
    );
    assert_eq!(format!("{:x}", bytes.unwrap()), golden);
}

#[test]
fn commands_round_trip_or_are_left_to_the_general_schema() {
    let (encoder, mut subkeys) = (Encoder::new(TENANT, LOG_KEY), Subkeys::default());
    let (mia, long) = (Principal::Agent(MIA), "x".repeat(256));
    let cases = [
        (
            Some(customer("はな")),
            post(Author::Customer, "text/plain", "こんにちは"),
            true,
        ),
        (Some(customer("")), post(Author::Customer, "", ""), true),
        (Some(mia.clone()), post(ASSIGNEE, &long[1..], &long), true),
        (None, post(Author::Customer, "text/plain", "hi"), true),
        (None, post(ASSIGNEE, "text/plain", "hi"), true),
        (Some(customer("hana")), read(Reader::Customer), true),
        (Some(mia.clone()), read(Reader::Agent(MIA)), true),
        (None, read(Reader::Agent(MIA)), true),
        (None, read(Reader::Device), false),
        (None, post(Author::System, "text/plain", "hi"), false),
        (None, post(ASSIGNEE, &long, "hi"), false),
        (None, Command::DeleteTenant, false),
        (Some(customer(&long)), read(Reader::Customer), false),
        (Some(customer("hana")), read(Reader::Agent(MIA)), false),
        (Some(mia.clone()), read(Reader::Customer), false),
        (Some(mia), read(Reader::Agent(AgentId(9))), false),
        (Some(Principal::Admin("root".to_owned())), read(Reader::Customer), false),
    ];
    for (principal, command, fits) in cases {
        let key = principal.map(key);
        let bytes = encoder.encode(key.as_ref(), &command);
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key,
            command,
        };
        assert_eq!(
            bytes.map(|bytes| decode(&bytes, &mut subkeys)),
            fits.then_some(envelope)
        );
    }
}

#[test]
fn no_nonce_repeats_when_threads_use_up_a_subkey() {
    let (encoder, command) = (Encoder::new(TENANT, LOG_KEY), read(Reader::Customer));
    let nearly_all = COMMANDS_PER_SUBKEY - 150;
    encoder.subkey.read().used.store(nearly_all, Ordering::Relaxed);
    let encode = || Vec::from_iter((0..100).map(|_| encoder.encode(None, &command).unwrap()));
    let all: Vec<Bytes> = std::thread::scope(|scope| {
        let threads = [scope.spawn(encode), scope.spawn(encode), scope.spawn(encode)];
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    let (mut nonces, mut subkeys) = (BTreeSet::new(), Subkeys::default());
    for bytes in &all {
        let sealed = Sealed::of(bytes).unwrap().unwrap();
        assert!(u64::from(u32::from_be_bytes(sealed.counter)) < COMMANDS_PER_SUBKEY);
        assert!(nonces.insert((sealed.salt, sealed.counter)));
        assert_eq!(decode(bytes, &mut subkeys).command, command);
    }
    assert!(subkeys.0.len() > 1);
}

#[test]
fn each_encoder_has_its_own_subkey_and_the_cache_is_bounded() {
    let (command, mut subkeys) = (read(Reader::Customer), Subkeys::default());
    for count in 0..SUBKEYS_MAX + 2 {
        let bytes = Encoder::new(TENANT, LOG_KEY).encode(None, &command).unwrap();
        assert_eq!(decode(&bytes, &mut subkeys).command, command);
        assert_eq!(subkeys.0.len(), count % SUBKEYS_MAX + 1);
    }
}

#[test]
fn a_malformed_plaintext_is_refused() {
    let valid = lay_out(None, &post(Author::Customer, "text/plain", "hi"))
        .unwrap()
        .split_off(HEADER_BYTES);
    assert!(parse(TENANT, valid.clone()).is_some());
    // Text that is not UTF-8, lengths beyond the start, and an unknown flag.
    for (position, byte) in [
        (0, 0xff),
        (valid.len() - 3, 13),
        (valid.len() - 2, 3),
        (valid.len() - 1, 8),
    ] {
        let mut plaintext = valid.clone();
        plaintext[position] = byte;
        assert!(parse(TENANT, plaintext).is_none(), "{position}");
    }
}

proptest! {
    /// Only the tag detects damage, so the result may be another command. It must not be larger than its plaintext.
    #[test]
    fn a_damaged_plaintext_is_refused_or_is_a_valid_command(
        kind in 0..4_usize,
        changes in proptest::collection::vec((any::<Index>(), any::<u8>()), 0..8),
        cut in any::<Index>(),
    ) {
        let commands = [
            (customer("はな"), post(Author::Customer, "text/plain", "こんにちは")),
            (Principal::Agent(MIA), post(ASSIGNEE, "text/plain", "hi")),
            (customer("hana"), read(Reader::Customer)),
            (Principal::Agent(MIA), read(Reader::Agent(MIA))),
        ];
        let (principal, command) = &commands[kind];
        let mut whole = lay_out(Some(&key(principal.clone())), command).unwrap().split_off(HEADER_BYTES);
        for (position, byte) in changes {
            let position = position.index(whole.len());
            whole[position] = byte;
        }
        let (head, tail) = whole.split_at(cut.index(whole.len()));
        for plaintext in [whole.as_slice(), head, tail] {
            let Some(parsed) = parse(TENANT, plaintext.to_vec()).map(Logged::into_envelope) else {
                continue;
            };
            let again = lay_out(parsed.key.as_ref(), &parsed.command).unwrap().split_off(HEADER_BYTES);
            assert!(again.len() <= plaintext.len());
            assert_eq!(parse(TENANT, again).map(Logged::into_envelope), Some(parsed));
        }
    }
}
