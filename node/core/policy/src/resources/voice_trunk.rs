//! The SIP trunk of a voice line.

use std::net::{Ipv4Addr, SocketAddrV4};

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The transport protocol for SIP messages to and from the carrier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SipTransport {
    /// Unencrypted UDP.
    #[default]
    Udp,
    /// Unencrypted TCP.
    Tcp,
    /// TLS, which Kamailio accepts on the port after its SIP port.
    Tls,
}

/// The connection to a SIP carrier. The voice machine's configuration files are generated from it, so a change takes
/// effect when you install them again. The carrier's password is stored only on that machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SipTrunk {
    /// The IPv4 address and port on which Kamailio listens.
    #[schema(max_length = 21, example = "192.0.2.10:5060")]
    pub address: String,
    /// The voice machine's public IPv4 address, if it is behind one-to-one NAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 15, example = "203.0.113.10")]
    pub public_address: Option<String>,
    /// The host and optional port to which outbound calls are sent.
    #[schema(max_length = 255, example = "sip.carrier.example:5060")]
    pub carrier: String,
    /// The IPv4 addresses and networks from which inbound calls are accepted.
    #[schema(min_items = 1, max_items = 64, example = json!(["198.51.100.0/24"]))]
    pub carrier_networks: Vec<String>,
    /// The transport protocol for SIP messages.
    #[serde(default)]
    pub transport: SipTransport,
    /// Whether audio to and from the carrier is encrypted with SRTP.
    #[serde(default)]
    pub srtp: bool,
    /// The user name for digest authentication. Omit it if the carrier authenticates by IP address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 128)]
    pub username: Option<String>,
    /// The carrier's SIP domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 255)]
    pub domain: Option<String>,
    /// The name that the carrier's TLS certificate must have. Defaults to the host in `carrier`, or `domain`. A wildcard
    /// matches only a certificate with the same wildcard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 255, example = "*.carrier.example")]
    pub certificate_name: Option<String>,
    /// Whether Kamailio registers with the carrier. Requires `username` and `domain`.
    #[serde(default)]
    pub register: bool,
    /// Whether bridges check the carrier with SIP OPTIONS. Disable it if the carrier ignores such requests.
    #[serde(default = "yes")]
    pub check_carrier: bool,
    /// The number of bridges on each voice machine.
    #[serde(default = "one")]
    #[schema(minimum = 1, maximum = 8)]
    pub bridges: u16,
    /// A phone number of the trunk in E.164 format. It is the caller ID of test calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 16, example = "+81312345678")]
    pub number: Option<String>,
}

fn yes() -> bool {
    true
}

fn one() -> u16 {
    1
}

fn is_token(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && (text.chars()).all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

impl SipTrunk {
    /// Returns the first invalid field and the reason. Valid values need no escaping in configuration files.
    pub fn validation_error(&self) -> Option<(&'static str, String)> {
        let (host, port) = self.carrier.split_once(':').unwrap_or((&self.carrier, "5060"));
        let is_ip = |text: &String| text.parse::<Ipv4Addr>().is_ok();
        let is_network = |text: &String| is_ip(text) || text.parse::<Ipv4Net>().is_ok_and(|net| net.prefix_len() > 0);
        let is_number = |digits: &str| digits.len() >= 7 && digits.bytes().all(|byte| byte.is_ascii_digit());
        let address = self.address.parse::<SocketAddrV4>();
        let checks = [
            (
                "trunk/address",
                address.is_ok_and(|it| !it.ip().is_unspecified() && (1..u16::MAX).contains(&it.port())),
                "use an IPv4 address of the voice machine and a port, such as 192.0.2.10:5060",
            ),
            (
                "trunk/public_address",
                self.public_address.iter().all(is_ip),
                "use an IPv4 address without a port",
            ),
            (
                "trunk/carrier",
                is_token(host, "-.") && is_token(port, "") && port.parse::<u16>().is_ok_and(|port| port > 0),
                "use a host and an optional port, such as sip.carrier.example:5060",
            ),
            (
                "trunk/carrier_networks",
                !self.carrier_networks.is_empty() && self.carrier_networks.iter().all(is_network),
                "list the carrier's IPv4 addresses or networks, such as 198.51.100.0/24; /0 is not allowed",
            ),
            (
                "trunk/username",
                self.username.iter().all(|name| is_token(name, "+-_.")),
                "use only letters, digits and the characters + - _ .",
            ),
            (
                "trunk/domain",
                self.domain.iter().all(|domain| is_token(domain, "-.")),
                "use a domain name, such as sip.carrier.example",
            ),
            (
                "trunk/certificate_name",
                self.certificate_name.iter().all(|name| is_token(name, "-.*")),
                "use a name from the carrier's certificate, such as *.carrier.example",
            ),
            (
                "trunk/register",
                !self.register || (self.username.is_some() && self.domain.is_some()),
                "registration requires `username` and `domain`",
            ),
            (
                "trunk/number",
                (self.number.iter()).all(|number| number.strip_prefix('+').is_some_and(is_number)),
                "use E.164 format, such as +81312345678",
            ),
        ];
        let failed = checks.into_iter().find(|(_, is_valid, _)| !is_valid);
        failed.map(|(field, _, reason)| (field, reason.to_owned()))
    }
}
