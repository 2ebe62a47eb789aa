//! A chart's values: what its README and its schema say of them.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use serde_json::Value;

const BEGIN: &str = "by UPDATE=1 cargo test --test chart -->\n";
const END: &str = "<!-- end of values -->";

/// A chart whose README has a table of its values.
pub(crate) struct Chart {
    pub(crate) directory: &'static str,
    /// Objects whose content is the user's or the cluster's to define: one value each, whatever is in them.
    pub(crate) whole: &'static [&'static str],
}

/// One value as the file has it.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) default: String,
    meaning: String,
}

impl Chart {
    pub(crate) fn read(&self, file: &str) -> String {
        let path = format!("{}/{file}", self.directory);
        std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// Every value with its comment; the lines of an object that is one value are its default.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut parents: Vec<(usize, String)> = Vec::new();
        let mut meaning = String::new();
        let text = self.read("values.yaml");
        let mut lines = text.lines().skip_while(|line| !line.is_empty()).peekable();
        while let Some(line) = lines.next() {
            let indent = line.len() - line.trim_start().len();
            if let Some(comment) = line.trim().strip_prefix("# ") {
                let space = if meaning.is_empty() { "" } else { " " };
                let _ = write!(meaning, "{space}{comment}");
                continue;
            }
            let Some((key, value)) = line.trim().split_once(':') else { continue };
            parents.retain(|(depth, _)| *depth < indent);
            let mut path: Vec<&str> = parents.iter().map(|(_, name)| name.as_str()).collect();
            path.push(key);
            let path = path.join(".");
            let deeper = |next: &&str| next.len() - next.trim_start().len() > indent && !next.trim().is_empty();
            if value.is_empty() && !self.whole.contains(&path.as_str()) {
                assert!(meaning.is_empty(), "{path}: a comment belongs to a value, not to a group");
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
            entries.push(Entry { path, default, meaning: std::mem::take(&mut meaning) });
        }
        entries
    }

    /// With `UPDATE=1` it writes the table anew.
    pub(crate) fn check_readme(&self) {
        let mut table = String::from("| value | default | meaning |\n|---|---|---|\n");
        for Entry { path, default, meaning } in self.entries() {
            assert!(!meaning.is_empty(), "{path}: no comment says what it means");
            let default = if default == "\"\"" { String::new() } else { format!("`{default}`") };
            let _ = writeln!(table, "| `{path}` | {default} | {} |", meaning.replace('|', "\\|"));
        }
        let readme = self.read("README.md");
        let (before, rest) = readme.split_once(BEGIN).expect("README says where the table begins");
        let (told, after) = rest.split_once(END).expect("README says where the table ends");
        if std::env::var_os("UPDATE").is_some() {
            let text = format!("{before}{BEGIN}\n{table}\n{END}{after}");
            std::fs::write(format!("{}/README.md", self.directory), text).unwrap();
        } else {
            assert_eq!(told.trim(), table.trim(), "UPDATE=1 cargo test --test chart writes the table anew");
        }
    }

    /// The schema knows every value and no other.
    pub(crate) fn check_schema(&self) {
        let schema: Value = serde_json::from_str(&self.read("values.schema.json")).unwrap();
        let mut known = BTreeSet::new();
        walk(&schema, "", &mut known);
        // What Helm itself puts into the values, and the condition of a parent, where a default would overrule its tags.
        known.retain(|path| !["global", "redleader-lib", "redleader-files", "enabled"].contains(&path.as_str()));
        // `global` has values of other charts too, so that its list of keys is open.
        let global = schema["properties"]["global"]["properties"].as_object().into_iter().flatten();
        known.extend(global.map(|(key, _)| format!("global.{key}")));
        let real: BTreeSet<String> = self.entries().into_iter().map(|entry| entry.path).collect();
        assert_eq!(known, real);
    }

    /// Chart and program have one version.
    pub(crate) fn check_version(&self) {
        let (version, text) = (env!("CARGO_PKG_VERSION"), self.read("Chart.yaml"));
        for key in ["version", "appVersion"] {
            let line = format!("{key}: {version}");
            assert!(text.lines().any(|found| found == line), "{}/Chart.yaml: {line}", self.directory);
        }
    }
}

/// The paths of the schema's values; what has no closed list of keys is one value.
fn walk(schema: &Value, path: &str, known: &mut BTreeSet<String>) {
    let join = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    let is_group = schema["additionalProperties"] == false && schema["required"].is_null();
    if let Some(properties) = schema["properties"].as_object().filter(|_| is_group) {
        for (key, inner) in properties {
            walk(inner, &join(key), known);
        }
    } else {
        assert_ne!(path, "", "the schema has to be strict");
        known.insert(path.to_owned());
    }
}
