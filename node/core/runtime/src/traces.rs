//! OpenTelemetry traces of a message's path from the sender's socket, through the log, to the recipients' sockets.
//!
//! ```text
//! command      on the receiving node, from the request to its acknowledgment
//! ├─ commit    on the shard's leader, from the log timestamp until the entry is applied and published
//! └─ deliver   on each node with a recipient, from the log timestamp until the write to the socket
//! ```
//!
//! Nodes do not propagate any trace context. Each derives the trace ID and the sampling decision from the tenant, the
//! conversation and the entry's sequence number.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use async_trait::async_trait;
use bytes::Bytes;
use cluster::transport::NodeId;
use opentelemetry::trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_http::{HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanExporter, SpanLinks};
use routing::command::Command;
use routing::event::{Entry, EntryKind, Receipt};
use routing::ids::{ConversationId, Millis, Seq, TenantId};
use tokio::sync::{Mutex, mpsc};
use xxhash_rust::xxh3::xxh3_128;

use crate::config::TracingSettings;
use crate::workers::Workers;

/// The maximum number of spans queued for export. Further spans are dropped.
const QUEUED_SPANS_MAX: usize = 8_192;
/// The maximum number of spans per export request.
const BATCH_MAX: usize = 512;
/// How long the exporter waits for more spans to accumulate after sending a batch that was not full.
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

static TRACER: OnceLock<Tracer> = OnceLock::new();

struct Tracer {
    sample_one_in: u64,
    spans: mpsc::Sender<SpanData>,
    scope: InstrumentationScope,
}

/// A trace that was selected by sampling.
struct Trace {
    tracer: &'static Tracer,
    id: TraceId,
    first: SpanId,
}

/// Starts exporting traces if `settings` specifies a collector. Only the first such call in a process has an effect.
///
/// # Errors
/// Fails if the HTTP client or the OTLP exporter cannot be created.
pub fn install(settings: &TracingSettings, node: NodeId, workers: &Workers) -> Result<()> {
    let Some(collector) = &settings.otlp_url else {
        return Ok(());
    };
    let http = reqwest::Client::builder()
        .timeout(EXPORT_TIMEOUT)
        .tls_built_in_root_certs(collector.starts_with("https://"))
        .build()?;
    let mut exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_http_client(Client(http))
        .with_endpoint(format!("{collector}/v1/traces"))
        .build()
        .context("tracing.otlp_url")?;
    let resource = Resource::builder_empty().with_attributes([
        KeyValue::new("service.name", "kaiwa"),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        KeyValue::new("service.instance.id", node.to_string()),
    ]);
    exporter.set_resource(&resource.build());
    let (spans, waiting) = mpsc::channel(QUEUED_SPANS_MAX);
    let tracer = Tracer {
        sample_one_in: settings.sample_one_in,
        spans,
        scope: InstrumentationScope::builder("kaiwa").build(),
    };
    if TRACER.set(tracer).is_ok() {
        let (exporter, waiting) = (Arc::new(exporter), Arc::new(Mutex::new(waiting)));
        workers.spawn("trace_export", move || export(exporter.clone(), waiting.clone()));
    }
    Ok(())
}

async fn export(exporter: Arc<opentelemetry_otlp::SpanExporter>, waiting: Arc<Mutex<mpsc::Receiver<SpanData>>>) {
    let mut waiting = waiting.lock().await;
    let mut is_taken = true;
    loop {
        let mut batch = Vec::new();
        if waiting.recv_many(&mut batch, BATCH_MAX).await == 0 {
            return;
        }
        let is_full = batch.len() == BATCH_MAX;
        match exporter.export(batch).await {
            Err(error) if is_taken => {
                tracing::warn!(%error, "failed to export traces; dropping them until the collector recovers");
                is_taken = false;
            }
            Ok(()) if !is_taken => {
                tracing::info!("trace export has recovered");
                is_taken = true;
            }
            _ => {}
        }
        if !is_full {
            tokio::time::sleep(EXPORT_INTERVAL).await;
        }
    }
}

/// Returns the current time as the start of a span for [`command`], or `None` if tracing is disabled.
pub fn begin() -> Option<SystemTime> {
    TRACER.get().map(|_| SystemTime::now())
}

/// Returns the span name for a command, or `None` if commands of its kind are not traced.
pub fn name_of(command: &Command) -> Option<&'static str> {
    Some(match command {
        Command::StartConversation { .. } | Command::StartOutbound(_) => "start",
        Command::PostMessage { .. }
        | Command::SendEmail(_)
        | Command::ReceiveMessage { .. }
        | Command::BeginOutbound { .. } => "message",
        Command::PostNote { .. } | Command::Mention { .. } => "note",
        Command::PostWhisper { .. } => "whisper",
        _ => return None,
    })
}

/// Records the root span of an acknowledged command, from `began` until now, if its trace is sampled. Retries are not
/// recorded.
pub fn command(tenant: TenantId, name: &'static str, began: SystemTime, receipt: &Receipt) {
    let (Some(conversation), Some(seq), false) = (receipt.conversation, receipt.seq, receipt.repeated) else {
        return;
    };
    if let Some(trace) = trace(tenant, conversation, seq) {
        tracing::debug!(trace = %trace.id, %conversation, seq, "{name}: acknowledged");
        let about = about(tenant, conversation, seq);
        trace.record(name, SpanKind::Server, began, about);
    }
}

/// Records the `commit` span for a transcript entry after the shard's leader has applied it. Does nothing unless the
/// entry is a message, note or whisper and its trace is sampled.
pub fn committed(tenant: TenantId, entry: &Entry) {
    let has_text = matches!(
        entry.kind,
        EntryKind::Message { .. } | EntryKind::Note { .. } | EntryKind::Whisper { .. }
    );
    if has_text && let Some(trace) = trace(tenant, entry.conversation, entry.seq) {
        let about = about(tenant, entry.conversation, entry.seq);
        trace.record("commit", SpanKind::Internal, time_of(entry.at_ms), about);
    }
}

/// Records the `deliver` span for a transcript entry that was written to a client's WebSocket, if its trace is sampled.
/// The span starts at `at_ms`, the entry's timestamp. `role` is the recipient's role.
pub fn delivered(tenant: TenantId, conversation: ConversationId, seq: Seq, at_ms: Millis, role: &'static str) {
    if let Some(trace) = trace(tenant, conversation, seq) {
        tracing::debug!(trace = %trace.id, %conversation, seq, role, "delivered");
        let mut about = about(tenant, conversation, seq);
        about.push(KeyValue::new("kaiwa.role", role));
        trace.record("deliver", SpanKind::Producer, time_of(at_ms), about);
    }
}

fn time_of(at_ms: Millis) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(at_ms)
}

fn about(tenant: TenantId, conversation: ConversationId, seq: Seq) -> Vec<KeyValue> {
    vec![
        KeyValue::new("kaiwa.tenant", tenant.to_string()),
        KeyValue::new("kaiwa.conversation", conversation.to_string()),
        KeyValue::new("kaiwa.seq", seq as i64),
    ]
}

/// Returns the trace of a transcript entry, or `None` if it is not sampled.
fn trace(tenant: TenantId, conversation: ConversationId, seq: Seq) -> Option<Trace> {
    let tracer = TRACER.get()?;
    let mut named = [0; 40];
    named[..16].copy_from_slice(&tenant.0.to_be_bytes());
    named[16..32].copy_from_slice(&conversation.0.to_be_bytes());
    named[32..].copy_from_slice(&seq.to_be_bytes());
    let number = xxh3_128(&named);
    let (high, low) = ((number >> 64) as u64, number as u64);
    high.is_multiple_of(tracer.sample_one_in).then(|| Trace {
        tracer,
        // An ID of 0 is invalid in OpenTelemetry.
        id: TraceId::from(number | 1),
        first: SpanId::from(low | 1),
    })
}

impl Trace {
    /// Records a span that ends now. A server span is the trace's root, and all other spans are its children.
    fn record(self, name: &'static str, kind: SpanKind, began: SystemTime, about: Vec<KeyValue>) {
        let is_first = kind == SpanKind::Server;
        let own = SpanId::from(rand::random::<u64>() | 1);
        let (id, parent) = match is_first {
            true => (self.first, SpanId::INVALID),
            false => (own, self.first),
        };
        let span = SpanData {
            span_context: SpanContext::new(self.id, id, TraceFlags::SAMPLED, false, TraceState::NONE),
            parent_span_id: parent,
            parent_span_is_remote: !is_first,
            span_kind: kind,
            name: name.into(),
            start_time: began,
            // `began` may come from the leader's clock, which can be ahead of this node's.
            end_time: SystemTime::now().max(began),
            attributes: about,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: Status::Unset,
            instrumentation_scope: self.tracer.scope.clone(),
        };
        // Dropping the span is better than letting a slow collector delay requests.
        let _ = self.tracer.spans.try_send(span);
    }
}

/// An adapter that lets the OTLP exporter use the same `reqwest` version as the rest of the node.
#[derive(Debug)]
struct Client(reqwest::Client);

#[async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let answer = self.0.execute(request.try_into()?).await?.error_for_status()?;
        let status = answer.status();
        let mut response = Response::new(answer.bytes().await?);
        *response.status_mut() = status;
        Ok(response)
    }
}
