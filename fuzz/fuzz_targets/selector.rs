//! Fuzzes a label selector.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| {
    redleader_fuzz::selector(text);
});
