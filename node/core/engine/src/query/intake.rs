//! The queries that prepare a new conversation.

use routing::ids::CustomerId;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::{Replica, RuleSet, Rules};

/// Returns the ID of the company of a customer who starts a conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CompanyOf {
    /// The customer, who may have no contact yet.
    pub customer: CustomerId,
    /// An email address that the conversation is about to add to the contact.
    pub email: Option<String>,
}

impl CompanyOf {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<CustomerId>, EngineError> {
        let company = replica.contacts().company_of(&self.customer, self.email.as_deref());
        company.map_err(|error| EngineError::Internal(error.to_string()))
    }
}

/// Answers [`Rules`] and [`CompanyOf`] in one round trip.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RulesAndCompany(pub CompanyOf);

impl RulesAndCompany {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<(RuleSet, Option<CustomerId>), EngineError> {
        // A query that needs rows starts again on another thread, so that part comes first.
        let company = self.0.execute(replica)?;
        Ok((Rules.execute(replica)?, company))
    }
}
