//! The route that streams the contact list as CSV.

use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use engine::http::caller::Staff;
use engine::http::input::QueryParams;
use engine::http::stream_access::StreamAccess;
use engine::query::SearchContacts;
use engine::query::customers::{Profile, TAGS, UNSUBSCRIBED};
use engine::reports::spreadsheet::escape_formula;
use engine::service::scope;
use engine::{AppState, routes};
use futures::{StreamExt, TryStreamExt, stream};
use protocol::access::Permission;
use protocol::limits::PAGE_MAX;
use routing::command::Value;
use routing::ids::TenantId;
use routing::platform::contacts::{JOB_TITLE, LOCATION, NOTES};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use crate::contact_input::{EMAIL, PHONE_CHANNELS};
use crate::conversation_list::{field_filter, search_text};
use crate::customers::{ContactValidator, require_tags, selection};

/// The columns before those that hold one field each.
const COLUMNS: [&str; 7] = [
    "customer_id",
    "name",
    "email",
    "phone",
    "other_addresses",
    "unverified_addresses",
    "company",
];

/// Returns the route that exports contacts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(export))
}

/// The filters of a contact export.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ContactExportParams {
    /// Words that must all occur in a contact, as in `GET /v1/contacts`.
    #[param(max_length = 200)]
    pub text: Option<String>,
    /// A custom field and its exact value, as `name:value`.
    #[param(pattern = ":")]
    pub field: Option<String>,
    /// A comma-separated list of tags, as in `GET /v1/contacts`.
    pub tag: Option<String>,
    /// The ID of the company whose contacts to export.
    pub company: Option<String>,
}

/// Exports the contacts that you can see as CSV.
///
/// The file is UTF-8 with a byte order mark. A cell that a spreadsheet would evaluate starts with an apostrophe.
/// Unverified addresses have their own column, so that importing the file does not verify them. The export is recorded
/// in the audit log. If it fails midway, the connection is aborted.
///
/// # Errors
/// Returns `forbidden` without `contacts:read`, and `search_unavailable` if the search index is down or incomplete.
#[utoipa::path(
    get, path = "/v1/contact-export", tag = "contacts", params(ContactExportParams),
    responses((status = 200, description = "A header and one row per contact.", content_type = "text/csv", body = String)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_contacts")))
)]
pub async fn export(
    State(state): State<AppState>,
    Staff(identity): Staff,
    QueryParams(params): QueryParams<ContactExportParams>,
    request_headers: HeaderMap,
) -> Result<Response, Problem> {
    identity.require(Permission::ContactsRead)?;
    let mut search = SearchContacts {
        text: search_text(params.text.as_deref())?,
        fields: field_filter(params.field.as_deref())?,
        selection: selection(&state, &identity, params.company.as_deref()).await?,
        scope: scope::contact_scope(&*state.backend, &identity).await?,
        limit: PAGE_MAX,
        ..SearchContacts::default()
    };
    if let Some(list) = &params.tag {
        require_tags(&state, identity.tenant, &mut search, list).await?;
    }
    let mut fields = [JOB_TITLE, LOCATION, NOTES].map(str::to_owned).to_vec();
    fields.extend(ContactValidator::of(&state, identity.tenant).await?.custom_fields());
    // Last, so that the columns of version 1.0 keep their positions.
    for added in [TAGS, UNSUBSCRIBED] {
        if fields.iter().all(|name| name != added) {
            fields.push(added.to_owned());
        }
    }
    let mut start = "\u{feff}".as_bytes().to_vec();
    start.extend(encode(
        [[COLUMNS.map(str::to_owned).to_vec(), fields.clone()].concat()],
    )?);
    state.audit_change(&identity, "export_contacts", "CSV").await?;
    let mut pages = Pages {
        tenant: identity.tenant,
        access: StreamAccess::new(&state, identity, &request_headers),
        state,
        fields,
        search: Some(search),
    };
    // An error in the first page can still be reported with a status.
    start.extend(pages.read().await?.unwrap_or_default());
    let rest = stream::try_unfold(pages, |mut pages| async move {
        let page = pages.read().await?;
        Ok::<_, Problem>(page.map(|page| (page, pages)))
    });
    let body = stream::iter([Ok(start)]).chain(rest.map_err(|problem| io::Error::other(problem.detail)));
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"contacts.csv\""),
        (header::CACHE_CONTROL, "no-store"),
    ];
    let body = runtime::workload::spawn_stream(Box::pin(body));
    Ok((headers, Body::from_stream(body)).into_response())
}

struct Pages {
    state: AppState,
    tenant: TenantId,
    access: StreamAccess,
    fields: Vec<String>,
    /// The query for the next page, or `None` after the last one.
    search: Option<SearchContacts>,
}

impl Pages {
    async fn read(&mut self) -> Result<Option<Vec<u8>>, Problem> {
        let Some(search) = self.search.take() else {
            return Ok(None);
        };
        self.access.check().await?;
        let result = self.state.query(self.tenant, search.clone()).await?;
        if result.page.incomplete {
            return Err(EngineError::SearchUnavailable.into());
        }
        let cursor = result.page.next;
        self.search = cursor.is_some().then_some(SearchContacts { cursor, ..search });
        encode(result.found.iter().map(|contact| row(contact, &self.fields))).map(Some)
    }
}

fn row(contact: &Profile, fields: &[String]) -> Vec<String> {
    let [mut emails, mut phones, mut others, mut unverified]: [Vec<String>; 4] = Default::default();
    for ((channel, address), source) in &contact.addresses {
        match channel.0.as_str() {
            _ if !source.is_verified() => unverified.push(address.clone()),
            EMAIL => emails.push(address.clone()),
            channel if PHONE_CHANNELS.contains(&channel) => phones.push(address.clone()),
            channel => others.push(format!("{channel}:{address}")),
        }
    }
    for detail in [EMAIL, "phone"].iter().filter_map(|name| contact.provided.get(*name)) {
        let column = if detail.source.is_verified() {
            &mut others
        } else {
            &mut unverified
        };
        column.push(detail.value.clone());
    }
    let mut cells = vec![
        contact.customer.0.clone(),
        contact.name().unwrap_or_default().to_owned(),
    ];
    cells.extend([emails, phones, others, unverified].map(|addresses| addresses.join(", ")));
    cells.push(
        contact
            .company
            .as_ref()
            .map(|company| company.name.clone())
            .unwrap_or_default(),
    );
    cells.extend(fields.iter().map(|name| match contact.fields.get(name) {
        Some(Value::Text(text)) => text.clone(),
        Some(Value::Number(number)) => number.to_string(),
        Some(Value::Decimal(number)) => number.to_string(),
        Some(Value::Bool(flag)) => flag.to_string(),
        None => String::new(),
    }));
    cells
}

fn encode(rows: impl IntoIterator<Item = Vec<String>>) -> Result<Vec<u8>, Problem> {
    let mut writer = csv::WriterBuilder::new()
        .quote_style(csv::QuoteStyle::Always)
        .terminator(csv::Terminator::CRLF)
        .from_writer(Vec::new());
    for row in rows {
        // A spreadsheet would turn a phone number into a number and drop its plus sign.
        let cells = row.iter().map(|cell| match cell.starts_with('+') {
            true => format!("'{cell}"),
            false => escape_formula(cell).into_owned(),
        });
        writer.write_record(cells).map_err(|_| Problem::internal())?;
    }
    writer.into_inner().map_err(|_| Problem::internal())
}
