//! Recognizes audio in containers that can also hold video.
//!
//! Browsers record voice messages as WebM (Chromium), Ogg (Firefox) or fragmented MP4 (Safari). The signatures of WebM
//! and MP4 say nothing about their tracks.

// Matroska element IDs and values (RFC 9559).
const SEGMENT: &[u8] = b"\x18\x53\x80\x67";
const TRACKS: &[u8] = b"\x16\x54\xae\x6b";
const TRACK_ENTRY: &[u8] = b"\xae";
const TRACK_TYPE: &[u8] = b"\x83";
const AUDIO_TRACK: &[u8] = b"\x02";

/// Returns the audio media type of a file whose signature indicates `detected`, if its leading bytes declare only audio.
pub(crate) fn audio_type(detected: &str, first: &[u8]) -> Option<&'static str> {
    match detected {
        "video/webm" if is_webm_audio(first) => Some("audio/webm"),
        "video/mp4" if is_mp4_audio(first) => Some("audio/mp4"),
        // `audio/opus` is the RTP payload format. RFC 7845 gives files this type.
        "audio/opus" => Some("audio/ogg"),
        _ => None,
    }
}

fn is_webm_audio(first: &[u8]) -> bool {
    let mut types = elements(first, SEGMENT)
        .flat_map(|segment| elements(segment, TRACKS))
        .flat_map(|tracks| elements(tracks, TRACK_ENTRY))
        .flat_map(|track| elements(track, TRACK_TYPE))
        .peekable();
    types.peek().is_some() && types.all(|kind| kind == AUDIO_TRACK)
}

/// Returns the contents of the EBML elements (RFC 8794) with one ID. Stops at a truncated element.
fn elements<'a>(mut bytes: &'a [u8], wanted: &'static [u8]) -> impl Iterator<Item = &'a [u8]> {
    std::iter::from_fn(move || {
        loop {
            let (id, rest) = split_varint(bytes)?;
            let (size, rest) = split_varint(rest)?;
            // The segment spans the rest of the file, and a live recording does not state its size.
            let length = if id == SEGMENT {
                rest.len()
            } else {
                let marked = size.iter().fold(0_u64, |value, byte| (value << 8) | u64::from(*byte));
                usize::try_from(marked ^ (1_u64 << (7 * size.len()))).ok()?
            };
            let (content, rest) = rest.split_at_checked(length)?;
            bytes = rest;
            if id == wanted {
                return Some(content);
            }
        }
    })
}

/// Splits off an EBML variable-size integer. Its first set bit marks its length, from 1 to 8 bytes.
fn split_varint(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let first = bytes.first().filter(|first| **first != 0)?;
    bytes.split_at_checked(first.leading_zeros() as usize + 1)
}

fn is_mp4_audio(first: &[u8]) -> bool {
    let mut handlers = boxes(first, *b"moov")
        .flat_map(|movie| boxes(movie, *b"trak"))
        .flat_map(|track| boxes(track, *b"mdia"))
        .flat_map(|media| boxes(media, *b"hdlr"))
        .peekable();
    handlers.peek().is_some() && handlers.all(|handler| handler.get(8..12) == Some(b"soun".as_slice()))
}

/// Returns the contents of the ISO 14496-12 boxes of one type. Stops at a truncated box or a 64-bit size.
fn boxes(mut bytes: &[u8], kind: [u8; 4]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let size = u32::from_be_bytes(*bytes.first_chunk::<4>()?) as usize;
            let (whole, rest) = bytes.split_at_checked(size)?;
            let (header, content) = whole.split_at_checked(8)?;
            bytes = rest;
            if header.ends_with(&kind) {
                return Some(content);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mp4(handlers: &[&str]) -> Vec<u8> {
        let wrap = |kind: &str, content: &[u8]| {
            let size = (content.len() as u32 + 8).to_be_bytes();
            [size.as_slice(), kind.as_bytes(), content].concat()
        };
        let tracks = handlers.iter().flat_map(|handler| {
            let handler = wrap("hdlr", format!("\0\0\0\0\0\0\0\0{handler}").as_bytes());
            wrap("trak", &wrap("mdia", &handler))
        });
        [wrap("ftyp", b"iso5"), wrap("moov", &tracks.collect::<Vec<u8>>())].concat()
    }

    #[test]
    fn mp4_is_audio_only_if_all_tracks_are_known_to_be() {
        assert_eq!(audio_type("video/mp4", &mp4(&["soun"])), Some("audio/mp4"));
        let video = mp4(&["soun", "vide"]);
        for length in 0..=video.len() {
            assert_eq!(audio_type("video/mp4", &video[..length]), None);
        }
        assert_eq!(audio_type("video/mp4", &[0; 32]), None);
    }

    fn webm(track_types: &[u8]) -> Vec<u8> {
        let wrap = |id: &[u8], content: &[u8]| [id, [0x40, content.len() as u8].as_slice(), content].concat();
        let tracks = track_types
            .iter()
            .flat_map(|kind| wrap(TRACK_ENTRY, &wrap(TRACK_TYPE, &[*kind])));
        // Chromium writes a seek index before the tracks. It contains the IDs of later elements, here a cluster's.
        let index = wrap(b"\x11\x4d\x9b\x74", b"\x4d\xbb\x87\x53\xab\x84\x1f\x43\xb6\x75");
        [
            wrap(b"\x1a\x45\xdf\xa3", b"\x42\x82\x84webm"),
            SEGMENT.to_vec(),
            b"\x01\xff\xff\xff\xff\xff\xff\xff".to_vec(),
            index,
            wrap(TRACKS, &tracks.collect::<Vec<u8>>()),
        ]
        .concat()
    }

    #[test]
    fn webm_is_audio_only_if_all_tracks_are_known_to_be() {
        assert_eq!(audio_type("video/webm", &webm(&[2])), Some("audio/webm"));
        let video = webm(&[2, 1]);
        for length in 0..=video.len() {
            assert_eq!(audio_type("video/webm", &video[..length]), None);
        }
        assert_eq!(audio_type("video/webm", &[0; 32]), None);
    }
}
