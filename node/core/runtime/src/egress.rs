//! The client for every address that a tenant or an anonymous user supplies.
//!
//! It prevents server-side request forgery: it connects only to public IP addresses, and to destinations that the
//! operator lists in `egress.allow`. A host name is resolved once per connection and the connection uses the checked
//! addresses, so DNS rebinding has no effect. The client follows no redirects and ignores proxy variables.

mod allowlist;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder, Method, RequestBuilder, Url, redirect};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

pub use self::allowlist::Allowlist;
use crate::metrics;

/// The default timeout for a whole request, including the response body.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for resolving a name, and for connecting. A request that fails at this stage was not sent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an unused HTTP/2 connection stays open.
const HTTP2_IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The interval between pings. Without them, all requests would keep using an HTTP/2 connection that died silently.
const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(60);

/// Why an outbound request or connection failed. The messages never contain a URL, which may include a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EgressError {
    /// The host has no address that the node may connect to.
    #[error("`{0}` is not a public address, and the node setting `egress.allow` does not permit it")]
    Refused(String),
    /// The URL or the request is malformed.
    #[error("{0}")]
    Invalid(String),
    /// No connection was made, so nothing was sent and a retry is safe.
    #[error("{0}")]
    Unreachable(String),
    /// No complete response arrived. The server may still have processed the request.
    #[error("{0}")]
    NoResponse(String),
}

impl EgressError {
    /// Returns whether a retry would fail in the same way until the configuration changes.
    pub fn is_permanent(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Invalid(_))
    }
}

impl From<reqwest::Error> for EgressError {
    /// Classifies the failure of a request that [`Egress::request`] began. A host name is refused only when the request
    /// is sent.
    fn from(error: reqwest::Error) -> Self {
        let mut cause: &(dyn Error + 'static) = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        if let Some(own) = cause.downcast_ref::<Self>() {
            return own.clone();
        }
        let message = if error.is_timeout() {
            "the request timed out".to_owned()
        } else {
            cause.to_string()
        };
        if error.is_builder() {
            Self::Invalid(message)
        } else if error.is_connect() {
            Self::Unreachable(message)
        } else {
            Self::NoResponse(message)
        }
    }
}

/// The client for addresses that tenants configure. Clones share the allowlist and the connection pool.
///
/// The default client reaches public addresses only.
#[derive(Clone, Debug, Default)]
pub struct Egress(Arc<RwLock<Arc<Pool>>>);

/// An allowlist and the connections that were opened under it.
#[derive(Debug, Default)]
struct Pool {
    allowlist: Arc<Allowlist>,
    /// Built on first use, because loading the root certificates is slow.
    http: OnceLock<Result<Client, EgressError>>,
}

impl Pool {
    fn request(
        &self,
        method: Method,
        url: &str,
        configure: fn(ClientBuilder) -> ClientBuilder,
    ) -> Result<RequestBuilder, EgressError> {
        let url = Url::parse(url).map_err(|error| EgressError::Invalid(format!("the URL is invalid: {error}")))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(EgressError::Invalid("the URL must use `http` or `https`".to_owned()));
        }
        // The HTTP client does not pass IP addresses to the resolver.
        check_literal(&self.allowlist, url.host_str().unwrap_or_default())?;
        let http = self.http.get_or_init(|| {
            let builder = Client::builder()
                .dns_resolver(Arc::new(Resolver(Arc::clone(&self.allowlist))))
                .no_proxy()
                .redirect(redirect::Policy::none())
                .timeout(RESPONSE_TIMEOUT)
                .connect_timeout(CONNECT_TIMEOUT)
                .user_agent(concat!("kaiwa/", env!("CARGO_PKG_VERSION")));
            configure(builder)
                .build()
                .map_err(|error| EgressError::Unreachable(error.to_string()))
        });
        Ok(http.clone()?.request(method, url))
    }
}

/// An HTTP/2 client with long-lived connections of its own. See [`Egress::http2_client`].
#[derive(Debug)]
pub struct Http2Client {
    egress: Egress,
    pool: Mutex<Pool>,
}

impl Http2Client {
    /// Begins a request, like [`Egress::request`].
    ///
    /// # Errors
    /// Fails if `url` is not an `http` or `https` URL, or if its host is an IP address that is not permitted.
    pub fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, EgressError> {
        let allowlist = Arc::clone(&self.egress.pool().allowlist);
        let mut pool = self.pool.lock();
        if !Arc::ptr_eq(&pool.allowlist, &allowlist) {
            let http = OnceLock::new();
            *pool = Pool { allowlist, http };
        }
        pool.request(method, url, |builder| {
            builder
                .http2_prior_knowledge()
                .pool_idle_timeout(HTTP2_IDLE_TIMEOUT)
                .http2_keep_alive_interval(HTTP2_PING_INTERVAL)
                .http2_keep_alive_while_idle(true)
        })
    }
}

impl Egress {
    /// Creates a client that reaches public addresses and the destinations in `allowlist`.
    pub fn new(allowlist: Allowlist) -> Self {
        let egress = Self::default();
        egress.set_allowlist(allowlist);
        egress
    }

    /// Creates a client that also reaches the loopback interface, for tests.
    pub fn allowing_loopback() -> Self {
        Self::new(Allowlist::parse(&["127.0.0.0/8", "::1"]).unwrap_or_default())
    }

    /// Replaces the allowlist. Later requests do not reuse connections that were opened under the old one.
    pub fn set_allowlist(&self, allowlist: Allowlist) {
        *self.0.write() = Arc::new(Pool {
            allowlist: Arc::new(allowlist),
            http: OnceLock::new(),
        });
    }

    fn pool(&self) -> Arc<Pool> {
        Arc::clone(&self.0.read())
    }

    /// Begins an HTTP request with a timeout of 15 seconds, which [`RequestBuilder::timeout`] overrides.
    ///
    /// Convert an error of `send` with [`EgressError::from`], and read the response with
    /// [`read_limited`](crate::http_client::read_limited).
    ///
    /// # Errors
    /// Fails if `url` is not an `http` or `https` URL, or if its host is an IP address that is not permitted.
    pub fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, EgressError> {
        self.pool().request(method, url, ClientBuilder::http1_only)
    }

    /// Creates a client for a server that speaks only HTTP/2. It shares the allowlist, but no connections.
    pub fn http2_client(&self) -> Http2Client {
        Http2Client {
            egress: self.clone(),
            pool: Mutex::default(),
        }
    }

    /// Opens a TCP connection to a permitted address of `host`.
    ///
    /// # Errors
    /// Fails if the host has no permitted address, or if none accepts the connection in time.
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, EgressError> {
        let mut failure = String::new();
        for address in self.resolve(host, port).await? {
            match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => failure = error.to_string(),
                Err(_) => "the connection timed out".clone_into(&mut failure),
            }
        }
        Err(EgressError::Unreachable(failure))
    }

    /// Returns the permitted addresses of `host`, for a library that opens its own connections. The library must be
    /// given these addresses and not the name.
    ///
    /// # Errors
    /// Fails if the host cannot be resolved or has no permitted address.
    pub async fn resolve(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, EgressError> {
        resolve(&self.pool().allowlist, host, port).await
    }

    /// Checks a URL of any scheme without resolving its host, so that a setting can be rejected when it is saved.
    ///
    /// # Errors
    /// Fails if the host is an IP address that is not permitted. Anything else passes, including a malformed URL.
    pub fn check_url(&self, url: &str) -> Result<(), EgressError> {
        let Ok(url) = Url::parse(url) else { return Ok(()) };
        check_literal(&self.pool().allowlist, url.host_str().unwrap_or_default())
    }
}

struct Resolver(Arc<Allowlist>);

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let allowlist = Arc::clone(&self.0);
        Box::pin(async move {
            let addresses: Addrs = Box::new(resolve(&allowlist, name.as_str(), 0).await?.into_iter());
            Ok(addresses)
        })
    }
}

async fn resolve(allowlist: &Allowlist, host: &str, port: u16) -> Result<Vec<SocketAddr>, EgressError> {
    let unresolved = |reason: String| EgressError::Unreachable(format!("failed to resolve `{host}`: {reason}"));
    let mut addresses: Vec<SocketAddr> = match literal(host) {
        Some(address) => vec![SocketAddr::new(address, port)],
        None => timeout(CONNECT_TIMEOUT, lookup_host((host, port)))
            .await
            .map_err(|error| unresolved(error.to_string()))?
            .map_err(|error| unresolved(error.to_string()))?
            .collect(),
    };
    if addresses.is_empty() {
        return Err(unresolved("it has no address".to_owned()));
    }
    addresses.retain(|address| allowlist.permits(host, address.ip()));
    if addresses.is_empty() {
        return Err(refuse(host));
    }
    Ok(addresses)
}

fn check_literal(allowlist: &Allowlist, host: &str) -> Result<(), EgressError> {
    match literal(host) {
        Some(address) if !allowlist.permits(host, address) => Err(refuse(host)),
        _ => Ok(()),
    }
}

/// Parses a host that is an IP address in any spelling, such as `[::1]`, `0x7f.1` or `2130706433`.
fn literal(host: &str) -> Option<IpAddr> {
    host.parse().ok().or_else(|| {
        let url = Url::parse(&format!("http://{host}")).ok()?;
        url.host_str()?.trim_matches(['[', ']']).parse().ok()
    })
}

/// Counts and logs a refusal. The error omits the resolved address, which would reveal the operator's internal DNS records.
fn refuse(host: &str) -> EgressError {
    metrics::egress_refused();
    tracing::warn!(
        host,
        "refused a tenant's request to an address that is not public or in `egress.allow`"
    );
    EgressError::Refused(host.to_owned())
}
