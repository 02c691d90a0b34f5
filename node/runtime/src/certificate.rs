//! When certificates end: nobody misses them until nobody comes in any more.

use protocol::token::unix_now_s;

use crate::metrics;

/// It is spoken of from so many days on.
const EXPIRY_WARNING_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;

/// One of a node's certificates.
#[derive(Clone, Copy, Debug)]
pub struct Certificate {
    /// Label of metrics.
    label: &'static str,
    /// In words.
    name: &'static str,
    /// What is so when it has ended.
    ended: &'static str,
    /// How it is renewed.
    renewal: &'static str,
}

/// With which nodes know each other.
pub const BETWEEN_NODES: Certificate = Certificate {
    label: "node",
    name: "the node's certificate",
    ended: "no other node takes a new link of this one",
    renewal: "`kaiwa cluster certs` makes a new one, and SIGHUP has it taken",
};

/// That of `node.api_tls_cert_file`.
pub const FOR_CLIENTS: Certificate = Certificate {
    label: "api",
    name: "the certificate for clients",
    ended: "browsers refuse to connect",
    renewal: "put the new one in its place, and SIGHUP has it taken",
};

impl Certificate {
    /// In how many days it ends, if that is soon, and that in words with what to do; below 0: it has ended. Both moments in seconds
    /// since 1970.
    pub fn expiry_warning(&self, ends_unix_s: i64, now_unix_s: u64) -> Option<(i64, String)> {
        let days = (ends_unix_s - now_unix_s as i64).div_euclid(DAY_S);
        let when = match days {
            EXPIRY_WARNING_DAYS.. => return None,
            ..0 => format!("has ended: {}", self.ended),
            0 => "ends today".to_owned(),
            1 => "ends tomorrow".to_owned(),
            days => format!("ends in {days} days"),
        };
        Some((days, format!("{} {when}; {}", self.name, self.renewal)))
    }
}

/// A certificate whose end is told in time, by a metric and in the log.
pub struct CertificateMonitor {
    certificate: Certificate,
    said: Option<i64>,
}

impl CertificateMonitor {
    /// Creates a monitor for one of the node's certificates.
    pub fn new(certificate: Certificate) -> Self {
        Self {
            certificate,
            said: None,
        }
    }

    /// It ends then, seconds since 1970.
    pub fn report_expiry(&mut self, ends_unix_s: i64) {
        metrics::tls_cert_not_after(self.certificate.label, ends_unix_s);
        let soon = self.certificate.expiry_warning(ends_unix_s, unix_now_s());
        let days = soon.as_ref().map(|(days, _)| *days);
        // Once a day, and again when it is another.
        if self.said != days
            && let Some((_, words)) = soon
        {
            tracing::warn!("{words}");
        }
        self.said = days;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_before_the_end_it_is_said() {
        let now = 1_800_000_000;
        let in_days = |days: i64| BETWEEN_NODES.expiry_warning(now as i64 + days * DAY_S + 5, now);
        assert_eq!(
            [30, 29, 0, -1].map(|days| in_days(days).map(|(days, _)| days)),
            [None, Some(29), Some(0), Some(-1)]
        );
        assert!(in_days(-1).is_some_and(|(_, words)| words.contains("has ended")));
        assert!(in_days(5).is_some_and(|(_, words)| words.contains("in 5 days")));
    }
}
