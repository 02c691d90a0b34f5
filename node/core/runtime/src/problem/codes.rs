//! The table of error codes. Tests compare it with the source code and generate `docs/reference/errors.md` from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use axum::http::StatusCode;
use regex::Regex;

use self::Retry::{Later, No, Yes};

/// Whether repeating the same request can succeed. [`INTRODUCTION`] defines the values.
#[derive(Debug)]
enum Retry {
    Yes,
    Later,
    No,
}

/// Every API error code as `(code, HTTP statuses, retry advice, description)`, in alphabetical order. WebSocket-only
/// codes have no status.
#[rustfmt::skip]
const CODES: &[(&str, &[u16], Retry, &str)] = &[
    ("action_not_pending", &[409], No, "The AI agent's action does not await an agent's approval, or its tool or customer has changed."),
    ("address_in_use", &[409], No, "The recipient's address belongs to another contact."),
    ("agents_busy", &[429], Yes, "The campaign's queue has waiting customers or no free agent to handle replies."),
    ("already_assigned", &[409], No, "Another agent has the conversation."),
    ("already_exists", &[409], No, "The ID or name is already taken."),
    ("already_greeted", &[], No, "The client sent a second `hello` frame on the same connection."),
    ("already_in_cluster", &[409], No, "One of the nodes already belongs to a cluster."),
    ("already_merged", &[422], No, "The two contacts are already merged, in the opposite direction."),
    ("ambiguous_address", &[422], No, "The contact has several addresses on the channel, so `to.address` is required."),
    ("ambiguous_channel_account", &[422], No, "Several accounts can send on the channel, so `to.account` is required."),
    ("api_key_invalid", &[401], No, "The API key or admin key is unknown, expired or revoked."),
    ("archive_corrupt", &[500], Later, "An object of the archive is missing or corrupt. The message names it."),
    ("archive_unavailable", &[503], Yes, "The request needs archived data, and the archive's storage does not respond."),
    ("bad_cursor", &[400], No, "The cursor is malformed, belongs to another list, or points past the end of the feed."),
    ("bad_id", &[400, 422], No, "An ID or another path parameter is malformed."),
    ("bad_idempotency_key", &[400], No, "The `Idempotency-Key` header does not have 1 to 255 printable ASCII characters."),
    ("bad_if_match", &[400], No, "`If-Match` is not a version number, `If-None-Match` is not `*`, or both are present."),
    ("bad_parameter", &[400], No, "A query parameter is missing, invalid or in conflict with another."),
    ("bad_range", &[416], No, "The `Range` header selects bytes outside the file."),
    ("bad_rule", &[422], No, "A routing rule is invalid."),
    ("bad_signature", &[401], No, "The signature of a channel provider's webhook request is missing, wrong or expired."),
    ("blocked", &[403], No, "The sender is on the tenant's block list."),
    ("body_budget_exhausted", &[429], Yes, "The node is receiving too many large request bodies from the address, from the tenant or in total."),
    ("body_too_large", &[413], No, "The request body or uploaded file exceeds the size limit, or the body has too many values."),
    ("body_too_slow", &[408], Yes, "The request body did not arrive in time."),
    ("body_unreadable", &[400], Yes, "The request body ended before it was complete."),
    ("bridge_unavailable", &[502], Yes, "No voice bridge is ready, or the bridge could not carry out the request."),
    ("budget_exhausted", &[422], Later, "The daily limit on LLM requests for the tenant or the customer has been reached."),
    ("build_too_old", &[409], Later, "A node runs a build that does not support the required log version."),
    ("call_limit_reached", &[409], Later, "The voice line has dialed its `calls_per_day`."),
    ("callback_unavailable", &[422], No, "The tenant has no voice line that allows callbacks."),
    ("campaign_paused", &[409], Later, "The call campaign is paused."),
    ("challenge_failed", &[403], No, "The solution of the widget's challenge is wrong, has expired or was already used."),
    ("challenge_required", &[403], No, "The widget requires a solved challenge before it issues a token to a new visitor."),
    ("channel_misconfigured", &[422], No, "This build cannot use the channel account's stored configuration."),
    ("channel_paused", &[409], Later, "The channel account is paused."),
    ("check_failed", &[422], Later, "The messaging service rejected the account's settings, or could not be reached."),
    ("cluster_mismatch", &[409], No, "The node belongs to another cluster."),
    ("confirmation_mismatch", &[422], No, "The `confirm` parameter is not the name of the tenant."),
    ("conversation_open", &[409], Later, "The conversation must be closed before it can be erased."),
    ("cross_origin_request", &[403], No, "A page of another origin sent a request that uses the session cookie, or a request to `/mcp`."),
    ("csrf_token_invalid", &[403], No, "The request uses the session cookie, but its `X-CSRF-Token` header is missing or wrong."),
    ("cursor_ahead", &[], No, "The cursor in a `follow` frame is past the conversation's last entry."),
    ("cursor_expired", &[410], No, "The events or changes that follow the cursor are no longer available."),
    ("destination_not_allowed", &[422], No, "The address is not public, and the node setting `egress.allow` does not permit it."),
    ("disk_full", &[507], Yes, "The disks of all nodes that could lead the shard are nearly full, so writes are rejected."),
    ("do_not_call", &[409], No, "The number is on the do-not-call list."),
    ("draining", &[503], Yes, "The node is draining, so the client must connect to another node."),
    ("duplicate_field", &[422], No, "A field appears twice in the request body."),
    ("duplicate_request", &[409], No, "Another request of the agent already covers this time off or shift swap."),
    ("email_too_large", &[422], No, "The email has too many files, or they exceed the mailbox's size limit."),
    ("embeddings_unavailable", &[503], Later, "The embedding model failed, or too many searches are waiting for it."),
    ("encryption_key_unavailable", &[503], Later, "The node lacks the operator's encryption key that protects the tenant's secrets, or the wrapping key of a backup."),
    ("epoch_missing", &[422], No, "The command requires the `epoch` of the agent's assignment."),
    ("feature_not_enabled", &[409], Later, "The command requires a log version that the cluster has not enabled yet."),
    ("file_infected", &[422], No, "The virus scanner rejected the file."),
    ("file_store_unavailable", &[503], Yes, "The object store that holds the file did not respond."),
    ("file_type_not_allowed", &[422], No, "The widget does not accept files of this type from customers."),
    ("follower_without_access", &[422], No, "The agent may not see the conversation, and so cannot follow it."),
    ("forbidden", &[403], No, "The caller is authenticated but is not allowed to perform this operation."),
    ("grant_revoked", &[422], No, "Staff have revoked a recipient's copies of the conversation. Remove the recipient, or set its `regrant`."),
    ("hello_expected", &[], No, "The first frame on the connection was not `hello`."),
    ("https_expected", &[400], No, "The client sent plain HTTP to a listener that uses TLS."),
    ("idempotency_key_in_use", &[409], Yes, "An earlier request with the same `Idempotency-Key` is still in progress."),
    ("idempotency_key_reused", &[422], No, "The `Idempotency-Key` was already used for a different request."),
    ("idempotency_result_unavailable", &[410], No, "An earlier request with the same `Idempotency-Key` was or may have been carried out, but its response is not available."),
    ("in_use", &[409], No, "The object cannot be deleted or changed because something else depends on it."),
    ("incompatible_format", &[409], No, "The node runs a build with a different data format."),
    ("integration_misconfigured", &[422], No, "The integration's configuration is invalid."),
    ("integration_unavailable", &[502], Yes, "The external system failed or returned an unusable response."),
    ("internal", &[500], No, "The node hit an unexpected error."),
    ("invalid", &[400, 422], No, "A value breaks a validation rule, which `detail` names."),
    ("invalid_address", &[422], No, "The recipient's address is not valid for the channel."),
    ("invalid_configuration", &[422], No, "The node's configuration has errors and was not reloaded."),
    ("invalid_credentials", &[401], No, "The workspace, email address, password, code or passkey is incorrect."),
    ("invalid_csv", &[422], No, "A row of a CSV file is invalid. The message names its line."),
    ("invalid_event", &[422], No, "None of the events in a channel provider's webhook request can be stored."),
    ("invalid_failpoint", &[422], No, "The failpoint actions cannot be parsed (test builds only)."),
    ("invalid_frame", &[], No, "The frame has missing, unknown or invalid fields."),
    ("invalid_phone_number", &[422], No, "The number is not a complete phone number."),
    ("invalid_rich_message", &[422], No, "A rich message has an invalid field, content that its author may not send, or an answer that does not match the question."),
    ("invalid_template_values", &[422], No, "The values do not match the parameters of the message template."),
    ("invalid_value", &[422], No, "A field's value is out of range or in the wrong format."),
    ("invalid_webhook", &[400], No, "The body of a channel provider's webhook request cannot be parsed."),
    ("key_reused", &[409], No, "The number of a WebSocket command was already used for a different command."),
    ("last_owner", &[409], No, "The change would leave the workspace without an enabled owner."),
    ("last_second_factor", &[409], No, "The workspace requires a second factor, and the change would remove the account's last one."),
    ("legal_hold", &[409], Later, "A legal hold protects the data from erasure, redaction and deletion."),
    ("length_required", &[411], No, "The upload has no `Content-Length` header, or no `Upload-Length` header if it is resumable."),
    ("link_invalid", &[401], No, "The download link has expired or belongs to another file."),
    ("llm_unavailable", &[502], Yes, "The LLM or transcription provider failed or returned an unusable response."),
    ("login_unavailable", &[502], Yes, "The identity provider is unreachable or sent an invalid response."),
    ("malformed", &[], No, "The frame is not a JSON object, or has a value that cannot be decoded, such as an unpaired surrogate."),
    ("malformed_json", &[400], No, "The request body is not valid JSON."),
    ("method_not_allowed", &[405], No, "The path does not support this HTTP method."),
    ("missing_body", &[400], No, "A `PUT` request has no body."),
    ("missing_field", &[422], No, "A required field is missing from the request body."),
    ("network_not_allowed", &[403], No, "The client's address is outside the workspace's allowed networks."),
    ("no_address", &[422], No, "The contact has no address on the channel, so `to.address` is required."),
    ("no_capacity", &[409], Later, "The agent has no free capacity for the conversation. If their capacity lacks its channel, waiting does not help, and the item of `errors` or the frame's `reason` has the code `channel_not_served`."),
    ("no_channel_account", &[422], No, "No matching channel account can send on the channel."),
    ("no_consent", &[409], No, "The recipient has not opted in to the campaign, or has opted out."),
    ("no_encryption_key", &[409], No, "The node has no encryption key to rotate to."),
    ("no_leader", &[503], Yes, "The shard has no reachable leader, for example during a failover or without a quorum."),
    ("no_mailbox", &[422], No, "The tenant has no active email account to send the transcript from."),
    ("no_queue", &[422], No, "No routing rule matches the conversation, and there is no fallback queue."),
    ("no_translation", &[422], No, "The tenant has no assistant with `translation = true`."),
    ("node_id_in_use", &[409], No, "The node ID belonged to a removed node and cannot be reused."),
    ("node_non_voting", &[409], No, "A non-voting node cannot be an initial member of a cluster or lead a shard."),
    ("node_not_listed", &[422], No, "The node that was asked to initialize the cluster is not in the list of nodes."),
    ("node_unreachable", &[502], Yes, "Another node did not respond."),
    ("not_a_participant", &[409], No, "The agent is not a participant in the conversation."),
    ("not_due", &[409], Later, "The command was submitted before its scheduled time."),
    ("not_eligible", &[409], No, "The agent or conversation does not meet the conditions for this assignment, transfer or invitation."),
    ("not_finished", &[504], Yes, "The cluster change timed out, and repeating the request resumes it."),
    ("not_following", &[], No, "The client sent a `typing` or `signal` frame for a conversation that it does not follow or cannot signal in."),
    ("not_permitted", &[403], No, "The caller's role in the conversation, or the agent's settings, do not allow the command."),
    ("not_ready", &[503], Yes, "The node is not ready for traffic, for the reasons in `detail`."),
    ("not_recallable", &[409], No, "The message was sent by email or through another service, so it cannot be edited or unsent."),
    ("notes_not_supported", &[422], No, "The integration is not configured to accept notes."),
    ("nothing_outstanding", &[409], No, "There is no pending offer, transfer or timer for the command to act on."),
    ("offer_over", &[409], No, "The offer or invitation is no longer open."),
    ("offer_taken", &[409], No, "Another agent accepted the offer first."),
    ("origin_not_allowed", &[403], No, "The web page's origin is not allowed to use the widget or open a WebSocket."),
    ("out_of_sequence", &[409], No, "The `offset` or `cursor` of an HTTP transport request skips frames, or a later request has replaced it."),
    ("outbound_unavailable", &[422], No, "No voice line has `outbound` settings, or the agent has no queue to call from."),
    ("outcome_unknown", &[504], Yes, "The command timed out and may have been applied, so it must be retried with the same idempotency key."),
    ("outside_calling_hours", &[409], Later, "The customer's local time is outside the voice line's calling hours."),
    ("outside_hours", &[429], Yes, "The campaign does not send at this time of day in the recipient's time zone."),
    ("overloaded", &[429], Yes, "Too many commands are waiting to be processed."),
    ("own_address", &[422], No, "A recipient is one of the tenant's own mailboxes."),
    ("passkey_rejected", &[422], No, "The new passkey is invalid, or its registration has expired."),
    ("passkey_required", &[403], No, "The workspace requires a second factor, and the account has only passkeys. Sign in with one."),
    ("passkeys_unavailable", &[422], No, "Passkeys need `auth.public_url` to be an HTTPS URL with a domain name, or `localhost`."),
    ("password_required", &[422], No, "The sign-in is not recent, so the change needs the current password."),
    ("phone_number_not_allowed", &[422], No, "The number is not among the voice line's allowed destinations."),
    ("planning_failed", &[422], No, "A planning job cannot use its input, or took too long. This code appears in the `error` of the job."),
    ("policy_rejected", &[422], No, "The routing policy has lint errors or an invalid calendar."),
    ("queue_closed", &[409, 429], Later, "The queue is closed (429 for a campaign message)."),
    ("queue_deleted", &[409], No, "The conversation's queue was deleted, and the conversation could not be routed to another queue."),
    ("queue_full", &[409], Later, "The queue has reached its limit and admits no more conversations."),
    ("quorum_at_risk", &[409], Later, "The cluster change would put a shard's quorum at risk."),
    ("quota_exceeded", &[409, 429], Later, "The tenant has reached a quota that the operator has set, or the limit on planning jobs or plans."),
    ("rate_limited", &[429], Yes, "The caller exceeded a rate limit, or the node is busy with another replay."),
    ("registration_failed", &[422], Later, "The messaging service did not register the webhook URL."),
    ("replay_failed", &[422], No, "The recorded traffic could not be simulated under the given policy."),
    ("report_data_expired", &[410], No, "The retention policy has removed the report data of the requested period."),
    ("required_fields_missing", &[422], No, "A person cannot resolve the conversation until the custom fields or the disposition in `errors` are set."),
    ("reservation_expired", &[409], No, "The campaign contact is no longer reserved for the agent."),
    ("reserved_attribute", &[403], No, "The request changes a [reserved attribute](reserved-attributes.md) that the caller may not write."),
    ("scanner_unavailable", &[503], Yes, "The virus scanner could not check the file."),
    ("schedule_infeasible", &[422], No, "No schedule satisfies an agent's rules. The `error` of the job lists the rules that conflict."),
    ("schedule_rule_violated", &[409], No, "The schedule or the shift swap breaks a hard rule, which `detail` names."),
    ("search_unavailable", &[503], Yes, "The search index is down or too far behind. Chat and routing are not affected."),
    ("second_factor_required", &[403], No, "The workspace requires a second factor. The session can only enroll one."),
    ("secret_host_mismatch", &[422], No, "The secret of a webhook header or an OAuth client does not list the destination in its `hosts`."),
    ("secret_required", &[422], No, "A server has changed, so the password or client secret must be entered again."),
    ("self_approval", &[403], No, "The caller, or the creator of their API key, is a party to the request that they tried to approve."),
    ("session_expired", &[401], No, "The session has expired or was revoked, so the user must sign in again."),
    ("session_required", &[400], No, "The operation needs a session, but the request was authenticated in another way."),
    ("shard_not_local", &[409], No, "This node has no replica of the tenant's shard, so the request must go to a node that has one."),
    ("shards_pending", &[409], Later, "Shards from an earlier request are still being created."),
    ("shift_changed", &[409], No, "The shift has changed, has started or is no longer published."),
    ("site_available", &[409], No, "The active site still works, so use a switchover instead of a promotion."),
    ("site_change_interrupted", &[503], Yes, "The switchover or promotion did not finish. Repeat the request to resume it."),
    ("site_fenced", &[409], Later, "Another site was promoted, and this node has not rejoined."),
    ("site_incomplete", &[409], Later, "The site lacks a majority of its nodes, or enough intact replicas of a shard, so it cannot be promoted."),
    ("site_not_configured", &[409], No, "The node has no `site.name`."),
    ("site_not_confirmed_down", &[409], No, "No witness can stop the other site, so the promotion needs `confirm_down`."),
    ("site_unavailable", &[503], Yes, "The node's site is fenced, has lost its lease or is being promoted. Connect to another node."),
    ("sso_required", &[403], No, "The workspace requires single sign-on, so this way of signing in is not allowed."),
    ("stale_epoch", &[409], No, "The `epoch` does not match the conversation's current assignment."),
    ("stale_version", &[409], No, "The stored version differs from the version that the request expects."),
    ("stopping", &[503], Yes, "The node is shutting down, or is not in a cluster."),
    ("template_not_approved", &[422], Later, "The messaging service has not approved the message template, or kaiwa cannot fill it in."),
    ("template_required", &[422], No, "The messaging service delivers only templates to customers who have not written."),
    ("templates_unavailable", &[422], Later, "The messaging service did not return the account's message templates."),
    ("templates_unsupported", &[422], No, "The channel has no message templates."),
    ("tenant_throttled", &[429], Yes, "The tenant sends so many commands that it slows down other tenants."),
    ("token_expired", &[401], No, "The token has expired."),
    ("token_invalid", &[401, 422], No, "The token is malformed, or its signature or claims are invalid."),
    ("too_fast", &[429], Yes, "The campaign is sending faster than the agents could handle the replies."),
    ("too_large", &[413, 422], No, "A value, list or frame exceeds its size limit."),
    ("too_late_to_reopen", &[409], No, "The period in which the conversation could be reopened has ended."),
    ("too_little_history", &[422], No, "No queue and channel has enough history for a forecast. This code appears in the `error` of the job."),
    ("too_many_connections", &[429], Yes, "A limit on concurrent connections has been reached."),
    ("too_many_expensive_requests", &[429], Yes, "Too many expensive requests of the workspace or the address are in progress."),
    ("too_many_recipients", &[422], No, "The email has more than 50 recipients."),
    ("too_many_subscriptions", &[], No, "The connection already follows the maximum number of conversations."),
    ("too_many_uploads", &[429], Yes, "The uploader, the conversation or the tenant has too many unfinished uploads."),
    ("too_many_watches", &[], No, "The connection already has the maximum number of watches."),
    ("too_old", &[409], No, "The idempotency key is too old for the cluster to know whether its command was applied."),
    ("transcript_limit_reached", &[409], No, "The customer has already requested three emails with this transcript."),
    ("transcript_not_allowed", &[403], No, "A customer cannot have this transcript emailed, for example because no person has replied yet."),
    ("unauthenticated", &[401], No, "The request has no credentials, or a voice bridge sent the wrong secret."),
    ("unknown_account", &[404, 422], No, "The agent has no account with a password, or a webhook has an event for a business number or page that has no channel account."),
    ("unknown_agent", &[404], No, "The agent does not exist."),
    ("unknown_ai_action", &[404], No, "The conversation has no such action of an AI agent."),
    ("unknown_api_key", &[404], No, "The API key does not exist."),
    ("unknown_article", &[404], No, "The knowledge base article does not exist."),
    ("unknown_calendar", &[404], No, "The calendar does not exist."),
    ("unknown_campaign", &[404], No, "The campaign does not exist."),
    ("unknown_channel", &[404], No, "The channel account does not exist or does not support this operation."),
    ("unknown_company", &[404], No, "The company does not exist, or the caller is not allowed to see it."),
    ("unknown_connection", &[404], No, "The HTTP transport connection has ended, or its node is unreachable. Open a new one and resume."),
    ("unknown_conversation", &[404], No, "The conversation does not exist, or the caller is not allowed to see it."),
    ("unknown_customer", &[404], No, "The contact does not exist."),
    ("unknown_driver", &[422], No, "The channel account names a driver that this build does not have."),
    ("unknown_entry", &[404], No, "The conversation has no entry with this sequence number."),
    ("unknown_field", &[422], No, "The request body has a field that is not defined."),
    ("unknown_file", &[404, 409], No, "The file does not exist, or its upload is no longer in progress."),
    ("unknown_grant", &[404], No, "The conversation has no such grant. It may have expired or been revoked."),
    ("unknown_integration", &[404], No, "The integration does not exist."),
    ("unknown_invitation", &[404], No, "The agent has no pending invitation."),
    ("unknown_key", &[404], No, "The tenant has no signing key with this ID."),
    ("unknown_kind", &[404], No, "There is no resource kind with this name."),
    ("unknown_login", &[404], No, "The tenant has no single sign-on configuration."),
    ("unknown_move", &[404], No, "The tenant has never been moved to another shard."),
    ("unknown_name", &[422], No, "A tenant file refers to a queue, agent, calendar or skill that it does not define, or a planning request names an unknown queue or campaign."),
    ("unknown_node", &[404], No, "The node is not a member of the cluster."),
    ("unknown_parameter", &[400], No, "The request has a query parameter that is not defined."),
    ("unknown_passkey", &[404], No, "The caller has no passkey with this ID."),
    ("unknown_queue", &[404], No, "The queue does not exist."),
    ("unknown_record", &[404], No, "The plan, job, request, calendar, review or erasure does not exist."),
    ("unknown_resource", &[404], No, "The resource does not exist."),
    ("unknown_route", &[404], No, "This listener has no route at the path."),
    ("unknown_scheduled_reply", &[404], No, "The scheduled reply does not exist, or has been sent or canceled."),
    ("unknown_session", &[404], No, "The session has ended or belongs to someone else."),
    ("unknown_shard", &[404], No, "This node has no open replica of the shard."),
    ("unknown_skill", &[404], No, "The skill does not exist."),
    ("unknown_survey", &[404], No, "The survey has ended, or its link is invalid."),
    ("unknown_tag", &[404], No, "The tag does not exist or cannot be added to conversations."),
    ("unknown_template", &[422], No, "The account has no message template with this name and language."),
    ("unknown_tenant", &[404], No, "The tenant does not exist."),
    ("unknown_topic", &[], No, "The topic of a `watch` frame does not exist."),
    ("unknown_type", &[], No, "The frame's `type`, or another enumerated value in the frame, is not defined."),
    ("unknown_value", &[422], No, "A field's value is not one of the allowed values."),
    ("unknown_version", &[404, 422], No, "The requested version of the policy or resource is not stored."),
    ("unknown_view", &[404], No, "The saved view does not exist, or is another agent's personal view."),
    ("unknown_widget", &[404], No, "The widget does not exist."),
    ("unsupported_media_type", &[415], No, "The request's `Content-Type` is not JSON."),
    ("unsupported_version", &[422], No, "The node does not support the version of the frame or command."),
    ("weak_password", &[422], No, "The new password is too short, too long or too easy to guess."),
    ("weak_secret", &[422], No, "A secret that authenticates inbound requests is a placeholder or shorter than 16 bytes."),
    ("websocket_expected", &[400, 405, 426], No, "The request to the WebSocket endpoint is not a valid upgrade request."),
    ("would_be_unroutable", &[409], No, "The change would make conversations unroutable, and `force=true` is not set."),
    ("would_lock_out", &[409], No, "The sign-in policy would refuse the caller who sets it."),
    ("wrong_code", &[422], No, "The code does not match the new TOTP secret."),
    ("wrong_offset", &[409], No, "The `Upload-Offset` header does not match the number of bytes received so far."),
    ("wrong_password", &[422], No, "The current password is wrong."),
    ("wrong_presence", &[409], No, "The agent's presence does not allow the command."),
    ("wrong_request_status", &[409], No, "The status of the time-off or swap request does not allow the action."),
    ("wrong_state", &[409], No, "The conversation's state does not allow the operation."),
    ("wrong_totp_state", &[409], No, "TOTP is already enabled, is not enabled, or has no new secret to confirm."),
    ("wrong_type", &[422], No, "A field has the wrong JSON type."),
];

const INTRODUCTION: &str = "\
# Error codes

<!-- Generated from node/core/runtime/src/problem/codes.rs. Do not edit. -->

The REST API reports errors as [RFC 9457](https://www.rfc-editor.org/rfc/rfc9457) problem details, and the
[WebSocket protocol](websocket-protocol.md) reports them in `error` frames. Both have a stable `code` for programs and a
`detail` message for people, which may change.

The Retry column says whether repeating the same request can succeed:

- **Yes**: The failure is temporary. Wait for `Retry-After` (`retry_after_ms` in a frame) if it is present, and otherwise retry with backoff.
- **Later**: The request can succeed once the condition has changed.
- **No**: Correct the request or the configuration first.

| Code | HTTP status | Retry | Meaning |
|---|---|---|---|
";

/// The names of the `Problem` constructors that take an error code, each with the HTTP status that it sets.
const CONSTRUCTORS: [(&str, u16); 5] = [
    ("bad_request", 400),
    ("unauthenticated", 401),
    ("not_found", 404),
    ("invalid", 422),
    ("unprocessable", 422),
];

/// Extra search patterns for finding error codes in the source, as `(path prefix, regex)` pairs. They match codes that
/// are not passed to `Problem` as literals.
const INDIRECT_CODES: &[(&str, &str)] = &[
    ("routing/src/rejection.rs", r#"=> "([a-z_]+)""#),
    ("node/core/api/src/companies.rs", CONFLICT_CODE),
    ("node/core/api/src/contact_", CONFLICT_CODE),
    ("node/core/api/src/customers.rs", r#"\(\(\s*"([a-z_]+)","#),
    (
        "node/features/reports/src/kpis/replay.rs",
        r#"\(\s*"([a-z]+_[a-z_]+)","#,
    ),
    (
        "node/features/engagement/src/campaigns.rs",
        r#"retry_later\(\s*"([a-z_]+)""#,
    ),
    (
        "node/core/engine/src/http/",
        r#"(?:AuthError::\w+|[_")]) => "([a-z_]+)""#,
    ),
    ("node/core/engine/src/service/classify.rs", r#"=> "([a-z_]+)""#),
    ("node/core/engine/src/service/update.rs", r#"\sinvalid\("([a-z_]+)""#),
    (
        "node/features/files/src/routes.rs",
        r#"_UNAVAILABLE: &str = "([a-z_]+)""#,
    ),
    ("node/core/gateway/src/websocket.rs", r#"\.status\(\),\s*"([a-z_]+)""#),
    ("node/core/gateway/src/websocket/socket.rs", FRAME_CODE),
    ("node/core/policy/src/", r#"\.fault\(\s*(?:\w+,\s*)?"([a-z_]+)""#),
    ("node/core/protocol/src/frames/from_client.rs", FRAME_CODE),
    ("node/core/runtime/src/error.rs", r#"=> "([a-z_]+)""#),
    ("node/core/runtime/src/problem.rs", r#"Self::\w+\(\s*"([a-z_]+)""#),
];
const CONFLICT_CODE: &str = r#"\bconflict\(\s*"([a-z_]+)""#;
const FRAME_CODE: &str = r#"(?:\bbad\(\s*[\w()]+,\s*|code = if .*\s*)"([a-z_]+)""#;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Collects the Rust files under `directory` by their path in the repository, without tests and comment lines.
fn read_sources(directory: &str, sources: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(root().join(directory)).unwrap() {
        let entry = entry.unwrap();
        let path = format!("{directory}/{}", entry.file_name().to_string_lossy());
        if path.contains("/tests") || path.ends_with("problem/codes.rs") {
            continue;
        }
        if entry.path().is_dir() {
            read_sources(&path, sources);
        } else if path.ends_with(".rs") {
            let text = fs::read_to_string(entry.path()).unwrap();
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let code: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            sources.insert(path, code.join("\n"));
        }
    }
}

fn sources() -> BTreeMap<String, String> {
    let mut sources = BTreeMap::new();
    read_sources("node", &mut sources);
    read_sources("routing/src", &mut sources);
    sources
}

/// Returns the numeric HTTP status for the name of a [`StatusCode`] constant, such as 404 for `NOT_FOUND`.
fn status_named(name: &str) -> u16 {
    let has_name = |status: &u16| {
        let reason = StatusCode::from_u16(*status).unwrap().canonical_reason();
        reason.is_some_and(|reason| reason.to_uppercase().replace(' ', "_") == name)
    };
    (100..600)
        .find(has_name)
        .unwrap_or_else(|| panic!("unknown status {name}"))
}

/// Scans the source code for API error codes. Returns each code with the HTTP statuses that it is used with.
fn codes_in_source() -> BTreeMap<String, BTreeSet<u16>> {
    let with_status = Regex::new(r#"StatusCode::([A-Z_]+),\s*"([a-z_]+)""#).unwrap();
    let with_constructor = Regex::new(r#"Problem::(\w+)\(\s*"([a-z_]+)""#).unwrap();
    let mut codes: BTreeMap<String, BTreeSet<u16>> = BTreeMap::new();
    let sources = sources();
    for (path, text) in &sources {
        // An error frame has no status.
        let is_http = !path.starts_with("node/core/gateway/src/websocket/");
        let mut add = |code: &str, status: u16| {
            let statuses = codes.entry(code.to_owned()).or_default();
            statuses.extend(is_http.then_some(status));
        };
        for found in with_status.captures_iter(text) {
            add(&found[2], status_named(&found[1]));
        }
        for found in with_constructor.captures_iter(text) {
            if let Some((_, status)) = CONSTRUCTORS.iter().find(|(name, _)| *name == &found[1]) {
                add(&found[2], *status);
            }
        }
    }
    for &(prefix, pattern) in INDIRECT_CODES {
        let pattern = Regex::new(pattern).unwrap();
        for (_, text) in sources.iter().filter(|(path, _)| path.starts_with(prefix)) {
            for found in pattern.captures_iter(text) {
                codes.entry(found[1].to_owned()).or_default();
            }
        }
    }
    codes
}

#[test]
fn the_table_lists_exactly_the_codes_in_the_source() {
    assert!(
        CODES.is_sorted_by(|a, b| a.0 < b.0),
        "CODES must be sorted and have no duplicates"
    );
    let mut used = codes_in_source();
    let mut errors = Vec::new();
    for &(code, listed, ..) in CODES {
        match used.remove(code) {
            None => errors.push(format!("`{code}` is in CODES but not in the source")),
            Some(_) if listed.is_empty() => {}
            Some(statuses) => {
                let unlisted = statuses.into_iter().filter(|status| !listed.contains(status));
                errors.extend(unlisted.map(|status| format!("`{code}` lacks the status {status} in CODES")));
            }
        }
    }
    errors.extend(
        used.keys()
            .map(|code| format!("`{code}` is in the source but not in CODES")),
    );
    assert!(errors.is_empty(), "{errors:#?}");
}

#[test]
fn codes_are_literals_outside_the_listed_paths() {
    let constructors = CONSTRUCTORS.map(|(name, _)| name).join("|");
    let variable_code = Regex::new(&format!(r"Problem::(?:(?:{constructors})\(|new\([^,]+,)\s*\w")).unwrap();
    for (path, text) in sources() {
        let is_listed = INDIRECT_CODES.iter().any(|&(prefix, _)| path.starts_with(prefix));
        assert!(
            is_listed || !variable_code.is_match(&text),
            "{path} takes an error code from a variable: use a literal, or add the file to INDIRECT_CODES"
        );
    }
}

#[test]
fn the_error_reference_page_is_up_to_date() {
    let mut page = INTRODUCTION.to_owned();
    for (code, statuses, retry, meaning) in CODES {
        let statuses = if statuses.is_empty() {
            "WebSocket only".to_owned()
        } else {
            Vec::from_iter(statuses.iter().map(u16::to_string)).join(", ")
        };
        page += &format!("| `{code}` | {statuses} | {retry:?} | {meaning} |\n");
    }
    let path = root().join("docs/reference/errors.md");
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(&path).unwrap_or_default() == page,
        "docs/reference/errors.md is out of date: run the test with KAIWA_UPDATE=1"
    );
}
