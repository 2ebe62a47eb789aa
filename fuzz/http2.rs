//! The entry point for the proxy's HTTP/2 tracker. `tests/proxy/http2_frames.rs` runs it as a property test.

use redleader::clock::Moment;
use redleader::internals::proxy::{MAX_CALLS, PREFACE, Recognition, Side, Tracker};

const EMPTY_SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
const GRACEFUL_GOAWAY: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
/// The most that one step may add to a chunk: a head that was held back, and each of the proxy's own frames.
const MAX_GROWTH: usize = 16 + 17 + 17 + 13;

/// The proxy, and a second tracker that reads its output.
#[derive(Default)]
struct Chain {
    proxy: Tracker,
    receiver: Tracker,
    is_draining: bool,
    to_app: Vec<u8>,
    /// The number of those bytes that passed before the drain.
    passed_at_rest: usize,
}

impl Chain {
    fn pass(&mut self, from: Side, chunk: &[u8]) {
        let output = self.proxy.pass(from, chunk.to_vec(), Moment::default());
        assert!(self.is_draining || output == chunk, "bytes were changed at rest");
        assert!(output.len() <= chunk.len() + MAX_GROWTH);
        if from == Side::Client {
            self.to_app.extend(&output);
            if !self.is_draining {
                self.passed_at_rest = self.to_app.len();
            }
        }
        self.receive(from, &output);
    }

    fn insert_frames(&mut self) {
        let mut output = Vec::new();
        self.proxy.insert_frames(&mut output);
        assert!(self.is_draining || output.is_empty(), "frames were inserted at rest");
        self.receive(Side::App, &output);
    }

    fn receive(&mut self, from: Side, output: &[u8]) {
        for byte in output {
            self.receiver.pass(from, vec![*byte], Moment::default());
        }
        let calls = self.proxy.open_calls();
        assert!(calls.requests + calls.streams <= MAX_CALLS as u64);
        if self.proxy.recognition() == Recognition::Http2 {
            assert_eq!(self.receiver.recognition(), Recognition::Http2, "the proxy has broken the framing");
            assert_eq!(self.receiver.open_calls(), calls, "the proxy counts other calls than it has passed on");
            assert_eq!(self.receiver.last_unanswered_input(), self.proxy.last_unanswered_input());
            assert_eq!(self.receiver.has_pushed(), self.proxy.has_pushed());
        }
    }

    /// Asserts that no GOAWAY with the code `NO_ERROR` has begun to reach the app during the drain.
    fn check_goaways(&self) {
        if self.proxy.recognition() != Recognition::Http2 {
            return;
        }
        let mut at = PREFACE.len();
        while let Some([high, middle, low, kind, rest @ ..]) = self.to_app.get(at..) {
            let is_graceful_goaway = *kind == 7 && rest.get(9..13) == Some(&[0; 4]);
            assert!(at < self.passed_at_rest || !is_graceful_goaway, "the app got the client's GOAWAY in a drain");
            at += 9 + u32::from_be_bytes([0, *high, *middle, *low]) as usize;
        }
    }
}

/// Runs a script. Each step is one byte, and some take further bytes as their input.
pub fn run(mut script: &[u8]) {
    let mut chain = Chain::default();
    while let Some((&step, rest)) = script.split_first() {
        let from = if step & 1 == 0 { Side::Client } else { Side::App };
        let size = usize::from(step >> 4);
        script = rest;
        match (step >> 1 & 7, script) {
            (0, _) if size < 2 => {
                chain.pass(Side::Client, &[PREFACE, EMPTY_SETTINGS].concat());
                if size == 0 {
                    chain.pass(Side::App, EMPTY_SETTINGS);
                }
            }
            (0, _) if size == 2 => chain.pass(from, GRACEFUL_GOAWAY),
            (1, _) if size < 2 => {
                chain.is_draining |= chain.proxy.recognition() == Recognition::Http2;
                if size == 0 { chain.proxy.warn() } else { chain.proxy.refuse_new_calls() }
            }
            (1, _) => chain.insert_frames(),
            // Random bytes are rarely a valid header, so these steps supply its zeros.
            (2..=5, [kind, flags, stream, rest @ ..]) => {
                let (payload, rest) = rest.split_at(size.min(rest.len()));
                chain.pass(from, &[&[0, 0, size as u8, kind % 11, *flags, 0, 0, 0, stream % 8], payload].concat());
                script = rest;
            }
            _ => {
                let (chunk, rest) = script.split_at(size.min(script.len()));
                chain.pass(from, chunk);
                script = rest;
            }
        }
    }
    chain.check_goaways();
}
