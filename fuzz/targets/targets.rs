#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rollcall::source::sd::fuzz::targets(data));
