//! The order of the commands in `rollcall --help`. They stay one list under `Commands:`, which scripts read.

use clap::Command;

/// By task: to set up, to see what is wrong, to change what is checked, and so on. Others come last.
const ORDER: [&[&str]; 6] = [
    &["init", "validate", "doctor", "run", "reload", "import", "blackbox"],
    &["ls", "watch", "explain", "incidents", "ack", "report", "probe", "recheck"],
    &["register", "deregister", "undo", "maint", "tag-expiry"],
    &["notify", "status-page", "gate", "replay"],
    &["kv", "lock"],
    &["members", "cluster", "snapshot", "token", "config"],
];

/// The command line with its commands in this order.
pub(super) fn ordered(all: Command) -> Command {
    let order = ORDER.concat();
    all.mut_subcommands(|command| {
        let place = order.iter().position(|name| *name == command.get_name());
        command.display_order(place.unwrap_or(order.len()))
    })
}
