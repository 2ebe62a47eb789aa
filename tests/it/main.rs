//! Integration tests with real servers, real sockets and the real binary. They form one test binary, so that they are
//! linked only once.
//!
//! A plain `cargo test` ignores the tests that need a server, root or another build, and prints the reason. `make
//! test` adds most of those that need only redis-server, and `make test-all` runs all of them.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod fault_proxy;
mod lock_client;

mod harness;
mod retries;

/// The rules of SPECIFICATION.md: scripts, cleanup, and how leaderships begin and end.
mod protocol {
    mod exit_delay;
    mod failed_acquires;
    mod final_step_down;
    mod go_redsync;
    mod leaderships;
    mod losses;
    mod mismatched_config;
    mod mutants;
    mod own_clocks;
    mod regressions;
    mod resigning;
    mod rules_14_16;
    mod scripts;
    mod scripts_as_simulated;
    mod shutdown;
    mod stopped_leader;
    mod wake_up;
    mod widening;
}

/// Connections to Redis nodes: TLS, resets, idle timeouts and packet loss.
mod network {
    mod addresses;
    mod connections;
    mod idle_flows;
    mod late_release;
    mod misrouted;
    mod moving_address;
    mod nodes;
    mod renewal;
    mod resets;
    mod shared_name;
    mod silent_flows;
    mod start_order;
    mod tls;
}

/// Redis nodes that fail, lose data, fail over or lack a command.
mod servers {
    mod acl;
    mod bundled;
    mod data_loss;
    mod emulated;
    pub mod histories;
    mod managed;
    mod node_clocks;
    mod one_node_down;
    mod replicated_node;
    mod sharing;
    mod startup;
    mod stray_keys;
    mod void_votes;
    mod without_time;
}

/// `redleader run -- CMD`: the child runs only while its replica leads.
mod wrapper {
    pub mod environments;
    mod exits;
    mod inherited;
    mod once;
    mod stalls;
    mod supervision;
    mod surviving_children;
    mod wrapped;
}

/// Process crashes: the dead holder's lock is recovered or released, and never too early.
mod crash;

/// The interfaces between a replica and its app: endpoints, health checks, the status page and the leadership file.
mod http {
    mod app_failures;
    mod app_ready;
    mod endpoints;
    mod languages;
    mod leadership_file;
    mod named_work;
    mod open_connections;
    mod page_chromium;
    mod readiness;
    mod ready_standby;
    mod singleton;
    mod validity;
    mod withdrawal;
}

/// The module in clients/go. Its tasks are also tested in `http::languages` and `python_client::faults`.
mod go_client {
    mod install;
    mod processes;
    mod recipes;
}

/// The package in clients/python. Its tasks are also tested as a sample in `http::languages`.
/// The clients for Java and Node.js.
mod job_clients {
    mod databases;
    mod install;
    mod java;
    mod node;
    mod recipes;
}
mod python_client {
    pub mod faults;
    mod install;
    mod recipes;
    mod rules;
    mod testing;
    mod versions;
    mod work;
}

/// The subcommands other than `run`, and their advice.
mod tools {
    pub mod advice;
    mod demo;
    pub mod doctor;
    mod doctor_clocks;
    mod doctor_errors;
    mod doctor_remedies;
    mod help;
    mod no_leader_reasons;
    mod offline;
    mod replicas;
    mod replicas_load;
    mod status;
}

/// Flags, files and replies that are mistyped, damaged or forged, or that contain secrets.
mod input {
    mod config;
    mod forged;
    mod outside;
    mod secrets;
    pub mod typed;
}

/// The Rust library: elections, the Redsync lock, and fencing.
mod library {
    mod elector;
    mod fence;
    mod fencing;
    mod first_programs;
    mod redsync_errors;
    mod redsync_go;
    mod redsync_mutex;
    mod redsync_options;
}

/// Publishing to Kubernetes, on a fake API server.
mod kubernetes {
    mod access;
    pub mod chart_hooks;
    mod dead_watch;
    mod outages;
    mod publishing;
    mod service_list;
    mod stale_ready;
    mod unreachable;
}

/// Metrics, alerts, dashboards and the log.
mod monitoring {
    pub mod dashboards;
    pub mod log_readers;
    mod prometheus_phases;
    pub mod prometheus_rules;
    mod prometheus_scrapes;
    mod prometheus_story;
    mod prometheus_work;
    mod shutdown_log;
}

/// The guarantees of the manual and of the last release.
mod contract {
    mod compatibility;
    pub mod documented;
    pub mod interfaces;
    mod json_types;
    mod recipes;
    mod stored;
    mod tutorial;
    pub mod version_skew;
}
