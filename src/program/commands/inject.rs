//! `inject`: reads manifests from stdin, and writes them to stdout with redleader added.

use std::io::{self, IsTerminal as _, Read as _, Write as _};

use super::layout::wrap;
use super::output::{CommandOutput, Stream};
use crate::input;
use crate::program::config::InjectConfig;
use crate::program::inject::{Injected, MAX_INPUT_BYTES};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;

/// The number of lines in a summary or an error, beyond which the rest is only counted.
const MAX_LINES: usize = 50;

/// Filters stdin to stdout, and returns the summary. After an error, nothing has been written.
#[must_use]
pub fn inject(config: InjectConfig) -> CommandOutput {
    let injected =
        read().map_err(|problem| vec![problem]).and_then(|input| crate::program::inject::inject(&input, &config));
    let Injected { manifests, summary } = match injected {
        Ok(injected) => injected,
        Err(problems) => return CommandOutput::error(ExitCode::Refused, lines(&problems)),
    };
    // The manifests bypass `Lines`, whose escapes would change the documents that must pass unchanged.
    let mut stdout = io::stdout().lock();
    match stdout.write_all(manifests.as_bytes()).and_then(|()| stdout.flush()) {
        Ok(()) => CommandOutput { text: wrapped(&summary), stream: Stream::Stderr, code: ExitCode::Success },
        Err(err) => CommandOutput::error(ExitCode::Failed, format!("the manifests on stdout are incomplete: {err}")),
    }
}

fn read() -> Result<String, String> {
    if io::stdin().is_terminal() {
        return Err("stdin is a terminal: pass the manifests, as in `redleader inject … < app.yaml`".to_owned());
    }
    let mut bytes = Vec::new();
    io::stdin()
        .take(MAX_INPUT_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(|err| format!("stdin cannot be read: {err}"))?;
    if bytes.len() as u64 > MAX_INPUT_BYTES {
        return Err(format!("the input has more than {} MiB: pass only the app's objects", MAX_INPUT_BYTES >> 20));
    }
    let text = input::text(&bytes).map_err(|err| format!("stdin: {err}"))?;
    // Documents are split at line feeds, which a file from classic Mac OS lacks.
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
}

fn wrapped(summary: &[String]) -> Lines {
    let mut out = Lines::default();
    for line in lines(summary).lines() {
        wrap(&mut out, "", "  ", line);
    }
    out
}

fn lines(texts: &[String]) -> Lines {
    let mut lines: Lines = texts.iter().take(MAX_LINES).collect();
    if texts.len() > MAX_LINES {
        lines.push(format_args!("and {} more lines", texts.len() - MAX_LINES));
    }
    lines
}
