//! Parses the pod flags, the `--kube-*` flags and the Kubernetes arguments of `wait` and `label-leader`.

use std::net::Ipv6Addr;

use axum::http::Uri;

use crate::api_server::notation::is_object_name;
use crate::api_server::{Choice, Cluster, ClusterSettings};
use crate::backend::redis::url::is_host_name;
use crate::program::cli::{ApiArgs, KubernetesArgs, PodArgs, TargetArgs};
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::{lease, value};
use crate::program::kubernetes::{PodName, Selector, Settings, Workload};

const STAY_READY: &str = "--kube-stay-ready";
const SERVICE_SELECTOR: &str = "--kube-service-selector";

/// The replica's pod. Each field is `None` if it was not configured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Pod {
    /// The pod name.
    pub name: Option<String>,
    /// The pod's namespace.
    pub namespace: Option<String>,
    /// The pod's UID.
    pub uid: Option<String>,
}

pub(super) fn pod(args: &PodArgs, errors: &mut ConfigErrors) -> Pod {
    let mut parse = |flag, text: &Option<String>| errors.check(flag, value::pod_name(text.as_deref()?));
    Pod {
        name: parse("--pod-name", &args.pod_name),
        namespace: parse("--pod-namespace", &args.pod_namespace),
        uid: parse("--pod-uid", &args.pod_uid),
    }
}

/// Returns the publisher settings, or `None` if nothing is published or the pod is not fully identified.
pub(super) fn settings(
    args: &KubernetesArgs,
    target: &TargetArgs,
    pod: &Pod,
    cluster: Cluster,
    errors: &mut ConfigErrors,
) -> Option<Settings> {
    let mut switch = |flag, text: &str| errors.check(flag, value::switch(text)).unwrap_or(false);
    let label = switch("--kube-label", &args.kube_label);
    let condition = switch("--kube-condition", &args.kube_condition);
    let events = switch("--kube-events", &args.kube_events);
    let deletion_cost = switch("--kube-deletion-cost", &args.kube_deletion_cost);
    let stays_ready = switch(STAY_READY, &args.kube_stay_ready);
    if stays_ready && !label {
        errors.add(STAY_READY, ValueError::Needs("--kube-label"));
    }
    if stays_ready && lease::given(target).is_some() {
        errors.add(STAY_READY, ValueError::Conflicts("--lease"));
    }

    // As with the switches, an empty value counts as unset.
    let lease = args.kube_lease.as_deref().filter(|name| !name.trim().is_empty());
    let lease = lease.and_then(|name| errors.check("--kube-lease", parse_object_name(name)));
    if let Some(name) = lease.as_deref().filter(|name| value::is_switch(name)) {
        errors.warn(format!(
            "--kube-lease: `{name}` is taken as the name of a Lease; for no Lease, leave the value empty"
        ));
    }
    if lease.is_some() && lease::given(target).is_some() {
        errors.add("--kube-lease", ValueError::Conflicts("--lease: that Lease shows the leader already"));
    } else if lease.is_some() && !errors.has_none_of(&["--redis"]) {
        errors.warn("--kube-lease only mirrors a lock on Redis nodes: to take the lock on a Lease, use --lease".into());
    }

    let service_selector = service_selector(args.kube_service_selector.as_deref(), errors);
    if !label && service_selector.as_ref().is_some_and(Selector::has_role) {
        errors.add(SERVICE_SELECTOR, ValueError::Needs("--kube-label, which sets the role that it selects"));
    }

    let wanted = [
        (label, "--kube-label"),
        (condition, "--kube-condition"),
        (events, "--kube-events"),
        (deletion_cost, "--kube-deletion-cost"),
        (lease.is_some(), "--kube-lease"),
        (service_selector.is_some(), SERVICE_SELECTOR),
    ];
    // `--kube-proxy` alone does not enable publishing.
    let (_, flag) = wanted.into_iter().find(|(is_on, _)| *is_on)?;

    let mut need = |value: &Option<String>, of: &'static str| {
        if value.is_none() {
            errors.add(flag, ValueError::Needs(of));
        }
        value.clone()
    };
    let name = need(&pod.name, "--pod-name, or POD_NAME in the environment (fieldRef metadata.name)");
    let namespace =
        need(&pod.namespace, "--pod-namespace, or POD_NAMESPACE in the environment (fieldRef metadata.namespace)");
    let uid = need(&pod.uid, "--pod-uid, or POD_UID in the environment (fieldRef metadata.uid)");
    let pod = PodName { name: name?, namespace: namespace?, uid: uid? };

    warn_about(&cluster, errors);
    Some(Settings { pod, label, condition, events, deletion_cost, stays_ready, lease, service_selector, cluster })
}

/// Rejects `--kube-stay-ready` unless a sidecar's proxy keeps the requests from the former leader's app.
pub(super) fn check_stay_ready(
    settings: Option<&Settings>,
    has_proxy: bool,
    has_child: bool,
    errors: &mut ConfigErrors,
) {
    if !settings.is_some_and(|settings| settings.stays_ready) {
        return;
    }

    if !has_proxy && errors.has_none_of(&["--proxy", "--peer-address"]) {
        errors.add(STAY_READY, ValueError::Needs("--proxy"));
    }
    if has_child {
        errors.add(STAY_READY, ValueError::Conflicts("CMD"));
    }
}

/// Parses `--kube-service-selector`. An empty value counts as unset.
pub(super) fn service_selector(text: Option<&str>, errors: &mut ConfigErrors) -> Option<Selector> {
    let text = text.filter(|text| !text.trim().is_empty())?;
    let selector = errors.check(SERVICE_SELECTOR, selector(text))?;
    if selector.has_other_role() {
        let remedy = "never selects the leader: write redleader.dev/role=leader, or leave the role out";
        errors.add(SERVICE_SELECTOR, ValueError::Invalid(remedy));
    }
    Some(selector)
}

/// Parses the flags for reaching the API server. An empty value counts as unset.
pub(super) fn cluster(args: &ApiArgs, is_stdin_reserved: bool, errors: &mut ConfigErrors) -> Cluster {
    let [kubeconfig, context, proxy] = [&args.kubeconfig, &args.context, &args.kube_proxy]
        .map(|text| text.as_deref().filter(|text| !text.trim().is_empty()));
    let kubeconfig = kubeconfig.and_then(|path| errors.check("--kubeconfig", value::path(path)));
    let default = if args.is_for_pod { Choice::ServiceAccount } else { Choice::default() };
    Cluster::new(ClusterSettings {
        choice: kubeconfig.map_or(default, Choice::Kubeconfig),
        context: context.and_then(|name| errors.check("--context", value::plain(name))).map(str::to_owned),
        proxy: proxy.and_then(|url| errors.check("--kube-proxy", parse_proxy(url))),
        is_stdin_reserved,
    })
}

/// Loads a cluster that the command will use, and adds the warnings about its kubeconfig.
pub(super) fn warn_about(cluster: &Cluster, errors: &mut ConfigErrors) {
    for warning in cluster.warnings() {
        errors.warn_once(format!("kubeconfig: {warning}"));
    }
}

/// Parses `wait --workload`.
pub(super) fn workload(text: &str) -> Result<Workload, ValueError> {
    Workload::parse(value::plain(text)?).ok_or(ValueError::Invalid("must be deployment/NAME or statefulset/NAME"))
}

/// Parses a label selector.
pub(super) fn selector(text: &str) -> Result<Selector, ValueError> {
    Selector::parse(value::plain(text)?).ok_or(ValueError::Selector)
}

fn parse_object_name(name: &str) -> Result<String, ValueError> {
    let name = value::plain(name)?;
    is_object_name(name).then(|| name.to_owned()).ok_or(ValueError::ObjectName)
}

fn parse_proxy(url: &str) -> Result<Uri, ValueError> {
    let url = value::plain(url)?;
    let uri: Uri = url.parse().map_err(|_| ValueError::Proxy)?;
    let is_ipv6 = |host: &str| host.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok();
    let host = uri.host().filter(|host| is_host_name(host) || is_ipv6(host)).ok_or(ValueError::Proxy)?;
    let port = uri.port_u16().filter(|port| *port != 0).map(|port| format!(":{port}")).unwrap_or_default();
    // `Uri` ignores an invalid port and a fragment, so compare the input with a URL rebuilt from host and port.
    let is_proxy = url.trim_suffix('/').eq_ignore_ascii_case(&format!("http://{host}{port}"));
    if is_proxy { Ok(uri) } else { Err(ValueError::Proxy) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_is_an_http_url_without_credentials() {
        for (url, is_ok) in [
            ("http://proxy:3128", true),
            ("http://10.0.0.1:3128/", true),
            ("http://[::1]:3128", true),
            ("https://proxy:3128", false),
            ("socks5://proxy", false),
            ("http://user:S3cr3t@proxy:3128", false),
            ("http://proxy/path", false),
            ("http://proxy/?q", false),
            ("proxy:3128", false),
            ("http://", false),
            ("", false),
        ] {
            assert_eq!(parse_proxy(url).is_ok(), is_ok, "{url}");
        }
    }

    #[test]
    fn a_lease_needs_a_valid_kubernetes_name() {
        for (name, is_ok) in [
            ("web", true),
            ("web.leader-1", true),
            ("Web", false),
            ("-web", false),
            ("web.", false),
            ("a/b", false),
            ("..", false),
            (&"x".repeat(253), true),
            (&"x".repeat(254), false),
        ] {
            assert_eq!(parse_object_name(name).is_ok(), is_ok, "{name}");
        }
    }
}
