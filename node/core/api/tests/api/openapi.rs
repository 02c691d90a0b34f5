//! Tests of the names in the API description.

use api::openapi::operation_id;

#[test]
fn operation_ids_follow_the_route() {
    for (path, id) in [
        ("/openapi.json", "get_openapi_json"),
        ("/v1/companies", "get_companies"),
        ("/v1/companies/{company}", "get_company"),
        ("/v1/conversations/{conversation}/ai-trace", "get_conversation_ai_trace"),
        (
            "/v1/widgets/{tenant}/{widget}/logo/{digest}",
            "get_widget_logo_by_digest",
        ),
        (
            "/v1/admin/tenants/{tenant}/mailboxes/{name}",
            "get_admin_tenant_mailbox",
        ),
        ("/v1/resources/{kind}", "get_resources_by_kind"),
    ] {
        assert_eq!(operation_id("get", path), id);
    }
}
