//! Parses the list of Redis nodes, with their credentials and TLS files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::backend::redis::node::{NodeSettings, Password, TlsFileError, TlsFiles, replication};
use crate::backend::redis::url::{NodeUrl, Secret};
use crate::backend::redis::url_list;
use crate::input::{self, user_text};
use crate::program::cli::{Environment, RedisArgs};
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::value;
use redleader_core::reply::quorum;

const FLAG: &str = "--redis";
const FILE_FLAG: &str = "--redis-file";
const USERNAME: &str = "--redis-username";
/// The maximum number of nodes. Every request goes to every node, and more nodes add no safety in practice.
const MAX_NODES: usize = 15;

/// The Redis nodes as configured, before timeouts are applied.
pub(super) struct NodeList {
    /// The flag to name in messages about the whole list.
    flag: &'static str,
    urls: Vec<NodeUrl>,
    username: Option<String>,
    password: Password,
    tls: TlsFiles,
    may_be_replicated: bool,
}

impl NodeList {
    /// Reads the list from flags and files. Invalid entries are skipped and recorded in `errors`.
    pub(super) fn read(args: &RedisArgs, is_required: bool, errors: &mut ConfigErrors) -> Self {
        let in_flag = urls_of_values(FLAG, &args.redis, args.redis_is_on_argv, errors);
        let in_file = urls_of_file(args, errors);
        // An empty file is accepted if the flag has nodes.
        let is_empty = in_flag.is_empty() && in_file.as_ref().is_some_and(Vec::is_empty);
        if is_empty && errors.has_none_of(&[FLAG, FILE_FLAG]) {
            errors.add(
                FILE_FLAG,
                ValueError::Invalid("the file lists no nodes: write one URL per line, such as redis://HOST:6379"),
            );
        }

        let flag = if in_flag.is_empty() && in_file.is_some() { FILE_FLAG } else { FLAG };
        let in_file = in_file.unwrap_or_default();
        let users_without_password =
            [users_without_password(FLAG, &in_flag), users_without_password(FILE_FLAG, &in_file)].concat();
        let mut urls = [in_flag, in_file].concat();
        check_list(flag, &urls, errors);
        if urls.is_empty() && is_required && errors.has_none_of(&[FLAG, FILE_FLAG]) {
            errors.add(FLAG, ValueError::Required { variable: "REDLEADER_REDIS" });
        }

        // Trimming is safe, because a Redis username cannot contain whitespace.
        let username = errors.not_empty(USERNAME, args.redis_username.as_deref().map(user_text::trim));
        if username.is_some_and(user_text::has_comment) {
            errors.add(USERNAME, ValueError::Comment);
        }
        let password = password(args, errors);
        let tls = tls_files(args, urls.iter().any(NodeUrl::has_tls), errors);
        if password == Password::None {
            errors.warnings.extend(users_without_password);
        }

        const UNSEEN: &str = "--allow-unseen-failover";
        if errors.check(UNSEEN, value::switch(&args.allow_unseen_failover)).unwrap_or(false) {
            urls = urls.into_iter().map(NodeUrl::allow_unseen_failover).collect();
        }

        let may_be_replicated = errors.check("--allow-replicated-node", value::switch(&args.allow_replicated_node));
        let may_be_replicated = may_be_replicated.unwrap_or(false);

        Self { flag, urls, username: username.map(str::to_owned), password, tls, may_be_replicated }
    }

    /// Returns a warning if the number of nodes is even or less than three.
    pub(super) fn warning_about_count(&self) -> Option<String> {
        let nodes = self.urls.len();
        if nodes == 0 || nodes >= 3 && nodes % 2 == 1 {
            return None;
        }

        let tolerated = |nodes: usize| nodes - quorum(nodes);
        let failures = tolerated(nodes);
        let odd = nodes | 1;
        let better = if odd == nodes { odd + 2 } else { odd };
        Some(format!(
            "{} lists {nodes} node{}: the quorum is {}, so {failures} failure{} tolerated; {better} nodes would \
             tolerate {}",
            self.flag,
            if nodes == 1 { "" } else { "s" },
            quorum(nodes),
            if failures == 1 { " is" } else { "s are" },
            tolerated(better),
        ))
    }

    /// Completes the environment for another process that uses these nodes. That process cannot read a pipe again, so a
    /// piped password is passed as an environment variable, and a piped node list is an error.
    pub(super) fn pass_on(&self, args: &RedisArgs, mut environment: Environment) -> Result<Environment, ValueError> {
        if let Password::Value(password) = &self.password {
            environment.keep_password(password);
        }
        let is_pipe = |file: &String| input::is_lasting(std::path::Path::new(file)).is_ok_and(|is_lasting| !is_lasting);
        if args.redis_file.as_ref().is_some_and(is_pipe) { Err(ValueError::ReadOnce) } else { Ok(environment) }
    }

    /// Returns the connection settings of every node.
    pub(super) fn settings(&self) -> Vec<NodeSettings> {
        let Self { flag: _, urls, username, password, tls, may_be_replicated } = self;
        let settings = |url| NodeSettings {
            username: username.clone(),
            password: password.clone(),
            tls: tls.clone(),
            ..NodeSettings::new(url)
        };

        let mut nodes: Vec<NodeSettings> = urls.iter().cloned().map(settings).collect();
        if *may_be_replicated {
            replication::allow(&mut nodes);
        }
        nodes
    }
}

/// Returns a warning for each URL whose username is probably a misplaced password.
fn users_without_password(flag: &str, urls: &[NodeUrl]) -> Vec<String> {
    let warning = |url: &NodeUrl| {
        format!(
            "{flag}: the URL of {} has a user name but no password: write redis://:PASSWORD@HOST for a password alone, \
             or redis://USER:@HOST for a user without one",
            url.name()
        )
    };
    urls.iter().filter(|url| url.is_user_alone()).take(MAX_NODES).map(warning).collect()
}

/// Parses the planned node list of `doctor --next`, if there is one.
pub(super) fn next(values: &[String], errors: &mut ConfigErrors) -> Option<Vec<NodeUrl>> {
    const FLAG: &str = "--next";
    if values.is_empty() {
        return None;
    }
    let urls = urls_of_values(FLAG, values, true, errors);
    if urls.is_empty() && errors.has_none_of(&[FLAG]) {
        errors.add(FLAG, ValueError::Empty);
    }
    check_list(FLAG, &urls, errors);
    Some(urls)
}

fn urls_of_values(flag: &'static str, values: &[String], is_on_argv: bool, errors: &mut ConfigErrors) -> Vec<NodeUrl> {
    let mut urls = Vec::new();
    if values.iter().any(|value| user_text::is_quoted(user_text::trim(value))) {
        errors.add(flag, ValueError::Quoted);
        return urls;
    }
    for (entry, position) in values.iter().flat_map(|value| url_list::of_value(value)).zip(1..) {
        if is_on_argv && entry.as_ref().is_ok_and(NodeUrl::has_password) {
            errors.add(flag, ValueError::PasswordOnArgv { position });
        }
        urls.extend(errors.check(flag, entry.map_err(|err| ValueError::Url { unit: "URL", position, err })));
    }
    urls
}

/// Reads `--redis-file`. Returns `None` if the flag is unset or the file cannot be read.
fn urls_of_file(args: &RedisArgs, errors: &mut ConfigErrors) -> Option<Vec<NodeUrl>> {
    let path = path(FILE_FLAG, args.redis_file.as_deref(), errors)?;
    let list = errors.check(FILE_FLAG, input::read_text(&path, input::MAX_LIST_BYTES))?;
    let urls = url_list::of_file(&list).into_iter().filter_map(|(entry, position)| {
        errors.check(FILE_FLAG, entry.map_err(|err| ValueError::Url { unit: "line", position, err }))
    });
    Some(urls.collect())
}

fn check_list(flag: &'static str, urls: &[NodeUrl], errors: &mut ConfigErrors) {
    let mut servers = BTreeSet::new();
    for url in urls {
        let node = server(url);
        if !servers.insert(node.clone()) {
            errors.add(flag, ValueError::SameNode { node });
        }
    }
    if urls.len() > MAX_NODES {
        errors.add(flag, ValueError::TooManyNodes { count: urls.len(), max: MAX_NODES });
    }
}

/// Returns a node's name without the database number, because all databases of a server fail together.
fn server(url: &NodeUrl) -> String {
    let source = url.fingerprint_source();
    source.rsplit_once('/').map_or(source.as_str(), |(server, _)| server).to_owned()
}

fn password(args: &RedisArgs, errors: &mut ConfigErrors) -> Password {
    const FLAG: &str = "--redis-password-file";
    const VARIABLE: &str = "REDLEADER_REDIS_PASSWORD";
    let file = path(FLAG, args.redis_password_file.as_deref(), errors);
    let Some(value) = &args.password else {
        return file.and_then(|path| password_file(FLAG, path, errors)).unwrap_or(Password::None);
    };
    match value.to_str().map(input::password) {
        None => errors.add(VARIABLE, ValueError::Invalid("is not valid UTF-8")),
        Some(_) if value.len() as u64 > input::MAX_PASSWORD_BYTES => {
            errors.add(VARIABLE, ValueError::Invalid("has more than 64 KiB: set it to the password alone"));
        }
        Some("") => errors.add(VARIABLE, ValueError::Empty),
        Some(_) if args.redis_password_file.is_some() => errors.add(VARIABLE, ValueError::Conflicts(FLAG)),
        Some(value) => return Password::Value(Secret::new(value)),
    }
    Password::None
}

/// Validates the password file. A regular file must exist at startup and is read again for each connection. A pipe is
/// read once, and its content is kept.
fn password_file(flag: &'static str, path: PathBuf, errors: &mut ConfigErrors) -> Option<Password> {
    let is_regular = errors.check(flag, input::is_lasting(&path))?;
    let text = errors.check(flag, input::read_text(&path, input::MAX_PASSWORD_BYTES))?;
    let kept = || Password::Value(Secret::new(input::password(&text)));
    Some(if is_regular { Password::File(path) } else { kept() })
}

fn tls_files(args: &RedisArgs, are_used: bool, errors: &mut ConfigErrors) -> TlsFiles {
    const CA: &str = "--redis-ca-file";
    const CERT: &str = "--redis-cert-file";
    const KEY: &str = "--redis-key-file";

    let before = errors.count();
    match (&args.redis_cert_file, &args.redis_key_file) {
        (Some(_), None) => errors.add(CERT, ValueError::Needs(KEY)),
        (None, Some(_)) => errors.add(KEY, ValueError::Needs(CERT)),
        (Some(_), Some(_)) | (None, None) => {}
    }

    let mut rereadable = |flag, given: &Option<String>| {
        let path = path(flag, given.as_deref(), errors)?;
        if !errors.check(flag, input::is_lasting(&path))? && are_used {
            errors.add(flag, ValueError::ReadOnce);
        }
        Some(path)
    };
    let files = TlsFiles {
        ca: rereadable(CA, &args.redis_ca_file),
        cert: rereadable(CERT, &args.redis_cert_file),
        key: rereadable(KEY, &args.redis_key_file),
    };

    // The files are unused unless a node uses TLS.
    if are_used
        && errors.count() == before
        && let Err(TlsFileError { flag, err }) = files.check()
    {
        errors.add(flag, err.into());
    }
    files
}

fn path(flag: &'static str, text: Option<&str>, errors: &mut ConfigErrors) -> Option<PathBuf> {
    errors.check(flag, value::path(text?))
}
