//! Every limit of this crate, on one page, with the relations between them asserted.

/// A message's or note's body, in bytes.
pub const BODY_MAX_BYTES: usize = 32 << 10;
/// A customer's name, in bytes.
pub const CUSTOMER_MAX_BYTES: usize = 128;
/// Any other name (queue, agent, skill, channel, reason, rule), in bytes.
pub const NAME_MAX_BYTES: usize = 64;
/// Conversations that a customer may have open by what they do themselves, put off or not, unless the tenant allows more on one channel.
pub const OPEN_PER_CUSTOMER_MAX: usize = 20;
/// Attributes that a customer may give one conversation, including those of their token.
pub const ATTRIBUTES_MAX: usize = 64;
/// The keys and text values of a customer's attributes together, in bytes.
pub const CUSTOMER_ATTRIBUTES_MAX_BYTES: usize = ATTRIBUTES_MAX * (ATTRIBUTE_KEY_MAX_BYTES + ATTRIBUTE_VALUE_MAX_BYTES);
/// All attributes of one conversation. Only staff, bots and the platform can use the room beyond [`ATTRIBUTES_MAX`].
pub const ALL_ATTRIBUTES_MAX: usize = ATTRIBUTES_MAX + 64;
/// The keys and text values of all attributes together, in bytes. A conversation must fit into one frame and one stored row.
pub const ALL_ATTRIBUTES_MAX_BYTES: usize = CUSTOMER_ATTRIBUTES_MAX_BYTES + (24 << 10);
/// An attribute's key, in bytes.
pub const ATTRIBUTE_KEY_MAX_BYTES: usize = 64;
/// An attribute's text value, in bytes.
pub const ATTRIBUTE_VALUE_MAX_BYTES: usize = 1024;
/// Places behind the point of a decimal number; more are rounded.
pub const DECIMAL_PLACES_MAX: u8 = 18;
/// Skills that one conversation may ask for, required and preferred together.
pub const REQUIREMENTS_MAX: usize = 16;
/// Skills of one agent.
pub const AGENT_SKILLS_MAX: usize = 64;
/// Attributes of one agent.
pub const AGENT_ATTRIBUTES_MAX: usize = 32;
/// Selectors of one conversation, and values that one of them names.
pub const SELECTORS_MAX: usize = 16;
/// Queues of one agent.
pub const AGENT_QUEUES_MAX: usize = 64;
/// Lowest and highest level of a skill.
pub const SKILL_LEVELS: std::ops::RangeInclusive<u8> = 1..=10;
/// Highest priority; 0 is the lowest and the default is [`PRIORITY_DEFAULT`].
pub const PRIORITY_MAX: u8 = 9;
/// Number of priorities.
pub const PRIORITIES: usize = PRIORITY_MAX as usize + 1;
/// Priority of what no rule classifies.
pub const PRIORITY_DEFAULT: u8 = 5;
/// Queues that one command may name, in order of admission.
pub const ADMISSION_QUEUES_MAX: usize = 8;
/// Channels that one agent's capacity may name.
pub const CHANNELS_MAX: usize = 16;
/// Steps of escalation of one queue.
pub const ESCALATIONS_MAX: usize = 8;
/// Steps of relaxation of one queue.
pub const RELAXATIONS_MAX: usize = 8;
/// Rings of one queue, tier 0 not counted.
pub const RINGS_MAX: usize = 7;
/// Conversations of a queue that begin anew with its escalations, relaxations and rings when those change; the oldest.
pub const REARM_MAX: usize = 10_000;
/// A ring that is shared stays so for at least so long, in milliseconds, however soon its rule ends.
pub const RING_SHARED_AT_LEAST_MS: u64 = 60_000;
/// A service level over fewer conversations than this lends nobody.
pub const SERVICE_LEVEL_SAMPLE_MIN: u32 = 5;
/// Estimates of conversations that are offered, and may wait again, that the queue manager remembers.
pub const ESTIMATES_KEPT: usize = 4_096;
/// Longest wait estimate that is reported, in milliseconds: 24 hours. Estimates assume constant staffing, which does not hold for longer.
pub const ESTIMATE_MAX_MS: u64 = 24 * 3_600_000;
/// Agents to whom one conversation is offered at once.
pub const PARALLEL_OFFERS_MAX: usize = 8;
/// Participants of one conversation beside its customer and its owner, invited ones counted.
pub const PARTICIPANTS_MAX: usize = 8;
/// How long an invitation waits where the queue's offers need no answer, in milliseconds.
pub const INVITATION_MS: u64 = 20_000;
/// Highest number of new assignments in a window that a rate may name.
pub const RATE_MAX: u8 = 32;
/// Conversations and agents that are matched together, at most.
pub const BATCH_MAX: u8 = 64;
/// Calendars of one tenant.
pub const CALENDARS_MAX: usize = 256;
/// Weekly hours of one calendar.
pub const WEEKLY_HOURS_MAX: usize = 64;
/// Exceptions of one calendar.
pub const EXCEPTIONS_MAX: usize = 512;
/// Open intervals that one calendar may carry.
pub const OPEN_HOURS_MAX: usize = 4_096;
/// Versions of a tenant's policy that the state keeps whole.
pub const POLICY_VERSIONS_KEPT: usize = 16;
/// What a change of the policy was for, a contact for a callback, a comment with a rating, in bytes.
pub const REMARK_MAX_BYTES: usize = 512;
/// Questions of a survey that are answered in words.
pub const SURVEY_COMMENTS_MAX: usize = 16;
/// One such answer.
pub const SURVEY_COMMENT_MAX_BYTES: usize = 2_000;
/// How far ahead a conversation may be scheduled, in milliseconds: a year.
pub const SCHEDULE_MAX_MS: u64 = 366 * 24 * 3_600_000;
/// How long who was put off until an agent's return waits for that agent alone, in milliseconds.
pub const RETURNED_AGENT_WAIT_MS: u64 = 60_000;
/// Highest rating (CSAT); 4 and 5 are satisfied.
pub const RATING_MAX: u8 = 5;
/// Quarter hours of KPIs that the state keeps, the current one not counted.
pub const REPORT_INTERVALS_KEPT: u64 = 4;
/// Rows of KPIs that the state keeps of one tenant; beyond them the oldest leave early.
pub const REPORT_ROWS_MAX: usize = 100_000;
/// Resolutions that the state remembers of one tenant, to count who comes back; beyond them the oldest count as not repeated.
pub const RESOLUTIONS_MAX: usize = 200_000;
/// First contact resolution: who does not come back within so long was helped, in milliseconds: seven days.
pub const FCR_WINDOW_MS: u64 = 7 * 24 * 3_600_000;
/// An agent's time is measured over at most so long at once, in milliseconds: a day.
pub const REPORT_SPAN_MAX_MS: u64 = 24 * 3_600_000;
/// Rules of one tenant.
pub const RULES_MAX: usize = 256;
/// Parts of one rule.
pub const RULE_PARTS_MAX: usize = 16;
/// A rule's expression, in bytes.
pub const RULE_MAX_BYTES: usize = 2048;
/// Queues, agents, skills of one tenant.
pub const QUEUES_MAX: usize = 4_096;
/// Agents of one tenant.
pub const AGENTS_MAX: usize = 100_000;
/// Skills of one tenant.
pub const SKILLS_MAX: usize = 4_096;
/// How long a tenant's feed is kept, at least, in milliseconds: seven days.
pub const FEED_RETENTION_MS: u64 = 7 * 24 * 3_600_000;
/// The feed is dropped in parts of this length, in milliseconds.
pub const FEED_PART_MS: u64 = 3_600_000;
/// How long a tenant's audit log is kept, at least, in milliseconds: two years. Whoever looks into a year has the one before beside it.
pub const AUDIT_RETENTION_MS: u64 = 2 * 366 * 24 * 3_600_000;
/// The audit log is dropped in parts of this length, in milliseconds: thirty days.
pub const AUDIT_PART_MS: u64 = 30 * 24 * 3_600_000;
/// Resources of one tenant.
pub const RESOURCES_MAX: usize = 10_000;
/// What one resource says, in bytes.
pub const RESOURCE_BODY_MAX_BYTES: usize = 64 << 10;
/// Queues and other resources that one resource may name.
pub const RESOURCE_NEEDS_MAX: usize = 64;
/// Resources that one command may change.
pub const RESOURCE_CHANGES_MAX: usize = 1_000;
/// What somebody notes who reads the feed for a resource, in bytes.
pub const CHECKPOINT_MAX_BYTES: usize = 64 << 10;
/// Conversations, and customers, that one command may forget.
pub const ERASE_BATCH_MAX: usize = 1_000;
/// Customers of whom one command may tell something.
pub const CONTACT_UPDATES_MAX: usize = 1_000;
/// Fields of a customer that one command may change.
pub const CUSTOMER_FIELDS_MAX: usize = 64;
/// An address of a customer, in bytes: the longest that mail has.
pub const ADDRESS_MAX_BYTES: usize = 254;
/// One file, in bytes.
pub const FILE_MAX_BYTES: u64 = 10 << 20;
/// One part of a file, in bytes: so small that a chat message hardly waits for one.
pub const FILE_PART_MAX_BYTES: usize = 64 << 10;
/// Files of one tenant that are being uploaded.
pub const UPLOADS_MAX: usize = 1_000;
/// An upload that has had nothing for so long makes room for others, in milliseconds.
pub const UPLOAD_TTL_MS: u64 = 24 * 3_600_000;
/// All files of one tenant, in bytes.
pub const FILES_MAX_BYTES: u64 = 64 << 30;
/// Open conversations of one tenant.
pub const CONVERSATIONS_MAX: usize = 2_000_000;
/// Answers that the state remembers per idempotency key (principal and instance).
pub const IDEMPOTENCY_WINDOW: usize = 64;
/// Windows of one principal; the one not used for longest makes room for another.
pub const WINDOWS_PER_PRINCIPAL_MAX: usize = 64;
/// How long an unused idempotency window is kept, in milliseconds.
pub const IDEMPOTENCY_TTL_MS: u64 = 24 * 3_600_000;
/// Items of an agent's own stream that the state keeps for those who reconnect.
pub const AGENT_STREAM_WINDOW: usize = 256;
/// Best candidates that an explanation lists.
pub const EXPLAINED_CANDIDATES: usize = 5;
/// Agents that declined one conversation and are remembered.
pub const DECLINES_MAX: usize = 32;
/// External participants of one conversation. Every message is sent to each of them.
pub const EXTERNAL_PARTICIPANTS_MAX: usize = 8;
/// Tags of one conversation.
pub const TAGS_MAX: usize = 64;
/// Distinct agents who are mentioned in one conversation.
pub const MENTIONED_AGENTS_MAX: usize = 64;
/// The URL of a Web Push subscription, in bytes.
pub const PUSH_ENDPOINT_MAX_BYTES: usize = 2048;
/// Each key of a Web Push subscription, in bytes of base64url.
pub const PUSH_KEY_MAX_BYTES: usize = 128;
/// Colleagues whom one note may mention.
pub const MENTIONED_MAX: usize = 16;
/// Mentions that an agent has not seen yet; the oldest go first.
pub const MENTIONS_KEPT: usize = 100;
/// Messages of a conversation that are known by what their provider calls them, each way: so late may it repeat one.
pub const INBOUND_DEDUP_WINDOW: usize = 64;
/// For so long after its last word a conversation by a channel stays in the state, closed or not: as long as answers are tried.
pub const REACHABLE_FOR_MS: u64 = 3 * 24 * 3_600_000;
/// Messages of one conversation that may wait for a channel provider. Further ones fail at once.
pub const UNSENT_MAX: usize = 1_000;
/// A call stays in the state for at least so long after its end: its recording and its transcript come later.
pub const CALL_RETENTION_MS: u64 = 3_600_000;
/// Who may have a read cursor in one conversation.
pub const READERS_MAX: usize = 64;
/// How long a reopened or resumed conversation waits for its last agent alone, in milliseconds.
pub const LAST_AGENT_WAIT_MS: u64 = 30_000;
/// What decided, in the words of an explanation: three of the policy and one of a batch, each a short phrase.
pub const EXPLANATION_TEXT_MAX_BYTES: usize = 256;
/// Predicates that an explanation lists: every skill and attribute asked for, and those that are not about one.
pub const EXPLAINED_PREDICATES: usize = 48;
/// Any duration in a setting, in milliseconds: 30 days.
pub const DURATION_MAX_MS: u64 = 30 * 24 * 3_600_000;

const _: () = assert!(PRIORITY_DEFAULT <= PRIORITY_MAX);
const _: () = assert!(EXPLAINED_CANDIDATES <= 16);
const _: () = assert!(REQUIREMENTS_MAX + SELECTORS_MAX + 12 <= EXPLAINED_PREDICATES);
