//! The proxy under load: unmodified servers behind the chart's Service, and callers that never retry.

pub mod crash;
mod followers;
pub mod gated;
mod grpc;
pub mod handovers;
mod ingress_faults;
pub mod ingress_rollouts;
mod node_loss;
pub mod servers;
mod switch;
mod upgrade;

use crate::case::{Case, Stage};
use crate::release::ONE_NODE;
use handovers::{LEASE, REDIS, on_a_backend};
use servers::Server::{Go, NodeJs};

pub const CASES: &[Case] = &[
    Case::new(
        "proxy-gated-readme",
        gated::readme_install,
        "kept connections and streams follow a gated leader, also through Services with a port's name or proxy.port",
    )
    .soak_only(),
    Case::new("proxy-gated-others", gated::without_rollout_handover, "they do so with the wrapper, and on a Lease")
        .soak_only(),
    Case::new("proxy-gated-ingress", gated::behind_an_ingress, "they do so through Traefik, after one upgrade")
        .soak_only(),
    Case::new("proxy-gated-policy", gated::under_a_network_policy, "they do so under the chart's NetworkPolicy")
        .in_stage(Stage::Policies)
        .soak_only(),
    Case::new("proxy-gated-grpc", grpc::with_gated_pods, "a gRPC client follows a gated leader").soak_only(),
    Case::new("proxy-gated-numeric", gated::numeric_target_port, "a numeric targetPort lets two apps answer at once")
        .soak_only(),
    Case::new(
        "proxy-redis-go",
        |cluster| on_a_backend(cluster, REDIS, Go),
        "no request to a Go server fails, runs twice or overlaps in a voluntary handover on Redis nodes",
    ),
    Case::new(
        "proxy-lease-nodejs",
        |cluster| on_a_backend(cluster, LEASE, NodeJs),
        "no request to a Node.js server fails, runs twice or overlaps in a voluntary handover on a Lease",
    ).soak_only(),
    Case::new(
        "proxy-redis-nodejs",
        |cluster| on_a_backend(cluster, REDIS, NodeJs),
        "no request to a Node.js server fails, runs twice or overlaps in a voluntary handover on Redis nodes",
    )
    .soak_only(),
    Case::new(
        "proxy-lease-go",
        |cluster| on_a_backend(cluster, LEASE, Go),
        "no request to a Go server fails, runs twice or overlaps in a voluntary handover on a Lease",
    )
    .soak_only(),
    Case::new(
        "proxy-switch-redis",
        |cluster| switch::on_and_off(cluster, ("redis", ONE_NODE), Go),
        "turning the proxy on or off on Redis nodes fails requests in one handover, as the best rollout without it does",
    )
    .soak_only(),
    Case::new(
        "proxy-switch-lease",
        |cluster| switch::on_and_off(cluster, LEASE, NodeJs),
        "turning the proxy on or off on a Lease fails requests in one handover, as the best rollout without it does",
    )
    .soak_only(),
    Case::new(
        "proxy-upgrade-lease",
        upgrade::on_a_lease,
        "with the proxy on a Lease, a rollout from the last release and back fails no request",
    )
    .soak_only(),
    Case::new(
        "proxy-upgrade-chart",
        upgrade::of_a_sidecar,
        "with the proxy, `helm upgrade` from the last release and the rollback fail no request through kube-proxy",
    )
    .soak_only(),
    Case::new(
        "proxy-upgrade-wrap-redis",
        |cluster| upgrade::of_a_wrapper(cluster, REDIS),
        "on Redis nodes, an upgrade of a wrapped server from the last release and the rollback fail no request",
    )
    .soak_only(),
    Case::new(
        "proxy-upgrade-wrap-lease",
        |cluster| upgrade::of_a_wrapper(cluster, LEASE),
        "on a Lease, an upgrade of a wrapped server from the last release and the rollback fail no request",
    )
    .soak_only(),
    Case::new(
        "ingress-defaults",
        ingress_rollouts::with_default_settings,
        "behind Traefik, a deletion or rollout fails no request with the Service over all replicas",
    )
    .soak_only(),
    Case::new(
        "ingress-switch",
        ingress_rollouts::on_and_off,
        "the guide's steps turn the proxy on and off behind Traefik, and no request reaches a standby's app",
    )
    .soak_only(),
    Case::new(
        "ingress-crashes",
        ingress_faults::crashes,
        "through Traefik, a killed app, sidecar or wrapped app fails only requests on open connections",
    )
    .soak_only(),
    Case::new(
        "ingress-node-lost",
        ingress_faults::node_loss,
        "through Traefik, a lost Kubernetes node fails only requests on open connections",
    )
    .in_stage(Stage::Reboot)
    .soak_only(),
    Case::new("proxy-wrap", handovers::wrapped, "no request to a wrapped server fails or overlaps in a handover").soak_only(),
    Case::new(
        "proxy-exit-on-failure",
        crash::in_mode_label,
        "a wrapper whose server crashes leaves both Services before it exits, so only requests in flight fail",
    )
    .soak_only(),
    Case::new("proxy-tcp", handovers::tcp, "a handover on a `tcp` port costs a caller at most two requests")
    .soak_only(),
    Case::new(
        "proxy-late-successor",
        handovers::late_successor,
        "the Service keeps an endpoint in a handover to a pod that is not Ready yet",
    )
    .soak_only(),
    Case::new(
        "proxy-grpc",
        grpc::deletion_and_rollout,
        "no gRPC call fails, runs twice or overlaps in a deletion and a rollout, through kube-proxy and Traefik",
    )
    .soak_only(),
    Case::new(
        "proxy-node-lost",
        node_loss::leader_and_standby,
        "with the proxy, no request runs twice or overlaps when a Kubernetes node dies, and a standby's costs none",
    )
    .in_stage(Stage::Reboot)
    .soak_only(),
];
