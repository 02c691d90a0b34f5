//! The branded layout of emails that kaiwa writes itself, such as transcripts and survey invitations.
//!
//! It uses tables and inline styles, because Outlook ignores most CSS layout and some clients remove style sheets.

use policy::resources::EmailService;
use text::markdown;

const DEFAULT_COLOR: &str = "#0b5fb0";
const FONT: &str = "font-family:-apple-system,'Segoe UI',Roboto,'Hiragino Sans',Meiryo,Arial,sans-serif";
const TABLE: &str = r#"table role="presentation" cellpadding="0" cellspacing="0""#;
const STYLES: [(&str, &str); 4] = [
    ("h1", "margin:0 0 16px;font-size:20px;line-height:1.3"),
    ("h2", "margin:24px 0 12px;font-size:13px;color:#59636e"),
    ("p", "margin:0 0 16px"),
    ("em", "font-style:normal;font-size:13px;color:#59636e"),
];

/// Escapes text for HTML content or a double-quoted attribute.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

/// Renders Markdown as an HTML document with the mailbox's name, logo and color. A list that consists only of links
/// becomes a row of buttons.
pub(crate) fn render(mailbox: &EmailService, source: &str) -> String {
    let color = escape(mailbox.brand_color.as_deref().unwrap_or(DEFAULT_COLOR));
    let name = escape(if mailbox.name.is_empty() {
        &mailbox.address
    } else {
        &mailbox.name
    });
    let header = match &mailbox.logo_url {
        Some(url) => format!(
            r#"<img src="{}" alt="{name}" height="40" style="border:0;max-width:100%">"#,
            escape(url)
        ),
        None => name,
    };
    // The renderer escapes every `<` in the text, so these replacements match only its own tags.
    let mut body = String::new();
    for section in markdown::to_html(source).split_inclusive("</ul>") {
        let list = section
            .strip_suffix("</ul>")
            .and_then(|rest| rest.rsplit_once("<ul>\n"));
        match list.and_then(|(before, items)| Some((before, buttons(items, &color)?))) {
            Some((before, row)) => body.extend([before, row.as_str()]),
            None => body.push_str(section),
        }
    }
    for (tag, style) in STYLES {
        body = body.replace(&format!("<{tag}>"), &format!(r#"<{tag} style="{style}">"#));
    }
    let body = body.replace(
        "<hr />",
        r#"<hr style="margin:24px 0 16px;border:0;border-top:1px solid #d8dee4">"#,
    );
    format!(
        r#"<!doctype html>
<html><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"></head>
<body style="margin:0;background:#f3f4f6">
<{TABLE} width="100%" style="background:#f3f4f6"><tr><td align="center" style="padding:24px 8px">
<{TABLE} width="100%" style="max-width:600px;table-layout:fixed;background:#ffffff;color:#1f2328;text-align:left;border-top:4px solid {color}">
<tr><td style="padding:20px 24px;border-bottom:1px solid #d8dee4;{FONT};font-size:17px;font-weight:bold">{header}</td></tr>
<tr><td dir="auto" style="padding:24px 24px 8px;{FONT};font-size:15px;line-height:1.5;word-wrap:break-word">
{body}</td></tr>
</table>
</td></tr></table>
</body></html>
"#
    )
}

/// Renders list items as buttons, or returns `None` unless each of them is a single link.
fn buttons(items: &str, color: &str) -> Option<String> {
    // Dark text in a colored frame is legible with any brand color.
    let cell = format!(r#"<td align="center" style="border:2px solid {color};border-radius:6px">"#);
    let anchor = r#"<a style="display:block;padding:10px 0;color:#1f2328;font-weight:bold;text-decoration:none" "#;
    let mut row = r#"<table role="presentation" width="100%" cellpadding="0" cellspacing="3" style="table-layout:fixed;margin-bottom:4px"><tr>"#.to_owned();
    for item in items.lines() {
        let link = item
            .strip_prefix("<li><a ")?
            .strip_suffix("</a></li>")
            .filter(|link| !link.contains('<'))?;
        row.extend([cell.as_str(), anchor, link, "</a></td>\n"]);
    }
    Some(row + "</tr></table>")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn layout_has_the_brand_and_turns_only_lists_of_links_into_buttons() {
        let mailbox = json!({
            "address": "help@shop.example", "smtp": "smtp://mail.example", "name": "Tea & \"Co\"",
            "logo_url": "https://shop.example/logo.png", "brand_color": "#123456",
        });
        let source = "- tea\n\nRate <b>us</b>\n\n- [1](https://shop.example/1)\n- [2](https://shop.example/2)";
        let html = render(&serde_json::from_value(mailbox).unwrap(), source);
        assert!(html.contains(r#"logo.png" alt="Tea &amp; &quot;Co&quot;""#), "{html}");
        assert!(html.contains("<li>tea</li>") && !html.contains("<b>"), "{html}");
        assert_eq!(html.matches("border:2px solid #123456").count(), 2);
    }
}
