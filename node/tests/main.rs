//! The binary, from outside: its commands, and real nodes. One program, because each costs a link of everything.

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
