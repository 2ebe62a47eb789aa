//! Credential plugins that are slow, fail, hang or read stdin.

use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::commands::assert_output;
use super::gateway;
use super::laptop::{Laptop, server, with_cluster, with_exec};
use crate::api_proxy::{ApiFault, ApiProxy};
use crate::case::{reduced_in_ci, sample};
use crate::cluster::{Cluster, seconds_since};
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};
use test_support::{Account, Process, Replica, Scale, binary, quoted, run, scale};

/// A plugin's behaviour, and the time for which a leader has to live with it.
struct Trial {
    name: &'static str,
    plugin: &'static str,
    seconds: u64,
    is_in_ci: bool,
}

/// The API server accepts a token long after its stated expiry, but a certificate not a second longer.
const TRIALS: [Trial; 6] = [
    Trial { name: "takes 6 s", plugin: "sleep 6; token 10", seconds: 20, is_in_ci: true },
    Trial { name: "returns certificates for 8 s", plugin: "./issue c 8; certificate c 7", seconds: 20, is_in_ci: true },
    Trial {
        name: "takes 6 s for certificates for 20 s",
        plugin: "sleep 6; ./issue c 20; certificate c 19",
        seconds: 90,
        is_in_ci: false,
    },
    Trial {
        name: "takes 20 s for certificates for 45 s",
        plugin: "sleep 20; ./issue c 45; certificate c 44",
        seconds: 120,
        is_in_ci: false,
    },
    Trial {
        name: "fails for 30 s before its certificate expires",
        plugin: "[ -e began ] || date +%s >began; age=$(($(date +%s) - $(cat began)))
            [ $age -lt 25 ] || [ $age -ge 55 ]; ./issue c 60; certificate c 59",
        seconds: 90,
        is_in_ci: false,
    },
    Trial {
        name: "fails for 30 s beyond its token's stated expiry",
        plugin: "[ -e began ] || date +%s >began; age=$(($(date +%s) - $(cat began)))
            [ $age -lt 10 ] || [ $age -ge 40 ]; token 20",
        seconds: 60,
        is_in_ci: false,
    },
];

/// Lets redleader and real client-go each lead a Lease with the same plugin.
pub fn alongside_client_go(cluster: &Cluster) {
    let trials = sample("plugins that take 20 s or fail for 30 s", TRIALS.iter().enumerate(), |(_, it)| it.is_in_ci);
    thread::scope(|scope| {
        for (number, trial) in trials {
            let lead = move |side| scope.spawn(move || lead(cluster, number, trial, side));
            let sides = [Side::Redleader, Side::ClientGo].map(lead);
            scope.spawn(move || {
                let [ours, theirs] = sides.map(|side| side.join().expect("the trial ends"));
                let text = format!("in {} s, redleader {ours:?}, client-go {theirs:?}", trial.seconds);
                figure(&format!("a credential plugin that {}", trial.name), &text);
                assert!(ours.lost == 0 && ours.runs > 1, "a plugin that {}: {text}", trial.name);
            });
        }
    });
}

#[derive(Debug)]
struct Totals {
    /// The number of leaderships that ended.
    lost: usize,
    /// The number of times that the plugin was started.
    runs: usize,
}

fn lead(cluster: &Cluster, number: usize, trial: &Trial, side: Side) -> Totals {
    let mut fixture = LeaseFixture::new(cluster, &format!("lease-plugin-{number}-{}", side as usize));
    fixture.is_direct = true;
    let laptop = Laptop::new(&fixture);
    fixture.create_released();
    let file = laptop.write("config", &laptop.kubeconfig(&laptop.plugin("plugin", trial.plugin)));
    let plugin = laptop.path("plugin");
    let flags = if side == Side::Redleader { ["--kubeconfig", &file] } else { ["--plugin", &plugin] };
    let contender = fixture.start(side, "leader", &flags);
    fixture.working();
    let_time_pass("the credential is replaced", Duration::from_secs(trial.seconds));
    Totals { lost: contender.replica.logged("stepped down").len(), runs: laptop.runs("plugin") }
}

/// Checks the recoveries from a rejected credential and from a failing server, and the use of stdin.
pub fn recoveries(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-plugin-recoveries");
    let laptop = Laptop::new(&fixture);
    fixture.create_released();
    revoked_token(&laptop);

    // Without an expiry in the plugin's output, only the failed handshake reveals it.
    laptop.shell("./issue old -60; ./issue new 3600");
    let user = laptop.plugin("renewing", "if [ -e used ]; then certificate new; else touch used; certificate old; fi");
    let config = with_cluster(laptop.kubeconfig(&user), &json!({"server": server(gateway::verifying(cluster))}));
    leads_and_leaves(&laptop, &config, |_| assert_eq!(laptop.runs("renewing"), 2));

    let proxy = ApiProxy::open(cluster, 7498);
    let config = with_cluster(laptop.kubeconfig(&laptop.plugin("steady", "token")), &json!({"server": server(7498)}));
    leads_and_leaves(&laptop, &config, |leader| {
        proxy.set(ApiFault::OneOfTwo(429));
        // The first extend may have been under way.
        (0..2).for_each(|_| leader.wait_for_extend(LONG));
        proxy.set(ApiFault::None);
        assert_eq!(laptop.runs("steady"), 1, "new connections need no new credential");
    });
    stdin(&laptop);
    environment(&laptop);
}

/// Checks that a plugin gets redleader's environment variables only from `exec.env`.
fn environment(laptop: &Laptop) {
    let user = laptop.plugin("curious", "env >environment; token");
    let user = with_exec(user, &json!({"env": [{"name": "REDLEADER_TTL", "value": "own"}]}));
    let file = laptop.write("curious.kubeconfig", &laptop.kubeconfig(&user));
    let mut status = laptop.redleader(Some(&file), &["status", "--control", "off"]);
    status.envs([("REDLEADER_REDIS_PASSWORD", "S3cr3t"), ("REDLEADER_TTL", "5s"), ("OTHER", "kept")]);
    assert_output(&run("status", status, LONG), 1, &["the lock is free"]);
    let environment = laptop.read("environment");
    let lines = environment.lines().filter(|line| line.starts_with("REDLEADER_") || line.starts_with("OTHER="));
    assert_eq!(lines.collect::<BTreeSet<_>>(), ["OTHER=kept", "REDLEADER_TTL=own"].into());
}

fn leads_and_leaves(laptop: &Laptop, config: &Value, while_leading: impl FnOnce(&Replica)) {
    let replica = laptop.replica("a", config).args(["--ttl", "5s"]).start();
    replica.wait_elected(1, LONG);
    while_leading(&replica);
    replica.term();
    assert_eq!(replica.wait_exit(LONG), 0);
}

/// Checks that a 401 runs the plugin again, with a growing pause.
fn revoked_token(laptop: &Laptop) {
    let user = laptop.plugin("revoked", r#"if [ -e logged-in ]; then token; else status '"token": "revoked"'; fi"#);
    let replica = laptop.replica("a", &laptop.kubeconfig(&user)).args(["--ttl", "5s"]).start();
    wait_until("the plugin runs again", LONG, || laptop.runs("revoked") > 1);
    // These counts follow from the pause of one second, or of half the time since the first 401.
    let (seconds, most) = scale().pick((5, 5), (30, 9));
    let before = laptop.runs("revoked");
    let_time_pass("the plugin backs off", Duration::from_secs(seconds));
    let runs = laptop.runs("revoked") - before;
    figure("a credential plugin whose token is revoked", &format!("{runs} runs in {seconds} s"));
    assert!(runs <= most);
    let (_, reason) = replica.readyz();
    assert!(reason.contains("401") && !reason.contains("pod"), "{reason}");
    laptop.write("logged-in", &"");
    replica.wait_elected(1, LONG);
    replica.term();
    assert_eq!(replica.wait_exit(LONG), 0);
}

/// Checks that a plugin can prompt on a terminal, but never gets the input of a child.
fn stdin(laptop: &Laptop) {
    let user = laptop.plugin("prompting", r#"read -r line || true; echo "$line $KUBERNETES_EXEC_INFO" >input; token"#);
    let file = laptop.write("prompting.kubeconfig", &laptop.kubeconfig(&user));
    let redleader = |words: &str| format!("{} {words} --lease {}", quoted(binary()), Account::LEASE);
    let sidecar = redleader("run --listen off --control off --ttl 5s");
    let job = format!("{sidecar} -- sh -c 'read -r line; echo child got $line'");
    let shell = |script: &str| {
        let mut command = laptop.command("sh");
        command.args(["-c", script, &job, &redleader("status --control off"), &sidecar]).env("KUBECONFIG", &file);
        run(script, command, LONG)
    };
    for script in [r#"echo typed | sh -c "$0""#, r#"echo typed | script -qec "$0" /dev/null"#] {
        assert_output(&shell(script), 0, &["child got typed"]);
        let input = laptop.read("input");
        assert!(input.starts_with(' ') && input.contains(r#""interactive":false"#), "{input}");
    }
    assert_output(&shell(r#"echo typed | script -qec "$1" /dev/null"#), 1, &["the lock is free"]);
    let input = laptop.read("input");
    assert!(input.starts_with("typed") && input.contains(r#""interactive":true"#), "{input}");
    // Without a child, `run` lends its terminal too. Ctrl-C ends it once the plugin has read the line.
    shell(
        r#"{ echo login; until grep -q login ~/input; do sleep 0.1; done; printf '\3'; } | script -qec "$2" /dev/null"#,
    );
    let input = laptop.read("input");
    assert!(input.starts_with("login") && input.contains(r#""interactive":true"#), "{input}");
}

/// Checks that no command waits for a hanging plugin beyond its timeout or a signal, or leaves it behind.
pub fn hanging(cluster: &Cluster) {
    const BEFORE_PLUGIN_TIMEOUT: Duration = Duration::from_secs(55);
    const NAMED: &str = "hanging` is still running";
    let fixture = LeaseFixture::new(cluster, "lease-plugin-hanging");
    let laptop = Laptop::new(&fixture);
    let config = laptop.kubeconfig(&laptop.plugin("hanging", "sleep 1000 & echo $! >>children; wait"));
    let file = laptop.write("config", &config);
    let job = ["run", "--listen", "off", "--control", "off", "--ttl", "5s", "--wait-at-most", "3s", "--", "true"];
    let mut label_leader = laptop.command(binary());
    label_leader.args(["label-leader", "--selector", "app=a", "--timeout", "1s", "--kubeconfig", &file]);
    let on_lease = |words: &[&str]| laptop.redleader(Some(&file), words);
    let commands = [
        ("status", on_lease(&["status", "--connect-timeout", "1s"]), 64),
        ("doctor", on_lease(&["doctor", "--connect-timeout", "1s"]), 64),
        ("wait", on_lease(&["wait", "--timeout", "3s"]), 1),
        ("label-leader", label_leader, 64),
        // Without a quorum, a job waits for five quarantines.
        ("job", on_lease(&job), 75),
    ];
    for (name, command, code) in sample("a job with a hanging plugin", commands, |(name, ..)| *name != "job") {
        let output = run(name, command, BEFORE_PLUGIN_TIMEOUT);
        assert_output(&output, code, &[NAMED]);
        figure(&format!("a hanging plugin, {name}"), &format!("exit after {:.1?}", output.took));
    }

    let status = Process::start("status", laptop.redleader(Some(&file), &["status"]));
    eventually("status names the plugin", LONG, || status.stderr().into_iter().find(|line| line.text.contains(NAMED)));
    status.signal(Signal::TERM);
    assert_eq!(status.wait_exit(BEFORE_PLUGIN_TIMEOUT), 143);

    // On a terminal, the plugin shares redleader's process group. The hangup at the end must not be what kills it.
    let mut terminal = laptop.command("script");
    let status = format!("{} status --lease {} --connect-timeout 1s", quoted(binary()), Account::LEASE);
    terminal.args(["-qec", &format!("trap '' HUP; {status} </dev/null"), "/dev/null"]).env("KUBECONFIG", &file);
    assert_output(&run("status on a terminal", terminal, BEFORE_PLUGIN_TIMEOUT), 64, &[NAMED]);

    let replica = laptop.replica("a", &config).start();
    eventually("/readyz names the plugin", LONG, || replica.get("/readyz").ok().filter(|it| it.body.contains(NAMED)));
    let signalled = boot_ms();
    replica.term();
    assert_eq!(replica.wait_exit(BEFORE_PLUGIN_TIMEOUT), 0);
    figure("a hanging plugin, SIGTERM", &format!("exit after {:.2} s", seconds_since(signalled)));

    reduced_in_ci("the timeout of a hanging plugin");
    if scale() == Scale::Soak {
        assert_output(&laptop.run(Some(&file), &["status"]), 64, &["hanging` was killed after 60 s"]);
    }
    for pid in laptop.read("children").lines() {
        // A killed process that is not reaped yet has no executable.
        wait_until("the plugin's child is killed", LONG, || !Path::new("/proc").join(pid).join("exe").exists());
    }
}
