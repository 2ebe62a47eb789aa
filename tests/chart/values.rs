//! Parses a chart's `values.yaml`, and compares it with the README and the schema.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use serde_json::Value;

const BEGIN: &str = "by make charts -->\n";
const END: &str = "<!-- end of values -->";
const COLUMNS: &str = "| value | default | meaning |\n|---|---|---|\n";

/// A chart whose README has a table of its values.
pub(crate) struct Chart {
    pub(crate) directory: &'static str,
    /// Objects whose content the user or the cluster defines. Each counts as a single value.
    pub(crate) opaque: &'static [&'static str],
}

/// One value in `values.yaml`.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) default: String,
    description: String,
    /// The title of the topic that begins with this value, from a line `## Title`.
    heading: Option<String>,
}

impl Chart {
    pub(crate) fn read(&self, file: &str) -> String {
        let path = format!("{}/{file}", self.directory);
        std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Returns every value with its comment. The default of an object in `opaque` is its joined lines.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut parents: Vec<(usize, String)> = Vec::new();
        let mut description = String::new();
        let mut heading = None;
        let text = self.read("values.yaml");
        let mut lines = text.lines().skip_while(|line| !line.is_empty()).peekable();
        while let Some(line) = lines.next() {
            if let Some(title) = line.strip_prefix("## ") {
                heading = Some(title.to_owned());
                continue;
            }
            let indent = line.len() - line.trim_start().len();
            if let Some(comment) = line.trim().strip_prefix("# ") {
                let space = if description.is_empty() { "" } else { " " };
                let _ = write!(description, "{space}{comment}");
                continue;
            }
            let Some((key, value)) = line.trim().split_once(':') else { continue };
            parents.retain(|(depth, _)| *depth < indent);
            let mut path: Vec<&str> = parents.iter().map(|(_, name)| name.as_str()).collect();
            path.push(key);
            let path = path.join(".");
            let deeper = |next: &&str| next.len() - next.trim_start().len() > indent && !next.trim().is_empty();
            if value.is_empty() && !self.opaque.contains(&path.as_str()) {
                assert!(description.is_empty(), "{path}: a comment belongs to a value, not to a group");
                parents.push((indent, key.to_owned()));
                continue;
            }
            let mut default = value.trim().to_owned();
            while value.is_empty()
                && let Some(next) = lines.next_if(deeper)
            {
                let space = if default.is_empty() { "" } else { ", " };
                let _ = write!(default, "{space}{}", next.trim());
            }
            entries.push(Entry {
                path,
                default,
                description: std::mem::take(&mut description),
                heading: heading.take(),
            });
        }
        entries
    }

    /// Asserts that the README's tables match the values. With `UPDATE=1`, regenerates them.
    pub(crate) fn check_readme(&self) {
        let mut table = String::new();
        for Entry { path, default, description, heading } in self.entries() {
            if let Some(title) = heading {
                let _ = write!(table, "\n### {title}\n\n{COLUMNS}");
            } else if table.is_empty() {
                let _ = write!(table, "\n{COLUMNS}");
            }
            assert!(!description.is_empty(), "{path} has no comment");
            let default = if default == "\"\"" { String::new() } else { format!("`{default}`") };
            let _ = writeln!(table, "| `{path}` | {default} | {} |", description.replace('|', "\\|"));
        }
        let readme = self.read("README.md");
        let (before, rest) = readme.split_once(BEGIN).expect("the README has the start marker");
        let (_, after) = rest.split_once(END).expect("the README has the end marker");
        assert_up_to_date(
            &Path::new(self.directory).join("README.md"),
            &format!("{before}{BEGIN}{table}\n{END}{after}"),
        );
    }

    /// Asserts that each value's comment is its description in the schema, which editors show.
    fn check_descriptions(&self) {
        let mut schema: Value = serde_json::from_str(&self.read("values.schema.json")).unwrap();
        for Entry { path, description, .. } in self.entries() {
            let pointer = format!("/properties/{}", path.replace('.', "/properties/"));
            let property = schema.pointer_mut(&pointer).unwrap_or_else(|| panic!("the schema lacks {path}"));
            property["description"] = description.into();
        }
        assert_up_to_date(&Path::new(self.directory).join("values.schema.json"), &format!("{schema:#}\n"));
    }

    /// Asserts that the schema lists exactly the chart's values, with their descriptions.
    pub(crate) fn check_schema(&self) {
        let schema: Value = serde_json::from_str(&self.read("values.schema.json")).unwrap();
        let mut known = BTreeSet::new();
        walk(&schema, "", &mut known);
        // Skip the values that Helm adds, and a parent chart's condition, whose default would override the parent's
        // tags.
        known.retain(|path| !["global", "redleader-lib", "redleader-files", "enabled"].contains(&path.as_str()));
        // `global` also holds values of other charts, so it allows additional keys.
        let global = schema["properties"]["global"]["properties"].as_object().into_iter().flatten();
        known.extend(global.map(|(key, _)| format!("global.{key}")));
        let real: BTreeSet<String> = self.entries().into_iter().map(|entry| entry.path).collect();
        assert_eq!(known, real);

        self.check_descriptions();
    }

    /// Asserts that the chart has the crate's version.
    pub(crate) fn check_version(&self) {
        let (version, text) = (env!("CARGO_PKG_VERSION"), self.read("Chart.yaml"));
        for key in ["version", "appVersion"] {
            let line = format!("{key}: {version}");
            assert!(text.lines().any(|found| found == line), "{}/Chart.yaml: {line}", self.directory);
        }
    }
}

/// Collects the paths of the schema's values. An object that allows additional keys counts as one value.
fn walk(schema: &Value, path: &str, known: &mut BTreeSet<String>) {
    let join = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    let is_group = schema["additionalProperties"] == false && schema["required"].is_null();
    if let Some(properties) = schema["properties"].as_object().filter(|_| is_group) {
        for (key, inner) in properties {
            walk(inner, &join(key), known);
        }
    } else {
        assert_ne!(path, "", "the schema must forbid additional properties");
        known.insert(path.to_owned());
    }
}

/// Asserts that a generated file has this text. With `UPDATE=1`, writes it instead.
#[track_caller]
pub(crate) fn assert_up_to_date(file: &Path, text: &str) {
    if std::fs::read_to_string(file).is_ok_and(|current| current == text) {
        return;
    }
    assert!(std::env::var_os("UPDATE").is_some(), "{} is out of date: run make charts", file.display());

    // Other tests may read the file meanwhile.
    let next = file.with_extension("new");
    std::fs::write(&next, text).unwrap();
    std::fs::rename(next, file).unwrap();
}
