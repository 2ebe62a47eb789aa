//! Fuzzes a replica's answer to `redleader replicas`.
#![no_main]

libfuzzer_sys::fuzz_target!(|line: &str| {
    redleader_fuzz::replica_info(line);
});
