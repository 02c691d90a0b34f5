//! A software WebAuthn authenticator. Like a synced passkey, it has no signature counter.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use testing::PUBLIC_URL;

const CREDENTIAL_ID: [u8; 16] = [7; 16];
const USER_PRESENT_AND_VERIFIED: u8 = 0x05;
const HAS_CREDENTIAL: u8 = 0x40;

pub(super) struct Authenticator {
    key: EcdsaKeyPair,
    user_handle: Value,
}

fn authenticator_data(relying_party: &Value, flags: u8) -> Vec<u8> {
    let mut data = Sha256::digest(relying_party.as_str().unwrap()).to_vec();
    data.extend([flags, 0, 0, 0, 0]);
    data
}

fn client_data(kind: &str, options: &Value, origin: &str) -> String {
    json!({"type": kind, "challenge": options["challenge"], "origin": origin}).to_string()
}

fn credential(response: Value) -> Value {
    let id = URL_SAFE_NO_PAD.encode(CREDENTIAL_ID);
    json!({"id": id, "rawId": id, "type": "public-key", "response": response, "clientExtensionResults": {}})
}

impl Authenticator {
    /// Creates a key, and returns the response to a registration challenge.
    pub(super) fn create(options: &Value) -> (Self, Value) {
        assert_eq!(options["authenticatorSelection"]["residentKey"], "required");
        let (algorithm, random) = (&ECDSA_P256_SHA256_ASN1_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);

        let mut data = authenticator_data(&options["rp"]["id"], USER_PRESENT_AND_VERIFIED | HAS_CREDENTIAL);
        // The model's ID, and the credential ID with its length.
        data.extend([0_u8; 16]);
        data.extend([0_u8, 16]);
        data.extend(CREDENTIAL_ID);
        // The COSE key in CBOR: {kty: EC2, alg: ES256, crv: P-256, x, y}.
        data.extend(b"\xa5\x01\x02\x03\x26\x20\x01\x21\x58\x20");
        data.extend(x);
        data.extend(b"\x22\x58\x20");
        data.extend(y);
        // The attestation object in CBOR: {fmt: "none", attStmt: {}, authData}.
        let mut attestation = b"\xa3\x63fmt\x64none\x67attStmt\xa0\x68authData\x58".to_vec();
        attestation.push(data.len().try_into().unwrap());
        attestation.extend(data);

        let response = credential(json!({
            "attestationObject": URL_SAFE_NO_PAD.encode(attestation),
            "clientDataJSON": URL_SAFE_NO_PAD.encode(client_data("webauthn.create", options, PUBLIC_URL)),
        }));
        let user_handle = options["user"]["id"].clone();
        (Self { key, user_handle }, response)
    }

    /// Returns the response to a sign-in challenge on a page of `origin`.
    pub(super) fn get(&self, options: &Value, origin: &str) -> Value {
        let data = authenticator_data(&options["rpId"], USER_PRESENT_AND_VERIFIED);
        let client = client_data("webauthn.get", options, origin);
        let signed = [&data[..], &Sha256::digest(&client)[..]].concat();
        let signature = self.key.sign(&SystemRandom::new(), &signed).unwrap();
        credential(json!({
            "authenticatorData": URL_SAFE_NO_PAD.encode(data),
            "clientDataJSON": URL_SAFE_NO_PAD.encode(client),
            "signature": URL_SAFE_NO_PAD.encode(signature),
            "userHandle": self.user_handle,
        }))
    }
}
