//! Generates the files that set up a voice machine on Debian.

use std::net::{Ipv4Addr, SocketAddrV4};

use policy::resources::{SipTransport, SipTrunk, VoiceLine};
use reqwest::Url;
use routing::ids::TenantId;
use serde::Serialize;
use utoipa::ToSchema;

const BRIDGE_SIP_PORT: u16 = 5070;
/// The first bridge's HTTP port behind a TLS proxy.
const BRIDGE_HTTP_PORT: u16 = 7600;
const RTPENGINE: &str = "127.0.0.1:2223";

/// The packages, files and commands that set up a voice machine.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct VoiceConfiguration {
    /// The Debian packages to install, in addition to kaiwa.
    packages: Vec<String>,
    /// The files to save in one directory on the machine.
    files: Vec<VoiceConfigurationFile>,
    /// The commands to run in that directory. They install the files, ask for the secrets and start the services.
    commands: Vec<String>,
}

/// A file for a voice machine.
#[derive(Debug, Serialize, ToSchema)]
struct VoiceConfigurationFile {
    /// The file's name.
    name: String,
    /// The path at which the file is installed.
    path: String,
    /// The file's text.
    content: String,
}

/// Returns the configuration for a line whose nodes are at `node_url`, or `None` if it has no valid trunk.
pub(super) fn generate(tenant: TenantId, name: &str, line: &VoiceLine, node_url: &str) -> Option<VoiceConfiguration> {
    let trunk = line.trunk.as_ref().filter(|trunk| trunk.validation_error().is_none())?;
    let (address, url) = (
        trunk.address.parse::<SocketAddrV4>().ok()?,
        Url::parse(&line.bridge_url).ok()?,
    );
    let file = |directory: &str, name: &str, content: &str| VoiceConfigurationFile {
        name: name.to_owned(),
        path: format!("{directory}/{name}"),
        content: content.to_owned(),
    };
    let mut files = vec![
        file("/etc/kamailio", "site.cfg", &site(trunk, address)),
        file(
            "/etc/kamailio",
            "kamailio.cfg",
            include_str!("../../../../../ops/telephone/kamailio.cfg"),
        ),
        file("/etc/rtpengine", "rtpengine.conf", &rtpengine(trunk, *address.ip())),
    ];
    for index in 0..trunk.bridges {
        let (listen, url) = http_addresses(&url, index)?;
        let options = [
            ("node", node_url.to_owned()),
            ("tenant", tenant.to_string()),
            ("voice-line", name.to_owned()),
            ("kamailio", address.to_string()),
            ("rtpengine", RTPENGINE.to_owned()),
            ("media-address", address.ip().to_string()),
            ("sip-port", (BRIDGE_SIP_PORT + index).to_string()),
            ("listen", listen.to_string()),
            ("url", url.into()),
            // A single bridge that drains would reject new calls for that long.
            ("drain-seconds", if trunk.bridges > 1 { "600" } else { "0" }.to_owned()),
        ];
        let options = options.map(|(option, value)| format!("--{option}={}", systemd_quoted(&value)));
        let unit = include_str!("kaiwa-bridge.service").replace("{options}", &options.join(" \\\n  "));
        files.push(file(
            "/etc/systemd/system",
            &format!("kaiwa-bridge-{}.service", index + 1),
            &unit,
        ));
    }
    let scripts = "/usr/local/share/kaiwa";
    files.push(file(
        scripts,
        "sounds.sh",
        include_str!("../../../../../ops/telephone/sounds.sh"),
    ));
    files.push(file(scripts, "install.sh", include_str!("install.sh")));
    let tls = (trunk.transport == SipTransport::Tls).then_some(["kamailio-tls-modules", "openssl"]);
    let packages = ["kamailio", "rtpengine-daemon", "espeak-ng", "sox"]
        .into_iter()
        .chain(tls.into_iter().flatten());
    Some(VoiceConfiguration {
        packages: packages.map(str::to_owned).collect(),
        files,
        commands: vec!["sudo bash install.sh".to_owned()],
    })
}

/// Returns the listening address and the URL of a bridge. Each further bridge uses the next port.
fn http_addresses(first: &Url, index: u16) -> Option<(SocketAddrV4, Url)> {
    let (mut url, port) = (first.clone(), first.port_or_known_default()?.checked_add(index)?);
    url.set_port(Some(port)).ok()?;
    let listen = match url.scheme() {
        "http" => SocketAddrV4::new(url.host_str()?.parse().unwrap_or(Ipv4Addr::UNSPECIFIED), port),
        _ => SocketAddrV4::new(Ipv4Addr::LOCALHOST, BRIDGE_HTTP_PORT + index),
    };
    Some((listen, url))
}

/// Quotes an argument of `ExecStart`, as described in systemd.service(5).
fn systemd_quoted(value: &str) -> String {
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
    let escaped = escaped.replace('\n', "\\n").replace('\r', "\\r").replace('\0', "");
    format!("\"{}\"", escaped.replace('%', "%%").replace('$', "$$"))
}

fn site(trunk: &SipTrunk, address: SocketAddrV4) -> String {
    let (ip, port) = (address.ip().to_string(), address.port());
    let (transport, own_port, carrier_port) = match trunk.transport {
        SipTransport::Udp => ("udp", port, 5060),
        SipTransport::Tcp => ("tcp", port, 5060),
        SipTransport::Tls => ("tls", port + 1, 5061),
    };
    let listen = |transport: &str, port: u16| match &trunk.public_address {
        Some(public) => format!("listen={transport}:{ip}:{port} advertise {public}:{port}"),
        None => format!("listen={transport}:{ip}:{port}"),
    };
    let define = |name: &str, value: &str| format!("#!define {name} \"{value}\"");
    let networks = Vec::from_iter(
        trunk
            .carrier_networks
            .iter()
            .map(|network| format!("src_ip == {network}")),
    );
    let carrier = match trunk.carrier.contains(':') {
        true => trunk.carrier.clone(),
        false => format!("{}:{carrier_port}", trunk.carrier),
    };
    let mut lines = vec![
        "# Generated from the voice line's trunk settings. install.sh creates secrets.cfg.".to_owned(),
        "include_file \"secrets.cfg\"".to_owned(),
        listen("udp", port),
        listen("tcp", port),
        format!("#!define FROM_CARRIER ({})", networks.join(" || ")),
        define("CARRIER", &carrier),
        define("CARRIER_TRANSPORT", transport),
        format!("#!define BRIDGE_PORT {BRIDGE_SIP_PORT}"),
        format!("#!define BRIDGES {}", trunk.bridges),
        define("RTPENGINE", &format!("udp:{RTPENGINE}")),
    ];
    lines.extend(trunk.domain.iter().map(|domain| define("CARRIER_DOMAIN", domain)));
    lines.extend(trunk.username.iter().map(|name| define("CARRIER_USER", name)));
    if trunk.register {
        let host = trunk.public_address.as_ref().unwrap_or(&ip);
        lines.push(define("CARRIER_REGISTER", &format!("{host}:{own_port}")));
    }
    if trunk.transport == SipTransport::Tls {
        lines.extend([
            listen("tls", own_port),
            define("TLS_CERTIFICATE", "/etc/kamailio/certificate.pem"),
            define("TLS_KEY", "/etc/kamailio/key.pem"),
            define("TLS_CA", "/etc/kamailio/carrier-ca.pem"),
        ]);
        lines.extend(
            trunk
                .certificate_name
                .iter()
                .map(|name| define("CARRIER_TLS_NAME", name)),
        );
    }
    lines.extend(trunk.srtp.then(|| "#!define CARRIER_SRTP".to_owned()));
    lines.join("\n") + "\n"
}

fn rtpengine(trunk: &SipTrunk, ip: Ipv4Addr) -> String {
    let public = trunk
        .public_address
        .as_ref()
        .map(|public| format!("!{public}"))
        .unwrap_or_default();
    format!(
        "[rtpengine]\ntable = -1\ninterface = {ip}{public}\nlisten-ng = {RTPENGINE}\nport-min = 20000\n\
         port-max = 29999\ndelete-delay = 0\nlog-level = 4\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_names_cannot_add_arguments_to_the_unit() {
        assert_eq!(systemd_quoted("a\r\nb"), r#""a\r\nb""#);
        assert_eq!(systemd_quoted(r#"a" $B %h \"#), r#""a\" $$B %%h \\""#);
    }
}
