//! Tells staff from customers in formats that have no roles.

/// The email addresses, domains and phone numbers of staff.
pub(super) struct Staff(Vec<String>);

impl Staff {
    pub(super) fn new(entries: &[String]) -> Self {
        Self(
            entries
                .iter()
                .map(|entry| entry.trim().trim_start_matches('@').to_lowercase())
                .collect(),
        )
    }

    /// Returns whether `address` or its domain is listed. A domain does not include its subdomains.
    pub(super) fn contains(&self, address: &str) -> bool {
        let address = address.to_lowercase();
        let domain = address.rsplit_once('@').map(|(_, domain)| domain);
        self.0
            .iter()
            .any(|entry| *entry == address || Some(entry.as_str()) == domain)
    }
}
