//! Reads lists of MAPI properties (MS-OXTNEF, section 2.1.3.4).

use std::collections::HashMap;

use encoding_rs::UTF_16LE;

use crate::charset::decode_code_page;

// Property IDs, from MS-OXPROPS.
pub(super) const MESSAGE_CLASS: u16 = 0x001a;
pub(super) const SUBJECT: u16 = 0x0037;
pub(super) const SUBMIT_TIME: u16 = 0x0039;
pub(super) const SENDER_NAME: u16 = 0x0c1a;
pub(super) const SENDER_ADDRESS: u16 = 0x0c1f;
pub(super) const BODY: u16 = 0x1000;
pub(super) const RTF_COMPRESSED: u16 = 0x1009;
pub(super) const HTML: u16 = 0x1013;
pub(super) const DISPLAY_NAME: u16 = 0x3001;
pub(super) const ATTACH_DATA: u16 = 0x3701;
pub(super) const ATTACH_FILENAME: u16 = 0x3704;
pub(super) const ATTACH_LONG_FILENAME: u16 = 0x3707;
pub(super) const ATTACH_MIME_TAG: u16 = 0x370e;
pub(super) const ATTACH_CONTENT_ID: u16 = 0x3712;
pub(super) const INTERNET_CODE_PAGE: u16 = 0x3fde;
pub(super) const SENDER_SMTP_ADDRESS: u16 = 0x5d01;

// Property types, from MS-OXCDATA, section 2.11.1.
pub(super) const TYPE_OBJECT: u16 = 0x000d;
const TYPE_STRING: u16 = 0x001e;
const TYPE_UNICODE: u16 = 0x001f;
const TYPE_BINARY: u16 = 0x0102;
const MULTIPLE_VALUES: u16 = 0x1000;

const FIRST_NAMED_ID: u16 = 0x8000;
pub(super) const GUID_BYTES: usize = 16;

/// Reads little-endian values from the front of a slice. Every method returns `None` at the end of the input.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    pub(super) fn u16(&mut self) -> Option<u16> {
        Some(u16::from_le_bytes(self.take(2)?.try_into().ok()?))
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.take(4)?.try_into().ok()?))
    }

    /// Reads a length, and then that many bytes.
    pub(super) fn sized(&mut self) -> Option<&'a [u8]> {
        let length = self.u32()?;
        self.take(length as usize)
    }

    fn padded(&mut self) -> Option<&'a [u8]> {
        let bytes = self.sized()?;
        // Some writers do not pad the last value.
        self.take((bytes.len().wrapping_neg() % 4).min(self.0.len()))?;
        Some(bytes)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) kind: u16,
    pub(super) bytes: &'a [u8],
}

/// The properties of a message or an attachment, by ID.
#[derive(Default)]
pub(super) struct Properties<'a>(HashMap<u16, Value<'a>>);

impl<'a> Properties<'a> {
    /// Adds the properties in `list`. Returns `None` at the first malformed one.
    pub(super) fn read(&mut self, list: &'a [u8]) -> Option<()> {
        let mut reader = Reader(list);
        for _ in 0..reader.u32()? {
            let (flags, id) = (reader.u16()?, reader.u16()?);
            if id >= FIRST_NAMED_ID {
                reader.take(GUID_BYTES)?;
                match reader.u32()? {
                    0 => reader.take(4)?,
                    _ => reader.padded()?,
                };
            }
            let kind = flags & !MULTIPLE_VALUES;
            let size = match kind {
                0x01..=0x04 | 0x0a | 0x0b => Some(4),
                0x05..=0x07 | 0x14 | 0x40 => Some(8),
                0x48 => Some(GUID_BYTES),
                TYPE_OBJECT | TYPE_STRING | TYPE_UNICODE | TYPE_BINARY => None,
                _ => return None,
            };
            let count = if size.is_none() || kind != flags {
                reader.u32()?
            } else {
                1
            };
            for _ in 0..count {
                let bytes = match size {
                    Some(size) => reader.take(size)?,
                    None => reader.padded()?,
                };
                self.0.insert(id, Value { kind, bytes });
            }
        }
        Some(())
    }

    /// Sets a property from the equivalent TNEF attribute. A real property takes precedence.
    pub(super) fn set_default(&mut self, id: u16, bytes: &'a [u8]) {
        self.0.entry(id).or_insert(Value {
            kind: TYPE_BINARY,
            bytes,
        });
    }

    pub(super) fn get(&self, id: u16) -> Option<Value<'a>> {
        self.0.get(&id).copied()
    }

    /// Returns a property as text, unless it is missing or empty.
    pub(super) fn text(&self, id: u16, code_page: u32) -> Option<String> {
        let value = self.get(id)?;
        let text = match value.kind {
            TYPE_UNICODE => UTF_16LE.decode(value.bytes).0.into_owned(),
            _ => decode_code_page(value.bytes, code_page),
        };
        Some(text.trim_end_matches('\0').to_owned()).filter(|text| !text.is_empty())
    }
}
