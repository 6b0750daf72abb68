#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rollcall::api::fuzz::consul_json(data));
