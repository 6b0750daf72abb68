//! Failures of most of everything.

use super::*;

const ALL: [&str; 6] = ["db-0", "db-1", "db-2", "web-0", "web-1", "web-2"];

#[test]
fn answers_prove_nothing_while_most_of_several_services_fail() {
    let mut bench = guarded().with("web", 3).with("db", 3);
    bench.fail(&ALL, Evidence::Answer);
    bench.wait(599);
    assert_eq!(bench.out(), "db-0 db-1 db-2 web-0");
    bench.wait(1);
    assert_eq!(bench.out(), ALL.join(" "), "no hold is for ever");
}

#[test]
fn a_few_that_were_stopped_are_no_mass_failure() {
    let mut bench = strict().with("cart", 1).with("shop", 3);
    bench.fail(&["cart-0", "shop-0", "shop-1", "shop-2"], Evidence::Answer);
    bench.wait(29);
    assert_eq!(bench.out(), "cart-0");
    bench.wait(1);
    assert_eq!(bench.out(), "cart-0 shop-0 shop-1 shop-2");
}

#[test]
fn answers_prove_something_again_as_soon_as_half_of_all_are_well() {
    let mut bench = strict().with("web", 3).with("db", 3);
    bench.fail(&ALL, Evidence::Answer);
    bench.wait(60);
    assert_eq!(bench.out(), "db-0");
    bench.pass(&["web-0", "web-1", "web-2"]);
    bench.wait(1);
    assert_eq!(bench.out(), "db-0", "not before their next probes");
    bench.wait(1);
    assert_eq!(bench.out(), "db-0 db-1 db-2");
}

#[test]
fn what_is_well_outside_confirms_them_all_the_same() {
    let mut bench = guarded().with("web", 3).with("db", 3);
    bench.confidence = Confidence::Confirmed;
    bench.wait(1);
    bench.fail(&ALL, Evidence::Answer);
    bench.wait(30);
    assert_eq!(bench.out(), ALL.join(" "));
}
