//! Words of others, on their way into a line of output.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| redleader_fuzz::line(text));
