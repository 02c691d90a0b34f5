//! End-to-end tests of the `kaiwa` binary and of real nodes. They share one test executable, because linking each one
//! is slow.

mod audit;
mod backups;
mod command_line;
mod effects;
mod failing_actors;
mod feeds;
mod first_chat;
mod following;
mod forgetting;
mod frozen_format;
mod kept_files;
mod masks;
mod one_model;
mod other_formats;
mod outbound;
mod placed;
mod quickstart;
mod real_nodes;
mod rights;
mod strangers;
mod tenant_files;
mod toy_channel;
mod traces;
mod undecodable;
mod upgrade;
mod webhooks;
