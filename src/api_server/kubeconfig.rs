//! Loads a kubeconfig by kubectl's rules.
//!
//! A setting that kubectl rejects is accepted with a warning if its meaning is clear. `kube` has a loader too, but it
//! differs from kubectl in empty values, unused entries, precedence and proxies, and its errors quote secrets.

mod address;
mod inherited;
mod merge;
mod schema;
mod user;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use kube::Config;
use serde_json::{Value, json};
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use self::address::Address;
pub(super) use self::address::ProxyVariables;
pub(super) use self::inherited::Inherited;
pub(super) use self::merge::Files;
use self::merge::{Defined, Merged};
use self::schema::{Cluster, Context};
use self::user::UserLoader;
use super::access::{Access, Origin};
use super::error::{KubeconfigError, SettingError};

/// The inputs besides the files.
#[derive(Default)]
pub(super) struct Options {
    /// The context to use instead of the current one.
    pub(super) context: Option<String>,
    /// The proxy to use regardless of the kubeconfig and the environment.
    pub(super) proxy: Option<Uri>,
    pub(super) variables: ProxyVariables,
    pub(super) inherited: Inherited,
    /// True if a credential plugin must not read stdin.
    pub(super) is_stdin_reserved: bool,
}

/// Reads the files, and resolves one context. It runs no plugin.
pub(super) fn load(files: &Files, options: &Options) -> Result<Access, KubeconfigError> {
    resolve(&Merged::read(files, &options.inherited)?, options)
}

/// Loads a kubeconfig from a text, and returns everything that would be shown about it. This is for fuzzing.
#[must_use]
pub fn messages_about_kubeconfig(text: &str) -> Vec<String> {
    let mut merged = Merged::default();
    match merged.add("/dev/null/config".as_ref(), text).and_then(|()| resolve(&merged, &Options::default())) {
        Ok(access) => [access.warnings, vec![access.origin.to_string()]].concat(),
        Err(error) => vec![error.to_string()],
    }
}

fn resolve(merged: &Merged, options: &Options) -> Result<Access, KubeconfigError> {
    let name = options.context.as_ref().or(merged.current_context.as_ref());
    let name = name.ok_or_else(|| KubeconfigError::NoCurrentContext { files: merged.files.clone() })?;
    let Some(context) = merged.contexts.get(name) else {
        return Err(KubeconfigError::UnknownContext { files: merged.files.clone(), name: name.clone() });
    };
    let source = format!("the context `{name}` in {}", context.file.display());
    let access = open(merged, &context.value, options, &source);
    let mut access = access.map_err(|error| KubeconfigError::Setting { context: source.clone(), error })?;
    let own = access.warnings.iter().map(|warning| format!("{source}: {warning}"));
    access.warnings = merged.warnings.iter().cloned().chain(own).collect();
    Ok(access)
}

fn open(merged: &Merged, context: &Context, options: &Options, source: &str) -> Result<Access, SettingError> {
    let mut warnings = Vec::new();
    let name = context.cluster.or_empty();
    let cluster = merged.clusters.get(name).ok_or_else(|| SettingError::UnknownCluster(name.to_owned()))?;
    let server = cluster.value.server.get().ok_or_else(|| SettingError::NoServer(name.to_owned()))?;
    let server = Address::server(server, &mut warnings)?;
    let mut config = Config::new(server.uri.clone());

    let mut shown_proxy = options.proxy.as_ref().map(|proxy| proxy.to_string().trim_end_matches('/').to_owned());
    config.proxy_url = options.proxy.clone();
    if options.proxy.is_none()
        && let Some(proxy) = server.proxy(cluster.value.proxy_url.get(), &options.variables, &mut warnings)?
    {
        shown_proxy = Some(proxy.shown());
        config.proxy_url = Some(proxy.uri);
    }

    let ca = if server.is_tls() { set_trust(&mut config, cluster, &mut warnings)? } else { None };

    let anonymous = Defined::default();
    let user = merged.users.get(context.user.or_empty());
    if user.is_none()
        && let Some(name) = context.user.get()
    {
        warnings.push(format!("there is no user `{name}`, so no credentials are sent"));
    }
    let mut user = UserLoader {
        user: user.unwrap_or(&anonymous),
        cluster_info: cluster_info(&cluster.value, ca.as_deref()),
        inherited: &options.inherited,
        is_stdin_reserved: options.is_stdin_reserved,
        warnings: &mut warnings,
    };
    config.headers = user.impersonation()?;
    let authenticator = if server.is_tls() { user.authenticator(&mut config.auth_info)? } else { user.withhold() };

    let origin = Origin {
        server: server.shown(),
        proxy: shown_proxy,
        source: source.to_owned(),
        namespace: context.namespace.get().unwrap_or("default").trim().to_owned(),
        namespace_source: if context.namespace.is_set() {
            "the context"
        } else {
            "the default, as the context has none"
        },
    };
    Ok(Access { config, authenticator, origin, is_kubeconfig: true, warnings })
}

/// Configures the verification of the server's certificate, and returns the CA in PEM.
fn set_trust(
    config: &mut Config,
    cluster: &Defined<Cluster>,
    warnings: &mut Vec<String>,
) -> Result<Option<Vec<u8>>, SettingError> {
    let Cluster { certificate_authority: file, certificate_authority_data: data, .. } = &cluster.value;
    let ca = cluster.content("certificate-authority", data, file, warnings)?;

    config.tls_server_name = cluster.value.tls_server_name.owned();
    config.accept_invalid_certs = cluster.value.insecure_skip_tls_verify == Some(true);
    if config.accept_invalid_certs {
        if ca.is_some() {
            warnings.push("kubectl rejects `insecure-skip-tls-verify` alongside a CA; the CA is ignored".to_owned());
        }
        // Otherwise `kube` needs the host's CA certificates, although it does not use them.
        config.root_cert = Some(Vec::new());
    } else if let Some(pem) = &ca {
        // Like Go, skip the certificates of a bundle that cannot be used.
        let is_usable = |der: &CertificateDer<'_>| RootCertStore::empty().add(der.clone()).is_ok();
        let roots = CertificateDer::pem_slice_iter(pem).flatten().filter(is_usable);
        let roots: Vec<Vec<u8>> = roots.map(|der| der.to_vec()).collect();
        if roots.is_empty() {
            return Err(SettingError::CaNotPem);
        }
        config.root_cert = Some(roots);
    }
    Ok(ca)
}

/// Returns `spec.cluster` of KUBERNETES_EXEC_INFO.
fn cluster_info(cluster: &Cluster, ca: Option<&[u8]>) -> Value {
    const EXTENSION: &str = "client.authentication.k8s.io/exec";
    let mut info = json!({
        "server": cluster.server.get(),
        "tls-server-name": cluster.tls_server_name.get(),
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify.filter(|is_set| *is_set),
        "certificate-authority-data": ca.map(|ca| STANDARD.encode(ca)),
        "proxy-url": cluster.proxy_url.get(),
        "disable-compression": cluster.disable_compression.filter(|is_set| *is_set),
    });
    info.as_object_mut().expect("it is an object").retain(|_, value| !value.is_null());
    let extension = cluster.extensions.iter().flatten().find(|extension| extension.name.get() == Some(EXTENSION));
    info["config"] = extension.map(|extension| extension.extension.clone()).unwrap_or_default();
    info
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const SECRET: &str = "S3cr3t";
    /// A kubeconfig in which each `%` is a generated value that may be secret.
    const TEMPLATE: &str = "
current-context: c
contexts:
- name: c
  context: {cluster: c, user: u}
clusters:
- name: c
  cluster:
    server: https://user:S3cr3t@host:1/?%
    proxy-url: http://user:S3cr3t@proxy/?%
    certificate-authority-data: %
users:
- name: u
  user:
    token: %
    password: %
    client-certificate-data: %
    client-key-data: %
    auth-provider: {name: oidc, config: {id-token: %}}
    exec:
      command: plugin
      args: [%]
      env: [{name: A, value: %}]
      provideClusterInfo: %
";

    fn value() -> impl Strategy<Value = String> {
        let plain = prop::sample::select(vec!["", "''", "null", "7", "true", "[]", "{}", SECRET, "UzNjcjN0"]);
        prop_oneof![4 => plain.prop_map(str::to_owned), 1 => "[ -~\n]{0,3}S3cr3t[ -~\n]{0,3}"]
    }

    /// Returns the template without some of its indented fields, and with generated values.
    fn kubeconfigs() -> impl Strategy<Value = String> {
        let kept = prop::collection::vec(any::<bool>(), TEMPLATE.lines().count());
        (kept, prop::collection::vec(value(), TEMPLATE.matches('%').count())).prop_map(|(kept, values)| {
            let is_needed = |line: &str| !line.contains('%') || line.contains("server:");
            let lines = TEMPLATE.lines().zip(kept).filter(|(line, is_kept)| *is_kept || is_needed(line));
            let text = lines.map(|(line, _)| line).collect::<Vec<_>>().join("\n");
            text.split('%').zip(values.iter().map(String::as_str).chain([""])).flat_map(<[_; 2]>::from).collect()
        })
    }

    fn with_context(name: &str, server: u8, current: &str) -> String {
        let contexts = json!([{"name": name, "context": {"cluster": name}}]);
        let clusters = json!([{"name": name, "cluster": {"server": format!("https://host-{server}")}}]);
        json!({"current-context": current, "contexts": contexts, "clusters": clusters}).to_string()
    }

    #[test]
    fn nested_aliases_cannot_exhaust_the_memory() {
        let level = |depth: usize| format!("a{}: &a{0} [{}]\n", depth + 1, format!("*a{depth}, ").repeat(9));
        let text = format!("a0: &a0 [x]\n{}", (0..12).map(level).collect::<String>());
        let messages = messages_about_kubeconfig(&text);
        assert!(messages[0].contains("this is not valid YAML"), "{messages:?}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 1000, ..ProptestConfig::default() })]
        #[test]
        fn no_kubeconfig_panics_or_has_a_secret_shown(text in kubeconfigs(), cut: prop::sample::Index) {
            for text in [&text[..], &text[..cut.index(text.len())]] {
                let messages = messages_about_kubeconfig(text);
                prop_assert!(!messages.concat().to_lowercase().contains(&SECRET.to_lowercase()), "{messages:?}");
            }
        }

        #[test]
        fn no_password_in_a_url_is_shown(password in "[ -~]{0,3}S3cr3t[ -~]{0,3}", is_proxy: bool) {
            let mut cluster = json!({"server": "https://host"});
            cluster[if is_proxy { "proxy-url" } else { "server" }] = json!(format!("https://user:{password}@host:1"));
            let contexts = json!([{"name": "c", "context": {"cluster": "c"}}]);
            let clusters = json!([{"name": "c", "cluster": cluster}]);
            let config = json!({"current-context": "c", "contexts": contexts, "clusters": clusters});
            let messages = messages_about_kubeconfig(&config.to_string());
            prop_assert!(!messages.concat().to_lowercase().contains(&SECRET.to_lowercase()), "{messages:?}");
        }

        #[test]
        fn the_first_file_that_sets_a_value_wins(files in prop::collection::vec(("[ab]", any::<u8>(), "[ab]?"), 1..5)) {
            let mut merged = Merged::default();
            for (name, server, current) in &files {
                merged.add("config".as_ref(), &with_context(name, *server, current)).unwrap();
            }
            let current = files.iter().map(|file| &file.2).find(|current| !current.is_empty());
            let winner = files.iter().find(|file| Some(&file.0) == current);
            let expected = winner.map(|file| format!("https://host-{}", file.1));
            prop_assert_eq!(resolve(&merged, &Options::default()).ok().map(|access| access.origin.server), expected);
        }
    }
}
