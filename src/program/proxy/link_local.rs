//! Finds the link-local address of the interface that has this replica's IPv6 address.

use std::cell::Cell;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::Ipv6Addr;
use std::time::Duration;

use crate::clock::{self, Moment};

const TABLE: &str = "/proc/self/net/if_inet6";
/// The time for which a result is reused. An interface can gain or change its address while the proxy runs.
const MAX_AGE: Duration = Duration::from_secs(1);
const IFA_F_DADFAILED: u32 = 0x08;
const IFA_F_TENTATIVE: u32 = 0x40;

/// The link-local address of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkLocal {
    Usable {
        ip: Ipv6Addr,
        interface: u32,
    },
    /// Duplicate address detection is still running, as in a pod that has just been created.
    Tentative,
    Absent,
}

/// The last result for this replica's address.
#[derive(Debug, Default)]
pub(super) struct LinkLocalCache {
    last: Cell<Option<(Moment, LinkLocal)>>,
}

impl LinkLocalCache {
    pub(super) fn get(&self, own_ip: Ipv6Addr) -> io::Result<LinkLocal> {
        let now = clock::now();
        if let Some((read_at, found)) = self.last.get()
            && now.since(read_at) < MAX_AGE
        {
            return Ok(found);
        }

        // Any other error, such as the limit of open files, does not show that the address is absent.
        let found = match fs::read(TABLE) {
            Err(err) if err.kind() == ErrorKind::NotFound => LinkLocal::Absent,
            table => find(&String::from_utf8_lossy(&table?), own_ip),
        };
        self.last.set(Some((now, found)));
        Ok(found)
    }
}

/// A line of the kernel's table.
struct Row {
    ip: Ipv6Addr,
    interface: u32,
    flags: u32,
}

impl Row {
    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [ip, interface, _prefix, _scope, flags, ..] = fields[..] else { return None };
        Some(Self {
            ip: u128::from_str_radix(ip, 16).ok()?.into(),
            interface: u32::from_str_radix(interface, 16).ok()?,
            flags: u32::from_str_radix(flags, 16).ok()?,
        })
    }
}

fn find(table: &str, own_ip: Ipv6Addr) -> LinkLocal {
    let rows: Vec<Row> = table.lines().filter_map(Row::parse).collect();
    let own_interfaces: Vec<u32> = rows.iter().filter(|row| row.ip == own_ip).map(|row| row.interface).collect();
    let is_candidate = |row: &&Row| {
        own_interfaces.contains(&row.interface) && row.ip.is_unicast_link_local() && row.flags & IFA_F_DADFAILED == 0
    };
    let candidates: Vec<&Row> = rows.iter().filter(is_candidate).collect();

    match candidates.iter().find(|row| row.flags & IFA_F_TENTATIVE == 0) {
        Some(row) => LinkLocal::Usable { ip: row.ip, interface: row.interface },
        None if candidates.is_empty() => LinkLocal::Absent,
        None => LinkLocal::Tentative,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_working_address_of_the_own_interface_is_usable() {
        let others = "00000000000000000000000000000001 01 80 10 80       lo\n\
                      fe800000000000000000000000000009 02 40 20 80     eth1\n\
                      fd000000000000000000000000000007 1a 40 00 82     eth0\n";
        let row = |flags: &str| format!("fe800000000000000000000000000007 1a 40 20 {flags}     eth0\n");
        let usable = LinkLocal::Usable { ip: "fe80::7".parse().unwrap(), interface: 26 };

        for (rows, expected) in [
            (row("80"), usable),
            (row("c0") + &row("80"), usable),
            (row("c0"), LinkLocal::Tentative),
            (row("c8"), LinkLocal::Absent),
            (String::new(), LinkLocal::Absent),
        ] {
            assert_eq!(find(&format!("{others}{rows}"), "fd00::7".parse().unwrap()), expected, "{rows}");
        }
    }
}
