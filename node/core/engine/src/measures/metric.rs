//! The definitions of the metrics.

use routing::ids::{AgentId, Millis};
use routing::sla::SlaMetric;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::context::Context;
use super::facts::{BotFacts, Facts};

/// A metric of conversations. Each report includes the definitions of its metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[expect(
    missing_docs,
    reason = "the `reports` crate holds the one description of each metric"
)]
pub enum ReportMetric {
    Created,
    Answered,
    Unresolved,
    Abandoned,
    ServiceLevel,
    AverageWait,
    WaitP90,
    LongestWait,
    FirstResponseTime,
    MedianFirstResponseTime,
    Resolved,
    ResolutionTime,
    HandleTime,
    ResolutionRate,
    FirstContactResolution,
    Transferred,
    SlaAttainment,
    SlaMet,
    SlaBreached,
    SlaFirstResponse,
    SlaNextResponse,
    SlaResolution,
    Csat,
    Ratings,
    Nps,
    NpsAnswers,
    Promoters,
    Detractors,
    Comments,
    PositiveComments,
    NegativeComments,
    BotConversations,
    BotResolved,
    BotHandoffs,
    BotResolutionRate,
    BotHandoffRate,
    BotUnresolved,
    BotUnanswered,
    BotCsat,
    ConversionRate,
    Orders,
    Revenue,
    RecoveredCarts,
    LostCarts,
    LostCartValue,
    Cost,
    CostPerContact,
    ReturnOnInvestment,
    QualityScore,
    Reviewed,
    QualityPassRate,
    CriticalFailures,
    DisputedReviews,
}

/// How the values of conversations become one number.
#[derive(Clone, Copy)]
pub(super) enum Aggregate {
    /// The sum, which is a count if every value is 1.
    Sum,
    /// The mean, which is a rate if every value is 0 or 1.
    Mean,
    /// A nearest-rank percentile.
    Percentile(usize),
    /// The sum, divided by the cost of the conversations.
    PerCost,
}

impl ReportMetric {
    pub(super) fn aggregate(self) -> Aggregate {
        match self {
            Self::Created
            | Self::Answered
            | Self::Unresolved
            | Self::Abandoned
            | Self::Resolved
            | Self::Transferred
            | Self::SlaMet
            | Self::SlaBreached
            | Self::Ratings
            | Self::NpsAnswers
            | Self::Promoters
            | Self::Detractors
            | Self::Comments
            | Self::PositiveComments
            | Self::NegativeComments
            | Self::BotConversations
            | Self::BotResolved
            | Self::BotHandoffs
            | Self::BotUnresolved
            | Self::BotUnanswered
            | Self::RecoveredCarts
            | Self::LostCarts
            | Self::Orders
            | Self::Revenue
            | Self::LostCartValue
            | Self::Reviewed
            | Self::CriticalFailures
            | Self::DisputedReviews
            | Self::Cost => Aggregate::Sum,
            Self::ServiceLevel
            | Self::AverageWait
            | Self::FirstResponseTime
            | Self::ResolutionTime
            | Self::HandleTime
            | Self::ResolutionRate
            | Self::FirstContactResolution
            | Self::SlaAttainment
            | Self::SlaFirstResponse
            | Self::SlaNextResponse
            | Self::SlaResolution
            | Self::Csat
            | Self::Nps
            | Self::BotResolutionRate
            | Self::BotHandoffRate
            | Self::BotCsat
            | Self::ConversionRate
            | Self::QualityScore
            | Self::QualityPassRate
            | Self::CostPerContact => Aggregate::Mean,
            Self::MedianFirstResponseTime => Aggregate::Percentile(50),
            Self::WaitP90 => Aggregate::Percentile(90),
            Self::LongestWait => Aggregate::Percentile(100),
            Self::ReturnOnInvestment => Aggregate::PerCost,
        }
    }

    /// Returns whether the metric needs [`Context::starts`].
    pub(crate) fn depends_on_repeats(self) -> bool {
        matches!(
            self,
            Self::FirstContactResolution | Self::BotResolved | Self::BotResolutionRate | Self::BotUnresolved
        )
    }

    /// Returns the time at which a conversation counts.
    fn time(self, facts: &Facts) -> Option<Millis> {
        match self {
            Self::Resolved
            | Self::ResolutionTime
            | Self::HandleTime
            | Self::ResolutionRate
            | Self::FirstContactResolution => facts.closed_at_ms,
            _ => Some(facts.started_at_ms),
        }
    }

    /// Returns the agent for whom a conversation counts.
    fn agent(self, facts: &Facts) -> Option<AgentId> {
        match self {
            Self::Answered
            | Self::ServiceLevel
            | Self::AverageWait
            | Self::WaitP90
            | Self::LongestWait
            | Self::FirstResponseTime
            | Self::MedianFirstResponseTime => facts.responder.or(facts.agent),
            Self::Transferred => facts.transferred_by,
            Self::BotConversations
            | Self::BotResolved
            | Self::BotHandoffs
            | Self::BotResolutionRate
            | Self::BotHandoffRate
            | Self::BotUnresolved
            | Self::BotUnanswered
            | Self::BotCsat => facts.bot.map(|bot| bot.agent),
            Self::QualityScore
            | Self::Reviewed
            | Self::QualityPassRate
            | Self::CriticalFailures
            | Self::DisputedReviews => facts.review.map(|review| review.agent),
            _ => facts.agent,
        }
    }
}

/// A metric with its parameters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measure {
    /// The metric.
    pub metric: ReportMetric,
    /// The currency of the orders that count. It is empty if the metric is not about money.
    pub currency: String,
}

impl From<ReportMetric> for Measure {
    fn from(metric: ReportMetric) -> Self {
        Self {
            metric,
            currency: String::new(),
        }
    }
}

/// What one conversation contributes to a measure.
pub(crate) struct Sample {
    pub at_ms: Millis,
    pub agent: Option<AgentId>,
    pub value: f64,
}

impl Measure {
    /// Returns a conversation's contribution, or `None` if it does not count. Numbers and lists both use only this.
    pub(crate) fn sample(&self, facts: &Facts, context: &Context) -> Option<Sample> {
        let period = context.selection.from_ms..context.selection.until_ms;
        let at_ms = self.metric.time(facts).filter(|at_ms| period.contains(at_ms))?;
        let (value, agent) = (self.value(facts, context)?, self.metric.agent(facts));
        context
            .passes_filters(facts, agent)
            .then_some(Sample { at_ms, agent, value })
    }

    fn value(&self, facts: &Facts, context: &Context) -> Option<f64> {
        use ReportMetric as Metric;
        let count_if = |counts: bool| counts.then_some(1.0_f64);
        let share = |is_hit: bool| Some(f64::from(is_hit));
        let sla = |metric: SlaMetric| facts.sla[metric as usize].map(f64::from);
        let sla_met = facts.sla.into_iter().flatten().min();
        let (has_order, has_ended) = (!facts.orders.is_empty(), facts.closed_at_ms.is_some());
        let answered_wait = facts
            .wait
            .filter(|wait| wait.is_answered)
            .map(|wait| wait.duration_ms as f64);
        let finished_bot = facts.bot.filter(|bot| bot.handoff.is_some() || has_ended);
        let bot_resolved = || finished_bot.map(|bot| is_resolved_by(bot, facts, context));
        let lost_cart = facts.cart.filter(|_| has_ended && !has_order);
        match self.metric {
            Metric::Created => count_if(true),
            Metric::Answered => count_if(facts.wait?.is_answered),
            Metric::Unresolved => count_if(facts.closed_at_ms.is_none()),
            Metric::Abandoned => count_if(!facts.wait?.is_answered),
            Metric::ServiceLevel => facts
                .wait
                .filter(|wait| wait.is_answered || !wait.within_target)
                .map(|wait| f64::from(wait.within_target)),
            Metric::AverageWait | Metric::WaitP90 => answered_wait,
            Metric::LongestWait => Some(facts.wait?.duration_ms as f64),
            Metric::FirstResponseTime | Metric::MedianFirstResponseTime => Some(facts.first_response_ms? as f64),
            Metric::Resolved => count_if(facts.resolution_ms.is_some()),
            Metric::ResolutionTime => Some(facts.resolution_ms? as f64),
            Metric::HandleTime => Some(facts.handle_ms? as f64),
            Metric::ResolutionRate => share(facts.is_resolved_by_agent),
            Metric::FirstContactResolution => facts
                .resolution_ms
                .and_then(|_| share(!facts.is_reopened && !context.has_repeat(facts))),
            Metric::Transferred => count_if(facts.transferred_by.is_some()),
            Metric::SlaAttainment => share(sla_met?),
            Metric::SlaMet => count_if(sla_met?),
            Metric::SlaBreached => count_if(!sla_met?),
            Metric::SlaFirstResponse => sla(SlaMetric::FirstResponse),
            Metric::SlaNextResponse => sla(SlaMetric::NextResponse),
            Metric::SlaResolution => sla(SlaMetric::Resolution),
            Metric::Csat => share(facts.rating? >= 4),
            Metric::Ratings => count_if(facts.rating.is_some()),
            Metric::Nps => facts
                .nps
                .map(|score| 100.0 * (f64::from(score >= 9) - f64::from(score <= 6))),
            Metric::NpsAnswers => count_if(facts.nps.is_some()),
            Metric::Promoters => count_if(facts.nps? >= 9),
            Metric::Detractors => count_if(facts.nps? <= 6),
            Metric::Comments => count_if(facts.has_comments),
            Metric::PositiveComments => {
                count_if(facts.has_comments && (facts.rating >= Some(4) || facts.nps >= Some(9)))
            }
            Metric::NegativeComments => {
                count_if(facts.has_comments && (matches!(facts.rating, Some(..=3)) || matches!(facts.nps, Some(..=6))))
            }
            Metric::BotConversations => count_if(facts.bot.is_some()),
            Metric::BotResolved => count_if(bot_resolved()?),
            Metric::BotHandoffs => count_if(facts.bot?.handoff.is_some()),
            Metric::BotHandoffRate => share(finished_bot?.handoff.is_some()),
            Metric::BotUnresolved => count_if(finished_bot?.handoff.is_none() && !bot_resolved()?),
            Metric::BotUnanswered => count_if(facts.has_unanswered),
            Metric::BotResolutionRate => share(bot_resolved()?),
            Metric::BotCsat => facts
                .bot
                .filter(|bot| bot.handoff.is_none())
                .and(share(facts.rating? >= 4)),
            Metric::ConversionRate => (has_order || answered_wait.is_some()).then_some(f64::from(has_order)),
            Metric::Orders => has_order.then_some(facts.orders.len() as f64),
            Metric::Revenue => facts.revenue(&self.currency),
            Metric::RecoveredCarts => facts.cart.and(count_if(has_order)),
            Metric::LostCarts => count_if(lost_cart.is_some()),
            Metric::LostCartValue => lost_cart,
            Metric::Cost | Metric::CostPerContact => Some(context.cost(facts)),
            Metric::ReturnOnInvestment => Some(facts.revenue(&self.currency).unwrap_or(0.0) - context.cost(facts)),
            Metric::QualityScore => Some(f64::from(facts.review?.permille) / 1_000.0),
            Metric::Reviewed => count_if(facts.review.is_some()),
            Metric::QualityPassRate => share(facts.review?.passed),
            Metric::CriticalFailures => count_if(facts.review?.critical_failure),
            Metric::DisputedReviews => count_if(facts.review?.disputed),
        }
    }
}

/// Returns whether a bot resolved a conversation alone. A customer who leaves or falls silent was not necessarily helped.
fn is_resolved_by(bot: BotFacts, facts: &Facts, context: &Context) -> bool {
    let was_helped = match facts.rating {
        Some(4..) => true,
        Some(..=2) => false,
        _ => facts.is_resolved_by_agent && !bot.is_waiting && !facts.has_unanswered,
    };
    was_helped && bot.handoff.is_none() && !context.has_repeat(facts)
}
