//! Asks the kernel for the listeners of a socket table, as `ss --listening` does. This needs no privileges, and its
//! cost does not depend on the number of connections. sock_diag(7) and netlink(7) describe the messages.

use std::io;
use std::net::SocketAddr;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

use super::table::{Listener, Protocol, Table};

const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// `NLM_F_REQUEST | NLM_F_DUMP`.
const DUMP_REQUEST: u16 = 0x301;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const IPPROTO_UDP: u8 = 17;

/// The size of `nlmsghdr`, and the offset of its `nlmsg_type`.
const HEADER_BYTES: usize = 16;
const TYPE_AT: usize = 4;
/// The size of a header with an `inet_diag_req_v2`.
const REQUEST_BYTES: u8 = 72;
/// The offsets of the local port, the local address and the inode in `inet_diag_msg`.
const PORT_AT: usize = 4;
const ADDRESS_AT: usize = 8;
const INODE_AT: usize = 68;
/// The kernel fits each part of a dump into a buffer of this size.
const BUFFER: usize = 8192;

/// The state of a dump after one of its parts.
#[derive(Debug, PartialEq, Eq)]
enum Dump {
    Continues,
    Done,
}

pub(super) fn listeners(table: Table) -> io::Result<Vec<Listener>> {
    // The kernel queues each part during the previous call, so a read that would block is an error.
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, Some(netlink::SOCK_DIAG))?;
    send(&socket, &request(table), SendFlags::empty())?;

    let mut found = Vec::new();
    let mut buffer = [0; BUFFER];
    loop {
        let (_, length) = recv(&socket, &mut buffer, RecvFlags::TRUNC)?;
        let part = buffer.get(..length).ok_or_else(malformed)?;
        if parse(table, part, &mut found)? == Dump::Done {
            return Ok(found);
        }
    }
}

fn request(table: Table) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend(u32::from(REQUEST_BYTES).to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend(DUMP_REQUEST.to_ne_bytes());
    bytes.resize(HEADER_BYTES, 0);

    let family = if table.is_ipv6 { AF_INET6 } else { AF_INET };
    let protocol = if table.protocol == Protocol::Tcp { IPPROTO_TCP } else { IPPROTO_UDP };
    let states = 1_u32 << table.listening_state();
    bytes.extend([family, protocol, 0, 0]);
    bytes.extend(states.to_ne_bytes());
    // A socket ID of zeros matches every socket.
    bytes.resize(REQUEST_BYTES.into(), 0);
    bytes
}

/// Adds the listeners in one part of a dump to `found`.
fn parse(table: Table, mut part: &[u8], found: &mut Vec<Listener>) -> io::Result<Dump> {
    loop {
        let length = u32::from_ne_bytes(field(part, 0)?) as usize;
        let payload = part.get(HEADER_BYTES..length).ok_or_else(malformed)?;
        match u16::from_ne_bytes(field(part, TYPE_AT)?) {
            SOCK_DIAG_BY_FAMILY => found.push(parse_listener(table, payload)?),
            // A kernel without the protocol's module reports that in the last message, as if the table were empty.
            NLMSG_DONE | NLMSG_ERROR => {
                let errno = i32::from_ne_bytes(field(payload, 0)?).saturating_neg();
                return if errno == 0 { Ok(Dump::Done) } else { Err(io::Error::from_raw_os_error(errno)) };
            }
            _ => return Err(malformed()),
        }

        part = part.get(length.next_multiple_of(4)..).unwrap_or_default();
        if part.is_empty() {
            return Ok(Dump::Continues);
        }
    }
}

fn parse_listener(table: Table, message: &[u8]) -> io::Result<Listener> {
    let ip = table.ip(&field::<16>(message, ADDRESS_AT)?).ok_or_else(malformed)?;
    let port = u16::from_be_bytes(field(message, PORT_AT)?);
    let inode = u32::from_ne_bytes(field(message, INODE_AT)?);
    Ok(Listener { address: SocketAddr::new(ip, port), inode: inode.into() })
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> io::Result<[u8; N]> {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).copied().ok_or_else(malformed)
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "malformed reply from sock_diag")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(length: u32, kind: u16, payload: &[u8]) -> Vec<u8> {
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &[0; 10], payload].concat()
    }

    #[test]
    fn an_error_at_the_end_of_a_dump_is_not_an_empty_table() {
        for kind in [NLMSG_DONE, NLMSG_ERROR] {
            let result = parse(Table::TCP, &message(20, kind, &(-2_i32).to_ne_bytes()), &mut Vec::new());
            assert_eq!(result.unwrap_err().kind(), io::ErrorKind::NotFound);
        }
    }

    #[test]
    fn a_message_is_rejected_unless_it_has_its_whole_length() {
        for length in 0..100 {
            let whole = message(length, SOCK_DIAG_BY_FAMILY, &[0; 72]);
            for received in 0..=whole.len() {
                let result = parse(Table::TCP6, &whole[..received], &mut Vec::new());
                assert_eq!(result.is_ok(), length == 88 && received == 88, "{received} of {length}");
            }
        }
    }
}
