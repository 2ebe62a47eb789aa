//! Generates realistic values files from the keys of a chart's schema and the texts in tests/fixtures/typed-values.txt.

use std::path::Path;

use serde_json::{Value, json};

use crate::Rng;

const TEXTS: &str = include_str!("../../../tests/fixtures/typed-values.txt");
const FLAGS: &str = include_str!("../../../docs/reference/flags.md");

/// A value or a section of a chart.
pub struct Key {
    /// The dotted path, such as `redis.tls.enabled`.
    pub path: String,
    /// Its type in the schema, or `text`.
    pub kind: String,
    /// True if the schema has keys below this one.
    pub is_section: bool,
}

/// Returns all keys in a chart's schema, except those of its dependencies.
pub fn keys(chart: &Path) -> Vec<Key> {
    let schema = std::fs::read_to_string(chart.join("values.schema.json")).expect("a schema");
    let mut keys = keys_below(&serde_json::from_str(&schema).expect("JSON"), "");
    keys.retain(|key| !key.path.starts_with("redleader-"));
    keys
}

fn keys_below(schema: &Value, prefix: &str) -> Vec<Key> {
    let mut keys = Vec::new();
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}{name}");
        let is_section = inner["properties"].is_object() && inner["required"].is_null();
        if is_section {
            keys.extend(keys_below(inner, &format!("{path}.")));
        }
        keys.push(Key { path, kind: inner["type"][0].as_str().unwrap_or("text").to_owned(), is_section });
    }
    keys
}

/// Picks one of redleader's environment variables at random.
pub fn variable(rng: &mut Rng) -> &'static str {
    let all: Vec<&str> = FLAGS.split('`').filter(|word| word.starts_with("REDLEADER_")).collect();
    all[rng.index(all.len())]
}

/// Normalizes a name, so that a key and its environment variable compare equal.
pub fn folded(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// Picks a text for a key or environment variable. Three in four are specific to its name or type.
pub fn text(rng: &mut Rng, name: &str, kind: &str) -> &'static str {
    let paragraph = |name: &str| {
        let mut all = TEXTS.split("\n\n").skip(1).filter_map(|paragraph| paragraph.split_once('\n'));
        all.find(|(endings, _)| endings.split(' ').any(|ending| folded(name).ends_with(ending)))
    };
    let fitting = paragraph(name).filter(|_| kind != "boolean").or_else(|| paragraph(kind));
    let (_, texts) = fitting.filter(|_| !rng.one_in(4)).or_else(|| paragraph("*")).expect("texts for any key");
    let texts: Vec<&str> = texts.lines().flat_map(|line| line.split(" ¦ ")).collect();
    texts[rng.index(texts.len())]
}

/// Builds a values file with each text verbatim at its path. Later entries replace earlier ones.
pub fn file(entries: &[(impl AsRef<str>, impl AsRef<str>)]) -> String {
    let mut tree = json!({});
    for (path, text) in entries {
        let mut place = &mut tree;
        for key in path.as_ref().split('.') {
            if !place.is_object() {
                *place = json!({});
            }
            place = &mut place[key];
        }
        *place = text.as_ref().into();
    }
    lines(&tree, "\n") + "\n"
}

/// Like [`file()`], but begins with the values that the chart in this directory requires.
pub fn file_for(chart: &str, entries: &[(&str, &str)]) -> String {
    let required: &[(&str, &str)] = match chart {
        "charts/redleader" => &[("app.image", "example/app:1"), ("app.port", "8080"), ("proxy.enabled", "false")],
        "charts/redleader-injector" => &[("mode", "label"), ("redis.addresses", "[a, b, c]")],
        _ => &[],
    };
    file(&[required, entries].concat())
}

/// Asserts that Helm has rejected the values, with all of these words in its error.
#[track_caller]
pub fn assert_rejected(rendered: Result<String, String>, words: &[&str]) {
    let error = rendered.err().unwrap_or_else(|| panic!("rendered, but expected an error with {words:?}"));
    assert!(words.iter().all(|word| error.contains(word)), "{words:?}: {error}");
}

fn lines(tree: &Value, line_start: &str) -> String {
    let Some(members) = tree.as_object() else { return tree.as_str().expect("a text").replace('¶', line_start) };
    let deeper = format!("{line_start}  ");
    members.iter().map(|(key, inner)| [line_start, key, ": ", &lines(inner, &deeper)].concat()).collect()
}
