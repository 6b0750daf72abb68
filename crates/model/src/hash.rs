//! The hash by which checks are spread over time and threads, and found in files.
//!
//! It has to be the same in every version and on every machine, so it is implemented here.

/// The hash of a check: FNV-1a over the instance, a zero byte and the check
/// (<http://www.isthe.com/chongo/tech/comp/fnv/>), then mixed, since FNV alone yields similar
/// values for ids that differ only in their last digit.
pub fn check(instance: &str, check: &str) -> u64 {
    let fnv = |hash: u64, bytes: &[u8]| {
        bytes
            .iter()
            .fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
    };
    let instance = fnv(0xcbf2_9ce4_8422_2325, instance.as_bytes());
    mix(fnv(fnv(instance, &[0]), check.as_bytes()))
}

/// The finaliser of `SplitMix64` (Steele, Lea, Flood, 2014), in which every input bit affects every
/// output bit.
pub const fn mix(mut x: u64) -> u64 {
    x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_has_the_same_hash_everywhere() {
        assert_eq!(check("web-1", "http"), 5_107_195_449_857_343_752);
    }
}
