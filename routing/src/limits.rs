//! The size, count and time limits of the state machine, with compile-time checks of the relations between them.

/// The maximum size of the text of a message or note, in bytes.
pub const BODY_MAX_BYTES: usize = 32 << 10;
/// The maximum number of entries, and of events, in one transaction.
pub const TRANSACTION_ITEMS_MAX: usize = 32;
/// The maximum stored size of a conversation's record, in bytes. It lets one reply hold the records of a whole page.
pub const CONVERSATION_RECORD_MAX_BYTES: u64 = 16 << 10;
/// The maximum length of a customer ID, in bytes.
pub const CUSTOMER_MAX_BYTES: usize = 128;
/// The maximum length of a name or short label (queue, agent, skill, channel, reason or rule), in bytes.
pub const NAME_MAX_BYTES: usize = 64;
/// The maximum number of open conversations per customer, including snoozed ones. If the tenant's `open_per_channel`
/// setting is higher, that setting applies instead.
pub const OPEN_PER_CUSTOMER_MAX: usize = 20;
/// The maximum number of attributes that a customer may set on one conversation, including those from their token.
pub const ATTRIBUTES_MAX: usize = 64;
/// The maximum combined size of the keys and text values of the attributes that a customer sets, in bytes.
pub const CUSTOMER_ATTRIBUTES_MAX_BYTES: usize = ATTRIBUTES_MAX * (ATTRIBUTE_KEY_MAX_BYTES + ATTRIBUTE_VALUE_MAX_BYTES);
/// The maximum number of attributes on one conversation, from all sources. Customers are limited to [`ATTRIBUTES_MAX`],
/// which leaves room for attributes set by staff, bots and the platform.
pub const ALL_ATTRIBUTES_MAX: usize = ATTRIBUTES_MAX + 64;
/// The maximum combined size of the keys and text values of a conversation's attributes, in bytes. The limit keeps a
/// conversation small enough for one network frame and one storage row.
pub const ALL_ATTRIBUTES_MAX_BYTES: usize = CUSTOMER_ATTRIBUTES_MAX_BYTES + (24 << 10);
/// The maximum length of an attribute's key, in bytes.
pub const ATTRIBUTE_KEY_MAX_BYTES: usize = 64;
/// The maximum length of an attribute's text value, in bytes.
pub const ATTRIBUTE_VALUE_MAX_BYTES: usize = 1024;
/// The maximum number of decimal places in a numeric attribute value. A value with more places is rounded.
pub const DECIMAL_PLACES_MAX: u8 = 18;
/// The maximum number of required and preferred skills, combined, for one conversation.
pub const REQUIREMENTS_MAX: usize = 16;
/// The maximum number of skills that one agent can have.
pub const AGENT_SKILLS_MAX: usize = 64;
/// The maximum number of attributes that one agent can have.
pub const AGENT_ATTRIBUTES_MAX: usize = 32;
/// The maximum number of conditions that a conversation can place on agent attributes. It also limits the number of
/// values in one condition.
pub const SELECTORS_MAX: usize = 16;
/// The maximum number of queues that one agent can be a member of.
pub const AGENT_QUEUES_MAX: usize = 64;
/// The maximum number of teams that one agent can be a member of.
pub const AGENT_TEAMS_MAX: usize = 32;
/// The range of valid skill levels. A higher level means greater proficiency.
pub const SKILL_LEVELS: std::ops::RangeInclusive<u8> = 1..=10;
/// The highest conversation priority. The lowest is 0, and the default is [`PRIORITY_DEFAULT`].
pub const PRIORITY_MAX: u8 = 9;
/// The number of distinct priority levels, from 0 to [`PRIORITY_MAX`].
pub const PRIORITIES: usize = PRIORITY_MAX as usize + 1;
/// The priority of a conversation for which no routing rule sets one.
pub const PRIORITY_DEFAULT: u8 = 5;
/// The maximum number of candidate queues that routing can select for a new conversation. The conversation joins the
/// first one that admits it.
pub const ADMISSION_QUEUES_MAX: usize = 8;
/// The maximum number of channels that one agent's capacity settings can list.
pub const CHANNELS_MAX: usize = 16;
/// The maximum number of escalation steps per queue.
pub const ESCALATIONS_MAX: usize = 8;
/// The maximum number of relaxation steps per queue. Each step lowers the skill requirements of a conversation that is
/// still waiting.
pub const RELAXATIONS_MAX: usize = 8;
/// The maximum number of overflow rings (groups of backup agents) per queue, not counting the primary agents in tier 0.
pub const RINGS_MAX: usize = 7;
/// The maximum number of waiting conversations that are updated when a queue's escalation, skill relaxation or overflow
/// settings change. To keep the command fast, only the oldest conversations get new deadlines.
pub const REARM_MAX: usize = 10_000;
/// The minimum time that backup agents keep serving an overloaded queue, in milliseconds. It prevents them from being
/// added and removed repeatedly as the load fluctuates.
pub const RING_SHARED_AT_LEAST_MS: u64 = 60_000;
/// The minimum number of recent conversations needed to act on a queue's service level. With a smaller sample, a low
/// service level does not add backup agents to the queue.
pub const SERVICE_LEVEL_SAMPLE_MIN: u32 = 5;
/// The maximum number of wait estimates that the queue manager keeps for conversations that have been offered to an
/// agent. An estimate is needed again if the offer is not accepted.
pub const RETAINED_ESTIMATES_MAX: usize = 4_096;
/// The longest wait estimate that is reported, in milliseconds (24 hours). Longer estimates would be unreliable,
/// because they assume that staffing stays constant.
pub const ESTIMATE_MAX_MS: u64 = 24 * 3_600_000;
/// The maximum number of agents to whom one conversation can be offered at once.
pub const PARALLEL_OFFERS_MAX: usize = 8;
/// The maximum number of participants and pending invitations in one conversation, not counting the customer and the
/// assignee.
pub const PARTICIPANTS_MAX: usize = 8;
/// The default timeout for an invitation to join a conversation, in milliseconds. It applies when the queue's
/// `offer_timeout_ms` is 0.
pub const INVITATION_MS: u64 = 20_000;
/// The highest value that an agent's rate limit can be set to, in offers per time window.
pub const RATE_MAX: u8 = 32;
/// The upper limit of the `batch_max` setting, which controls how many conversations and agents are matched in one
/// batch.
pub const BATCH_MAX: u8 = 64;
/// The maximum number of business hours calendars per tenant.
pub const CALENDARS_MAX: usize = 256;
/// The maximum number of weekly opening periods per calendar.
pub const WEEKLY_HOURS_MAX: usize = 64;
/// The maximum number of exceptions, such as holidays, per calendar.
pub const EXCEPTIONS_MAX: usize = 512;
/// The maximum number of precomputed opening intervals per calendar.
pub const OPEN_HOURS_MAX: usize = 4_096;
/// The number of recent versions of a tenant's routing policy that the state retains.
pub const RETAINED_POLICY_VERSIONS: usize = 16;
/// The maximum length of a short free-text field, such as a change note or a callback contact, in bytes.
pub const REMARK_MAX_BYTES: usize = 512;
/// The maximum number of free-text answers in one survey response.
pub const SURVEY_COMMENTS_MAX: usize = 16;
/// The maximum length of a free-text survey answer or a rating comment, in bytes.
pub const SURVEY_COMMENT_MAX_BYTES: usize = 2_000;
/// The longest time for which a conversation can be snoozed, in milliseconds (one year).
pub const SCHEDULE_MAX_MS: u64 = 366 * 24 * 3_600_000;
/// How long a conversation is reserved for an agent whose return ended its snooze, in milliseconds.
pub const RETURNED_AGENT_WAIT_MS: u64 = 60_000;
/// The highest customer satisfaction (CSAT) rating. Ratings of 4 and 5 count as satisfied.
pub const RATING_MAX: u8 = 5;
/// The maximum number of [results](crate::report::Results) that a conversation keeps. Each reopening adds about five.
pub const RESULTS_MAX: usize = 500;
/// The number of past 15-minute metric intervals that the state retains in addition to the current one.
pub const RETAINED_REPORT_INTERVALS: u64 = 4;
/// The maximum number of metric rows kept in memory per tenant. Above this limit, the oldest rows are emitted as events
/// and removed early.
pub const REPORT_ROWS_MAX: usize = 100_000;
/// The maximum number of repeat contacts that one command counts.
pub const REPEATS_BATCH_MAX: usize = 500;
/// The maximum number of conversations that one command imports.
pub const IMPORT_BATCH_MAX: usize = 100;
/// The default first contact resolution (FCR) window, in milliseconds (seven days). A customer who returns within it
/// counts as a repeat contact.
pub const FCR_WINDOW_MS: u64 = 7 * 24 * 3_600_000;
/// The maximum time credited to an agent's metrics in a single update, in milliseconds (one day). The cap keeps a long
/// outage from being counted in full as working time.
pub const REPORT_SPAN_MAX_MS: u64 = 24 * 3_600_000;
/// The maximum number of routing rules per tenant.
pub const RULES_MAX: usize = 256;
/// The maximum number of SLA policies of a tenant.
pub const SLAS_MAX: usize = 128;
/// The number of conversations to which one command applies a changed SLA policy or calendar.
pub const SLA_REVIEW_BATCH: usize = 256;
/// The maximum number of weighted outcomes that one routing rule can split its traffic across.
pub const RULE_PARTS_MAX: usize = 16;
/// The maximum length of a routing rule's expression, in bytes.
pub const RULE_MAX_BYTES: usize = 2048;
/// The maximum number of queues per tenant.
pub const QUEUES_MAX: usize = 4_096;
/// The maximum number of agents per tenant.
pub const AGENTS_MAX: usize = 100_000;
/// The maximum number of skills per tenant.
pub const SKILLS_MAX: usize = 4_096;
/// The minimum retention period of a tenant's event feed, in milliseconds (seven days).
pub const FEED_RETENTION_MS: u64 = 7 * 24 * 3_600_000;
/// The length of one time segment of the event feed, in milliseconds (one hour). Expired items are deleted a whole
/// segment at a time.
pub const FEED_PART_MS: u64 = 3_600_000;
/// The minimum retention period of a tenant's audit log, in milliseconds. It is two years, so that an annual audit can
/// also cover the previous year.
pub const AUDIT_RETENTION_MS: u64 = 2 * 366 * 24 * 3_600_000;
/// The length of one time segment of the audit log, in milliseconds (30 days). Expired records are deleted a whole
/// segment at a time.
pub const AUDIT_PART_MS: u64 = 30 * 24 * 3_600_000;
/// The maximum number of configuration resources per tenant.
pub const RESOURCES_MAX: usize = 20_000;
/// The maximum size of a configuration resource's JSON body, in bytes.
pub const RESOURCE_BODY_MAX_BYTES: usize = 120 << 10;
/// The maximum number of queues and other resources that one configuration resource can depend on.
pub const RESOURCE_NEEDS_MAX: usize = 64;
/// The maximum number of configuration resources that one command can change.
pub const RESOURCE_CHANGES_MAX: usize = 1_000;
/// The maximum size of the progress record (checkpoint) that an event feed consumer can save, in bytes.
pub const CHECKPOINT_MAX_BYTES: usize = 64 << 10;
/// The maximum number of conversations that one command can erase. The same limit applies separately to customers.
pub const ERASE_BATCH_MAX: usize = 1_000;
/// The maximum number of files of erased conversations that one command can delete.
pub const RELEASE_BATCH_MAX: usize = 64;
/// The number of deleted files that a tenant remembers, so that concurrent deletions release a file's quota only once.
pub const DELETED_FILES_MAX: usize = 16 * RELEASE_BATCH_MAX;
/// The maximum number of legal holds per tenant.
pub const HOLDS_MAX: usize = 1_000;
/// The maximum number of contact updates in one command.
pub const CONTACT_UPDATES_MAX: usize = 1_000;
/// The maximum number of profile fields that one contact update can change.
pub const CUSTOMER_FIELDS_MAX: usize = 64;
/// The maximum size of the notes on a contact or company, in bytes.
pub const CONTACT_NOTES_MAX_BYTES: usize = 8 << 10;
/// The maximum length of a customer's channel address, in bytes. It is the length limit of an email address.
pub const ADDRESS_MAX_BYTES: usize = 254;
/// The maximum size of one file attachment, in bytes (10 MiB).
pub const FILE_MAX_BYTES: u64 = 10 << 20;
/// The maximum size of a file that staff attach to an email, in bytes (25 MiB).
pub const STAGED_FILE_MAX_BYTES: u64 = 25 << 20;
/// The maximum size of a file of an inbound email, in bytes. It exceeds the limit for the email itself, because the
/// body is stored as both text and HTML, and grows when it is converted to UTF-8.
pub const EMAIL_FILE_MAX_BYTES: u64 = 128 << 20;
/// The maximum length of a file name, in bytes.
pub const FILE_NAME_MAX_BYTES: usize = 255;
/// The maximum length of a file's media type, in bytes (RFC 6838, section 4.2).
pub const MEDIA_TYPE_MAX_BYTES: usize = 255;
/// The size of the chunks that a file is split into for replication, in bytes. Chunks are small to avoid delaying chat
/// messages.
pub const FILE_PART_MAX_BYTES: usize = 64 << 10;
/// The maximum number of unfinished uploads per tenant.
pub const UPLOADS_MAX: usize = 1_000;
/// The part of [`UPLOADS_MAX`] that customers, including those on channels, can use. The rest is reserved for staff.
pub const CUSTOMER_UPLOADS_MAX: usize = 750;
/// The part of [`CUSTOMER_UPLOADS_MAX`] that anonymous visitors can use.
pub const VISITOR_UPLOADS_MAX: usize = 250;
/// The maximum number of unfinished uploads in one conversation. Customers can use half of them.
pub const UPLOADS_PER_CONVERSATION_MAX: usize = 64;
/// The maximum number of unfinished uploads of one uploader.
pub const UPLOADS_PER_UPLOADER_MAX: usize = 32;
/// The maximum number of unfinished uploads of one anonymous visitor.
pub const UPLOADS_PER_VISITOR_MAX: usize = 8;
/// The idle time after which an anonymous visitor's unfinished upload can be discarded, in milliseconds (one hour).
pub const VISITOR_UPLOAD_TTL_MS: u64 = 3_600_000;
/// The maximum number of open conversations of anonymous visitors per tenant.
pub const VISITOR_CONVERSATIONS_MAX: usize = 50_000;
/// The divisor for the part of a tenant's storage and open conversations that a flood from strangers cannot take.
pub const RESERVE_DIVISOR: u64 = 10;
/// The idle time after which an unfinished upload can be discarded, in milliseconds (one day).
pub const UPLOAD_TTL_MS: u64 = 24 * 3_600_000;
/// The maximum total size of the files that a tenant stores in the cluster, in bytes (64 GiB).
pub const FILES_MAX_BYTES: u64 = 64 << 30;
/// The maximum number of open conversations per tenant.
pub const CONVERSATIONS_MAX: usize = 2_000_000;
/// The number of recent command results that are retained per client instance to answer retries.
pub const IDEMPOTENCY_WINDOW: usize = 64;
/// The maximum number of client instances that each user or API key can have in the idempotency cache, which stores
/// command results for retries. The least recently used instance is evicted first.
pub const WINDOWS_PER_PRINCIPAL_MAX: usize = 64;
/// How long the idempotency cache keeps a client instance's command results after its last command, in milliseconds
/// (one day).
pub const IDEMPOTENCY_TTL_MS: u64 = 24 * 3_600_000;
/// The maximum number of opaque idempotency keys that a tenant keeps. The oldest is evicted first.
pub const OPAQUE_KEYS_MAX: usize = 1_000_000;
/// The number of recent items of an agent's event stream that are retained for clients that reconnect.
pub const AGENT_STREAM_WINDOW: usize = 64;
/// The maximum number of top candidates that a routing explanation lists.
pub const EXPLAINED_CANDIDATES: usize = 5;
/// The maximum number of agents who can be temporarily excluded from one conversation, for example after declining it.
pub const DECLINES_MAX: usize = 32;
/// The maximum number of third parties who can take part in one conversation through an external channel. Every message
/// is sent to each of them.
pub const EXTERNAL_PARTICIPANTS_MAX: usize = 8;
/// The maximum number of tags per conversation.
pub const TAGS_MAX: usize = 64;
/// The maximum number of conversations that can be merged directly into one conversation.
pub const MERGED_MAX: usize = 64;
/// How long replies to a merged conversation are passed on to its target, in milliseconds.
pub const MERGE_FORWARD_MS: u64 = 30 * 24 * 3_600_000;
/// How long after closing a conversation staff can reopen it and have the reports omit the closure, in milliseconds.
pub const UNDO_CLOSE_MS: u64 = 5 * 60_000;
/// The maximum number of open conversations on one channel that can be assigned to an agent by hand.
pub const ASSIGNED_MAX: usize = 10_000;
/// The maximum number of distinct agents who can be mentioned in one conversation.
pub const MENTIONED_AGENTS_MAX: usize = 64;
/// The maximum number of browsers and devices that are notified of one conversation.
pub const PUSH_SUBSCRIPTIONS_MAX: usize = 5;
/// The maximum length of a Web Push subscription's URL or a device token, in bytes.
pub const PUSH_ENDPOINT_MAX_BYTES: usize = 2048;
/// The maximum length of each base64url-encoded key of a Web Push subscription, in bytes.
pub const PUSH_KEY_MAX_BYTES: usize = 128;
/// The maximum number of agents that one note can mention.
pub const MENTIONED_MAX: usize = 16;
/// The maximum number of unseen mentions that are retained per agent. The oldest are dropped first.
pub const UNSEEN_MENTIONS_MAX: usize = 100;
/// The number of recent message IDs from a channel provider that each conversation retains per direction. They are used
/// to detect duplicate deliveries and to match delivery reports to messages.
pub const INBOUND_DEDUP_WINDOW: usize = 64;
/// The number of inbound events whose IDs a conversation remembers. It covers the largest batch that a service redelivers.
pub const RECEIVED_IDS_MAX: usize = 1_024;
/// The maximum number of files in one event from a messaging service.
pub const EVENT_FILES_MAX: usize = 64;
/// The maximum number of files per conversation that wait to be downloaded.
pub const DOWNLOADS_MAX: usize = 256;
/// How long the download of a file is retried, in milliseconds (six hours).
pub const DOWNLOAD_WINDOW_MS: u64 = 6 * 3_600_000;
/// The maximum size of the value that a messaging service needs in a reply, in bytes.
pub const REPLY_CONTEXT_MAX_BYTES: usize = 2 << 10;
/// How long an inbound email is remembered for deduplication and threading, in milliseconds (30 days). The emails of
/// an open conversation do not expire.
pub const EMAIL_MEMORY_MS: u64 = 30 * 24 * 3_600_000;
/// The maximum number of rows in each of a tenant's email tables. An inbound email takes up to two rows.
pub const EMAIL_ROWS_MAX: usize = 200_000;
/// The number of open conversations from which on a sender's new email is quarantined.
pub const OPEN_PER_EMAIL_SENDER_MAX: usize = 50;
/// The same limit for an address that sends for many people, such as that of a web form.
pub const OPEN_PER_SHARED_SENDER_MAX: usize = 2_000;
/// The maximum number of system messages, such as greetings, that are emailed to one address per day.
pub const ACKNOWLEDGMENTS_PER_DAY_MAX: u16 = 5;
/// The maximum number of bot messages that are emailed to one address per day.
pub const BOT_EMAILS_PER_DAY_MAX: u16 = 20;
/// The maximum number of automatic emails that one `From` address can trigger per hour, whoever receives them.
pub const AUTOMATIC_EMAILS_PER_SENDER_MAX: u16 = 100;
/// How long the server keeps trying to deliver an outbound message, in milliseconds (three days). Redelivered inbound
/// messages are recognized for at least this long after a conversation's last message.
pub const REACHABLE_FOR_MS: u64 = 3 * 24 * 3_600_000;
/// The maximum number of outbound messages per conversation that can be queued for delivery to a channel provider.
/// Further messages fail immediately.
pub const UNSENT_MAX: usize = 1_000;
/// How long a closed conversation stays in memory after it last changed or was restored, in milliseconds (one minute),
/// unless the tenant sets `evict_after_ms`.
pub const EVICT_AFTER_MS: u64 = 60_000;
/// The minimum of a tenant's `evict_after_ms`. A stored conversation must be read and restored within this time.
pub const EVICT_AFTER_MIN_MS: u64 = 1_000;
/// The maximum of a tenant's `evict_after_ms` (one hour).
pub const EVICT_AFTER_MAX_MS: u64 = 3_600_000;
/// The encoded size in bytes above which a closed conversation is stored without its routing details, so that it fits
/// into one storage row and one command.
pub const CLOSED_MAX_BYTES: u64 = 120 << 10;
/// The maximum encoded size in bytes of the customer's command results that leave memory with a conversation.
pub const EVICTED_WINDOWS_MAX_BYTES: u64 = 4 << 10;
/// The time within which an ended call's recording and transcript are expected, in milliseconds (one hour). Retention
/// spares the call until then.
pub const CALL_RETENTION_MS: u64 = 3_600_000;
/// The maximum number of users whose read position is tracked in one conversation.
pub const READERS_MAX: usize = 64;
/// How long a reopened or resumed conversation is reserved for its last agent, in milliseconds.
pub const LAST_AGENT_WAIT_MS: u64 = 30_000;
/// The maximum length of the text that describes the deciding factor in a routing explanation, in bytes.
pub const EXPLANATION_TEXT_MAX_BYTES: usize = 256;
/// The maximum number of failed eligibility checks that a routing explanation lists. The limit allows for one check per
/// skill and attribute, plus the general checks.
pub const EXPLAINED_PREDICATES: usize = 48;
/// The maximum value of any duration setting, in milliseconds (30 days).
pub const DURATION_MAX_MS: u64 = 30 * 24 * 3_600_000;

const _: () = assert!(PRIORITY_DEFAULT <= PRIORITY_MAX);
const _: () = assert!(EXPLAINED_CANDIDATES <= 16);
const _: () = assert!(REQUIREMENTS_MAX + SELECTORS_MAX + 12 <= EXPLAINED_PREDICATES);
