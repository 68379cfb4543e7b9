//! Segments of output.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| segments::fuzz::segment(bytes));
