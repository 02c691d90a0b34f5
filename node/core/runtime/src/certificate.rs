//! Warnings and metrics for TLS certificates that are about to expire.

use protocol::token::unix_now_s;

use crate::metrics;

/// The number of days before expiry at which warnings begin.
const EXPIRY_WARNING_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;

/// A description of one of the node's TLS certificates, for use in expiry warnings.
#[derive(Clone, Copy, Debug)]
pub struct Certificate {
    /// The value of the `cert` label in metrics.
    label: &'static str,
    /// The certificate's name in warnings.
    name: &'static str,
    /// The part of the warning that explains what stops working when the certificate expires.
    ended: &'static str,
    /// The part of the warning that explains how to renew the certificate.
    renewal: &'static str,
}

/// The certificate with which a node authenticates to other nodes (`tls.cert_file`).
pub const BETWEEN_NODES: Certificate = Certificate {
    label: "node",
    name: "the node's certificate",
    ended: "other nodes reject new connections from this node",
    renewal: "create a new one with `kaiwa cluster certs` and send SIGHUP to reload it",
};

/// The HTTPS certificate that a node presents to clients (`node.api_tls_cert_file`).
pub const FOR_CLIENTS: Certificate = Certificate {
    label: "api",
    name: "the API's HTTPS certificate",
    ended: "browsers refuse to connect",
    renewal: "replace the file and send SIGHUP to reload it",
};

impl Certificate {
    /// Returns the number of days until expiry and a warning with renewal instructions, or `None` if at least 30 days
    /// remain.
    ///
    /// The number is negative if the certificate has expired. Both arguments are in seconds since the Unix epoch.
    pub fn expiry_warning(&self, ends_unix_s: i64, now_unix_s: u64) -> Option<(i64, String)> {
        let days = (ends_unix_s - now_unix_s as i64).div_euclid(DAY_S);
        let when = match days {
            EXPIRY_WARNING_DAYS.. => return None,
            ..0 => format!("has expired, so {}", self.ended),
            0 => "expires today".to_owned(),
            1 => "expires tomorrow".to_owned(),
            days => format!("expires in {days} days"),
        };
        Some((days, format!("{} {when}; {}", self.name, self.renewal)))
    }
}

/// A monitor that exports a certificate's expiry time as a metric and logs warnings as it approaches.
pub struct CertificateMonitor {
    certificate: Certificate,
    warned_days: Option<i64>,
}

impl CertificateMonitor {
    /// Creates a monitor for one of the node's certificates.
    pub fn new(certificate: Certificate) -> Self {
        Self {
            certificate,
            warned_days: None,
        }
    }

    /// Updates the expiry metric and logs a daily warning if fewer than 30 days remain. `ends_unix_s` is in seconds
    /// since the Unix epoch.
    pub fn report_expiry(&mut self, ends_unix_s: i64) {
        metrics::tls_cert_not_after(self.certificate.label, ends_unix_s);
        let soon = self.certificate.expiry_warning(ends_unix_s, unix_now_s());
        let days = soon.as_ref().map(|(days, _)| *days);
        // Warn only when the number of days changes: once a day, or after the certificate was replaced.
        if self.warned_days != days
            && let Some((_, words)) = soon
        {
            tracing::warn!("{words}");
        }
        self.warned_days = days;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_begin_thirty_days_before_expiry() {
        let now = 1_800_000_000;
        let in_days = |days: i64| BETWEEN_NODES.expiry_warning(now as i64 + days * DAY_S + 5, now);
        assert_eq!(
            [30, 29, 0, -1].map(|days| in_days(days).map(|(days, _)| days)),
            [None, Some(29), Some(0), Some(-1)]
        );
        assert!(in_days(-1).is_some_and(|(_, words)| words.contains("has expired")));
        assert!(in_days(5).is_some_and(|(_, words)| words.contains("in 5 days")));
    }
}
