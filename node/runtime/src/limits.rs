//! Every limit of this crate, on one page. Those of the replicated state are in [`routing::limits`].

use std::time::Duration;

use protocol::limits::{FRAME_MAX_BYTES, FRAME_REST_MAX_BYTES};

/// How far a gateway's clock may be from the log's when conversations of a period are looked for, in milliseconds.
pub const GATEWAY_CLOCK_SKEW_MS: u64 = 300_000;
/// One HTTP request body, in bytes.
pub const REQUEST_MAX_BYTES: usize = FRAME_MAX_BYTES;
/// The head of one HTTP request, in bytes.
pub const HEAD_MAX_BYTES: usize = 64 << 10;
/// Until a request's whole body is there, for each MiB of it that was begun: 280 kbit/s.
pub const BODY_DEADLINE: Duration = Duration::from_secs(30);
/// Connections beyond a limit that are told so at a time; more are closed without a word.
pub const REJECTED_CONNECTIONS_MAX: usize = 64;
/// A whole policy as JSON, in bytes; as a command it is smaller, and must fit into one.
pub const POLICY_MAX_BYTES: usize = 2 << 20;
/// Connections that have been made and not yet accepted; the system may allow fewer (`net.core.somaxconn`).
pub const ACCEPT_QUEUE: u32 = 8_192;
/// Things that wait to be written to one socket before it is cut off as a slow reader.
pub const PUSHES_PENDING_MAX: usize = 1_024;
/// Conversations that one connection may follow.
pub const FOLLOWED_MAX: usize = 256;
/// Texts of one page, in bytes: with so much in it, it ends before its number of rows is reached.
pub const PAGE_TEXT_BYTES: usize = 256 << 10;
/// Lines of one report.
pub const REPORT_LINES_MAX: usize = 5_000;
/// A wallboard is made anew after this; a little less than the second after which a page asks again.
pub const WALLBOARD_CACHE_TTL: Duration = Duration::from_millis(900);
/// Agents on a wallboard.
pub const WALLBOARD_AGENTS_MAX: usize = 5_000;
/// Longest waits on a wallboard.
pub const WALLBOARD_LONGEST_WAITS: usize = 10;
/// The day on which clocks are put back.
pub const DAY_HOURS_MAX: u64 = 25;
/// Longest waits of a day.
pub const DAY_LONGEST: usize = 50;
/// Who was there when a period began is read from the changes of presence in so long before it.
pub const PRESENCES_BEFORE_MS: u64 = 31 * 86_400_000;
/// A period that a node replays.
pub const REPLAY_HOURS_MAX: u64 = 32 * 24;
/// Conversations in it.
pub const REPLAY_CONVERSATIONS_MAX: usize = 20_000;
/// For all runs of one replay.
pub const REPLAY_DEADLINE: Duration = Duration::from_secs(60);
/// The period of a report of feedback.
pub const FEEDBACK_HOURS_MAX: u64 = 400 * 24;
/// Answers in words that it has.
pub const FEEDBACK_WORDS: usize = 200;
/// For so long after the end of a conversation its surveys can be answered.
pub const SURVEY_OPEN_MS: u64 = 30 * 86_400_000;
/// For so long after it an order counts for it.
pub const ORDER_WINDOW_MS: u64 = 7 * 86_400_000;
/// Orders that count for one conversation.
pub const ORDERS_MAX: usize = 20;
/// Of a customer's conversations, so many of the newest are looked at for an order.
pub const ORDER_CONVERSATIONS_MAX: usize = 20;
/// What an order is worth, in any currency.
pub const ORDER_TOTAL_MAX: f64 = 1e9;
/// Rows that one report may look at.
pub const REPORT_ROWS_READ_MAX: usize = 500_000;
/// Rows of a report that are read at a time.
pub const REPORT_PAGE: usize = 1_000;
/// Entries of one page of a transcript.
pub const ENTRIES_PAGE_MAX: usize = 500;
/// Messages of a conversation that is exported at once, in bytes.
pub const EXPORT_MAX_BYTES: usize = 16 << 20;
/// So long somebody of the staff may read on in a conversation, by way of one node, until that is noted again.
pub const ACCESS_LOG_DEDUP_WINDOW: Duration = Duration::from_secs(600);
/// How long a client's command may take.
pub const COMMAND_DEADLINE: Duration = Duration::from_secs(10);
/// How long a query may take.
pub const QUERY_DEADLINE: Duration = Duration::from_secs(10);
/// A whole tenant as JSON, its agents included, in bytes; it is looked at, and never a command.
pub const TENANT_MAX_BYTES: usize = 16 << 20;
/// Conversations of one queue that are looked at before a change that may strand them.
pub const UNROUTABLE_SCAN_MAX: usize = 10_000;
/// Batches of events that wait for a shard's dispatcher; past it, listeners are told to read again.
pub const EVENTS_PENDING_MAX: usize = 4_096;
/// Settings of one command as JSON, before they are deflated, in bytes.
pub const JSON_COMMAND_MAX_BYTES: usize = 8 << 20;
/// Settings on their way between nodes, before they are deflated, in bytes: those of as many agents as there may be.
pub const REPLY_MAX_BYTES: usize = 128 << 20;
/// Decisions of one queue manager that are proposed and not yet settled.
pub const DECISIONS_IN_FLIGHT: usize = 256;
/// Messages that wait for one actor before its way in says no.
pub const MAILBOX_MAX: usize = 4_096;
/// A listening node that has been silent for so long has lost its connections.
pub const LISTENER_TIMEOUT: Duration = Duration::from_secs(3);
/// Between the signs of life of a listening node.
pub const LISTENER_HEARTBEAT: Duration = Duration::from_millis(750);
/// What finds no room on any disk is worth asking again after so long, in milliseconds: room is made by people.
pub const DISK_FULL_RETRY_MS: u64 = 5_000;
/// Customers who left are told to a new leader for so long: the one before may have died before it noticed.
pub const RECENTLY_LEFT_TTL: Duration = Duration::from_secs(10);
/// Those who left and are remembered, per shard; the oldest go first.
pub const RECENTLY_LEFT_MAX: usize = 16_384;
/// A page that answers `ping`, and says nothing for so long, is gone. It is asked after a third of it.
pub const PAGE_IDLE_TIMEOUT: Duration = Duration::from_secs(12);
/// Commands of one connection that are carried out or wait for one before them; past it the socket is not read.
pub const COMMANDS_IN_FLIGHT_MAX: usize = 32;
/// Entries that one read of a connection asks for.
pub const READ_PAGE: usize = 50;
/// Reads of transcripts of one connection at a time.
pub const READS_IN_FLIGHT_MAX: usize = 4;
/// A connection reads on while less than this waits to be written.
pub const READ_BUFFER_BYTES: usize = 512 << 10;
/// Cursors of conversations that a connection keeps, beside those it follows.
pub const REMEMBERED_MAX: usize = 1_024;
/// A connection asks where a waiting conversation stands after a tenth of what it may have to wait, within these bounds.
pub const WAIT_STATUS_INTERVAL_MIN: Duration = Duration::from_secs(5);
/// See [`WAIT_STATUS_INTERVAL_MIN`].
pub const WAIT_STATUS_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Keys of conversations and customers that a shard has at hand to seal their next rows.
pub const CIPHER_CACHE_MAX: usize = 16_384;
/// Ids that may stand for one customer.
pub const MERGED_MAX: usize = 100;
/// Requests that one webhook has at a time.
pub const WEBHOOK_CONCURRENCY: usize = 8;
/// Events of one webhook that are read and not delivered; past it, it reads no further.
pub const WEBHOOK_OPEN_MAX: usize = 500;
/// Events among them that the receiver has refused; past it, the oldest is parked.
pub const WEBHOOK_HELD_MAX: usize = 150;
/// Events that were given up and are remembered one by one.
pub const WEBHOOK_PARKED_MAX: usize = 150;
/// What is refused for so long is given up, in milliseconds: three days.
pub const WEBHOOK_RETRY_WINDOW_MS: u64 = 3 * 24 * 3_600_000;
/// A receiver has to answer in this time.
pub const WEBHOOK_RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Files that a node has in its memory as a whole, to have them scanned or brought to a store; others wait.
pub const FILE_CONCURRENCY: usize = 8;
/// How long a node looks through what was said before it tells what it has found.
pub const SEARCH_TIME: Duration = Duration::from_millis(150);
/// How long a search goes on in this way before somebody is answered.
pub const SEARCH_RESPONSE_BUDGET: Duration = Duration::from_secs(2);
/// Closed conversations that a search reads at a time, before it opens what was said in them.
pub const SEARCH_SPAN_CONVERSATIONS: usize = 500;
/// How long a node caches a value that is derived from tenant configuration, such as a widget or a channel account.
pub const CACHE_TTL: Duration = Duration::from_secs(5);
/// The capacity of each such cache.
pub const CACHE_ENTRIES_MAX: u64 = 10_000;
/// One mail, in bytes: a file of ten MiB in Base64, and some words.
pub const MAIL_MAX_BYTES: usize = 16 << 20;
/// Connections of mail servers, each of which may hold a whole mail; more wait to be accepted.
pub const MAIL_CONNECTIONS_MAX: usize = 256;
/// Mailboxes to which one mail may come at once.
pub const MAIL_RECIPIENTS_MAX: usize = 100;
/// Between looks at how far calendars reach, and by which rules they were made.
pub const CALENDAR_POLL_INTERVAL: Duration = Duration::from_secs(600);

const _: () = assert!(COMMANDS_IN_FLIGHT_MAX < routing::limits::IDEMPOTENCY_WINDOW);
const _: () = assert!(READ_PAGE * READS_IN_FLIGHT_MAX < PUSHES_PENDING_MAX);
const _: () = assert!(READ_PAGE <= ENTRIES_PAGE_MAX);
const _: () = assert!(REMEMBERED_MAX * 80 < FRAME_REST_MAX_BYTES);
// A page travels between nodes in one frame, as binary.
const _: () = assert!(4 * (PAGE_TEXT_BYTES + FRAME_MAX_BYTES) < cluster::limits::FRAME_MAX_BYTES);
