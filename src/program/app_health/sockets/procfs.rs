//! Reads a socket table from /proc/self/net. To reach its end, the kernel scans all connections of the host.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;

use super::table::{Listener, Table};

/// The read buffer size, about one line. The kernel scans until the buffer is full, so a larger buffer is slower.
const BUFFER: usize = 128;

/// Returns the table's sockets as they are read, with `None` for each that does not listen.
pub(super) fn sockets(table: Table) -> io::Result<impl Iterator<Item = io::Result<Option<Listener>>>> {
    let file = match File::open(format!("/proc/self/net/{}", table.name())) {
        // The kernel has no IPv6 support.
        Err(err) if err.kind() == io::ErrorKind::NotFound && table.is_ipv6 => None,
        file => Some(file?),
    };

    let without_heading = file.into_iter().flat_map(|file| BufReader::with_capacity(BUFFER, file).lines().skip(1));
    Ok(without_heading.map(move |line| Ok(parse_listener(table, &line?))))
}

fn parse_listener(table: Table, line: &str) -> Option<Listener> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    if u8::from_str_radix(fields.get(3)?, 16) != Ok(table.listening_state()) {
        return None;
    }

    // The kernel prints an address as 32-bit numbers in the host's byte order.
    let (ip, port) = fields.get(1)?.rsplit_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..ip.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(ip.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }

    let address = SocketAddr::new(table.ip(&bytes)?, u16::from_str_radix(port, 16).ok()?);
    Some(Listener { address, inode: fields.get(9)?.parse().ok()? })
}
