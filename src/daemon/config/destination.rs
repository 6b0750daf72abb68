//! Rejects checks of addresses that probes may not connect to.
//!
//! Only literal addresses can be validated here. The results of name resolution and the targets of
//! redirects are validated when the connection is made.

use rollcall_probe::{Host, egress::Cidr};

use super::{
    diagnostic::{Location, Problem},
    read::Reader,
    tree::Node,
};

/// Reports a host with a denied address.
pub(super) fn validate(reader: &mut Reader<'_>, host: &Host, location: Location) {
    let Host::Ip(ip) = host else { return };
    if let Err(denied) = reader.may.egress.validate(*ip) {
        reader.report(
            Problem::error(denied.to_string())
                .at(location, "every probe would be denied")
                .help(denied.remedy()),
        );
    }
}

/// Warns about exceptions without effect: `allow` is easily mistaken for a complete list of allowed
/// networks.
pub(super) fn warn(reader: &mut Reader<'_>, root: &Node) {
    let egress = root.get("egress");
    let sections = [egress, egress.and_then(|egress| egress.get("api"))].into_iter().flatten();
    let lists = sections.filter_map(|section| section.get("allow"));
    for node in lists.flat_map(Node::items) {
        let cidr = node.as_str().and_then(|text| text.parse::<Cidr>().ok());
        if cidr.is_some_and(|cidr| !cidr.is_exception()) {
            let location = reader.place(&node.span);
            reader.report(
                Problem::warning("this exception has no effect")
                    .at(location, "not in a network that is denied by default")
                    .help(
                        "networks that are not denied are already allowed; to deny more, use \
                         `egress.deny`",
                    ),
            );
        }
    }
}
