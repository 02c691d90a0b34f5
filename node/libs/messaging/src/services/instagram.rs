//! Instagram direct messages. The adapter is in [`meta`], because Messenger uses it too.

use std::sync::Arc;

use super::meta::{self, Graph, Platform, Product};
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit};
use crate::transport::Transport;
use crate::{Adapter, AddressKind, Capabilities, Field, FieldKind, InboundKind, Service, Settings, SettingsError};

const TITLE: &str = "Instagram";

pub(super) static SERVICE: Service = Service {
    id: "instagram",
    title: TITLE,
    channel: "instagram",
    hosts: &["graph.instagram.com", "graph.facebook.com"],
    fields: &[
        meta::ACCESS_TOKEN,
        meta::APP_SECRET,
        meta::VERIFY_TOKEN,
        Field::new("account_id", FieldKind::Text).optional(),
        Field::new("login", FieldKind::Text).advanced(),
        meta::APP_ID,
        Field::API_VERSION.or("v27.0"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Button,
            InboundKind::Reaction,
            InboundKind::Edit,
            InboundKind::Deletion,
            InboundKind::Quote,
            InboundKind::Referral,
            InboundKind::Echo,
            InboundKind::Status,
        ],
        media_max_bytes: meta::MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(1_000),
            length_unit: LengthUnit::Bytes,
            choices_max: 13,
            choice_max: 20,
            files: FileDelivery::Url,
            file_rules: &[
                FileRule::megabytes("image/jpeg", 8),
                FileRule::megabytes("image/png", 8),
                FileRule::megabytes("image/gif", 8),
                FileRule::megabytes("audio/aac", 25),
                FileRule::megabytes("audio/mp4", 25),
                FileRule::megabytes("audio/wav", 25),
                FileRule::megabytes("video/mp4", 25),
                FileRule::megabytes("video/ogg", 25),
                FileRule::megabytes("video/quicktime", 25),
                FileRule::megabytes("video/webm", 25),
                FileRule::megabytes("application/pdf", 25),
            ],
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: Some(meta::REPLY_WINDOW_HOURS),
        templates: false,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build,
};

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    let has_instagram_token = settings.required(meta::ACCESS_TOKEN.key)?.starts_with("IG");
    let (product, origin) = match (settings.get("login"), has_instagram_token) {
        (Some("instagram"), _) | (None, true) => (Product::InstagramWithInstagramLogin, "https://graph.instagram.com"),
        (Some("facebook"), _) | (None, false) => (Product::InstagramWithFacebookLogin, meta::FACEBOOK_API),
        _ => return Err(SettingsError::new("login", "it must be `instagram` or `facebook`")),
    };
    Ok(Box::new(Platform {
        graph: Graph::new(TITLE, origin, settings, transport)?,
        product,
        account_id: settings.get("account_id").map(str::to_owned),
    }))
}
