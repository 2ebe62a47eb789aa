//! The processes that an app starts after its stop signal.

use test_support::{ReplicaOptions, SOON};

use super::{SIGNALLING_THE_REST, wait_printed};
use crate::nodes::{lock, start_nodes};

/// Saves its state with a command that needs 85 % of the stop timeout, and so outlasts the last signal.
const APP: &str = "import os, signal, subprocess; \
    signal.signal(signal.SIGTERM, lambda *_: os._exit(subprocess.call(['sh', '-c', 'sleep 8.5 && echo saved >&2']))); \
    os.write(2, b'ready\\n'); signal.pause()";

#[test]
#[ignore = "needs python"]
fn the_last_signal_spares_a_command_that_saves_the_state() {
    let nodes = start_nodes();
    let replica = ReplicaOptions::new(&lock(), "a", &nodes.urls()).child(["/usr/bin/python3", "-c", APP]).start();
    wait_printed(&replica, "ready", 1);
    replica.term();
    assert_eq!(replica.wait_for_message("program ended", 1, SOON).number("code"), Some(0));
    wait_printed(&replica, "saved", 1);
    assert!(replica.logged(SIGNALLING_THE_REST).is_empty());
}
