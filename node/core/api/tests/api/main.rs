//! Tests of the functions behind the API. `kaiwa-server` tests the routes themselves.

mod balancer;
mod holiday_import;
mod idempotency;
mod openapi;
mod tenant_balancer;
