//! Property tests of the proxy's HTTP/2 tracker, without sockets.

use proptest::collection::vec;
use proptest::prelude::{Strategy, any};
use proptest::prop_oneof;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use redleader::clock::Moment;
use redleader::internals::proxy::{MAX_CALLS, OpenCalls, Recognition, Side, Tracker};
use test_support::{Rng, scale};

#[path = "../../fuzz/http2.rs"]
mod entry;

use crate::frame::{
    CONTINUATION, DATA, END_HEADERS, END_STREAM, Frame, GOAWAY, HEADERS, MAX_ID, PING, PREFACE, WINDOW_UPDATE, decode,
    encode,
};

fn check<S: Strategy>(name: &str, cases: u32, strategy: &S, check: impl Fn(S::Value)) {
    let rng_seed = RngSeed::Fixed(Rng::seeded(name).next_u64());
    let config =
        Config { cases: scale().pick(cases, cases * 100), failure_persistence: None, rng_seed, ..Config::default() };
    let checked = |input| {
        check(input);
        Ok(())
    };
    TestRunner::new(config).run(strategy, checked).unwrap_or_else(|error| panic!("{name}: {error}"));
}

/// Generates a header block of one to three frames.
fn header_block(stream: u32, flags: u8) -> impl Strategy<Value = Vec<Frame>> {
    vec(vec(any::<u8>(), 0..12), 1..4).prop_map(move |fragments| {
        let mut frames: Vec<_> = fragments.iter().map(|bytes| Frame::new(CONTINUATION, 0, stream, bytes)).collect();
        frames[0] = Frame { kind: HEADERS, flags, ..frames[0].clone() };
        frames.last_mut().unwrap().flags |= END_HEADERS;
        frames
    })
}

/// Generates a whole request or response: headers, a body, a PING in between, and possibly trailers.
fn message(stream: u32) -> impl Strategy<Value = Vec<Frame>> {
    let end = prop_oneof![
        header_block(stream, END_STREAM),
        (0..20_usize).prop_map(move |size| vec![Frame::data(stream, END_STREAM, size)])
    ];
    (header_block(stream, 0), vec(any::<u8>(), 0..20), end).prop_map(move |(headers, body, end)| {
        [headers, vec![Frame::new(DATA, 0, stream, &body), Frame::new(PING, 1, 0, b"the peer")], end].concat()
    })
}

/// Generates one side's frames for the calls 1, 3 and 5.
fn frames() -> impl Strategy<Value = Vec<Frame>> {
    [1, 3, 5].map(message).prop_map(|messages| [vec![Frame::settings()], messages.concat()].concat())
}

fn pass(tracker: &mut Tracker, from: Side, bytes: &[u8]) -> Vec<u8> {
    tracker.pass(from, bytes.to_vec(), Moment::default())
}

fn pass_frames(tracker: &mut Tracker, from: Side, frames: &[Frame]) -> Vec<Frame> {
    decode(&pass(tracker, from, &encode(frames)))
}

fn inserted(tracker: &mut Tracker) -> Vec<u8> {
    let mut output = Vec::new();
    tracker.insert_frames(&mut output);
    output
}

/// Returns a tracker that has seen the client's preface.
fn recognised() -> Tracker {
    let mut tracker = Tracker::default();
    pass(&mut tracker, Side::Client, PREFACE);
    tracker
}

/// Returns a tracker that has seen both SETTINGS, and these frames of the client.
fn after(requests: &[Frame]) -> Tracker {
    let mut tracker = recognised();
    pass_frames(&mut tracker, Side::App, &[Frame::settings()]);
    pass_frames(&mut tracker, Side::Client, &[&[Frame::settings()], requests].concat());
    tracker
}

/// Begins the drain, and returns the acknowledgement of its PING.
fn warn(tracker: &mut Tracker) -> Frame {
    tracker.warn();
    decode(&inserted(tracker)).pop().unwrap().acknowledgement()
}

/// Passes bytes in two chunks, and asserts that each is returned unchanged and at once.
fn pass_split(tracker: &mut Tracker, from: Side, bytes: &[u8], at: usize) {
    for chunk in <[_; 2]>::from(bytes.split_at(at.min(bytes.len()))) {
        assert_eq!(pass(tracker, from, chunk), chunk);
        assert!(inserted(tracker).is_empty());
    }
}

#[test]
fn http_2_passes_unchanged_and_its_calls_are_counted_at_every_split() {
    check("HTTP/2 at rest", 50, &(frames(), frames()), |(requests, responses)| {
        let requests = [PREFACE, &encode(&requests)].concat();
        let responses = encode(&responses);
        for at in 0..=requests.len().max(responses.len()) {
            let mut tracker = Tracker::default();
            pass_split(&mut tracker, Side::Client, &requests, at);
            assert_eq!(tracker.open_calls(), OpenCalls { requests: 3, streams: 0 });
            pass_split(&mut tracker, Side::App, &responses, at);
            assert_eq!(tracker.recognition(), Recognition::Http2);
            assert_eq!(tracker.last_unanswered_input(), None);
        }
    });
}

#[test]
fn arbitrary_bytes_pass_unchanged_at_every_split() {
    let bytes = || vec(prop_oneof![0..10_u8, any::<u8>()], 0..80);
    check("other bytes at rest", 200, &(0..60_usize, bytes(), bytes()), |(valid, requests, responses)| {
        let start = [PREFACE, &encode(&[Frame::settings(), Frame::headers(1, 0)])].concat();
        let requests = [&start[..valid.min(start.len())], &requests].concat();
        for at in 0..=requests.len().max(responses.len()) {
            let mut tracker = Tracker::default();
            pass_split(&mut tracker, Side::Client, &requests, at);
            pass_split(&mut tracker, Side::App, &responses, at);
        }
    });
}

#[test]
fn a_drain_at_any_position_inserts_its_frames_outside_frames_and_header_blocks() {
    check("a drain during responses", 50, &(frames(), frames(), 1..40_usize), |(requests, responses, chunk_size)| {
        let bytes = encode(&responses);
        for at in 0..=bytes.len() {
            let mut tracker = recognised();
            pass_frames(&mut tracker, Side::Client, &requests);
            let mut output = pass(&mut tracker, Side::App, &bytes[..at]);
            tracker.warn();
            output.extend(inserted(&mut tracker));
            for chunk in bytes[at..].chunks(chunk_size) {
                output.extend(pass(&mut tracker, Side::App, chunk));
            }

            let mut received = decode(&output);
            let index = received.iter().position(|frame| *frame == Frame::goaway(MAX_ID)).expect("a GOAWAY");
            let ping = received.drain(index..index + 2).next_back().unwrap();
            assert_eq!(received, responses);
            assert!(index > 0 && responses.get(index).is_none_or(|next| next.kind != CONTINUATION), "at {index}");

            assert!(!tracker.is_drained());
            assert_eq!(pass_frames(&mut tracker, Side::Client, &[ping.acknowledgement()]), []);
            assert_eq!(decode(&inserted(&mut tracker)), [Frame::goaway(5)]);
            assert!(tracker.is_drained());
        }
    });
}

#[test]
fn the_app_receives_exactly_the_calls_up_to_the_final_stream_id() {
    check("a drain during requests", 50, &(frames(), 1..40_usize), |(requests, chunk_size)| {
        let bytes = encode(&requests);
        for at in 0..=bytes.len() {
            let mut tracker = recognised();
            pass_frames(&mut tracker, Side::App, &[Frame::settings()]);
            let mut to_app = pass(&mut tracker, Side::Client, &bytes[..at]);
            tracker.refuse_new_calls();
            for chunk in bytes[at..].chunks(chunk_size) {
                to_app.extend(pass(&mut tracker, Side::Client, chunk));
            }

            let to_client = decode(&inserted(&mut tracker));
            assert_eq!(to_client[0].kind, GOAWAY);
            let last = to_client[0].number();
            let (passed, dropped): (Vec<_>, Vec<_>) = requests.iter().cloned().partition(|frame| frame.stream <= last);
            assert_eq!(decode(&to_app), passed);
            assert_eq!(tracker.open_calls().requests, u64::from(last.div_ceil(2)));
            let charged: usize = dropped.iter().filter(|it| it.kind == DATA).map(|it| it.payload.len()).sum();
            let refunded: u32 = to_client.iter().filter(|it| it.kind == WINDOW_UPDATE).map(Frame::number).sum();
            assert_eq!(refunded as usize, charged);
        }
    });
}

#[test]
fn a_response_without_data_counts_as_unanswered_at_every_split() {
    let responses = (proptest::option::of(header_block(1, 0)), any::<bool>(), header_block(1, END_STREAM));
    check("responses without DATA", 50, &responses, |(headers, has_data, trailers)| {
        let body = if has_data { vec![Frame::data(1, 0, 5)] } else { Vec::new() };
        let bytes = encode(&[headers.unwrap_or_default(), body, trailers].concat());
        for at in 0..=bytes.len() {
            let mut tracker = after(&[Frame::headers(1, END_STREAM)]);
            pass_split(&mut tracker, Side::App, &bytes, at);
            assert_eq!(tracker.open_calls(), OpenCalls::default());
            assert_eq!(tracker.last_unanswered_input().is_none(), has_data);
        }
    });
}

#[test]
fn a_drain_drops_a_clients_goaway_unless_it_has_an_error_or_has_begun_to_pass() {
    let goaways = (any::<bool>(), vec(any::<u8>(), 0..12), 1..40_usize);
    check("a client's GOAWAY", 50, &goaways, |(has_error, debug_data, chunk_size)| {
        let mut goaway = if has_error { Frame::goaway_with_error() } else { Frame::goaway(0) };
        goaway.payload.extend(debug_data);
        let frames = [goaway, Frame::data(1, END_STREAM, 5)];
        let bytes = encode(&frames);
        for at in 0..=bytes.len() {
            let mut tracker = after(&[Frame::headers(1, 0)]);
            let mut to_app = pass(&mut tracker, Side::Client, &bytes[..at]);
            tracker.warn();
            for chunk in bytes[at..].chunks(chunk_size) {
                to_app.extend(pass(&mut tracker, Side::Client, chunk));
            }
            let is_dropped = !has_error && at == 0;
            assert_eq!(decode(&to_app), frames[usize::from(is_dropped)..]);
        }
    });
}

#[test]
fn the_wait_for_the_apps_settings_counts_as_a_call_until_they_are_complete() {
    let settings = encode(&[Frame::settings()]);
    for at in 0..settings.len() {
        let mut tracker = recognised();
        tracker.refuse_new_calls();
        let mut to_client = pass(&mut tracker, Side::App, &settings[..at]);
        assert_eq!(tracker.open_calls(), OpenCalls { requests: 1, streams: 0 }, "at {at}");
        assert!(tracker.last_opened().is_some() && !tracker.is_drained());

        to_client.extend(pass(&mut tracker, Side::App, &settings[at..]));
        assert_eq!(decode(&to_client), [Frame::settings(), Frame::goaway(0)]);
        assert_eq!(tracker.open_calls(), OpenCalls::default());
        assert!(tracker.last_opened().is_none() && tracker.is_drained());
    }
}

#[test]
fn random_scripts_keep_the_invariants_of_the_fuzz_target() {
    let script = vec(prop_oneof![4 => 0..16_u8, 1 => 0x20..0x24_u8, 4 => any::<u8>()], 0..200);
    check("HTTP/2 scripts", 1000, &script, |script| {
        // These steps begin a connection with and without the app's SETTINGS.
        for start in [0x00, 0x10] {
            entry::run(&[&[start], &script[..]].concat());
        }
    });
}

#[test]
fn the_final_goaway_waits_for_an_upload_so_that_its_trailers_can_be_decoded() {
    let mut tracker = after(&[Frame::headers(1, 0)]);
    let ack = warn(&mut tracker);
    assert_eq!(pass_frames(&mut tracker, Side::Client, &[ack]), []);
    assert!(inserted(&mut tracker).is_empty());
    for frame in [Frame::headers(3, END_STREAM), Frame::headers(1, END_STREAM)] {
        assert_eq!(pass_frames(&mut tracker, Side::Client, std::slice::from_ref(&frame)), [frame]);
    }
    assert_eq!(decode(&inserted(&mut tracker)), [Frame::goaway(3)]);
}

#[test]
fn no_header_block_follows_a_dropped_one_to_the_app() {
    let mut tracker = after(&[Frame::headers(1, 0)]);
    tracker.refuse_new_calls();
    let frames = [Frame::headers(3, END_STREAM), Frame::data(1, 0, 5), Frame::headers(1, END_STREAM)];
    assert_eq!(pass_frames(&mut tracker, Side::Client, &frames[..2]), [Frame::data(1, 0, 5)]);
    assert!(!tracker.has_dropped_trailers());
    assert_eq!(pass_frames(&mut tracker, Side::Client, &frames[2..]), []);
    assert!(tracker.has_dropped_trailers());
    assert_eq!(tracker.open_calls(), OpenCalls { requests: 0, streams: 1 });
}

#[test]
fn the_apps_own_goaway_ends_the_calls_above_it_and_no_last_stream_id_grows() {
    let mut tracker = after(&[1, 3].map(|stream| Frame::headers(stream, END_STREAM)));
    assert_eq!(pass_frames(&mut tracker, Side::App, &[Frame::goaway(1)]), [Frame::goaway(1)]);
    assert_eq!(tracker.open_calls().requests, 1);
    tracker.warn();
    assert_eq!(decode(&inserted(&mut tracker))[0], Frame::goaway(1));

    let mut tracker = after(&[Frame::headers(1, END_STREAM)]);
    tracker.refuse_new_calls();
    assert_eq!(decode(&inserted(&mut tracker)), [Frame::goaway(1)]);
    assert_eq!(pass_frames(&mut tracker, Side::App, &[Frame::goaway(MAX_ID)]), [Frame::goaway(1)]);
}

#[test]
fn an_invalid_frame_during_a_drain_passes_only_before_the_final_goaway() {
    let invalid = [Frame::new(CONTINUATION, 0, 1, b"stray"), Frame::headers(1, 0)];
    let mut tracker = after(&[]);
    tracker.warn();
    assert_eq!(pass_frames(&mut tracker, Side::Client, &invalid), invalid);
    assert_eq!(tracker.recognition(), Recognition::Other);

    let mut tracker = after(&[]);
    tracker.refuse_new_calls();
    assert_eq!(pass_frames(&mut tracker, Side::Client, &invalid), []);
}

#[test]
fn too_many_open_calls_make_an_ordinary_stream() {
    let calls: Vec<_> = (0..=MAX_CALLS as u32).map(|index| Frame::headers(2 * index + 1, 0)).collect();
    let mut tracker = after(&calls[..MAX_CALLS]);
    assert_eq!(tracker.open_calls().streams, MAX_CALLS as u64);
    assert_eq!(pass_frames(&mut tracker, Side::Client, &calls[MAX_CALLS..]), calls[MAX_CALLS..]);
    assert_eq!(tracker.recognition(), Recognition::Other);
    assert_eq!(tracker.open_calls(), OpenCalls::default());
}
