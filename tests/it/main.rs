//! Real servers, real sockets, the real binary: one test binary, so that it links once.
//!
//! Where a test belongs:
//! * `harness`: the harness itself, the judge of overlap first;
//! * `scripts`: protocol rules 1 to 7, on each kind of server;
//! * `scripts_as_simulated`: what the simulator takes a node for, beside each kind of server;
//! * `version_skew`: the forms of released versions, and replicas of two versions together;
//! * `rules_14_16`: clean-up and connections, through a proxy that holds a message;
//! * `redsync_*`: the lock as a library, also beside go-redsync and other crates;
//! * `wake_up`: a release that is told while a round is under way;
//! * `nodes`: how a node is reached, and what each fault of it is called;
//! * `failed_acquires`, `losses`, `widening`, `forgetting`, `leaving`, `resets`: cases from the field, by what goes wrong
//!   in them;
//! * `terms`, `connections`, `silent_flows`: more of them: how leaderships begin and end, how many connections are held,
//!   and flows on which packets vanish;
//! * `own_clocks`, `node_clocks`: clocks of replicas and of nodes that are set, stepped or stand still;
//! * `addresses`: addresses of nodes that come to lead elsewhere;
//! * `unlike`: replicas with other lists, other ttls, or of another kind;
//! * `imitated`: servers and proxies that lack something, and how a lock goes on there;
//! * `regressions`: what went wrong once, named for it;
//! * `doctor`, `doctor_refusals`, `doctor_clocks`: what is found on a node, and what is said of it;
//! * `tools`: the sub-commands that speak to no node;
//! * `status`: what a person and a script see, `wait` included;
//! * `demo`: the demonstration, what it tells and what it leaves behind;
//! * `rights`: the ACL line of README on real servers;
//! * `one_node_down`, `stopped_leader`: what a fault does to a leadership;
//! * `forgetful_nodes`, `tokens`: random schedules of faults, judged by all logs;
//! * `candidates`: the tool of the modules above;
//! * `open_connections`: an app that closes the connections of its clients when its replica stops leading;
//! * `app_ready`, `leadership_file`: the app's health as a condition, and the report in a file;
//! * `elector`, `fencing`: an election within a Rust program, and the examples of leaders whose late writes are refused;
//! * `witness`: the tool of the modules below: work that can be judged;
//! * `wrapped`, `outliving`, `wrapper_ends`, `wrapper_schedules`, `wrapper_page`, `wrapper_places`: a child's contract,
//!   what may outlive what, the order and the bound of an end, random schedules of faults, the page for people, pasted,
//!   under systemd and in a container;
//! * `planted`: bugs that a driver can have, planted in the product;
//! * `outside`: whatever a node, a person or a client of HTTP may send, at random;
//! * `go_redsync`: exclusion with the real go-redsync, both ways;
//! * `start_order`: nodes that come long after their contenders, and that go at once again;
//! * `startup`: what start-up makes of nodes that cannot vote, and of lists and identities;
//! * `config`: what is refused before any node is asked, passwords in every form, and where secrets must not appear;
//! * `tls`: encrypted and other ways to the nodes, and secrets that are rotated;
//! * `endpoints`: every path of HTTP and control in every state, their limits, and the commands that use them;
//! * `readiness`: what is told while the election hangs, stands still or hears nonsense;
//! * `prometheus_scrapes`: a real Prometheus;
//! * `prometheus_rules`: the alerts, over stories told in samples;
//! * `prometheus_phases`: the alerts, over random phases of scrapes;
//! * `prometheus_story`: every query of dashboards and rules, put to a Prometheus that saw faults;
//! * `page_chromium`: the status page in a real browser;
//! * `dashboards`: dashboards, rules and runbooks as files;
//! * `surfaces`: the closed lists of the contract with users;
//! * `kubernetes`, `kubernetes_outages`, `kubernetes_access`: what is published in Kubernetes, on a fake API server that
//!   pods reach as they reach the real one;
//! * `kubernetes_errands`: what hooks of a chart ask the same API server;
//! * `log_readers`: what a log that nobody reads does to deadlines: full pipes, slow readers, stopped terminals;
//! * `inherited`: what a process inherits and passes on: ignored signals, a stopped terminal, limits;
//! * `typed`: what people type and save: files, variables and names as editors, shells and containers leave them;
//! * `forged`: words of servers and other users, which must not forge a line of any output;
//! * `secrets`: marked secrets in every input, looked for in every output;
//! * `headlines`: why nobody can lead, in the same words everywhere;
//! * `advice`: what a server's error is called, and what is to be done;
//! * `stray_keys`: one node with a stray key, a damaged state or another's ttl, beside a healthy leader;
//! * `last_words`: what is told once, and told at all: at the end, and of states that last;
//! * `managed`: a managed service that keeps connections over a fail-over;
//! * `idle_flows`: connections that are idle, forgotten by a firewall, or closed at the wrong moment;
//! * `documented`: every example of README and docs that starts something, with a job that fails at first;
//! * `histories`: what a server has been through: promotions, older copies of its data;
//! * `supervision`: programs that are hard to stop, and places that allow little;
//! * `resigning`: `resign` on any replica, in any order;
//! * `kept`: what was written against the last release, on this one;
//! * `cases`: `tests/cases.toml` against the tests that exist.
//!
//! Modules whose names end in `_alone` measure time: they belong to `tests/alone`, another test binary.
//!
//! A plain `cargo test` ignores what needs root, a browser or another build, and says so; `make test` runs all of it.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod asker;
#[allow(dead_code, reason = "shared with tests/alone")]
mod candidates;
mod middleman;
mod locker;
mod witness;
mod support;

mod addresses;
mod log_readers;
mod inherited;
mod typed;
mod forged;
mod secrets;
mod headlines;
mod advice;
mod stray_keys;
mod last_words;
mod managed;
mod idle_flows;
mod documented;
mod kept;
mod app_ready;
mod cases;
mod config;
mod connections;
mod dashboards;
mod demo;
mod elector;
mod doctor;
mod doctor_clocks;
mod doctor_refusals;
mod endpoints;
mod failed_acquires;
mod fencing;
mod forgetful_nodes;
mod forgetting;
mod go_redsync;
mod harness;
mod histories;
mod imitated;
mod kubernetes;
mod kubernetes_access;
mod kubernetes_errands;
mod kubernetes_outages;
mod leadership_file;
mod leaving;
mod losses;
mod node_clocks;
mod nodes;
mod once;
mod open_connections;
mod one_node_down;
mod own_clocks;
mod outliving;
mod outside;
mod regressions;
mod resets;
mod resigning;
mod planted;
mod page_chromium;
mod prometheus_phases;
mod prometheus_rules;
mod prometheus_scrapes;
mod prometheus_story;
mod readiness;
mod rights;
mod redsync_errors;
mod redsync_go;
mod redsync_mutex;
mod redsync_options;
mod rules_14_16;
mod scripts;
mod scripts_as_simulated;
mod silent_flows;
mod start_order;
mod startup;
mod status;
mod stopped_leader;
mod supervision;
mod surfaces;
mod terms;
mod tls;
mod tokens;
mod tools;
mod unlike;
mod version_skew;
mod wake_up;
mod widening;
mod wrapped;
mod wrapper_ends;
mod wrapper_page;
mod wrapper_places;
mod wrapper_schedules;
