//! Port allocation. A claimed port stays reserved for its test even while the server is down.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::process::without_forks;
use super::rng::Rng;
use super::wait::eventually;

/// A range below the kernel's ephemeral ports. A client that connects to a closed ephemeral port can be assigned that
/// same port, and connect to itself.
const RANGE: (u64, u64) = (12_000, 30_000);

/// A port on the loopback addresses, claimed until drop.
///
/// The claim is an abstract Unix socket with the port number in its name. The kernel grants that name to one process at
/// a time, and frees it however the process exits.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _claim: UnixListener,
}

impl Port {
    /// Claims a free port.
    pub fn claim() -> Self {
        static RNG: Mutex<Option<Rng>> = Mutex::new(None);
        crate::open_files::raise_limit();

        for _ in 0..1000 {
            let draw = {
                let mut generator = RNG.lock().unwrap_or_else(PoisonError::into_inner);
                let seed = || Rng::new(super::boot_micros() ^ (u64::from(std::process::id()) << 32));
                generator.get_or_insert_with(seed).between(RANGE.0, RANGE.1)
            };
            let number = u16::try_from(draw).expect("the range ends below 65,536");
            let Some(claim) = try_claim(&format!("port-{number}")) else { continue };
            if without_forks(|| TcpListener::bind(("127.0.0.1", number)).is_ok()) {
                return Self { number, _claim: claim };
            }
        }
        panic!("no free port between {} and {}", RANGE.0, RANGE.1);
    }

    /// Returns the port number.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// Returns `127.0.0.1:PORT`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.number)
    }
}

/// The whole range from which `redleader demo` takes its ports, claimed until drop.
///
/// A demo knows nothing of the tests' claims, and its ports are free until its processes bind them. Two demos at once
/// can therefore choose the same port.
#[derive(Debug)]
pub struct DemoPorts {
    _claim: UnixListener,
}

impl DemoPorts {
    /// Waits until no other test runs a demo.
    pub fn claim() -> Self {
        let claim = eventually("the other demos have ended", Duration::from_mins(5), || try_claim("demo-ports"));
        Self { _claim: claim }
    }
}

/// Returns `None` if another test has claimed this resource.
fn try_claim(resource: &str) -> Option<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("redleader-test-{resource}")).expect("a short name");
    UnixListener::bind_addr(&name).ok()
}
