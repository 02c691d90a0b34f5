//! Filters CSS by an allowlist. ammonia can filter `style` attributes, but not the style sheets on which Outlook's
//! paragraphs and responsive newsletters depend.

use cssparser::{Delimiter, ParseError, Parser, ToCss, Token};

use super::urls::Resolver;

/// The allowed properties, by their first word. Positioning, transforms, animations and generated content are missing,
/// because they can cover text or add text that search and rules do not see.
const PROPERTY_FAMILIES: &[&str] = &[
    "align",
    "background",
    "border",
    "box",
    "caption",
    "clear",
    "color",
    "column",
    "direction",
    "display",
    "empty",
    "flex",
    "float",
    "font",
    "gap",
    "grid",
    "height",
    "hyphens",
    "justify",
    "letter",
    "line",
    "list",
    "margin",
    "max",
    "min",
    "object",
    "opacity",
    "outline",
    "overflow",
    "padding",
    "row",
    "table",
    "text",
    "vertical",
    "visibility",
    "white",
    "width",
    "word",
    "writing",
];
const FUNCTIONS: &[&str] = &[
    "rgb",
    "rgba",
    "hsl",
    "hsla",
    "oklch",
    "calc",
    "min",
    "max",
    "clamp",
    "repeat",
    "minmax",
    "not",
    "nth-child",
    "linear-gradient",
    "radial-gradient",
];
/// The maximum nesting of brackets in a value or a selector.
const DEPTH_MAX: usize = 8;

type Filtered = Result<String, ParseError<()>>;

/// Filters the value of a `style` attribute.
pub(super) fn filter_declarations(css: &str, urls: &mut Resolver<'_, '_>) -> String {
    declarations(&mut Parser::new(css), urls)
}

/// Filters a style sheet. The result contains no `<`, so it cannot end its `style` element.
pub(super) fn filter_style_sheet(css: &str, urls: &mut Resolver<'_, '_>) -> String {
    rules(&mut Parser::new(css), urls, true).replace('<', "\\3c ")
}

fn rules(input: &mut Parser<'_>, urls: &mut Resolver<'_, '_>, is_top_level: bool) -> String {
    let mut output = String::new();
    while !input.is_exhausted() {
        let prelude = input.parse_until_before(Delimiter::CurlyBracketBlock | Delimiter::Semicolon, |input| {
            tokens(input, urls, 0)
        });
        let (Ok(Token::CurlyBracketBlock), Ok(prelude)) = (input.next(), prelude) else {
            continue;
        };
        let lowercase = prelude.to_ascii_lowercase();
        // The application chooses the color scheme, and the frame's height follows its content.
        let is_media =
            lowercase.starts_with("@media") && !lowercase.contains("color-scheme") && !lowercase.contains("height");
        let block: Filtered = input.parse_nested_block(|input| match prelude.contains('@') {
            true if is_media && is_top_level => Ok(rules(input, urls, false)),
            true => Err(ParseError::custom(())),
            false => Ok(declarations(input, urls)),
        });
        if let Some(block) = block.ok().filter(|block| !block.is_empty()) {
            output += &format!("{prelude}{{{block}}}");
        }
    }
    output
}

fn declarations(input: &mut Parser<'_>, urls: &mut Resolver<'_, '_>) -> String {
    let mut kept = Vec::new();
    while !input.is_exhausted() {
        kept.extend(input.parse_until_after(Delimiter::Semicolon, |input| -> Filtered {
            let name = input.expect_ident()?.to_ascii_lowercase();
            input.expect_colon()?;
            let is_allowed = PROPERTY_FAMILIES.contains(&name.split('-').next().unwrap_or_default())
                && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
                && name != "color-scheme";
            if !is_allowed {
                return Err(ParseError::custom(()));
            }
            Ok(format!("{name}:{}", tokens(input, urls, 0)?))
        }));
    }
    kept.join(";")
}

/// Rewrites a value or a selector. Fails if any token is not allowed.
fn tokens(input: &mut Parser<'_>, urls: &mut Resolver<'_, '_>, depth: usize) -> Filtered {
    let refused = || ParseError::custom(());
    let mut output = String::new();
    while let Ok(token) = input.next_including_whitespace_and_comments().cloned() {
        output += &match &token {
            // Removing a comment would join its neighbors into a token that was never checked.
            Token::WhiteSpace(_) | Token::Comment(_) | Token::CDO | Token::CDC => " ".to_owned(),
            Token::UnquotedUrl(source) => image(source, urls)?,
            Token::Function(name) if name.eq_ignore_ascii_case("url") => {
                input.parse_nested_block(|input| image(input.expect_string()?, urls))?
            }
            Token::Function(name) if !FUNCTIONS.contains(&name.to_ascii_lowercase().as_str()) => return Err(refused()),
            Token::Function(_) | Token::ParenthesisBlock | Token::SquareBracketBlock => {
                if depth == DEPTH_MAX {
                    return Err(refused());
                }
                let inner = input.parse_nested_block(|input| tokens(input, urls, depth + 1))?;
                token.to_css_string() + &inner + if token == Token::SquareBracketBlock { "]" } else { ")" }
            }
            // A length that depends on the frame's height would make the frame grow forever.
            Token::Dimension { unit, .. } if unit.contains(['v', 'V']) && !unit.eq_ignore_ascii_case("vw") => {
                return Err(refused());
            }
            Token::CurlyBracketBlock | Token::Delim('\\') => return Err(refused()),
            _ if token.is_parse_error() => return Err(refused()),
            _ => token.to_css_string(),
        };
    }
    match output.trim_ascii() {
        // Trimming removed an escaped space, so the backslash would escape the next delimiter.
        text if text.ends_with('\\') => Err(refused()),
        text => Ok(text.to_owned()),
    }
}

fn image(source: &str, urls: &mut Resolver<'_, '_>) -> Filtered {
    let url = urls.image(source).ok_or_else(|| ParseError::custom(()))?;
    Ok(format!("url({})", Token::QuotedString(url.into()).to_css_string()))
}
