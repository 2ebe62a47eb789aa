//! The text and colour of each lock state and backend state on both backends, from synthetic samples.

use std::fmt::Write as _;

use super::grafana::{HOUR, View, last_value, panel, reading};
use super::week::END;
use crate::monitoring::dashboards::{FLEET, OVERVIEW, expanded, list};
use test_support::Prometheus;

const POD: &str = "my-app-7d9f8c6b5d-x2x4q";

/// The role of a replica during the last minutes. Before those, [`POD`] leads.
#[derive(Clone, Copy)]
enum Role {
    Leads,
    LeadsUnready,
    /// A standby that observes this holder, which may be none.
    Observes(&'static str),
    /// A standby that observes another elector, and knows its name.
    Names(&'static str),
    /// A standby whose acquire attempts time out, but still make it the holder.
    AcquiresLate,
    Gone,
}

/// A replica's role, and its nodes: `+` votes, `-` is unavailable, `q` is in quarantine, and `L` starts a Lease.
type Replica = (Role, &'static str);

fn samples(lock: &str, replicas: &[Replica], at: u64, text: &mut String) {
    for (index, (role, nodes)) in replicas.iter().enumerate() {
        let pod = if index == 0 { POD } else { "other" };
        let mut add = |metric: &str, labels: &str, value: u64| {
            let target = format!(r#"namespace="prod",job="pods",pod="{pod}",instance="{lock}-{index}""#);
            let _ = writeln!(text, "redleader_{metric}{{{labels},{target}}} {value} {at}");
        };
        let of_lock = format!(r#"lock="{lock}""#);
        let held_by = |holder: &str| format!(r#"{of_lock},holder="{holder}""#);
        let is_early = at < END - 600;
        let role = if is_early { [Role::Leads, Role::Observes(POD)][index] } else { *role };
        match role {
            Role::Gone => continue,
            Role::Observes("") => {}
            Role::Observes(holder) => add("holder_info", &held_by(holder), 1),
            Role::Names(holder) => {
                add("holder_info", &held_by("foreign"), 1);
                add("foreign_holder_info", &held_by(holder), 1);
            }
            Role::AcquiresLate => add("acquire_attempts_total", &format!(r#"{of_lock},outcome="no-quorum""#), at),
            Role::Leads | Role::LeadsUnready => {
                add("holder_info", &held_by(pod), 1);
                add("fencing_token", &of_lock, 7 + index as u64);
                add("leader_since_timestamp_seconds", &of_lock, END - [900, 600][index]);
                add("last_extend_timestamp_seconds", &of_lock, at);
            }
        }
        add("is_leader", &of_lock, matches!(role, Role::Leads | Role::LeadsUnready).into());
        // An unready standby must not change the state of the lock.
        add("unready", &of_lock, (!matches!(role, Role::Leads)).into());
        add("node_timeout_seconds", &of_lock, 3);
        // One extend fails a minute before the end.
        let failed = u64::from(index == 0 && at > END - 60);
        for (metric, value) in [("attempts_total", 1), ("duration_seconds_count", 1), ("duration_seconds_sum", 6)] {
            add(&format!("extend_{metric}"), &format!(r#"{of_lock},outcome="no-quorum""#), failed * value);
        }
        let (prefix, nodes) = nodes.strip_prefix('L').map_or(("redis:", *nodes), |nodes| ("lease prod/app-", nodes));
        // Some scrape jobs add the Kubernetes node to the series that have no label `node`.
        add("quorum_required", &format!(r#"{of_lock},node="worker""#), nodes.len() as u64 / 2 + 1);
        for (number, state) in nodes.chars().enumerate() {
            let node = format!(r#"node="{prefix}{number}""#);
            add("node_up", &node, (state != '-').into());
            add("node_quarantined", &node, (state == 'q').into());
        }
    }
}

/// Returns replicas with the expected lock state, *Lock holder* and *Backend health*.
fn cases() -> Vec<(Vec<Replica>, [String; 3])> {
    use Role::{AcquiresLate, Gone, Leads, LeadsUnready, Names, Observes};
    let case = |replicas: &[Replica], [state, holder]: [&str; 2], backend: &str| {
        (replicas.to_vec(), [state, holder, backend].map(|text| text.replace("POD", POD)))
    };
    let (leader, nobody) = (["One leader (blue)", "POD (blue)"], ["No leader (red)"; 2]);
    let two = ["Two leaders (dark-red)", "Two leaders: POD (dark-red), Two leaders: other (dark-red)"];
    let unscraped = ["Unknown: leader not scraped (grey)", "Unknown: POD is not scraped (grey)"];
    let foreign = ["Held by another elector (orange)"; 2];
    let mut cases = vec![
        case(&[(Leads, "+")], leader, "Redis healthy (blue)"),
        case(&[(Leads, "++-")], leader, "No spare Redis node (orange)"),
        case(&[(Leads, "++++q")], leader, "Redis node unavailable (orange)"),
        case(&[(Leads, "+++"), (Observes(""), "---")], leader, "Redis partly reachable (orange)"),
        case(&[(Leads, "+"), (Observes(""), "-")], leader, "Redis partly reachable (orange)"),
        case(&[(Observes(""), "+--")], nobody, "No Redis quorum (red)"),
        case(&[(Leads, "L+"), (Observes(""), "L-")], leader, "Lease partly reachable (orange)"),
        case(&[(AcquiresLate, "L+"), (Observes(POD), "L+")], nobody, "Lease healthy (blue)"),
        case(&[(Observes(""), "Lq")], nobody, "Lease in quarantine (orange)"),
        case(&[(Observes(""), "L-"), (Observes(""), "L-")], nobody, "Lease unavailable (red)"),
        case(
            &[(Names("old_1"), "L+")],
            [foreign[0], "Held by another elector: old_1 (orange)"],
            "Lease healthy (blue)",
        ),
    ];
    for (nodes, healthy) in [("+++", "Redis healthy (blue)"), ("L+", "Lease healthy (blue)")] {
        cases.extend([
            case(&[(Leads, nodes), (Observes(POD), nodes)], leader, healthy),
            case(&[(LeadsUnready, nodes)], ["Leader not ready (red)", "Not ready: POD (red)"], healthy),
            case(&[(Leads, nodes), (Leads, nodes)], two, healthy),
            case(&[(Observes(""), nodes)], nobody, healthy),
            case(&[(Observes("foreign"), nodes)], foreign, healthy),
            case(&[(Gone, nodes), (Observes(POD), nodes)], unscraped, healthy),
            case(&[(Gone, nodes)], ["Unknown: no replica reports (grey)"; 2], "Unknown (grey)"),
        ]);
    }
    cases
}

#[test]
#[ignore = "needs prometheus"]
fn each_state_has_its_text_and_colour_on_both_backends() {
    let (cases, mut text) = (cases(), String::new());
    for at in (END - 900..=END).step_by(15) {
        for (index, (replicas, _)) in cases.iter().enumerate() {
            samples(&format!("lock-{index}"), replicas, at, &mut text);
        }
    }
    let prometheus = Prometheus::back_filled(&(text + "# EOF\n"));
    let boards = [OVERVIEW, FLEET].map(expanded);
    for (index, (replicas, [state, holder, backend])) in cases.iter().enumerate() {
        let lock = format!("lock-{index}");
        let [overview, fleet] =
            boards.each_ref().map(|board| View { board, lock: Some(&lock), range: HOUR, end: END }.open(&prometheus));
        for (board, title, expected) in [
            (&overview, "Lock holder", holder),
            (&overview, "Lock holder history", state),
            (&overview, "Backend health", backend),
            (&fleet, "Locks, worst first", state),
        ] {
            assert_eq!(&reading(panel(board, title), END), expected, "{lock}: {title}");
        }
        for title in ["Two leaders", "No leader", "Leader not ready", "Unknown", "Held by another elector"] {
            let count = last_value(panel(&fleet, title), "locks", END);
            assert_eq!(count, Some(state.starts_with(title).into()), "{lock}: {title}");
        }
        let bars = list(&panel(&overview, "Lock holder history")["targets"][1]["series"]).count();
        assert_eq!(bars == 2, state.starts_with("Two leaders"), "{lock}");
        let nodes = reading(panel(&overview, "Backend health history"), END);
        assert_eq!(nodes == "Unavailable to some replicas (purple)", backend.contains("partly"), "{lock}: {nodes}");
        let unhealthy = last_value(panel(&fleet, "Unhealthy backend"), "locks", END);
        assert_eq!(unhealthy, Some((backend.ends_with("(orange)") || backend.ends_with("(red)")).into()), "{lock}");
        if !matches!(replicas[0].0, Role::Gone) {
            assert_eq!(last_value(panel(&overview, "Extend latency"), "failed", END), Some(1.0), "{lock}");
            let is_shown = |legend| last_value(panel(&overview, "Extend latency"), legend, END).is_some();
            assert!(is_shown("average above timeout") && !is_shown("average"), "{lock}");
            let failed = last_value(panel(&overview, "Extend latency history"), "failed extends", END - 30);
            assert!(failed.is_some_and(|seconds| (seconds - 6.0).abs() < 0.001), "{lock}: {failed:?}");
            assert_eq!(last_value(panel(&overview, "Extend margin"), "failed extends", END - 30), Some(1.0), "{lock}");
        }
    }
}
