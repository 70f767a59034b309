//! The page of `crane --help`: an example, and the commands in groups.

use clap::Command;

const EXAMPLE: &str =
    "  crane serve --work \"python app.py\"            # a node, its console and your workflows
  crane run --workflow hello --input name=Ada   # in a second terminal
  crane runs show last";

/// The groups of commands. Each title ends in "commands", which is how scripts that parse the help find the lists.
const GROUPS: [(&str, &str); 6] = [
    ("Usual commands", "serve run runs waits rehearse"),
    ("Agent commands", "threads models tools work files eval mcp"),
    (
        "Trigger and plan commands",
        "schedules hooks subscriptions plan plans",
    ),
    ("Monitoring commands", "top stats workers health"),
    (
        "Administration commands",
        "config tenants caps cluster node store check",
    ),
    ("Other commands", "bench completions"),
];

/// The program's command with that page as its help.
pub(super) fn grouped(program: Command) -> Command {
    let styles = program.get_styles();
    let (header, literal) = (*styles.get_header(), *styles.get_literal());
    let mut page = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Example:{header:#}\n{EXAMPLE}\n"
    );
    for (title, names) in GROUPS {
        page += &format!("\n{header}{title}:{header:#}\n");
        for name in names.split(' ') {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            page.extend(about.map(|about| format!("  {literal}{name:13}{literal:#}  {about}\n")));
        }
    }
    page += &format!(
        "  {literal}help{literal:#}           Explain a command, as in `crane help runs list`\n"
    );
    page += &format!("\n{header}Options:{header:#}\n{{options}}");
    program.help_template(page)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn each_visible_command_is_in_one_group() {
        let program = crate::cli::Cli::command();
        let visible = program.get_subcommands().filter(|one| !one.is_hide_set());
        let mut visible = Vec::from_iter(visible.map(Command::get_name));
        let mut listed = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| names.split(' ')));
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }
}
