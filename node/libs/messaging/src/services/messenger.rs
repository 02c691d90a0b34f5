//! Facebook Messenger. The adapter is in [`meta`], because Instagram uses it too.

use super::meta::{self, Graph, Platform, Product};
use crate::outbound::{ContentSupport, FileDelivery, FileRule};
use crate::{AddressKind, Capabilities, Field, FieldKind, InboundKind, Service};

const TITLE: &str = "Messenger";

pub(super) static SERVICE: Service = Service {
    id: "messenger",
    title: TITLE,
    channel: "messenger",
    hosts: &["graph.facebook.com"],
    fields: &[
        meta::ACCESS_TOKEN,
        meta::APP_SECRET,
        meta::VERIFY_TOKEN,
        Field::new("page_id", FieldKind::Text).optional(),
        meta::APP_ID,
        Field::API_VERSION.or("v27.0"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Form,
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
            text_max: Some(2_000),
            choices_max: 13,
            choice_max: 20,
            files: FileDelivery::Content,
            file_rules: &[FileRule::megabytes("", 25)],
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: Some(meta::REPLY_WINDOW_HOURS),
        templates: false,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build: |settings, transport| {
        Ok(Box::new(Platform {
            graph: Graph::new(TITLE, meta::FACEBOOK_API, settings, transport)?,
            product: Product::Messenger,
            account_id: settings.get("page_id").map(str::to_owned),
        }))
    },
};
