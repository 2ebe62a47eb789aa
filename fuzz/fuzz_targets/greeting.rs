//! Fuzzes what the proxy reads from other replicas: the lines of the peer port, and the address in an owner value.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    redleader_fuzz::greeting(bytes);
    redleader_fuzz::peer_answer(bytes);
    redleader_fuzz::owner(&String::from_utf8_lossy(bytes));
});
