use super::*;
use crate::html::{sanitize, to_text};

const GMAIL: &str =
    "<div class=gmail_quote><div>On 5 May, Mia wrote:</div><blockquote class=gmail_quote>Old</blockquote></div>";
const OUTLOOK: &str = "<hr><div><b>From:</b> Mia<br><b>Sent:</b> Monday<br><b>Subject:</b> Order</div><p>Old</p>";

#[test]
fn text_keeps_every_word_and_link() {
    for (html, text) in [
        ("Order 1001<div>2 it<b>ems</b>", "Order 1001\n2 items"),
        (
            "<table><caption>Invoice<tr><td>12<td>50 EUR<tfoot><tr><td>Total",
            "Invoice\n12 | 50 EUR\nTotal",
        ),
        (
            "<ol start=3><li>a</li><ol><li>b</li></ol><li>c</ol>",
            "3. a\n  1. b\n4. c",
        ),
        (
            "<a href=https://x.example/a><img src=cid:a></a>",
            "<https://x.example/a>",
        ),
        ("<a href=mailto:a@x.example>a@x.example</a>", "a@x.example"),
        (
            "<base href=https://x.example/><a href=a>here</a>.",
            "here <https://x.example/a>.",
        ),
        (
            "<title>No</title><p>a</p><blockquote>b<br>c</blockquote><pre> d\n e</pre>",
            "a\n\n> b\n> c\n d\n e",
        ),
        ("<title/>12<sup>50</sup><input value=EUR>", "12^50 EUR"),
        ("10<sup>2</sup> 10<sup><b>-3</b></sup> 1<sup>st</sup>", "10^2 10^-3 1st"),
        ("101<sub>2</sub> H<sub>2</sub>O<sup></sup> 5", "101_2 H2O 5"),
        ("<s>50</s>40", "~~50~~ 40"),
        ("<del>a <b>b</b><br>c</del><s></s>d", "~~a b~~\n~~c~~ d"),
        ("<span style='text-decoration: line-through'>50</span> 40", "~~50~~ 40"),
        (
            "<p>See<img src=\"cid:a\" alt=\"lid.png\" />here</p>",
            "See [lid.png] here",
        ),
    ] {
        assert_eq!(to_text(html), text);
    }
    let long = "注文番号".repeat(100);
    assert_eq!(to_text(&long), long);
}

#[test]
fn sanitizing_keeps_the_appearance() {
    for html in [
        r#"<style>p.MsoNormal{margin:0cm}@media (max-width:600px){td > a{width:100% !important}}</style>a"#,
        r##"<table bgcolor="#eee" cellpadding="4"><tfoot><tr><td colspan="2">a</td></tr></tfoot></table>"##,
        r#"<font color="red" class="gmail_quote" style="background:#001122;color:rgb(1, 2, 3)">a</font>"#,
        r#"<img src="cid:a@x"><img src="data:image/png;base64,AAAA"><img src="https://x.example/a">"#,
    ] {
        assert_eq!(sanitize(html), html);
    }
    assert_eq!(
        sanitize("<body bgcolor=black text=white>a"),
        r#"<div style="background-color:black;color:white">a</div>"#
    );
    assert_eq!(
        sanitize("<a href=tel:1 target=_top>a</a>"),
        r#"<a href="tel:1" target="_blank" rel="noopener noreferrer">a</a>"#
    );
}

#[test]
fn sanitizing_removes_active_content() {
    for html in [
        "<title>BAD</title><script>BAD</script><!-- BAD --><p onclick=BAD data-quote=BAD>",
        "<meta http-equiv=refresh content=BAD><link href=https://x.example/BAD><form action=https://x.example/BAD>",
        "<a href=javascript:BAD>a</a><a href=data:text/html,BAD>b</a><a href=/BAD>c</a>",
        "<img src=/BAD><img src='data:image/svg+xml;BAD'><table background=/BAD>",
        "<p style='position:BAD;width:expression(BAD);background:url(/BAD);margin:1vh BAD'>",
        "<style>@import 'BAD';@font-face{font-family:BAD}p:after{content:'BAD'}</style>",
        "<svg><a xlink:href=data:text/html,BAD>a</a></svg>",
    ] {
        assert!(!sanitize(html).contains("BAD"), "{}", sanitize(html));
    }
    assert_eq!(sanitize("<style>p{font-family:'<'}</style>").matches('<').count(), 2);
}

#[test]
fn html_beyond_the_limits_is_reduced_to_text_and_attached() {
    let message = parse(part(
        "text/html",
        "<div>".repeat(520) + "Q&amp;A<p><a href='https://x.example'>here</a>",
    ));
    assert_eq!(
        (message.text.as_str(), names(&message)),
        ("Q&A\n<https://x.example> here", vec!["message.html"])
    );
    assert_eq!(message.html, None);
}

/// Returns the text that is visible while quotes are folded.
fn folded(subject: &str, html: &str) -> String {
    let message = parse(format!("Subject: {subject}\n{}", part("text/html", html)));
    let document = dom_query::Document::from(message.html.unwrap());
    document.select("[data-quote]").remove();
    to_text(&document.html())
}

#[test]
fn trailing_history_is_marked() {
    for history in [
        GMAIL,
        OUTLOOK,
        "<br>-----Original Message-----<br>差出人: Mia<br>送信日時: 月曜日<br>件名: 注文<br><br>Old",
        "<hr>Date: Monday<br>Subject: Order<br>From: Mia<br><br>Old",
        "<blockquote type=cite>On 5 May, Mia wrote:</blockquote><blockquote type=cite>Old</blockquote>",
        "<div class=moz-cite-prefix>Am 5.5. schrieb Mia:</div><blockquote type=cite>Old</blockquote>",
        "<div class=ydp1yahoo_quoted><div>On 5 May, Mia wrote:</div><div>Old</div></div>",
    ] {
        assert_eq!(
            folded("Re: Order", &format!("<div>New{history}</div>")),
            "New",
            "{history}"
        );
    }
    assert_eq!(folded("Re: Order", &format!("New{GMAIL}-- <br>Ann")), "New--\nAnn");
}

#[test]
fn answers_and_forwards_are_not_marked() {
    for (subject, html) in [
        ("Re: Order", format!("Hello{GMAIL}An answer")),
        ("Re: Order", format!("Hello{GMAIL}<img src=cid:a>")),
        ("Re: Order", GMAIL.to_owned()),
        ("Re: Order", format!("My answers are below.{OUTLOOK}")),
        (
            "Re: Order",
            format!("Hello{OUTLOOK}<span style='color: red'>An answer</span>"),
        ),
        ("Re: Order", format!("FYI<br>--- Forwarded message ---{OUTLOOK}")),
        ("Re: Order", "The error is:<blockquote>No paper</blockquote>".to_owned()),
        ("Fwd: Order", format!("FYI{GMAIL}")),
        ("Contact form", format!("New request{OUTLOOK}")),
    ] {
        assert_eq!(folded(subject, &html), to_text(&html), "{html}");
    }
    let interleaved = format!("{GMAIL}An answer<blockquote type=cite>Rest</blockquote>");
    assert!(folded("Re: Order", &interleaved).ends_with("> Old\nAn answer"));
}
