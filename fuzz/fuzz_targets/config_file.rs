//! Configuration files and job files, as a person or a program may have left them.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Err(fault) = document::read(text, 1 << 20) {
        assert!(fault.show("f", text).starts_with("f:"));
    }
});
