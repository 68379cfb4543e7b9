//! Messages in the forms that chat services accept.
//!
//! A task chooses its output, so that is only put where a service reads no markup and no mentions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::{Body, Message};

/// Discord's flag that keeps links from becoming previews.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

fn body(value: &Value) -> Body {
    Body { is_for_chat: true, ..Body::json(value) }
}

/// The value, unless its text is empty, which the services refuse.
fn unless_empty(text: &str, value: impl FnOnce(&str) -> Value) -> Option<Value> {
    (!text.is_empty()).then(|| value(text))
}

/// For an incoming webhook of Slack. The `text` of rich text is literal.
pub fn slack(message: &Message) -> Body {
    let part = |kind: &str, element: Value| json!({ "type": kind, "elements": [element] });
    let text = |text: &str| json!({ "type": "text", "text": text });
    let title = json!({ "type": "text", "text": message.title, "style": { "bold": true } });
    let parts = [
        Some(part("rich_text_section", title)),
        unless_empty(&message.details, |details| part("rich_text_section", text(details))),
        unless_empty(message.output(), |output| part("rich_text_preformatted", text(output))),
        unless_empty(&message.link, |url| {
            part("rich_text_section", json!({ "type": "link", "url": url }))
        }),
    ];
    let notification =
        message.title.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    body(&json!({
        "text": notification,
        "mrkdwn": false,
        "blocks": [{ "type": "rich_text", "elements": Vec::from_iter(parts.into_iter().flatten()) }],
    }))
}

/// For a webhook of Discord. All that users have written is in a block of code, which nothing in it can end.
pub fn discord(message: &Message) -> Body {
    let text = Message { link: String::new(), ..message.clone() }.text().replace("``", "''");
    body(&json!({
        "content": format!("```\n{text}\n```{}", message.link),
        "allowed_mentions": { "parse": [] },
        "flags": SUPPRESS_EMBEDS,
    }))
}

/// For a workflow of Microsoft Teams. Unlike a `TextBlock`, a `TextRun` has no Markdown.
pub fn teams(message: &Message) -> Body {
    let lines = |text: &str, style: &str, value: &str| {
        let run = |line| json!({ "type": "TextRun", "text": line, style: value });
        let block =
            |line| json!({ "type": "RichTextBlock", "spacing": "None", "inlines": [run(line)] });
        Vec::from_iter(text.lines().filter(|line| !line.is_empty()).map(block))
    };
    let blocks = [
        lines(&message.title, "weight", "Bolder"),
        lines(&message.details, "weight", "Default"),
        lines(message.output(), "fontType", "Monospace"),
    ];
    let open = |url: &str| json!({ "type": "Action.OpenUrl", "title": "Open", "url": url });
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": blocks.concat(),
        "actions": Vec::from_iter(unless_empty(&message.link, open)),
    });
    let kind = "application/vnd.microsoft.card.adaptive";
    let attachment = json!({ "contentType": kind, "contentUrl": null, "content": card });
    body(&json!({ "type": "message", "attachments": [attachment] }))
}

/// For a topic of ntfy, which decodes headers as RFC 2047 says.
pub fn ntfy(message: &Message) -> Body {
    let rest = Message { title: String::new(), link: String::new(), ..message.clone() }.text();
    let mut headers = vec![
        ("content-type", "text/plain; charset=utf-8".to_owned()),
        ("title", format!("=?UTF-8?B?{}?=", STANDARD.encode(&message.title))),
    ];
    if !message.link.is_empty() {
        headers.push(("click", message.link.clone()));
    }
    let text = if rest.is_empty() { message.title.clone() } else { rest };
    Body { text, headers, is_for_chat: true }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_message_fits_discord_and_stays_in_its_block() {
        let (long, link) = ("`".repeat(9_999), "x".repeat(Message::LINK_BYTES_MAX));
        let message = Message::new(&long, std::slice::from_ref(&long), &long, &link);
        let sent: Value = discord(&message).text.parse().unwrap();
        let content = sent["content"].as_str().unwrap();
        assert!(content.len() <= 2_000 && content.matches("``").count() == 2, "{content}");
    }
}
