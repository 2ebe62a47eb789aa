//! Reads kubeconfig files and merges them. The first file that defines a name or the current context wins.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Component, Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize as _;
use serde_json::Value;
use serde_saphyr::options::DuplicateKeyPolicy;

use super::inherited::Inherited;
use super::schema::{Cluster, Context, Document, Text, User};
use crate::api_server::error::{KubeconfigError, SettingError};
use crate::input::{self, ReadError};

/// The maximum size of a kubeconfig, enough for thousands of clusters with their certificates.
const MAX_BYTES: u64 = 32 << 20;

/// The files of a kubeconfig.
#[derive(Debug)]
pub(crate) enum Files {
    /// A file that must exist.
    One(PathBuf),
    /// The files in KUBECONFIG, of which missing ones are skipped.
    List(Vec<PathBuf>),
}

impl Files {
    /// Returns false if all files are missing or empty, as with KUBECONFIG=/dev/null.
    pub(crate) fn have_content(&self) -> bool {
        let has_content = |path: &PathBuf| path.metadata().is_ok_and(|it| it.len() > 0 || it.file_type().is_fifo());
        match self {
            Self::One(path) => has_content(path),
            Self::List(paths) => paths.iter().any(has_content),
        }
    }
}

/// A context, cluster or user, and the file that defines it.
#[derive(Default)]
pub(super) struct Defined<T> {
    pub(super) value: T,
    pub(super) file: PathBuf,
}

impl<T> Defined<T> {
    /// Resolves a path against the directory of the file.
    ///
    /// For kubectl, `..` removes the preceding name even if that is a symbolic link. The kernel's interpretation is
    /// used only if no other file exists.
    pub(super) fn path(&self, path: &str) -> PathBuf {
        let joined = self.file.parent().unwrap_or(Path::new("")).join(path);
        if Path::new(path).is_absolute() {
            return joined;
        }

        let cleaned = without_parents(&joined);
        if !cleaned.exists() && joined.exists() { joined } else { cleaned }
    }

    /// Returns the content of the field `NAME-data`, or else of the file in the field `NAME`.
    pub(super) fn content(
        &self,
        name: &'static str,
        data: &Text,
        path: &Text,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Vec<u8>>, SettingError> {
        let Some(data) = data.get() else {
            let Some(path) = path.get() else { return Ok(None) };
            let content = input::read(&self.path(path), input::MAX_PEM_BYTES);
            return content.map(Some).map_err(|err| unreadable(name, path, err));
        };

        if path.is_set() {
            warnings.push(format!("kubectl rejects `{name}` alongside `{name}-data`; the data is used"));
        }
        let data: String = data.split_whitespace().collect();
        STANDARD.decode(data).map(Some).map_err(|_| SettingError::NotBase64 { field: name })
    }
}

/// Resolves each `..` of an absolute path without looking at the file system.
fn without_parents(path: &Path) -> PathBuf {
    let mut cleaned = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            cleaned.pop();
        } else {
            cleaned.push(component);
        }
    }
    cleaned
}

/// Creates the error for an unreadable file. It judges the path as written, which may be a secret in the wrong field.
pub(super) fn unreadable(field: &'static str, path: &str, mut error: ReadError) -> SettingError {
    if let ReadError::Open { message, source } = &mut error {
        *message = input::path::explain(Path::new(path), source);
    }
    SettingError::Unreadable { field, error }
}

/// The merged content of all files.
#[derive(Default)]
pub(super) struct Merged {
    /// The files that were read.
    pub(super) files: Vec<PathBuf>,
    pub(super) current_context: Option<String>,
    pub(super) contexts: BTreeMap<String, Defined<Context>>,
    pub(super) clusters: BTreeMap<String, Defined<Cluster>>,
    pub(super) users: BTreeMap<String, Defined<User>>,
    pub(super) warnings: Vec<String>,
}

impl Merged {
    pub(super) fn read(files: &Files, inherited: &Inherited) -> Result<Self, KubeconfigError> {
        let paths = match files {
            Files::One(path) => vec![path],
            Files::List(paths) if paths.iter().any(|path| path.exists()) => {
                paths.iter().filter(|path| path.exists()).collect()
            }
            // The error of the first file explains why it is not found.
            Files::List(paths) => paths.iter().collect(),
        };

        let mut merged = Self::default();
        for path in paths {
            let text = match input::read_text(path, MAX_BYTES) {
                Ok(text) => text,
                Err(ReadError::Nothing) => String::new(),
                Err(err @ ReadError::Open { .. }) => return Err(KubeconfigError::Open(err)),
                Err(error) => return Err(KubeconfigError::Read { file: path.clone(), error }),
            };
            merged.add(&inherited.absolute(path), &text)?;
        }
        Ok(merged)
    }

    /// Adds the content of one file.
    pub(super) fn add(&mut self, file: &Path, text: &str) -> Result<(), KubeconfigError> {
        let mut rejections = Vec::new();
        let documents = parse(file, text, &mut rejections)?;
        if documents.len() > 1 {
            rejections.push("kubectl reads only the first YAML document; all are merged");
        }

        for document in documents {
            let Document { api_version, kind, current_context, contexts, clusters, users } = document;
            if api_version.get().is_some_and(|it| it != "v1") || kind.get().is_some_and(|it| it != "Config") {
                rejections.push("kubectl requires `apiVersion: v1` and `kind: Config`");
            }

            if self.current_context.is_none() {
                self.current_context = current_context.owned();
            }

            // A list may be null, and so may each of its entries.
            let contexts = contexts.into_iter().flatten().flatten().map(|named| (named.name, named.context));
            let clusters = clusters.into_iter().flatten().flatten().map(|named| (named.name, named.cluster));
            let users = users.into_iter().flatten().flatten().map(|named| (named.name, named.user));
            let repeats = [
                define(&mut self.contexts, contexts, file),
                define(&mut self.clusters, clusters, file),
                define(&mut self.users, users, file),
            ];
            if repeats.contains(&true) {
                rejections.push("kubectl rejects a name that a list has twice; the first entry is used");
            }
        }

        self.warnings.extend(rejections.into_iter().map(|text| format!("{}: {text}", file.display())));
        self.files.push(file.to_owned());
        Ok(())
    }
}

/// Adds the entries whose names are new. Returns true if `entries` itself has a name twice.
fn define<T: Default>(
    known: &mut BTreeMap<String, Defined<T>>,
    entries: impl Iterator<Item = (Text, Option<T>)>,
    file: &Path,
) -> bool {
    let mut names = BTreeSet::new();
    let mut has_repeat = false;
    for (name, value) in entries {
        has_repeat |= !names.insert(name.or_empty().to_owned());
        let defined = Defined { value: value.unwrap_or_default(), file: file.to_owned() };
        known.entry(name.or_empty().to_owned()).or_insert(defined);
    }
    has_repeat
}

/// Parses JSON or YAML. A file that only the lenient second attempt accepts adds a warning to `rejections`.
fn parse(file: &Path, text: &str, rejections: &mut Vec<&'static str>) -> Result<Vec<Document>, KubeconfigError> {
    if let Some(documents) = parse_like_kubectl(text) {
        return Ok(documents);
    }

    let documents = parse_by_field_type(file, text)?;
    rejections.push("kubectl rejects a value of the wrong type, such as a number as a name: put text in quotes");
    Ok(documents)
}

/// Decides the type of each value without regard to its field, and then applies the schema. It skips empty documents.
/// Errors are dropped, because [`parse_by_field_type`] runs next and reports its own.
fn parse_like_kubectl(text: &str) -> Option<Vec<Document>> {
    let values = parse_untyped(text)?;
    values.iter().filter(|value| !value.is_null()).map(|value| Document::deserialize(value).ok()).collect()
}

/// Parses one JSON document, or else any number of YAML documents.
fn parse_untyped(text: &str) -> Option<Vec<Value>> {
    if let Ok(value) = serde_json::from_str::<Value>(text) {
        return Some(vec![value]);
    }

    let mut options = yaml_options(text);
    options.duplicate_keys = DuplicateKeyPolicy::LastWins;
    serde_saphyr::from_multiple_with_options::<Value>(text, options).ok()
}

/// Reads each YAML value as the type of its field, so that a number can be a name. An error has only a position,
/// because the parser's messages quote the file.
fn parse_by_field_type(file: &Path, text: &str) -> Result<Vec<Document>, KubeconfigError> {
    serde_saphyr::from_multiple_with_options(text, yaml_options(text))
        .map_err(|err| KubeconfigError::Syntax { file: file.to_owned(), at: err.location() })
}

/// Returns parser limits that grow with the file. The defaults reject a few thousand contexts, or a hundred aliases of
/// one anchor. The separate limit on the expansion of aliases stays, so that a small file cannot exhaust the memory.
fn yaml_options(text: &str) -> serde_saphyr::Options {
    let mut budget = serde_saphyr::Budget::default();
    budget.enforce_alias_anchor_ratio = false;
    budget.max_events += text.len();
    budget.max_nodes += text.len();
    budget.max_aliases += text.len();
    budget.max_anchors += text.len();
    budget.max_merge_keys += text.len();

    let mut options = serde_saphyr::Options::default();
    options.budget = Some(budget);
    options
}
