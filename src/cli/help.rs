//! Groups the commands in `rollcall --help` by task.
//!
//! They stay one list under `Commands:`, in which a command's line begins with exactly two spaces and no line is empty,
//! since scripts read it. So the headings stand in the column of the descriptions.

use clap::Command;

struct Group {
    heading: &'static str,
    commands: &'static [&'static str],
}

/// A command that is in none comes last.
const GROUPS: [Group; 7] = [
    Group {
        heading: "SET UP AND RUN",
        commands: &["init", "validate", "doctor", "run", "reload", "import", "blackbox"],
    },
    Group {
        heading: "SEE WHAT IS WRONG",
        commands: &["ls", "watch", "explain", "probe", "recheck"],
    },
    Group {
        heading: "HANDLE OUTAGES",
        commands: &["incidents", "ack", "maint", "status-page", "notify", "report"],
    },
    Group {
        heading: "REGISTER AND RELEASE",
        commands: &["register", "deregister", "undo", "tag-expiry", "gate", "replay"],
    },
    Group { heading: "KEYS AND LOCKS", commands: &["kv", "lock"] },
    Group {
        heading: "ADMINISTER",
        commands: &["members", "cluster", "snapshot", "token", "config"],
    },
    Group { heading: "SHELLS AND EDITORS", commands: &["completions", "man", "schema"] },
];

/// The command line with that help.
pub(super) fn grouped(all: Command) -> Command {
    let order: Vec<_> = GROUPS.iter().flat_map(|group| group.commands).collect();
    let all = all.mut_subcommands(|command| {
        let place = order.iter().position(|name| **name == command.get_name());
        command.display_order(place.unwrap_or(order.len()))
    });
    let style = *all.get_styles().get_header();
    let column = order.iter().map(|name| name.len()).max().unwrap_or_default() + 4;
    let listed = all.clone().help_template("{subcommands}").render_help();
    let mut lines = Vec::new();
    for (plain, styled) in listed.to_string().lines().zip(listed.ansi().to_string().lines()) {
        let name = plain.strip_prefix("  ").and_then(|rest| rest.split(' ').next());
        if let Some(group) = GROUPS.iter().find(|group| Some(group.commands[0]) == name) {
            lines.extend((!lines.is_empty()).then(|| "  ".to_owned()));
            lines.push(format!("{:column$}{style}{}{style:#}", "", group.heading));
        }
        lines.push(styled.to_owned());
    }
    let commands = lines.join("\n");
    all.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n\
         {style}Commands:{style:#}\n{commands}\n\n{style}Options:{style:#}\n{{options}}"
    ))
}
