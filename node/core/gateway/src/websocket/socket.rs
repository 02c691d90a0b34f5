//! The task that runs one client connection on any transport: handshake, reads, writes, timeouts and close.
//!
//! The task has one timer, which is set to its earliest deadline. Nothing wakes it periodically but its pings.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket};
use axum::http::StatusCode;
use engine::service::abuse::Client;
use engine::subscriptions::Push;
use engine::subscriptions::inbox::{Inbox, Pushed};
use futures::future::Either;
use futures::{FutureExt, SinkExt, StreamExt};
use protocol::frames::{BadFrame, ClientEnvelope, ClientFrame, ErrorFrame, Resume, ServerFrame, Welcome, close};
use protocol::limits::FRAME_MAX_BYTES;
use rand::Rng;
use runtime::budgets::ConnectionPermit;
use runtime::limits::PAGE_IDLE_TIMEOUT;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::shutdown::{CLOSE_TIMEOUT, ShutdownSignal, close_for, finish_close};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Gateway;
use super::access_monitor::Monitored;
use super::admission::AdmissionPermit;
use super::backend::Caller;
use super::connection::{Connection, JobResult, fail, role_of};
use super::large_frames;
use super::outbound::OutboundQueue;
use super::pipe::PipeSocket;
use super::wake_filter::WakeFilter;
use crate::listener::ClientInfo;

/// The maximum random delay, in milliseconds, before a client of a draining node reconnects. Staggering the
/// reconnections avoids a load spike on the other nodes.
const DRAIN_SPREAD_MS: u64 = 2_000;
/// The extra time that a client has to leave a draining node before it is disconnected.
const DRAIN_GRACE: Duration = Duration::from_secs(3);
/// How long the commands that precede a client's close frame may delay the reply to it.
const LAST_COMMANDS_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of consecutive rate-limited frames allowed before the connection is closed.
const RATE_VIOLATIONS_MAX: u32 = 256;

/// The reason that a connection closes: its metric label, its close code, and whether queued frames are sent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CloseReason {
    reason: &'static str,
    code: Option<u16>,
    write_rest: bool,
}

impl CloseReason {
    /// The client sent a close frame, which must be answered.
    const CLIENT_CLOSED: Self = Self::gone("client_closed");
    /// The node is draining or stopping.
    const DRAINING: Self = Self::graceful("draining", close::GOING_AWAY);
    /// The client's cursors belong to another timeline.
    const SITE_PROMOTED: Self = Self::graceful("site_promoted", close::TRY_AGAIN);
    /// A replica that the connection depends on has stalled. Unlike a drain, this allows no time to leave, because the
    /// client may have lost access.
    const STALLED: Self = Self::graceful("unavailable", close::TRY_AGAIN);

    /// Creates a reason for a graceful close, which sends all queued frames before the close frame.
    const fn graceful(reason: &'static str, code: u16) -> Self {
        Self {
            reason,
            code: Some(code),
            write_rest: true,
        }
    }

    /// Creates a reason for an abrupt close, which discards the queued frames and sends only a close frame.
    const fn cut(reason: &'static str, code: u16) -> Self {
        Self {
            reason,
            code: Some(code),
            write_rest: false,
        }
    }

    /// Creates a close reason for a client that has already disconnected. No further frames are sent.
    const fn gone(reason: &'static str) -> Self {
        Self {
            reason,
            code: None,
            write_rest: false,
        }
    }
}

/// An authenticated caller and their token.
type AuthenticatedClient = (Caller, String);

/// A client's frame, or the reason why it is invalid.
type Parsed = Result<ClientEnvelope, BadFrame>;

/// A WebSocket, or its stand-in for server-sent events and long polling.
type Transport = Either<WebSocket, PipeSocket>;

/// The progress of a transport.
enum Io {
    Read(Option<Result<Message, axum::Error>>),
    Written(Result<(), axum::Error>),
}

pub(super) struct Socket {
    /// The transport label in connection metrics.
    transport: &'static str,
    /// The timeline that the client's cursors belong to. See [`Welcome::timeline`].
    timeline: u64,
    gateway: Arc<Gateway>,
    client: Client,
    /// Counts the connection toward the budgets of anonymous visitors.
    visitor_permit: Option<ConnectionPermit>,
    unlisted_origin: Option<String>,
    io: Box<Transport>,
    /// The listener's connection, which charges for incomplete messages.
    client_info: Option<ClientInfo>,
    out: OutboundQueue,
    /// Whether frames have been written but not yet flushed.
    unflushed: bool,
    /// The last time that a write made progress or began to wait.
    wrote_at: Instant,
    heard_at: Instant,
    ping_at: Instant,
    /// When the connection is closed because the node is draining.
    leave_at: Option<Instant>,
    /// When the customer was last checked against the block list, or `None` for staff.
    block_list_checked_at: Option<Instant>,
    /// Whether the task is waiting for the client to accept more data.
    is_writing: bool,
    /// Whether the task is waiting for input. It is not while too many commands are in flight.
    is_reading: bool,
    /// Whether the client responds to application-level `ping` frames. If so, WebSocket pongs do not count as activity,
    /// because browsers send them even for frozen or abandoned pages.
    answers: bool,
    reported_bytes: usize,
    shutdown: ShutdownSignal,
    /// Whether reading from the socket failed. Any remaining input then cannot be parsed.
    unreadable: bool,
}

/// Authenticates a client and spawns the task that serves it.
///
/// `unlisted_origin` is set if the request came from an origin outside the allowlist. The client's token must
/// then permit that origin.
pub(super) async fn serve(
    gateway: Arc<Gateway>,
    socket: Transport,
    token: Option<String>,
    place: AdmissionPermit,
    unlisted_origin: Option<String>,
    shutdown: ShutdownSignal,
    client: Client,
) {
    let socket = Socket::new(gateway, socket, unlisted_origin, shutdown, client);
    if let Some(session) = socket.authenticate(token, place).await {
        // A task's allocation is as large as its largest state. A new task frees the memory of the upgrade and
        // handshake.
        runtime::task::spawn(session);
    }
}

impl Socket {
    pub(super) fn new(
        gateway: Arc<Gateway>,
        socket: Transport,
        unlisted_origin: Option<String>,
        shutdown: ShutdownSignal,
        client: Client,
    ) -> Self {
        let is_http = matches!(socket, Either::Right(_));
        let now = Instant::now();
        Self {
            transport: if is_http { "http" } else { "websocket" },
            timeline: gateway.backend.timeline(),
            out: OutboundQueue::new(gateway.settings.max_buffered_socket_bytes.max(FRAME_MAX_BYTES)),
            gateway,
            client,
            visitor_permit: None,
            unlisted_origin,
            io: Box::new(socket),
            client_info: None,
            unflushed: false,
            wrote_at: now,
            heard_at: now,
            ping_at: now,
            leave_at: None,
            block_list_checked_at: None,
            is_writing: false,
            is_reading: true,
            answers: is_http,
            reported_bytes: 0,
            shutdown,
            unreadable: false,
        }
    }

    /// Performs the handshake. Returns the future that serves the client, or `None` after refusing it.
    pub(super) async fn authenticate(
        mut self,
        token: Option<String>,
        mut place: AdmissionPermit,
    ) -> Option<impl Future<Output = ()> + Send + 'static> {
        self.client_info = place.client_info();
        let ((caller, token), instance, resume) = match self.greeting(token, &mut place).await {
            Ok(greeted) => greeted,
            Err(ending) => {
                metrics::connection_opened("none", self.transport);
                self.end(place, "none", ending).await;
                return None;
            }
        };
        let role = role_of(&caller);
        metrics::connection_opened(role, self.transport);
        let (backend, caller, inbox) = (Arc::clone(&self.gateway.backend), Arc::new(caller), Inbox::default());
        let monitored = self.gateway.access.add(&backend, Arc::clone(&caller), inbox.clone());
        let mut connection = Connection::new(backend, (caller, token), instance, resume, inbox);
        connection.client = Some(self.client.clone());
        Some(async move {
            let ending = self.run_session(&mut connection, monitored).await;
            if ending == CloseReason::CLIENT_CLOSED {
                // A page that is being closed cannot wait for acknowledgments.
                let _ = Box::pin(timeout(
                    LAST_COMMANDS_TIMEOUT,
                    connection.finish_commands(&mut self.out),
                ))
                .await;
            }
            drop((connection, self.visitor_permit.take()));
            Box::pin(self.end(place, role, ending)).await;
        })
    }

    /// Reads the `hello` frame and authenticates the client. Returns the client, its instance number and its resume
    /// cursors.
    async fn greeting(
        &mut self,
        token: Option<String>,
        place: &mut AdmissionPermit,
    ) -> Result<(AuthenticatedClient, u64, Resume), CloseReason> {
        let deadline = Instant::now() + self.gateway.settings.handshake;
        let late = |_| CloseReason::graceful("handshake_timeout", close::POLICY);
        let message = tokio::select! {
            message = tokio::time::timeout_at(deadline, self.io.next()) => message.map_err(late)?,
            () = self.shutdown.fired() => return Err(CloseReason::DRAINING),
        };
        let text = match self.read(message)? {
            Some(text) => text,
            None => return Err(CloseReason::graceful("handshake", close::POLICY)),
        };
        let refuse = |socket: &mut Self, id, problem: Problem, ending| {
            fail(id, problem, &mut socket.out);
            Err(ending)
        };
        let hello = match large_frames::is_large(&text) {
            true => tokio::time::timeout_at(deadline, large_frames::parse(text))
                .await
                .map_err(late)?,
            false => ClientEnvelope::parse(&text),
        };
        let (id, hello_token, instance, mut resume) = match hello {
            Ok(ClientEnvelope {
                id,
                frame:
                    ClientFrame::Hello {
                        token,
                        instance,
                        resume,
                    },
            }) => (id, token, instance, resume),
            Ok(ClientEnvelope { id, .. }) => {
                let problem = Problem::bad_request(
                    "hello_expected",
                    "the first frame on a WebSocket connection must be `hello`",
                );
                return refuse(self, id, problem, CloseReason::graceful("handshake", close::POLICY));
            }
            Err(bad) => {
                metrics::frame_rejected(bad.code);
                let problem = Problem::bad_request(bad.code, bad.detail);
                return refuse(
                    self,
                    bad.id.unwrap_or(0),
                    problem,
                    CloseReason::graceful("handshake", close::POLICY),
                );
            }
        };
        let Some(token) = hello_token.or(token) else {
            metrics::auth_failure("missing");
            let problem =
                Problem::unauthenticated("unauthenticated", "the token is missing; send it in the `hello` frame");
            return refuse(
                self,
                id,
                problem,
                CloseReason::graceful("unauthenticated", close::POLICY),
            );
        };
        let backend = Arc::clone(&self.gateway.backend);
        let client = self.client.clone();
        let admission = self.client.clone().scope(async {
            let identified = backend.identify(&token).await;
            let caller = identified.map_err(|problem| client.charge_failure(problem.code).err().unwrap_or(problem))?;
            client.authenticate(&caller.identity)?;
            if let Some(check) = backend.check_customer(&caller.identity) {
                check.await?;
            }
            Ok::<_, Problem>((caller, client.connect()?))
        });
        let identified = tokio::time::timeout_at(deadline, admission).await.map_err(late)?;
        let caller = match identified {
            Ok((caller, permit)) => {
                self.visitor_permit = permit;
                caller
            }
            Err(problem) if problem.retry_after_ms.is_some() => {
                return refuse(
                    self,
                    id,
                    problem,
                    CloseReason::graceful("unavailable", close::TRY_AGAIN),
                );
            }
            Err(problem) => {
                return refuse(
                    self,
                    id,
                    problem,
                    CloseReason::graceful("unauthenticated", close::POLICY),
                );
            }
        };
        if self.unlisted_origin.is_some() && self.unlisted_origin != caller.origin {
            metrics::auth_failure("origin");
            let detail =
                "the web page's origin is not allowed to connect; add it to `auth.allowed_origins` or to the token";
            let problem = Problem::new(StatusCode::FORBIDDEN, "origin_not_allowed", detail);
            return refuse(
                self,
                id,
                problem,
                CloseReason::graceful("unauthenticated", close::POLICY),
            );
        }
        let principals = self.gateway.settings.connections_per_principal;
        if let Err(limit) = place.greeted(caller.identity.tenant, caller.identity.principal(), principals) {
            metrics::rate_limited(limit);
            let detail = "this user has too many open connections";
            let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, "too_many_connections", detail);
            return refuse(self, id, problem, CloseReason::graceful("limit", close::TRY_AGAIN));
        }
        resume.enter_timeline(self.timeline);
        self.out.push(&ServerFrame::Welcome(self.welcome(&caller)));
        Ok(((caller, token), instance, resume))
    }

    fn welcome(&self, caller: &Caller) -> Welcome {
        let identity = &caller.identity;
        let subject = match (identity.customer(), identity.agent()) {
            (Some(customer), _) => customer.0.clone(),
            (None, Some(agent)) => agent.to_string(),
            (None, None) => caller.name.clone(),
        };
        Welcome {
            node: self.gateway.backend.node(),
            nodes: self.gateway.backend.nodes(),
            role: role_of(caller).to_owned(),
            subject,
            name: caller.name.clone(),
            at_ms: self.gateway.backend.now_ms(),
            expires_at_ms: caller.expires_at_ms,
            ping_ms: (self.page_idle_timeout() / 3).as_millis() as u64,
            timeline: self.timeline,
        }
    }

    async fn run_session(&mut self, connection: &mut Connection, mut monitored: Monitored) -> CloseReason {
        if self.is_site_promoted() {
            return CloseReason::SITE_PROMOTED;
        }
        let now = Instant::now();
        let mut expires_at_ms = connection.expires_at_ms();
        let mut token_ends = self.instant_of(expires_at_ms);
        let allowance = self.gateway.settings.rates.of(&connection.caller().identity);
        let mut offences = 0;
        (self.heard_at, self.ping_at) = (now, now + self.silence() / 3);
        self.block_list_checked_at = connection.caller().identity.customer().map(|_| now);
        let mut shutdown = self.shutdown.clone();
        let (mut stopping, mut timer) = (pin!(shutdown.fired()), pin!(sleep_until(self.ping_at)));
        // Most wakeups are for updates. An empty read passes through every layer of the WebSocket, and all connections
        // share the lock of the shutdown signal.
        let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let (input, stop) = (WakeFilter::new(task.clone()), WakeFilter::new(task));
        loop {
            // Pushes and jobs do not consume Tokio's cooperative budget, so consume it here to avoid starving other
            // tasks.
            tokio::task::coop::consume_budget().await;
            monitored.set_caller(connection.caller());
            connection.look_at_rights();
            if connection.is_over() {
                return CloseReason::cut("access_ended", close::POLICY);
            }
            if connection.expires_at_ms() < expires_at_ms {
                expires_at_ms = connection.expires_at_ms();
                token_ends = self.instant_of(expires_at_ms);
            }
            connection.start_reads(&self.out);
            let had_room = self.out.has_room();
            if had_room && let Some(news) = connection.subscription_news() {
                if let Err(ending) = self.take_news(connection, news) {
                    return ending;
                }
                continue;
            }
            if let Err(ending) = self.write_now() {
                return ending;
            }
            if !had_room && self.out.has_room() {
                continue; // nothing else would start the reads that waited for this room
            }
            let (writing, reading) = (self.writing(), connection.can_accept_frame());
            self.start_timeouts(writing, reading);
            let wake_at = self.next_deadline(connection).min(token_ends);
            if timer.deadline() != wake_at {
                timer.as_mut().reset(wake_at);
            }
            tokio::select! {
                io = poll_fn(|context| self.poll_io(context, &input)) => {
                    let mut next = match io {
                        Io::Read(message) => Poll::Ready(message),
                        Io::Written(Ok(())) => continue,
                        Io::Written(Err(_)) => return CloseReason::gone("broken"),
                    };
                    // Also handle the messages that are already buffered, while there is capacity.
                    while let Poll::Ready(message) = next {
                        if let Some(text) = match self.read(message) {
                            Err(ending) => return ending,
                            Ok(text) => text,
                        } {
                            let parsed = match large_frames::is_large(&text) {
                                true => Box::pin(large_frames::parse(text.clone())).await,
                                false => ClientEnvelope::parse(&text),
                            };
                            match allowance.take() {
                                Ok(()) => {
                                    offences = 0;
                                    self.frame(connection, text.len(), parsed);
                                }
                                Err(retry_after_ms) => {
                                    offences += 1;
                                    metrics::rate_limited("frames");
                                    if offences > RATE_VIOLATIONS_MAX {
                                        return CloseReason::graceful("rate_limited", close::TRY_AGAIN);
                                    }
                                    self.reject_rate_limited(parsed, retry_after_ms);
                                }
                            }
                        }
                        let more = connection.can_accept_frame() && self.out.has_room();
                        next = if more { self.poll_read(&input) } else { Poll::Pending };
                    }
                },
                news = connection.news() => {
                    if let Err(ending) = self.take_news(connection, news) {
                        return ending;
                    }
                }
                () = &mut timer => {
                    let now = Instant::now();
                    if now >= token_ends {
                        match connection.reload_session_end() {
                            Some(end_ms) if end_ms > expires_at_ms => expires_at_ms = end_ms,
                            _ => return CloseReason::graceful("token_expired", close::POLICY),
                        }
                        token_ends = self.instant_of(expires_at_ms);
                    }
                    if let Err(ending) = self.meet_deadlines(connection, now) {
                        return ending;
                    }
                }
                () = poll_fn(|_| stop.poll(|context| stopping.poll_unpin(context))) => return CloseReason::DRAINING,
            }
        }
    }

    /// Polls for what [`Self::start_timeouts`] has recorded that the task waits for.
    fn poll_io(&mut self, context: &mut Context<'_>, input: &WakeFilter) -> Poll<Io> {
        if self.is_writing
            && let Poll::Ready(result) = self.poll_write(context)
        {
            return Poll::Ready(Io::Written(result));
        }
        match self.is_reading {
            true => self.poll_read(input).map(Io::Read),
            false => Poll::Pending,
        }
    }

    fn poll_read(&mut self, input: &WakeFilter) -> Poll<Option<Result<Message, axum::Error>>> {
        input.poll(|context| self.io.poll_next_unpin(context))
    }

    /// Writes all queued frames and flushes the socket.
    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<Result<(), axum::Error>> {
        let mut now = None;
        while !self.out.is_empty() {
            ready!(self.io.poll_ready_unpin(context))?;
            let Some(message) = self.out.pop() else { break };
            self.io.start_send_unpin(message)?;
            self.unflushed = true;
            self.wrote_at = *now.get_or_insert_with(Instant::now);
        }
        ready!(self.io.poll_flush_unpin(context))?;
        self.unflushed = false;
        self.wrote_at = now.unwrap_or_else(Instant::now);
        Poll::Ready(Ok(()))
    }

    /// Writes as much as the socket accepts without waiting, and enforces the limits on the rest.
    fn write_now(&mut self) -> Result<(), CloseReason> {
        if let Some(reason) = self.out.abort_reason() {
            return Err(CloseReason::graceful(reason, close::TRY_AGAIN));
        }
        if self.writing() && self.write().now_or_never().is_some_and(|written| written.is_err()) {
            return Err(CloseReason::gone("broken"));
        }
        self.report_pending();
        // Check the limit after writing, so that a burst that the socket accepts does not count.
        if self.out.is_over() {
            metrics::slow_consumer_disconnect("client");
            return Err(CloseReason::cut("slow_consumer", close::TRY_AGAIN));
        }
        Ok(())
    }

    /// Handles everything that made [`Connection::news`] return.
    fn take_news(
        &mut self,
        connection: &mut Connection,
        (done, pushed): (Vec<JobResult>, Pushed),
    ) -> Result<(), CloseReason> {
        for done in done {
            connection.done(done, &mut self.out);
        }
        connection.take_outcomes(&mut self.out);
        let is_check = |push: &Push| matches!(push, Push::CheckAccess);
        if pushed.lost || pushed.pushes.iter().any(is_check) {
            if self.is_site_promoted() {
                return Err(CloseReason::SITE_PROMOTED);
            }
            if self.gateway.backend.is_stalled_for(connection.caller().identity.tenant) {
                return Err(CloseReason::STALLED);
            }
        }
        for push in pushed.pushes {
            match push {
                Push::Drain(url) => self.leave_at = Some(self.drain(url)),
                push => connection.pushed(push, &mut self.out),
            }
        }
        if pushed.lost {
            connection.resync_all();
        }
        Ok(())
    }

    fn is_site_promoted(&self) -> bool {
        self.gateway.backend.timeline() != self.timeline
    }

    /// Converts a time in Unix milliseconds to an instant that is at most a year away.
    fn instant_of(&self, at_ms: u64) -> Instant {
        let left_ms = at_ms.saturating_sub(self.gateway.backend.now_ms());
        Instant::now() + Duration::from_millis(left_ms.min(365 * 86_400_000))
    }

    /// Returns whether any frames are due or unflushed.
    fn writing(&self) -> bool {
        !(self.out.is_empty() || self.out.is_held()) || self.unflushed
    }

    async fn write(&mut self) -> Result<(), axum::Error> {
        poll_fn(|context| self.poll_write(context)).await
    }

    /// Records what the task is about to wait for, and starts the timeouts of the waits that are new.
    fn start_timeouts(&mut self, writing: bool, reading: bool) {
        if writing && !self.is_writing {
            self.wrote_at = Instant::now();
        }
        if reading && !self.is_reading {
            self.heard_at = Instant::now(); // backpressure must not count as client silence
        }
        (self.is_writing, self.is_reading) = (writing, reading);
    }

    fn write_deadline(&self) -> Option<Instant> {
        self.is_writing.then(|| self.wrote_at + self.gateway.settings.write)
    }

    fn idle_deadline(&self) -> Option<Instant> {
        self.is_reading.then(|| self.heard_at + self.silence())
    }

    /// Returns when [`Self::meet_deadlines`] has work next.
    fn next_deadline(&self, connection: &Connection) -> Instant {
        let others = [
            self.leave_at,
            self.write_deadline(),
            self.idle_deadline(),
            self.block_list_checked_at.map(|at| at + self.gateway.settings.idle / 2),
            connection.sweep_at(),
        ];
        others.into_iter().flatten().fold(self.ping_at, Instant::min)
    }

    /// Enforces the timeouts, and does the timed work that is due.
    fn meet_deadlines(&mut self, connection: &mut Connection, now: Instant) -> Result<(), CloseReason> {
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| now >= at);
        if is_due(self.leave_at) {
            return Err(CloseReason::DRAINING);
        }
        if is_due(self.write_deadline()) {
            metrics::slow_consumer_disconnect("client");
            return Err(CloseReason::cut("slow_consumer", close::TRY_AGAIN));
        }
        if is_due(self.idle_deadline()) {
            return Err(CloseReason::cut("idle", close::POLICY));
        }
        // Before its deadline, so that it shares a wakeup with a ping. It can be rare because commands are checked too.
        if is_due(self.block_list_checked_at.map(|at| at + self.gateway.settings.idle / 3)) {
            self.block_list_checked_at = Some(now);
            connection.check_block_list();
        }
        if is_due(connection.sweep_at()) {
            connection.sweep();
        }
        if now >= self.ping_at {
            self.ping_at = now + self.silence() / 3;
            if self.answers {
                self.out.push(&ServerFrame::Ping {});
            } else {
                self.out.ping();
            }
        }
        Ok(())
    }

    /// Returns how long the client may be silent before it is disconnected.
    fn silence(&self) -> Duration {
        if self.answers {
            self.page_idle_timeout()
        } else {
            self.gateway.settings.idle
        }
    }

    fn page_idle_timeout(&self) -> Duration {
        self.gateway.settings.idle.min(PAGE_IDLE_TIMEOUT)
    }

    fn frame(&mut self, connection: &mut Connection, bytes: usize, parsed: Parsed) {
        if bytes > FRAME_MAX_BYTES {
            // Respond with an error instead of disconnecting, because a client resends unanswered frames.
            metrics::frame_rejected("too_large");
            let detail = format!("the WebSocket frame exceeds the limit of {FRAME_MAX_BYTES} bytes");
            return self.refuse(parsed, Problem::bad_request("too_large", detail));
        }
        match parsed {
            Ok(ClientEnvelope {
                frame: ClientFrame::Pong {},
                ..
            }) => {
                self.answers = true;
                self.ping_at = self.heard_at + self.silence() / 3;
            }
            Ok(frame) => connection.frame(frame, &mut self.out),
            Err(BadFrame { id, code, detail }) => {
                metrics::frame_rejected(code);
                self.out.push(&ServerFrame::Error(ErrorFrame {
                    id,
                    code: code.to_owned(),
                    reason: None,
                    detail,
                    retry_after_ms: None,
                }));
            }
        }
    }

    fn reject_rate_limited(&mut self, parsed: Parsed, retry_after_ms: u64) {
        let problem = Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            "rate_limited",
            "too many WebSocket frames were sent; try again later",
        );
        let retry_after_ms = Some(retry_after_ms);
        self.refuse(
            parsed,
            Problem {
                retry_after_ms,
                ..problem
            },
        );
    }

    /// Responds to a frame with an error, without executing it.
    fn refuse(&mut self, parsed: Parsed, problem: Problem) {
        let id = parsed.map_or_else(|bad| bad.id, |frame| Some(frame.id));
        self.out.push(&problem.frame(id));
    }

    /// Asks the client to reconnect elsewhere after a random delay. Returns the time at which it will be disconnected.
    fn drain(&mut self, url: Option<String>) -> Instant {
        let after_ms = rand::rng().random_range(0..DRAIN_SPREAD_MS);
        self.out.push(&ServerFrame::Drain { url, after_ms });
        Instant::now() + Duration::from_millis(after_ms) + DRAIN_GRACE
    }

    /// Classifies an incoming message. Returns its text, `None` for a ping or pong, or the reason to close the
    /// connection.
    fn read(&mut self, message: Option<Result<Message, axum::Error>>) -> Result<Option<Utf8Bytes>, CloseReason> {
        let by_itself = matches!(message, Some(Ok(Message::Ping(_) | Message::Pong(_))));
        if !(self.answers && by_itself) {
            self.heard_at = Instant::now();
            self.ping_at = self.heard_at + self.silence() / 3;
        }
        if let (Some(info), Some(Ok(message))) = (&self.client_info, &message) {
            match message {
                Message::Ping(payload) | Message::Pong(payload) => info.on_control_frame(payload.len()),
                _ => info.on_message(),
            }
        }
        match message {
            None => Err(CloseReason::gone("client_gone")),
            Some(Ok(Message::Text(text))) => Ok(Some(text)),
            Some(Ok(Message::Ping(_) | Message::Pong(_))) => Ok(None),
            Some(Ok(Message::Close(_))) => Err(CloseReason::CLIENT_CLOSED),
            Some(Ok(Message::Binary(_))) => {
                metrics::frame_rejected("binary");
                Err(CloseReason::graceful("binary", close::UNSUPPORTED))
            }
            Some(Err(error)) => {
                self.unreadable = true;
                let (code, reason) = close_for(error).ok_or(CloseReason::gone("broken"))?;
                if code == close::TOO_LARGE {
                    metrics::frame_rejected("too_large");
                }
                Err(CloseReason::graceful(reason, code))
            }
        }
    }

    fn report_pending(&mut self) {
        let bytes = self.out.bytes();
        if bytes != self.reported_bytes && !self.out.is_held() {
            metrics::outbound_pending_bytes(bytes as i64 - self.reported_bytes as i64);
            self.reported_bytes = bytes;
        }
    }

    async fn end(mut self, place: AdmissionPermit, role: &'static str, ending: CloseReason) {
        metrics::connection_closed(role, self.transport, ending.reason);
        tracing::debug!(role, reason = ending.reason, "connection closed");
        drop(place);
        if let Some(code) = ending.code {
            let rest = async {
                while ending.write_rest && !self.out.is_empty() {
                    self.write().await?;
                }
                self.io
                    .send(Message::Close(Some(CloseFrame {
                        code,
                        reason: ending.reason.into(),
                    })))
                    .await
            };
            let is_flushed = matches!(timeout(CLOSE_TIMEOUT, rest).await, Ok(Ok(())));
            // Dropping a socket with unread input resets the connection, and the client could lose the close frame.
            if is_flushed && self.unreadable {
                sleep(Duration::from_millis(200)).await;
            } else if is_flushed {
                finish_close(&mut self.io).await;
            }
        } else if ending == CloseReason::CLIENT_CLOSED {
            finish_close(&mut self.io).await;
        }
        metrics::outbound_pending_bytes(-(self.reported_bytes as i64));
    }
}
