//! `resign --to` among three replicas, with a release that reaches the Redis nodes at different times.

use std::path::{Path, PathBuf};
use std::time::Duration;

use test_support::{
    Checker, Mode, Proxy, Released, Replica, ReplicaOptions, SLOW, Servers, binary, eventually, figure, scale,
};

/// A replica with its own links to the nodes.
struct Member {
    replica: Replica,
    links: Vec<Proxy>,
}

impl Member {
    fn start(servers: &Servers, identity: &str, program: PathBuf) -> Self {
        let (links, urls) = Proxy::before(servers);
        let options = ReplicaOptions::new("late", identity, &urls).args(["--node-timeout", "1s"]);
        Self { replica: options.binary(program).start(), links }
    }

    fn delay_links(&self, millis: [u64; 3]) {
        for (link, delay) in self.links.iter().zip(millis) {
            link.delay(Duration::from_millis(delay));
        }
    }
}

/// Asks the leader to hand over, and returns the index of the replica that wins.
fn hand_over(members: &[Member; 3], leader: usize, target: usize) -> usize {
    let elections = || members.each_ref().map(|member| member.replica.logged("elected").len());
    let before = elections();

    let output = members[leader].replica.command(&["resign", "--for=0s", "--to", members[target].replica.identity()]);
    assert_eq!(output.code, 0, "{output:?}");
    eventually("a replica wins", SLOW, || elections().iter().zip(before).position(|(now, before)| *now > before))
}

/// Hands over from a replica that runs `program` to each of two others in turn.
fn assert_no_miss(name: &str, program: PathBuf, third_node: Mode) {
    let servers = Servers::start(3);
    let members = [("a", program), ("b", binary()), ("c", binary())];
    let members = members.map(|(identity, program)| Member::start(&servers, identity, program));
    let mut leader = eventually("a replica leads", SLOW, || members.iter().position(|member| member.replica.leads()));

    // The first extend gives the leader every node.
    members[leader].replica.wait_for_extend(SLOW);
    for member in &members {
        member.links[2].set(third_node);
    }

    let rounds = scale().pick(10, 200);
    let mut missed = 0;
    for round in 0..rounds {
        // Only the handovers from `a` are delayed, so the way back does not count.
        members[0].delay_links([0; 3]);
        eventually("the lock returns", SLOW, || {
            if leader != 0 {
                leader = hand_over(&members, leader, 0);
            }
            (leader == 0).then_some(())
        });

        let target = 1 + round % 2;
        members[0].delay_links([0, 20, 40]);
        leader = hand_over(&members, 0, target);
        missed += usize::from(leader != target);
    }

    let case = format!("a late release from {name}, third node {third_node:?}");
    figure(&case, &format!("{missed} of {rounds} handovers missed their target"));
    Checker::check_replicas(members.iter().map(|member| &member.replica)).assert_clean(&case);
    assert_eq!(missed, 0, "{case}");
}

fn assert_no_miss_with_and_without_a_silent_node(name: &str, program: &Path) {
    std::thread::scope(|scope| {
        for third_node in [Mode::Pass, Mode::Blackhole] {
            scope.spawn(move || assert_no_miss(name, program.to_owned(), third_node));
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn a_handover_reaches_its_target() {
    assert_no_miss_with_and_without_a_silent_node("this release", &binary());
}

#[test]
#[ignore = "needs release"]
fn a_handover_from_the_last_release_reaches_its_target() {
    let last = Released::newest();
    assert_no_miss_with_and_without_a_silent_node(
        last.version,
        &last.binary().expect("scripts/build-binaries has run"),
    );
}
