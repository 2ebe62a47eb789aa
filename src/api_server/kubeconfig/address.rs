//! The URL of the API server, and the proxy in front of it, by the rules of client-go and of Go's HTTP client.

use std::net::IpAddr;

use hyper::Uri;
use ipnet::IpNet;
use url::{Host, Position, Url};

use crate::api_server::error::SettingError;
use crate::input::user_text;

/// The values of HTTPS_PROXY, HTTP_PROXY and NO_PROXY.
#[derive(Default)]
pub(crate) struct ProxyVariables {
    pub(crate) https: Option<String>,
    pub(crate) http: Option<String>,
    pub(crate) no: String,
}

/// The URL of a server or a proxy.
pub(super) struct Address {
    url: Url,
    /// The form for `kube`. That of a proxy may contain a password.
    pub(super) uri: Uri,
}

impl Address {
    /// Parses the field `server`. Without a scheme, it means plain HTTP.
    pub(super) fn server(text: &str, warnings: &mut Vec<String>) -> Result<Self, SettingError> {
        let url = parse(text).filter(|url| matches!(url.scheme(), "http" | "https")).ok_or(SettingError::ServerUrl)?;
        if user_text::trim(text) != text {
            warnings.push("kubectl rejects the blanks around `server`".to_owned());
        }
        if url.password().is_some() || !url.username().is_empty() {
            warnings.push("the login in `server` is ignored, whereas kubectl sends it in place of a token".to_owned());
        }
        let shown = format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterPath]);
        Ok(Self { uri: shown.trim_end_matches('/').parse().map_err(|_| SettingError::ServerUrl)?, url })
    }

    /// Returns the proxy for this server: the field `proxy-url`, or else the one from the environment.
    pub(super) fn proxy(
        &self,
        field: Option<&str>,
        variables: &ProxyVariables,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Self>, SettingError> {
        if let Some(text) = field {
            return match Self::parse_proxy(text, warnings) {
                Some(proxy) if text.contains("://") => Ok(Some(proxy)),
                Some(_) | None => Err(SettingError::ProxyUrl { setting: "`proxy-url`" }),
            };
        }

        let (name, text) =
            if self.is_tls() { ("HTTPS_PROXY", &variables.https) } else { ("HTTP_PROXY", &variables.http) };
        let Some(text) = text.as_deref() else { return Ok(None) };
        if self.is_exempt(&variables.no) {
            return Ok(None);
        }
        Self::parse_proxy(text, warnings).map(Some).ok_or(SettingError::ProxyUrl { setting: name })
    }

    pub(super) fn is_tls(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Returns the URL without its user and password.
    pub(super) fn shown(&self) -> String {
        let authority = self.uri.authority().map_or("", |authority| authority.as_str());
        let host = authority.rsplit('@').next().unwrap_or_default();
        format!("{}://{host}{}", self.url.scheme(), self.uri.path().trim_end_matches('/'))
    }

    fn parse_proxy(text: &str, warnings: &mut Vec<String>) -> Option<Self> {
        const SOCKS_PORT: u16 = 1080;

        let url = parse(text)?;
        let mut login = &url[Position::BeforeUsername..Position::BeforeHost];
        match url.scheme() {
            "http" | "https" => {}
            "socks5" | "socks5h" if login.is_empty() => {}
            "socks5" | "socks5h" => {
                warnings.push("a login at a SOCKS proxy is not supported, so it is not sent".to_owned());
                login = "";
            }
            _ => return None,
        }

        let port = url.port_or_known_default().unwrap_or(SOCKS_PORT);
        let uri = format!("{}://{login}{}:{port}", url.scheme(), url.host_str()?).parse().ok()?;
        Some(Self { url, uri })
    }

    /// Returns true if this server is on the loopback interface, or matches an entry of NO_PROXY.
    fn is_exempt(&self, no_proxy: &str) -> bool {
        let name = self.url.host_str().unwrap_or_default();
        let ip = match self.url.host() {
            Some(Host::Ipv4(ip)) => Some(IpAddr::from(ip)),
            Some(Host::Ipv6(ip)) => Some(IpAddr::from(ip)),
            Some(Host::Domain(_)) | None => None,
        };

        let is_match = |entry: &str| {
            if let Ok(network) = entry.parse::<IpNet>() {
                return ip.is_some_and(|ip| network.contains(&ip));
            }
            let (host, port) = split_port(entry);
            let is_host = match (host.trim_matches(['[', ']']).parse::<IpAddr>(), ip) {
                (Ok(listed), _) => ip == Some(listed),
                (Err(_), Some(_)) => false,
                (Err(_), None) => is_in_domain(name, host),
            };
            entry == "*" || is_host && port.is_none_or(|port| port.parse().ok() == self.url.port_or_known_default())
        };

        let is_loopback = name == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
        is_loopback || no_proxy.to_lowercase().split(',').map(str::trim).filter(|entry| !entry.is_empty()).any(is_match)
    }
}

/// Parses a URL whose scheme defaults to `http`.
fn parse(text: &str) -> Option<Url> {
    let text = user_text::trim(text);
    let url = if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    // A password with an unescaped `/`, `?` or `#` would be taken for the port or the path, and be shown.
    url.ok().filter(|url| url.has_host() && !url[Position::BeforePath..].contains('@'))
}

/// Splits `HOST:PORT`. An IPv6 address has a port only if it is in brackets.
fn split_port(entry: &str) -> (&str, Option<&str>) {
    match entry.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
        Some(_) | None => (entry, None),
    }
}

/// Matches `example.com` with its subdomains, and `.example.com` or `*.example.com` with only the subdomains.
fn is_in_domain(name: &str, domain: &str) -> bool {
    match domain.strip_prefix("*.").or_else(|| domain.strip_prefix('.')) {
        Some(parent) => name.ends_with(&format!(".{parent}")),
        None => name == domain || name.ends_with(&format!(".{domain}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_matches_as_in_go() {
        for (server, no_proxy, is_exempt) in [
            ("https://api.example.com", "example.com", true),
            ("https://api.example.com", "EXAMPLE.com:443", true),
            ("https://api.example.com", "example.com:6443", false),
            ("https://api.example.com", "ample.com", false),
            ("https://api.example.com", "a, ,*.example.com,", true),
            ("https://example.com", ".example.com", false),
            ("https://example.com", "a,*", true),
            ("https://10.1.2.3:6443", "10.0.0.0/8", true),
            ("https://10.1.2.3:6443", "10.1.2.3:6443", true),
            ("https://10.1.2.3:6443", "2.3", false),
            ("https://[fd00::1]:6443", "fd00::1", true),
            ("https://[fd00::1]:6443", "[fd00::1]:6443", true),
            ("https://[fd00::1]:6443", "fd00::/8", true),
            ("https://localhost", "", true),
            ("https://127.0.0.2", "", true),
            ("https://example.com", "", false),
        ] {
            let address = Address::server(server, &mut Vec::new()).unwrap();
            assert_eq!(address.is_exempt(no_proxy), is_exempt, "{server} {no_proxy}");
        }
    }

    #[test]
    fn a_url_is_shown_without_its_login() {
        let server = Address::server("HTTPS://user:S3cr3t@host:1/prefix/?token=S3cr3t", &mut Vec::new()).unwrap();
        assert_eq!(server.shown(), "https://host:1/prefix");
        let proxy = |url| server.proxy(Some(url), &ProxyVariables::default(), &mut Vec::new());
        assert_eq!(proxy("http://user:S3@cr3t@proxy").unwrap().unwrap().shown(), "http://proxy:80");
        assert_eq!(proxy("socks5://user:S3cr3t@proxy").unwrap().unwrap().shown(), "socks5://proxy:1080");
        assert!(proxy("http://user:53/cr3t@proxy").is_err());
    }
}
