//! The dashboards after changes of the leader, under several scrape configurations, from synthetic samples.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::grafana::{HOUR, View, last_value, panel, points, reading};
use super::week::END;
use crate::monitoring::dashboards::{FLEET, OVERVIEW, expanded, list};
use test_support::Prometheus;

const START: u64 = END - 1800;
/// The time at which pod `a` crashes and restarts, in seconds since [`START`].
const CRASH: u64 = 900;
/// The duration of every extend, in seconds.
const EXTEND: f64 = 0.012;

struct Leadership {
    pod: &'static str,
    /// The seconds since [`START`].
    during: std::ops::Range<u64>,
    /// The time without a leader before it, in seconds.
    gap: f64,
    reports_resign: bool,
}

const LEADERSHIPS: [Leadership; 5] = [
    Leadership { pod: "a", during: 0..300, gap: 152.0, reports_resign: true },
    Leadership { pod: "b", during: 300..600, gap: 0.25, reports_resign: true },
    Leadership { pod: "a", during: 600..CRASH, gap: 0.25, reports_resign: false },
    Leadership { pod: "b", during: CRASH..1200, gap: 8.0, reports_resign: false },
    Leadership { pod: "c", during: 1200..u64::MAX, gap: 0.25, reports_resign: false },
];

fn leadership(at: u64) -> &'static Leadership {
    LEADERSHIPS.iter().find(|led| led.during.contains(&at)).unwrap()
}

/// Returns the name, labels and value of each sample of a pod. A rollout replaces `b` with `c`, which has more buckets.
fn metrics(pod: &str, at: u64) -> Vec<(&'static str, String, f64)> {
    let current = leadership(at);
    if pod == if current.pod == "c" { "b" } else { "c" } {
        return Vec::new();
    }

    let started = if pod == "a" && at >= CRASH { CRASH } else { 0 };
    let own = || LEADERSHIPS.iter().filter(|led| led.pod == pod && (started..=at).contains(&led.during.start));
    let resigned = own().filter(|led| led.reports_resign && led.during.end <= at).count();
    let extends = own().map(|led| (led.during.end.min(at) - led.during.start) / 2).sum::<u64>() as f64;
    let mut samples = vec![
        ("is_leader", String::new(), f64::from(current.pod == pod)),
        ("holder_info", format!(r#",holder="{}""#, current.pod), 1.0),
        ("fencing_token", String::new(), (START + current.during.start) as f64),
        ("transitions_total", r#",event="elected""#.into(), own().count() as f64),
        ("stepdowns_total", r#",reason="resign""#.into(), resigned as f64),
        ("automatic_handovers_total", r#",cause="unreachable""#.into(), f64::from(pod == "b" && resigned > 0)),
        ("failover_gap_seconds_count", String::new(), own().count() as f64),
        ("failover_gap_seconds_sum", String::new(), own().map(|led| led.gap).sum()),
        ("failover_gap_seconds_bucket", r#",le="1""#.into(), own().filter(|led| led.gap <= 1.0).count() as f64),
        ("failover_gap_seconds_bucket", r#",le="100""#.into(), own().filter(|led| led.gap <= 100.0).count() as f64),
        ("extend_duration_seconds_count", String::new(), extends),
        ("extend_duration_seconds_sum", String::new(), extends * EXTEND),
    ];
    if current.pod == pod {
        samples.push(("leader_since_timestamp_seconds", String::new(), (START + current.during.start) as f64));
        samples.push(("last_extend_timestamp_seconds", String::new(), (START + at) as f64));
    }

    let added: &[&str] = if pod == "c" { &["0.015", "0.025", "0.5"] } else { &[] };
    for bound in ["0.01", "0.05", "1", "+Inf"].iter().chain(added) {
        let count = if bound.parse::<f64>().unwrap() < EXTEND { 0.0 } else { extends };
        samples.push(("extend_duration_seconds_bucket", format!(r#",le="{bound}""#), count));
    }
    samples
}

/// Returns the same events once for each scrape configuration, after which the lock is named.
fn samples() -> String {
    let mut text = String::new();
    for at in (15..=END - START).step_by(15) {
        for pod in ["a", "b", "c"] {
            let mut scrape = |lock: &str, added: &str, at: u64| {
                let target = format!(r#"namespace="prod",job="pods",pod="{pod}",instance="{lock}-{pod}"{added}"#);
                for (name, labels, value) in metrics(pod, at) {
                    let _ =
                        writeln!(text, r#"redleader_{name}{{lock="{lock}",{target}{labels}}} {value} {}"#, START + at);
                }
            };
            scrape("plain", "", at);
            scrape(
                "role-label",
                if leadership(at).pod == pod { r#",role="leader""# } else { r#",role="standby""# },
                at,
            );
            scrape("two-scrapers", r#",scraper="0""#, at);
            scrape("two-scrapers", r#",scraper="1""#, at - 7);
            if at % 60 == 15 {
                scrape("every-minute", "", at - 7);
            }
        }
    }
    text + "# EOF\n"
}

/// Runs the queries of one panel, with a time range that ends `at` seconds after [`START`].
fn open(prometheus: &Prometheus, board: &Json, title: &str, lock: &str, at: u64) -> Json {
    let board = serde_json::json!({"uid": board["uid"], "panels": [panel(board, title)]});
    View { board: &board, lock: Some(lock), range: HOUR, end: START + at }.open(prometheus)["panels"][0].take()
}

#[test]
#[ignore = "needs prometheus"]
fn leader_changes_look_the_same_under_each_scrape_configuration() {
    let prometheus = Prometheus::back_filled(&samples());
    let [overview, fleet] = [OVERVIEW, FLEET].map(expanded);
    for lock in ["plain", "role-label", "two-scrapers"] {
        let read = |title, at| reading(&open(&prometheus, &overview, title, lock, at), START + at);
        let changes = [240, 540, 840, 1140, 1440].map(|at| read("Last leader change", at));
        assert_eq!(
            changes,
            ["None in this time range", "Step-down: resign", "Handover: unreachable", "Leader disappeared", "Handover"],
            "{lock}"
        );
        assert_eq!([285, 300, 315].map(|at| read("Lock holder", at)), ["a (blue)", "b (blue)", "b (blue)"], "{lock}");

        let at_end = |board, title| open(&prometheus, board, title, lock, END - START);
        let bars = |board, title| points(&at_end(board, title)).map(|(_, _, value)| value).collect::<Vec<_>>();
        assert_eq!(bars(&fleet, "Elections"), [1.0; 5], "{lock}");
        assert_eq!(bars(&overview, "Step-downs by reason"), [1.0; 2], "{lock}");
        assert_eq!(bars(&overview, "Time without a leader"), LEADERSHIPS.map(|led| led.gap), "{lock}");

        // The last sample of a former leader still says that it leads.
        let history = at_end(&overview, "Lock holder history");
        let rows = list(&history["targets"][1]["series"]);
        let mut steps =
            Vec::from_iter(rows.flat_map(|row| list(&row["points"])).map(|point| point[0].as_f64().unwrap()));
        steps.sort_by(f64::total_cmp);
        assert!(steps.len() > 100 && steps.windows(2).all(|pair| pair[1] - pair[0] == 15.0), "{lock}: {steps:?}");

        // The first election came before the first scrape.
        assert_eq!(last_value(&at_end(&fleet, "Locks, worst first"), "Elections (1 h)", END), Some(4.0), "{lock}");
    }

    for lock in ["plain", "every-minute"] {
        let history = open(&prometheus, &overview, "Extend latency history", lock, END - START);
        let shown = |legend, at| last_value(&history, legend, START + at).unwrap_or_else(|| panic!("{lock}: no data"));
        assert!((shown("average", 1800) - EXTEND).abs() < 1e-6, "{lock}");
        assert!((0.01..=0.015).contains(&shown("p99", 1800)), "{lock}: a standby with fewer buckets must not matter");
        assert!(
            (0.01..=0.05).contains(&shown("p99", 1290)),
            "{lock}: mixed buckets must do no worse than the coarser ones"
        );
    }
}
