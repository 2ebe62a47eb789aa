//! The Lease backend. The cases in `events` and `api` also cover it.

mod blank;
mod client_go;
mod commands;
mod consumer;
mod controller;
mod deployed;
mod doctor;
mod exit_delay;
mod faults;
mod gateway;
mod kubeconfig;
mod kubectl;
mod laptop;
mod model;
mod plugins;
mod secrets;
mod status;
mod stored;
mod trial;
mod troubled;

pub use self::kubeconfig::{START_ELECTOR, start_elector};
use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new("lease-faults", faults::random, "three replicas on a Lease never work concurrently under random faults"),
    Case::new(
        "lease-client-go",
        client_go::every_fault,
        "alongside real client-go, the only overlaps are those that docs/guides/migration.md attributes to client-go",
    )
    .in_stage(Stage::Trials),
    Case::new(
        "lease-rollout",
        client_go::rollout,
        "a rollout from client-go to redleader and back never has two leaders",
    ),
    Case::new(
        "lease-commands",
        commands::all,
        "status, wait, doctor, resign and drain work on a Lease, and report its errors",
    ),
    Case::new(
        "lease-controller",
        controller::hands_over,
        "the example controller builds from a git URL, waits for its work in a handover, and excludes client-go",
    ),
    Case::new("lease-consumer", consumer::every_fault, "the example consumer loses and overlaps no message on a Lease")
        .soak_only(),
    Case::new("lease-status", status::all, "status and wait tell a live holder from a dead one whatever its clock"),
    Case::new(
        "lease-kubeconfig",
        kubeconfig::all,
        "the CLI and the library choose a kubeconfig or the service account, and name it",
    ),
    Case::new(
        "lease-kubectl",
        kubectl::compare,
        "a kubeconfig works if it works with kubectl, but for the documented forms",
    ),
    Case::new(
        "lease-secrets",
        secrets::never_shown,
        "no secret of a failing kubeconfig or plugin appears in any output",
    ),
    Case::new(
        "lease-plugin-refresh",
        plugins::alongside_client_go,
        "a slow or failing credential plugin costs no leadership",
    )
    .in_stage(Stage::Trials),
    Case::new(
        "lease-plugin-recoveries",
        plugins::recoveries,
        "a replica with a plugin recovers from a 401, a 429 and an expired certificate",
    ),
    Case::new("lease-plugin-hanging", plugins::hanging, "timeouts and SIGTERM work while a credential plugin hangs"),
    Case::new("lease-blank", blank::by_previous_holder, "a blank Lease is free only directly after another elector")
        .in_stage(Stage::Trials),
    Case::new("lease-stored", stored::opens, "a recorded Lease keeps its holder, its duration and its token")
        .in_stage(Stage::Trials),
    Case::new(
        "lease-doctor",
        doctor::rejected_writes,
        "doctor and /readyz name the quota, policy or webhook that hinders writes, and doctor stores nothing",
    ),
    Case::new("lease-full-etcd", doctor::full_etcd, "doctor and /readyz report a full etcd").in_stage(Stage::Etcd),
    Case::new(
        "lease-troubled",
        troubled::compare,
        "on a troubled API server, redleader loses no more leaderships and no more time than real client-go",
    )
    .in_stage(Stage::Trials),
    Case::new(
        "lease-tolerance",
        troubled::tolerance,
        "a leader survives the documented API server outage, even if it begins just before an extend",
    )
    .in_stage(Stage::Trials),
    Case::new(
        "lease-exit-delay",
        exit_delay::every_stop,
        "only a drained leader waits between its release and its exit",
    )
    .in_stage(Stage::Trials),
    Case::new("lease-model", model::compare, "the simulator's API server responds like a real one"),
    Case::new(
        "lease-chart",
        deployed::chart,
        "a release on a Lease needs no extra pod or Secret; fencing tokens increase across backend changes",
    ),
    Case::new("lease-component", deployed::component, "a Deployment has one leader with the `lease` component")
        .soak_only(),
];
