//! End-to-end tests of the `kaiwa` binary and of real nodes. They share one test executable, because linking each one
//! is slow.

mod api_parity;
mod archive;
mod attachments;
mod audit;
mod backups;
mod command_line;
mod effects;
mod erasure;
mod failing_actors;
mod feeds;
mod first_chat;
mod flat_traffic;
mod frozen_format;
mod hardening;
mod import;
mod log_encryption;
mod messaging_delivery;
mod other_formats;
mod outbound;
mod permissions;
mod plan_commands;
mod quickstart;
mod real_nodes;
mod redaction;
mod replica_placement;
mod search_index;
mod sessions;
mod subscriptions;
mod tenant_files;
mod toy_channel;
mod traces;
mod undecodable;
mod upgrade;
mod watches;
mod webhooks;
