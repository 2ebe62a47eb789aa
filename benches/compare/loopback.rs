//! The settings of the loopback interface that the comparisons with HAProxy depend on.

use std::fmt;
use std::process::Command;

use test_support::{SOON, run, setting};

#[derive(Clone, Copy)]
pub enum CongestionControl {
    /// The default of Linux.
    Cubic,
    Bbr,
}

impl fmt::Display for CongestionControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cubic => "CUBIC",
            Self::Bbr => "BBR",
        })
    }
}

impl CongestionControl {
    /// Applies to both ends of all later connections.
    pub fn select(self) {
        let name = self.to_string().to_lowercase();
        configure(&format!("ip route replace local 127.0.0.1 dev lo table local congctl {name}"));
    }
}

/// A limit of 1 Gbit/s for what some ports send. Dropping it removes the limit.
pub struct SlowLink;

impl SlowLink {
    pub fn from_ports(ports: impl IntoIterator<Item = u16>) -> Self {
        // Packets without a filter bypass the class, so the app stays fast.
        configure("tc qdisc add dev lo root handle 1: htb");
        configure("tc class add dev lo parent 1: classid 1:1 htb rate 1gbit burst 128k cburst 128k quantum 65536");
        for port in ports {
            configure(&format!(
                "tc filter add dev lo parent 1: protocol ip u32 match ip sport {port} 0xffff flowid 1:1"
            ));
        }
        Self
    }
}

impl Drop for SlowLink {
    fn drop(&mut self) {
        configure("tc qdisc delete dev lo root");
    }
}

fn configure(line: &str) {
    assert!(setting("OWN_NETWORK").is_some(), "this would change the host's network: run it through scripts/bench");

    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    let output = run(line, command, SOON);
    assert_eq!(output.code, 0, "{line}: {}", output.stderr);
}
