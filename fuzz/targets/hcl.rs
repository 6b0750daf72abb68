#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rollcall::daemon::config::fuzz::hcl(data));
