//! `completions`: generates shell completions and the man page from the CLI definition.

use clap::CommandFactory as _;

use crate::program::cli::Cli;
use crate::program::commands::CommandOutput;
use crate::program::config::CompletionsConfig;
use crate::program::output::exit::ExitCode;

/// Returns the completion script for a shell, or the man page.
#[must_use]
pub fn completions(config: CompletionsConfig) -> CommandOutput {
    let Some(shell) = config.shell else { return manual() };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "redleader", &mut script);
    CommandOutput::built_in(&String::from_utf8_lossy(&script))
}

/// Renders a single man page for all subcommands, so that there is only one file to install.
fn manual() -> CommandOutput {
    let mut page = Vec::new();
    let mut command = Cli::command();
    command.build();
    let whole = clap_mangen::Man::new(command.clone());
    let mut written = whole.render(&mut page);
    let mut text = String::from_utf8_lossy(&page).into_owned();

    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        let man = clap_mangen::Man::new(sub.clone());
        let mut part = Vec::new();
        written = written
            .and_then(|()| man.render_synopsis_section(&mut part))
            .and_then(|()| man.render_description_section(&mut part))
            .and_then(|()| man.render_options_section(&mut part));

        text.push_str(&format!(".SH {}\n", sub.get_name().to_uppercase()));
        // Turn the subcommand's sections into subsections, and drop its repeated macro definitions.
        let lines = String::from_utf8_lossy(&part).into_owned();
        for line in lines.lines().filter(|line| !line.starts_with(".ie ") && !line.starts_with(".el ")) {
            text.push_str(&line.replacen(".SH ", ".SS ", 1));
            text.push('\n');
        }
    }

    match written {
        Ok(()) => CommandOutput::built_in(&text),
        Err(err) => CommandOutput::error(ExitCode::Failed, format!("cannot write the manual page: {err}")),
    }
}
