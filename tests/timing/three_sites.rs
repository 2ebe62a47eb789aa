//! One election over three sites, 20 ms apart, each with a node and a replica: docs/guides/zones.md.

use std::time::Duration;

use test_support::candidates::PATIENCE;
use test_support::locker::ms;
use test_support::{Data, Proxy, Replica, SLOW, Servers, Timers, eventually, figure, stays_true, with_timers};

/// The round-trip time between sites.
const DISTANCE: Duration = Duration::from_millis(20);
const SITES: [&str; 3] = ["east", "north", "west"];

struct Sites {
    timers: Timers,
    nodes: Servers,
    /// For each node, the delaying proxy through which the other sites reach it.
    far: Vec<Proxy>,
    replicas: Vec<Replica>,
}

impl Sites {
    fn start(timers: Timers) -> Self {
        let nodes = Servers::start(SITES.len());
        let (far, _) = Proxy::before(&nodes);
        far.iter().for_each(|proxy| proxy.delay(DISTANCE / 2));
        let mut sites = Self { timers, nodes, far, replicas: Vec::new() };
        for site in 0..SITES.len() {
            sites.replicas.push(sites.start_replica(site));
            sites.replicas[site].wait_for_holder(&sites.replicas[0], SLOW);
        }
        sites
    }

    fn start_replica(&self, site: usize) -> Replica {
        let near = self.nodes.urls();
        let url = |node: usize| if node == site { near[node].clone() } else { self.far[node].url() };
        let urls: Vec<String> = (0..SITES.len()).map(url).collect();
        let zones = SITES.join(",");
        let args = ["--prefer-zone", &zones, "--zone", SITES[site]];
        self.timers.replica("sites", SITES[site], &urls).args(args).start()
    }

    /// Simulates a power failure at a site, and returns its time.
    fn lose(&mut self, site: usize) -> u64 {
        self.nodes[site].kill();
        self.replicas[site].kill9()
    }

    /// Restarts a site with an empty node, and waits until its quarantine is over.
    fn recover(&mut self, site: usize) {
        self.nodes[site].start_again(Data::Lost);
        self.replicas[site] = self.start_replica(site);
        let leader = self.replicas.iter().position(Replica::leads).expect("a leader");
        eventually("every node votes for the leader again", SLOW, || {
            let report = self.replicas[leader].leader_json();
            let nodes = report["nodes"].as_array()?.clone();
            nodes.iter().all(|node| node["vote"] == "granted" && node["quarantineMs"] == 0).then_some(())
        });
        self.replicas[site].wait_for_holder(&self.replicas[leader], SLOW);
    }
}

#[test]
#[ignore = "needs redis"]
fn the_loss_of_a_site_costs_a_crash_at_most_and_the_preferred_one_leads_again() {
    with_timers(|timers| {
        let mut sites = Sites::start(timers);
        sites.replicas[0].wait_elected(1, SLOW);
        for lost in [1, 2] {
            sites.lose(lost);
            stays_true("the first site keeps leading", ms(timers.ttl), || sites.replicas[0].leads());
            sites.recover(lost);
        }

        let died = sites.lose(0);
        let gap = sites.replicas[1].wait_elected(1, PATIENCE).at() - died;
        // The bound includes the second site's priority delay.
        timers.assert_within("the failover", gap, timers.ttl + 2 * timers.acquisition);
        sites.recover(0);
        assert!(sites.replicas[1].leads(), "the preferred site must not preempt the leader");

        let resigned = sites.replicas[1].command(&["resign"]);
        assert_eq!(resigned.code, 0, "{}", resigned.stderr);
        sites.replicas[0].wait_elected(1, ms(timers.ttl));
        figure("three sites", &format!("the next site leads after {gap} ms, with a ttl of {} ms", timers.ttl));
    });
}
