//! Fills the review queue from the event feed.
//!
//! The new reviews, the weekly counts and the position in the feed are one conditional write. Each event therefore
//! takes effect exactly once, even if two leaders overlap in a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::executor::list_resources;
use engine::query::{self, FeedRecord};
use engine::service::records::{Batch, Collection};
use futures::future::BoxFuture;
use policy::resources::{Resource, SamplingRule};
use routing::conditions::Field;
use routing::event::feed::FeedItem;
use routing::event::{ConversationChange, ConversationView, EntryKind, Phase};
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::platform::contacts::{ContactUpdate, FeedbackKind};
use routing::settings::resources::{CheckpointSlot, ResourceId};
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::access::ReviewedConversation;
use crate::reviews::model::{QualityReview, ReviewSource};
use crate::reviews::store;

/// The number of the last feed event that has taken effect.
const POSITION: Collection<u64> = Collection::new("quality.sampling_position");
const COUNTS: Collection<WeeklyCounts> = Collection::new("quality.sampling_counts");
/// The key of the only record in each of these collections.
const KEY: &str = "current";
/// The longest review queue. It keeps a neglected rule from using up the tenant's records.
const QUEUE_MAX: usize = 5_000;
/// The events per step. Each can cause three writes, which must all fit in one batch.
const PAGE_SIZE: usize = 150;
/// The number of irrelevant events after which the position is saved anyway.
const CHECKPOINT_INTERVAL: u64 = 5_000;
/// The pause at the end of the feed, so that a busy tenant's events are handled in batches.
const PAUSE: Duration = Duration::from_secs(1);
const DAY_MS: u64 = 86_400_000;

/// How many conversations of each agent the rules with a weekly limit have selected.
#[derive(Default, Serialize, Deserialize)]
struct WeeklyCounts {
    week: u64,
    by_rule: BTreeMap<String, BTreeMap<AgentId, u32>>,
}

impl WeeklyCounts {
    /// Counts a conversation and returns `true`, unless the rule has reached its limit for the agent.
    fn take(&mut self, rule: &Rule, agent: AgentId, at_ms: Millis) -> bool {
        let Some(limit) = rule.settings.weekly_limit_per_agent else {
            return true;
        };
        // The Unix epoch was a Thursday.
        let week = (at_ms / DAY_MS + 3) / 7;
        if week > self.week {
            *self = Self {
                week,
                ..Self::default()
            };
        }
        let count = self
            .by_rule
            .entry(rule.name.clone())
            .or_default()
            .entry(agent)
            .or_default();
        let has_room = *count < limit;
        *count += u32::from(has_room);
        has_room
    }
}

/// An event at which a conversation is tested: its closing, or a rating.
struct Trigger {
    conversation: ConversationId,
    at_ms: Millis,
    rating: Option<u8>,
}

impl Trigger {
    fn of(record: &FeedRecord) -> Option<Self> {
        let entry = record.entry.as_ref().map(|entry| &entry.kind);
        let rating = match (&record.item, entry, record.update.as_ref().map(|record| &record.update)) {
            // This follows wrap-up, in which agents still add tags and fields.
            (FeedItem::Updated { changes, .. }, ..) if changes.contains(&ConversationChange::Phase(Phase::Closed)) => {
                None
            }
            (FeedItem::Entry { .. }, Some(EntryKind::Rated { rating, .. }), _) => Some(*rating),
            (_, _, Some(ContactUpdate::Feedback(feedback))) => match feedback.kind {
                FeedbackKind::Survey { rating, .. } => Some(rating?),
                _ => return None,
            },
            _ => return None,
        };
        Some(Self {
            conversation: record.item.conversation()?,
            at_ms: record.at_ms,
            rating,
        })
    }
}

/// An enabled sampling rule.
struct Rule {
    name: String,
    settings: SamplingRule,
    enabled_at_ms: Millis,
}

impl Rule {
    /// Returns `None` if the rule is disabled. An edit keeps `enabled_at_ms`, so that it drops no unread events.
    async fn load(state: &AppState, tenant: TenantId, id: &ResourceId) -> Result<Option<Self>, Problem> {
        let (mut rule, mut after) = (None::<Self>, 0);
        loop {
            let next = query::ResourceVersions {
                id: id.clone(),
                after,
                limit: PAGE_SIZE,
            };
            let versions = state.query(tenant, next).await?;
            if versions.is_empty() {
                return Ok(rule);
            }
            for version in versions {
                let enabled_at_ms = rule.map_or(version.at_ms, |rule| rule.enabled_at_ms);
                let settings = version
                    .body
                    .and_then(|body| serde_json::from_str::<SamplingRule>(&body).ok());
                rule = settings.filter(|settings| settings.enabled).map(|settings| Self {
                    name: id.name.clone(),
                    settings,
                    enabled_at_ms,
                });
                after = version.version;
            }
        }
    }

    /// Returns whether the conversation is in the rule's share. A hash gives it the same draw at every trigger.
    fn draws(&self, trigger: &Trigger) -> bool {
        let draw = xxh3_64(format!("{}/{}", self.name, trigger.conversation).as_bytes()) % 100;
        trigger.at_ms >= self.enabled_at_ms
            && (trigger.rating.is_none() || self.settings.conditions.tests(&Field::Rating))
            && draw < u64::from(self.settings.percent)
    }

    fn selects(&self, trigger: &Trigger, view: &ConversationView) -> bool {
        let mut facts = view.facts();
        facts.rating = trigger.rating.or(facts.rating);
        self.draws(trigger) && self.settings.conditions.matches(&facts)
    }
}

/// Applies all of a tenant's sampling rules, in the order of their names.
pub(crate) struct Sampler<'a> {
    state: &'a AppState,
    tenant: TenantId,
    rules: Vec<Rule>,
    position: u64,
    saved_position: u64,
    /// The version of the record in [`POSITION`].
    version: u64,
    pub queue_max: usize,
}

impl<'a> Sampler<'a> {
    /// Resumes from the saved position. Returns `None` if no rule is enabled.
    pub(crate) async fn load(state: &'a AppState, tenant: TenantId) -> Result<Option<Self>, Problem> {
        let (mut rules, mut starts) = (Vec::new(), Vec::new());
        for stored in list_resources(&*state.backend, tenant, SamplingRule::KIND).await? {
            if let Some(rule) = Rule::load(state, tenant, &stored.resource).await? {
                let checkpoint = state
                    .query(tenant, query::Checkpoint(stored.resource, CheckpointSlot::Progress))
                    .await?;
                starts.push(checkpoint.map_or(0, |checkpoint| checkpoint.begins_after));
                rules.push(rule);
            }
        }
        let saved = state.records(tenant).get(POSITION, KEY).await?;
        let (saved_position, version) = saved.map_or((0, 0), |record| (record.value, record.version));
        Ok(starts.into_iter().min().map(|start| Self {
            state,
            tenant,
            rules,
            position: saved_position.max(start),
            saved_position,
            version,
            queue_max: QUEUE_MAX,
        }))
    }

    /// Handles the next page of the feed, and returns whether more events are waiting. After an error, load the sampler
    /// again.
    pub(crate) async fn step(&mut self) -> Result<bool, Problem> {
        let next = query::Feed {
            after: self.position,
            limit: PAGE_SIZE,
        };
        let page = self.state.query(self.tenant, next).await?;
        let Some(position) = page.items.last().map(|record| record.number) else {
            return Ok(false);
        };
        let triggers: Vec<Trigger> = page.items.iter().filter_map(Trigger::of).collect();
        if !triggers.is_empty() || position >= self.saved_position + CHECKPOINT_INTERVAL {
            let mut batch = Batch::default();
            let matches = self.matches(triggers).await?;
            let (queued, skipped) = self.enqueue(&mut batch, matches).await?;
            batch.expect(POSITION, KEY, self.version).put(POSITION, KEY, &position);
            self.version = self.state.records(self.tenant).commit(batch).await?;
            self.saved_position = position;
            metrics::quality_samples("queued", queued);
            metrics::quality_samples("queue_full", skipped);
        }
        self.position = position;
        Ok(position < page.last)
    }

    /// Returns each pair of an unreviewed conversation and a rule that selects it, with the time of its trigger.
    async fn matches(&self, mut triggers: Vec<Trigger>) -> Result<Vec<(ReviewedConversation, &Rule, Millis)>, Problem> {
        triggers.retain(|trigger| self.rules.iter().any(|rule| rule.draws(trigger)));
        let mut matches = Vec::new();
        for trigger in triggers {
            let Some(view) = self
                .state
                .query(self.tenant, query::Conversation(trigger.conversation))
                .await?
            else {
                continue;
            };
            let rules: Vec<&Rule> = self.rules.iter().filter(|rule| rule.selects(&trigger, &view)).collect();
            let Some(conversation) = ReviewedConversation::of(&view).filter(|_| !rules.is_empty()) else {
                continue;
            };
            let agent = self.state.backend.agent_settings(self.tenant, conversation.agent);
            let is_person = agent.is_some_and(|settings| !settings.is_bot());
            if is_person
                && store::get(&self.state.records(self.tenant), conversation.id)
                    .await?
                    .is_none()
            {
                matches.extend(
                    rules
                        .into_iter()
                        .map(|rule| (conversation.clone(), rule, trigger.at_ms)),
                );
            }
        }
        Ok(matches)
    }

    /// Stages a review for each match within the limits. Returns how many were queued, and how many found the queue full.
    async fn enqueue(
        &self,
        batch: &mut Batch,
        matches: Vec<(ReviewedConversation, &Rule, Millis)>,
    ) -> Result<(usize, usize), Problem> {
        if matches.is_empty() {
            return Ok((0, 0));
        }
        let records = self.state.records(self.tenant);
        let room = self.queue_max.saturating_sub(store::queue_length(&records).await?);
        let mut counts = records
            .get(COUNTS, KEY)
            .await?
            .map(|record| record.value)
            .unwrap_or_default();
        let (mut queued, mut skipped) = (BTreeSet::new(), BTreeSet::new());
        for (conversation, rule, at_ms) in matches {
            let id = conversation.id;
            if queued.contains(&id) {
                continue;
            }
            if queued.len() == room {
                skipped.insert(id);
            } else if counts.take(rule, conversation.agent, at_ms) {
                let source = ReviewSource {
                    title: rule.settings.title.clone(),
                    scorecard: rule.settings.scorecard.clone(),
                };
                store::stage(batch, id, None, Some(&QualityReview::new(conversation, Some(source))));
                queued.insert(id);
            }
        }
        if !queued.is_empty() {
            batch.put(COUNTS, KEY, &counts);
        }
        Ok((queued.len(), skipped.len()))
    }
}

/// Runs a [`Sampler`] on the leader of each tenant that has sampling rules.
pub(crate) struct SamplingSink {
    pub state: AppState,
}

impl Sink for SamplingSink {
    fn kind(&self) -> &'static str {
        SamplingRule::KIND
    }

    fn is_per_tenant(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let failure = |problem: Problem| anyhow::anyhow!("{}", problem.detail);
            let Some(mut sampler) = Sampler::load(&self.state, subscription.tenant).await.map_err(failure)? else {
                return Ok(());
            };
            while !subscription.is_stopping() {
                if sampler.step().await.map_err(failure)? {
                    tokio::task::yield_now().await;
                } else {
                    subscription.sleep(PAUSE).await;
                    subscription.changed().await;
                }
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_draws_its_share_of_consecutive_conversations() {
        let settings = serde_json::from_str(r#"{"title": "Some", "scorecard": "support", "percent": 5}"#).unwrap();
        let rule = Rule {
            name: "some".to_owned(),
            settings,
            enabled_at_ms: 0,
        };
        let triggers = (0..20_000).map(|id| Trigger {
            conversation: ConversationId(id),
            at_ms: 0,
            rating: None,
        });
        let drawn = triggers.filter(|trigger| rule.draws(trigger)).count();
        // Three standard deviations of the binomial distribution.
        assert!(drawn.abs_diff(1_000) < 93, "{drawn}");
    }
}
