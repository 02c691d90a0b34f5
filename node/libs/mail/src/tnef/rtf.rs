//! Extracts the text of a compressed RTF body (MS-OXRTFCP), or the HTML that it encapsulates (MS-OXRTFEX).

use std::collections::HashMap;

use super::properties::Reader;
use crate::charset::decode_code_page;

/// The maximum nesting of groups.
const DEPTH_MAX: usize = 256;

#[derive(Default)]
pub(super) struct RtfBody {
    pub(super) content: String,
    pub(super) is_html: bool,
    /// Whether the body has pictures or OLE objects, which `content` lacks.
    pub(super) has_objects: bool,
}

/// Decodes a compressed RTF body, or returns `None` if it is malformed.
pub(super) fn decode(compressed: &[u8]) -> Option<RtfBody> {
    let mut header = Reader(compressed);
    let (size, raw_size, format, _crc) = (
        header.u32()? as usize,
        header.u32()? as usize,
        header.take(4)?,
        header.u32()?,
    );
    let rtf = match format {
        b"MELA" => header.0.to_vec(),
        // The library allocates the size that the header claims.
        _ if raw_size > compressed.len() * 9 || size < 12 => return None,
        // It returns one character for each byte.
        _ => compressed_rtf::decompress_rtf(compressed.get(..size + 4)?)
            .ok()?
            .chars()
            .map(|c| c as u8)
            .collect(),
    };
    Interpreter::default().run(&rtf)
}

/// The state that a closing brace restores.
#[derive(Clone, Copy, Default)]
struct Group {
    is_skipped: bool,
    /// Whether the text is only for readers that do not extract the HTML.
    is_rtf_only: bool,
    is_field_instruction: bool,
    font: Option<i32>,
    /// The number of fallback characters after each Unicode character. The default is 1.
    fallback_length: Option<i32>,
}

#[derive(Default)]
struct Interpreter {
    body: RtfBody,
    group: Group,
    code_page: u32,
    font_code_pages: HashMap<i32, u32>,
    /// Text in the current code page. It is decoded late, because a character can span several escapes.
    pending: Vec<u8>,
    /// The output in UTF-16, because RTF writes the halves of a surrogate pair separately.
    output: Vec<u16>,
    instruction: String,
    fallback_left: i32,
}

impl Interpreter {
    fn run(mut self, rtf: &[u8]) -> Option<RtfBody> {
        let (mut input, mut stack) = (Reader(rtf), Vec::new());
        while let Some(&[byte]) = input.take(1) {
            match byte {
                b'{' if stack.len() == DEPTH_MAX => return None,
                b'{' => {
                    self.flush();
                    stack.push(self.group);
                }
                b'}' => {
                    self.flush();
                    self.group = stack.pop().unwrap_or_default();
                    self.fallback_left = 0;
                    self.finish_field();
                }
                b'\\' => self.control(&mut input)?,
                b'\r' | b'\n' | 0 => {}
                _ => self.byte(byte),
            }
        }
        self.flush();
        Some(RtfBody {
            content: String::from_utf16_lossy(&self.output),
            ..self.body
        })
    }

    fn control(&mut self, input: &mut Reader<'_>) -> Option<()> {
        let word = input.take(input.0.iter().take_while(|byte| byte.is_ascii_alphabetic()).count())?;
        if word.is_empty() {
            match input.take(1)?[0] {
                b'\'' => self.byte(u8::from_str_radix(std::str::from_utf8(input.take(2)?).ok()?, 16).ok()?),
                b'*' => {
                    self.group.is_skipped |= !input.0.starts_with(b"\\htmltag") && !input.0.starts_with(b"\\fldinst")
                }
                b'~' => self.byte(b' '),
                b'_' => self.byte(b'-'),
                b'\r' | b'\n' => self.byte(b'\n'),
                literal @ (b'\\' | b'{' | b'}') => self.byte(literal),
                _ => {}
            }
            return Some(());
        }
        let sign = usize::from(matches!(input.0, [b'-', b'0'..=b'9', ..]));
        let digits = input.take(sign + input.0[sign..].iter().take_while(|byte| byte.is_ascii_digit()).count())?;
        let number: Option<i32> = std::str::from_utf8(digits).ok()?.parse().ok();
        input.0 = input.0.strip_prefix(b" ").unwrap_or(input.0);
        self.flush();
        match word {
            b"ansicpg" => self.code_page = number?.unsigned_abs(),
            b"bin" => _ = input.take(usize::try_from(number?).ok()?)?,
            b"f" => self.group.font = number,
            b"plain" => self.group.font = None,
            b"fcharset" => self
                .font_code_pages
                .extend(self.group.font.zip(number.and_then(charset_code_page))),
            b"fromhtml" => self.body.is_html = true,
            b"htmlrtf" => self.group.is_rtf_only = number != Some(0),
            b"htmltag" => (self.group.is_rtf_only, self.group.font) = (false, None),
            b"fldinst" => self.group.is_field_instruction = true,
            b"fonttbl" | b"colortbl" | b"stylesheet" | b"info" => self.group.is_skipped = true,
            b"pict" | b"object" => (self.group.is_skipped, self.body.has_objects) = (true, true),
            b"uc" => self.group.fallback_length = number,
            b"u" => {
                if self.is_visible() && !self.group.is_field_instruction {
                    self.output.push(number? as u16);
                }
                self.fallback_left = self.group.fallback_length.unwrap_or(1);
            }
            b"par" | b"line" | b"row" | b"page" | b"sect" => self.write("\n"),
            b"tab" | b"cell" | b"nestcell" => self.write("\t"),
            b"emspace" | b"enspace" => self.write(" "),
            b"bullet" => self.write("•"),
            b"endash" => self.write("–"),
            b"emdash" => self.write("—"),
            b"lquote" => self.write("‘"),
            b"rquote" => self.write("’"),
            b"ldblquote" => self.write("“"),
            b"rdblquote" => self.write("”"),
            _ => {}
        }
        Some(())
    }

    fn is_visible(&self) -> bool {
        !self.group.is_skipped && !self.group.is_rtf_only
    }

    fn byte(&mut self, byte: u8) {
        if self.fallback_left > 0 {
            self.fallback_left -= 1;
        } else if self.is_visible() {
            self.pending.push(byte);
        }
    }

    fn flush(&mut self) {
        if !self.pending.is_empty() {
            let code_page = self.group.font.and_then(|font| self.font_code_pages.get(&font));
            let text = decode_code_page(&self.pending, *code_page.unwrap_or(&self.code_page));
            self.pending.clear();
            self.write(&text);
        }
    }

    fn write(&mut self, text: &str) {
        if self.group.is_field_instruction {
            self.instruction += text;
        } else if self.is_visible() {
            self.output.extend(text.encode_utf16());
        }
    }

    /// Writes the target of a link, once its instruction has ended.
    fn finish_field(&mut self) {
        if !self.group.is_field_instruction {
            let instruction = std::mem::take(&mut self.instruction);
            if let Some(target) = instruction
                .trim()
                .strip_prefix("HYPERLINK")
                .filter(|_| !self.body.is_html)
            {
                self.write(&format!("<{}> ", target.split('"').nth(1).unwrap_or(target.trim())));
            }
        }
    }
}

/// Returns the code page for a font's `\fcharset`.
fn charset_code_page(charset: i32) -> Option<u32> {
    Some(match charset {
        0 => 1252,
        128 => 932,
        129 => 949,
        134 => 936,
        136 => 950,
        161 => 1253,
        162 => 1254,
        163 => 1258,
        177 => 1255,
        178 => 1256,
        186 => 1257,
        204 => 1251,
        222 => 874,
        238 => 1250,
        _ => return None,
    })
}
