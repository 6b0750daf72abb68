//! Failures, and instances that are kept out, compete for the same room.

use super::*;

#[test]
fn one_that_is_kept_out_gives_way_to_one_that_has_failed() {
    let mut bench = strict().with("api", 5).with("web", 5);
    flap(&mut bench, "web-0");
    bench.wait(65);
    assert_eq!(bench.out(), "web-0");
    bench.fail(&["api-0"], Evidence::Silence);
    bench.wait(1);
    assert_eq!(bench.out(), "", "the one is well, and the other has to wait for its place");
    bench.wait(1);
    assert_eq!(bench.out(), "api-0");
}
