//! The commands in `rollcall --help`, under headings. clap itself has only one list.

use clap::Command;

/// A command that is in none of these is listed under "Other".
const GROUPS: [(&str, &[&str]); 6] = [
    ("Set up and run", &["init", "validate", "doctor", "run", "reload", "import", "blackbox"]),
    ("See what is wrong", &["ls", "watch", "explain", "incidents", "probe", "recheck"]),
    ("Change what is checked", &["register", "deregister", "undo", "maint", "tag-expiry"]),
    ("Tell people, and decide", &["notify", "status-page", "gate", "replay"]),
    ("Keys and locks", &["kv", "lock"]),
    ("Administer", &["members", "cluster", "snapshot", "token", "config"]),
];

/// The command line with a help that has these groups.
pub(super) fn grouped(all: Command) -> Command {
    let mut text = String::new();
    for (heading, names) in GROUPS {
        let members = names.iter().filter_map(|name| all.find_subcommand(name));
        text += &section(heading, members.cloned());
    }
    let is_grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let others = all.get_subcommands().filter(|it| !it.is_hide_set() && !is_grouped(it.get_name()));
    let help = Command::new("help").about("Print this message, or the help of a command");
    text += &section("Other", others.cloned().chain([help]));
    let style = *all.get_styles().get_header();
    all.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{text}{style}Options:{style:#}\n{{options}}"
    ))
}

/// Has clap lay out one list, with its styles and for the width of the terminal.
fn section(heading: &'static str, commands: impl Iterator<Item = Command>) -> String {
    let mut list = Command::new("rollcall")
        .subcommands(commands.zip(0..).map(|(command, place)| command.display_order(place)))
        .subcommand_help_heading(heading)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .max_term_width(100)
        .help_template("{all-args}");
    format!("{}\n", list.render_help().ansi())
}
