//! The `redleader` binary: parses the command line, runs the subcommand, and exits with its code.

use std::fmt::Display;
use std::io::Write as _;

use redleader::internals::api_server::{has_plugins, kill_plugins};
use redleader::internals::cli::{self, Command};
use redleader::internals::commands::{self, CommandOutput, Stream, die_with_parent};
use redleader::internals::config::{Checked, Config, FenceConfig, FromArgs};
use redleader::internals::output::{ExitCode, Lines, log};
use tokio::signal::unix::{SignalKind, signal};

fn main() {
    let code = match cli::parse() {
        Ok(cli) => {
            // `run` logs unknown environment variables itself, and its helper processes must not repeat the warning.
            let is_reaper = matches!(&cli.command, Command::ReleaseLock(args) if args.dead.is_some());
            if !is_reaper && !matches!(cli.command, Command::Run(_) | Command::Watchdog(_) | Command::DieWithParent(_))
            {
                warn(&cli.unknown_variables);
            }
            dispatch(cli.command)
        }
        Err(stop) => {
            let stream = if stop.code == ExitCode::Success { Stream::Stdout } else { Stream::Stderr };
            print(&Lines::built_in(&stop.text), stream, stop.code)
        }
    };

    kill_plugins();
    log::finish();
    // Exit without waiting for other threads, because one of them may hang in a DNS lookup.
    std::process::exit(code.into());
}

fn dispatch(command: Command) -> u8 {
    match command {
        Command::Run(args) => match Config::from_args(&args) {
            Ok(config) => run(config),
            Err(error) => print(&error.lines(), Stream::Stderr, ExitCode::Refused),
        },
        Command::Status(args) => until_stopped(&*args, commands::status),
        Command::Replicas(args) => until_stopped(&*args, commands::replicas),
        Command::Doctor(args) => until_stopped(&*args, commands::doctor),
        Command::Wait(args) => until_stopped(&*args, commands::wait),
        Command::LabelLeader(args) => until_stopped(&args, commands::label_leader),
        Command::Resign(args) => until_stopped(&args, commands::resign),
        Command::Drain(args) => until_stopped(&args, commands::drain),
        Command::ReleaseLock(args) => until_stopped(&*args, commands::release_lock),
        Command::Fence(args) => call(&args, |FenceConfig { sql }| CommandOutput::built_in(sql)),
        Command::Demo(args) => block_on(&args, commands::demo),
        Command::Inject(args) => call(&args, commands::inject),
        Command::Install(args) => call(&args, commands::install),
        Command::Completions(args) => call(&args, commands::completions),
        Command::Watchdog(args) => match commands::supervise(&args) {
            Ok(()) => ExitCode::Success.code(),
            Err(error) => {
                log::print_supervision_error(args.json, error);
                ExitCode::Failed.code()
            }
        },
        Command::DieWithParent(args) => {
            let error = die_with_parent::exec(&args);
            // The parent of a check has been sent the error.
            if !args.check {
                log::print_supervision_error(args.json, &error);
            }
            die_with_parent::exit_code(&error).code()
        }
    }
}

/// Runs a replica until it is stopped.
fn run(config: Config) -> u8 {
    if let Err(error) = log::start(config.log) {
        return fail(error, ExitCode::Failed);
    }
    commands::run(config).unwrap_or_else(|error| fail(format_args!("redleader: {error}"), error.exit_code()))
}

/// Runs an async command that SIGTERM or SIGINT may terminate at any time.
fn until_stopped<A, C: FromArgs<A>>(args: &A, command: impl AsyncFnOnce(C) -> CommandOutput) -> u8 {
    block_on(args, async |config: C| {
        // The kernel drops signals to PID 1 of a container unless it has a handler for them. The default action
        // would also leave a hung credential plugin behind.
        if std::process::id() == 1 || has_plugins() {
            exit_on(SignalKind::terminate());
            exit_on(SignalKind::interrupt());
        }
        command(config).await
    })
}

/// Exits on this signal, with the code that a shell reports for it.
#[expect(clippy::exit, reason = "it stands in for the signal's default action")]
fn exit_on(kind: SignalKind) {
    let Ok(mut signal_stream) = signal(kind) else { return };
    tokio::spawn(async move {
        signal_stream.recv().await;
        kill_plugins();
        std::process::exit(128 + kind.as_raw_value());
    });
}

/// Runs an async command on this thread.
fn block_on<A, C: FromArgs<A>>(args: &A, command: impl AsyncFnOnce(C) -> CommandOutput) -> u8 {
    call(args, |config: C| {
        let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return CommandOutput::error(ExitCode::Failed, error.to_string()),
        };
        let output = runtime.block_on(command(config));
        runtime.shutdown_background();
        output
    })
}

/// Runs a command, if its configuration is valid, and prints its output.
fn call<A, C: FromArgs<A>>(args: &A, command: impl FnOnce(C) -> CommandOutput) -> u8 {
    match C::from_args(args) {
        Ok(Checked { config, warnings }) => {
            warn(&warnings);
            let CommandOutput { text, stream, code } = command(config);
            print(&text, stream, code)
        }
        Err(error) => print(&error.lines(), Stream::Stderr, ExitCode::Refused),
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        log::print(format_args!("warning: {warning}"));
    }
    if !warnings.is_empty() {
        // Flush, so that warnings precede the output even if stdout and stderr are the same file.
        log::finish();
    }
}

fn print(text: &Lines, stream: Stream, code: ExitCode) -> u8 {
    match stream {
        Stream::Stdout => {
            // Flush, so that progress messages precede the result even if stdout and stderr are the same file.
            log::finish();
            // If stdout is closed, the exit code still reports the result.
            let _ = std::io::stdout().write_all(text.as_bytes());
        }
        Stream::Stderr => log::print_lines(text),
    }
    code.code()
}

/// Prints an error through the log thread, so that a blocked stderr cannot prevent the exit.
fn fail(text: impl Display, code: ExitCode) -> u8 {
    log::print(text);
    code.code()
}
