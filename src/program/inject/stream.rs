//! Splits the input into documents and objects as kubectl does, and writes it again with changes.

use std::ops::Range;

use serde_json::Value;

use super::edit::{Changes, remove};
use super::object::type_of;
use super::yaml::{self, CopyBudget, NonTextFields, PlaceholderQuotes};

const SEPARATOR: &str = "---";

/// The parsed input.
#[derive(Default)]
pub(super) struct Stream<'a> {
    documents: Vec<Document<'a>>,
    /// The objects of all documents, with the items of a `List` in its place.
    pub(super) objects: Vec<Value>,
}

struct Document<'a> {
    /// The text, beginning with its separator. It is `None` for JSON, some of whose escapes go-yaml rejects.
    source: Option<&'a str>,
    /// The positions of its objects in [`Stream::objects`].
    objects: Range<usize>,
    quotes: PlaceholderQuotes,
}

impl<'a> Stream<'a> {
    /// Parses YAML documents, or a sequence of JSON objects.
    pub(super) fn read(input: &'a str) -> Result<Self, String> {
        let mut stream = Self::default();
        if let Some(values) = json_values(input) {
            for mut value in values {
                convert_floats(&mut value);
                let quotes = PlaceholderQuotes::default();
                stream.add(None, value, quotes).map_err(|problem| format!("the JSON input {problem}"))?;
            }
            return Ok(stream);
        }

        let mut copies = CopyBudget::default();
        let mut first_line = 1;
        for source in split(input) {
            let at = |line: usize, problem: &str| format!("line {} of the input {problem}", first_line + line - 1);
            let (separator, body) = without_separator(source).map_err(|problem| at(1, problem))?;
            let skipped = usize::from(!separator.is_empty());
            let mut quotes = PlaceholderQuotes::default();
            let value =
                yaml::load(body, &mut copies, &mut quotes).map_err(|err| at(skipped + err.line, &err.message))?;
            stream.add(Some(source), value, quotes).map_err(|problem| at(skipped + 1, problem))?;
            first_line += source.matches('\n').count();
        }
        Ok(stream)
    }

    fn add(&mut self, source: Option<&'a str>, value: Value, quotes: PlaceholderQuotes) -> Result<(), &'static str> {
        let start = self.objects.len();
        flatten(value, &mut self.objects)?;
        self.documents.push(Document { source, objects: start..self.objects.len(), quotes });
        Ok(())
    }

    /// Returns the stream as YAML. A document without changes keeps its bytes, and a changed `List` becomes one
    /// document for each item.
    pub(super) fn write(&self, changes: &Changes, non_text: &NonTextFields) -> String {
        let mut out = String::new();
        for Document { source, objects, quotes } in &self.documents {
            let is_changed = changes.range(objects.clone()).next().is_some();
            if !is_changed && let Some(source) = *source {
                // kubectl tries to read a stream that begins with a brace as JSON.
                if out.is_empty() && source.trim_start().starts_with('{') {
                    out.push_str("---\n");
                }
                out.push_str(source);
                continue;
            }

            let replaced = |at| changes.get(&at).map_or(&self.objects[at..=at], Vec::as_slice);
            for (at, object) in objects.clone().flat_map(replaced).enumerate() {
                out.push_str(if at == 0 { source.map_or("---\n", heading) } else { "---\n" });
                out.push_str(&yaml::write(&without_resource_version(object), quotes, non_text));
            }
        }
        out
    }
}

/// With a stale version, the API server would reject one object and accept the others.
fn without_resource_version(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(metadata) = object.get_mut("metadata") {
        remove(metadata, "resourceVersion");
    }
    object
}

/// Returns the values of a JSON stream. Anything else may still be YAML, whose parser reports the errors of both.
fn json_values(input: &str) -> Option<Vec<Value>> {
    let values = serde_json::Deserializer::from_str(input).into_iter();
    input.trim_start().starts_with('{').then(|| values.collect::<Result<_, _>>().ok()).flatten()
}

fn convert_floats(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(convert_floats),
        Value::Object(entries) => entries.values_mut().for_each(convert_floats),
        Value::Number(number) if number.is_f64() => *value = number.as_f64().map_or(Value::Null, yaml::from_float),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Cuts the input before each line that begins with `---`.
fn split(input: &str) -> impl Iterator<Item = &str> {
    let mut rest = input;
    std::iter::from_fn(move || {
        let end = rest.find("\n---").map_or(rest.len(), |at| at + 1);
        let (document, after) = rest.split_at(end);
        rest = after;
        Some(document).filter(|document| !document.is_empty())
    })
}

/// Returns the line of a document's separator, which may be empty, and the rest.
fn without_separator(source: &str) -> Result<(&str, &str), &'static str> {
    let Some(line) = source.split_inclusive('\n').next().filter(|line| line.starts_with(SEPARATOR)) else {
        return Ok(("", source));
    };
    let after = line[SEPARATOR.len()..].trim();
    if !after.is_empty() && !after.starts_with('#') {
        return Err("has text after `---`, which kubectl rejects: move it to the next line");
    }
    Ok(source.split_at(line.len()))
}

/// Returns a document's separator and the comments after it, in which Helm names the template.
fn heading(source: &str) -> &str {
    let is_heading = |line: &&str| line.ends_with('\n') && (line.starts_with(SEPARATOR) || line.starts_with('#'));
    &source[..source.split_inclusive('\n').take_while(is_heading).map(str::len).sum()]
}

fn flatten(mut value: Value, objects: &mut Vec<Value>) -> Result<(), &'static str> {
    if value.is_null() {
        return Ok(());
    }
    if !value.is_object() {
        return Err("is not a Kubernetes object: pass only manifests, without notes or other output");
    }

    let (_, kind) = type_of(&value);
    let item_kind = kind.strip_suffix("List").map(str::to_owned);
    let (Some(item_kind), Some(Value::Array(items))) = (item_kind, value.get_mut("items")) else {
        objects.push(value);
        return Ok(());
    };

    for mut item in std::mem::take(items) {
        // The API server leaves out the type of the items of a typed list, such as a DeploymentList.
        if item.is_object() && item["kind"].is_null() {
            item["kind"] = item_kind.as_str().into();
            item["apiVersion"] = value["apiVersion"].clone();
        }
        flatten(item, objects)?;
    }
    Ok(())
}
