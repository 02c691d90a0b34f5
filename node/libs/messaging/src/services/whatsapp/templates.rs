//! WhatsApp's message templates.

use protocol::messaging::{FilledTemplate, MessageTemplate, TemplateParameter};
use serde_json::{Value, json};

use crate::Failure;
use crate::json::Lenient;
use crate::services::meta::is_digits;

/// Reads an item of the `message_templates` edge.
pub(super) fn parse(item: &Value) -> Option<MessageTemplate> {
    let mut template = MessageTemplate {
        name: item["name"].text()?,
        language: item["language"].text()?,
        category: lowercase(&item["category"]),
        status: lowercase(&item["status"]),
        ..MessageTemplate::default()
    };
    for component in item["components"].list() {
        let text = component["text"].text();
        match (
            lowercase(&component["type"]).as_str(),
            lowercase(&component["format"]).as_str(),
        ) {
            ("header", "text" | "") => {
                template.parameters.extend(text_parameters("header", component));
                template.header = text;
            }
            ("header", format @ ("image" | "video" | "document")) => template.parameters.push(TemplateParameter {
                key: format!("media.{format}"),
                example: None,
            }),
            ("body", _) => {
                template.parameters.extend(text_parameters("body", component));
                template.body = text.unwrap_or_default();
            }
            ("footer", _) => template.footer = text,
            ("buttons", _) => {
                for (index, button) in component["buttons"].list().iter().enumerate() {
                    add_button(&mut template, index, button);
                }
            }
            ("call_permission_request", _) => {}
            ("header", other) | (other, _) => template.unsupported = Some(other.to_owned()),
        }
    }
    Some(template)
}

fn lowercase(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_lowercase()
}

fn text_parameters(section: &str, component: &Value) -> Vec<TemplateParameter> {
    let text = component["text"].as_str().unwrap_or_default();
    let names = text
        .split("{{")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once("}}")?.0.trim()));
    let positional = &component["example"][format!("{section}_text")];
    // The body's examples are in a list of lists.
    let positional = if positional[0].is_array() {
        &positional[0]
    } else {
        positional
    };
    let named = component["example"][format!("{section}_text_named_params")].list();
    let mut parameters = Vec::new();
    for name in names {
        let example = match name.parse::<usize>() {
            Ok(position) => positional[position.saturating_sub(1)].text(),
            Err(_) => named
                .iter()
                .find(|item| item["param_name"] == name)
                .and_then(|item| item["example"].text()),
        };
        let key = format!("{section}.{name}");
        let parameter = TemplateParameter { key, example };
        if !parameters.contains(&parameter) {
            parameters.push(parameter);
        }
    }
    parameters
}

fn add_button(template: &mut MessageTemplate, index: usize, button: &Value) {
    let kind = lowercase(&button["type"]);
    template
        .buttons
        .push(button["text"].text().unwrap_or_else(|| kind.clone()));
    let url_prefix = button["url"].as_str().and_then(|url| Some(url.split_once("{{")?.0));
    let value = match kind.as_str() {
        "url" if url_prefix.is_some() => "url",
        // A one-time password is sent as the end of a URL.
        "otp" => "url",
        "copy_code" => "code",
        "url" | "quick_reply" | "phone_number" | "voice_call" => return,
        _ => {
            template.unsupported = Some(kind);
            return;
        }
    };
    // The example of a URL is the whole URL.
    let example = button["example"][0].as_str().or(button["example"].as_str());
    template.parameters.push(TemplateParameter {
        key: format!("button.{index}.{value}"),
        example: example.map(|example| {
            example
                .strip_prefix(url_prefix.unwrap_or(""))
                .unwrap_or(example)
                .to_owned()
        }),
    });
}

/// Returns the `template` object of a message.
pub(super) fn fill(template: &FilledTemplate) -> Result<Value, Failure> {
    let (mut header, mut body, mut buttons) = (Vec::new(), Vec::new(), Vec::new());
    let mut values: Vec<_> = template.values.iter().collect();
    // Positional parameters are matched by their order, so `body.10` must follow `body.9`.
    values.sort_by_key(|(key, _)| key.split('.').nth(1).and_then(|position| position.parse::<u32>().ok()));
    for (key, value) in values {
        let text = |name: &str| match is_digits(name) {
            true => json!({ "type": "text", "text": value }),
            false => json!({ "type": "text", "parameter_name": name, "text": value }),
        };
        let button = |kind, index: &str, parameter| json!({ "type": "button", "sub_type": kind, "index": index, "parameters": [parameter] });
        match key.split('.').collect::<Vec<_>>()[..] {
            ["header", name] => header.push(text(name)),
            ["body", name] => body.push(text(name)),
            ["media", kind @ ("image" | "video" | "document")] => {
                header.push(json!({ "type": kind, kind: { "link": value } }));
            }
            ["button", index, "url"] if is_digits(index) => buttons.push(button("url", index, text(index))),
            ["button", index, "code"] if is_digits(index) => {
                buttons.push(button(
                    "copy_code",
                    index,
                    json!({ "type": "coupon_code", "coupon_code": value }),
                ));
            }
            _ => return Err(Failure::Permanent(format!("the template has no parameter `{key}`"))),
        }
    }
    let sections = [("header", header), ("body", body)]
        .into_iter()
        .filter(|(_, parameters)| !parameters.is_empty());
    let sections = sections.map(|(kind, parameters)| json!({ "type": kind, "parameters": parameters }));
    let components: Value = sections.chain(buttons).collect();
    Ok(json!({ "name": template.name, "language": { "code": template.language }, "components": components }))
}
