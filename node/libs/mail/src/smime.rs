//! Unwraps opaque S/MIME signatures (RFC 8551, section 3.5.2). The signature is not checked.

use asn1_rs::{Any, FromBer, Tag};

/// The object identifier 1.2.840.113549.1.7.2.
const SIGNED_DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
/// The maximum nesting of a constructed octet string.
const DEPTH_MAX: usize = 4;

/// Returns the content of a BER-encoded `SignedData` (RFC 5652, section 5), or `None` for anything else, such as
/// encrypted data.
pub(crate) fn signed_content(ber: &[u8]) -> Option<Vec<u8>> {
    let content_info = nth(ber, 0)?;
    if nth(content_info, 0)? != SIGNED_DATA {
        return None;
    }
    let signed_data = nth(nth(content_info, 1)?, 0)?;
    let encapsulated = nth(signed_data, 2)?;
    let mut content = Vec::new();
    append_octets(nth(encapsulated, 1)?, &mut content, 0)?;
    Some(content)
}

/// Returns the contents of one of several consecutive values.
fn nth(mut ber: &[u8], index: usize) -> Option<&[u8]> {
    for _ in 0..index {
        ber = Any::from_ber(ber).ok()?.0;
    }
    Some(Any::from_ber(ber).ok()?.1.data)
}

/// Joins the chunks into which streaming signers split the content.
fn append_octets(mut ber: &[u8], content: &mut Vec<u8>, depth: usize) -> Option<()> {
    while !ber.is_empty() {
        let (rest, value) = Any::from_ber(ber).ok()?;
        if value.tag() != Tag::OctetString || depth > DEPTH_MAX {
            return None;
        }
        if value.header.is_constructed() {
            append_octets(value.data, content, depth + 1)?;
        } else {
            content.extend_from_slice(value.data);
        }
        ber = rest;
    }
    Some(())
}
