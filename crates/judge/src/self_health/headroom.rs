//! Remaining amounts of the resources that every probe needs. No I/O.

/// How much of a resource is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Taken {
    /// The amount in use.
    pub used: u64,
    /// The total amount; 0 if unknown.
    pub most: u64,
}

/// The resources of which every probe needs one unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Headroom {
    /// Open files of this process.
    pub descriptors: Taken,
    /// TCP sockets in this network namespace, and the kernel's range of ephemeral ports. This is an
    /// upper bound on the ports in use: sockets with different destinations can share a port, and
    /// listening or accepted sockets do not use any of them.
    pub ports: Taken,
}

impl Taken {
    /// Whether less than a twentieth is left.
    pub(super) fn is_scarce(self) -> bool {
        self.most > 0 && self.used.saturating_mul(20) > self.most.saturating_mul(19)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_is_scarce_below_a_twentieth() {
        let is_scarce = |used, most| Taken { used, most }.is_scarce();
        assert!(!is_scarce(950, 1000));
        assert!(is_scarce(951, 1000));
        assert!(is_scarce(2000, 1000));
        assert!(!is_scarce(2000, 0), "not known");
        assert!(!is_scarce(u64::MAX / 2, u64::MAX), "no limit");
    }
}
