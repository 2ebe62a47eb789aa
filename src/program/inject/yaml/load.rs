//! Builds the value of one YAML document from the parser's events.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use serde_saphyr::granit_parser::{Event, Options, Parser, ScalarStyle, StrInput, Tag};

use super::scalar;
use super::write::PlaceholderQuotes;

/// The limit on nested maps and lists. It is also that of the JSON parser.
const MAX_DEPTH: usize = 128;
/// The limit on the memory for the copies of anchored values, which can grow exponentially.
const MAX_COPIED_MIB: usize = 32;

/// A document that cannot be loaded. The message never quotes the document, which may be a Secret.
pub(crate) struct LoadError {
    /// The line in the document, starting at 1.
    pub(crate) line: usize,
    pub(crate) message: String,
}

/// The bytes that anchors and aliases have used so far, in all documents of a stream.
#[derive(Default)]
pub(crate) struct CopyBudget {
    used: usize,
}

/// A value with its extent, which is known before an alias copies it.
#[derive(Clone)]
struct Node {
    value: Value,
    bytes: usize,
    height: usize,
}

impl Node {
    fn new(value: Value) -> Self {
        let bytes = size_of::<Value>() + value.as_str().map_or(0, str::len);
        Self { value, bytes, height: 0 }
    }

    /// Adds the extent of a child, and returns its value.
    fn adopt(&mut self, child: Self) -> Value {
        self.bytes += child.bytes;
        self.height = self.height.max(child.height + 1);
        child.value
    }
}

/// Returns the value of a document, which is null if it has only comments, and records its `quotes`.
pub(crate) fn load(text: &str, copies: &mut CopyBudget, quotes: &mut PlaceholderQuotes) -> Result<Value, LoadError> {
    let mut options = Options::default();
    options.set_emit_comments(false);
    let parser = Parser::new_from_str_with_options(text, options);
    let mut loader = Loader { parser, anchors: BTreeMap::new(), copies, quotes, line: 1 };
    loader.document().map_err(|message| LoadError { line: loader.line, message })
}

struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Node>,
    copies: &'a mut CopyBudget,
    quotes: &'a mut PlaceholderQuotes,
    /// The line of the latest event.
    line: usize,
}

impl<'a> Loader<'a> {
    fn next(&mut self) -> Result<Event<'a>, String> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => {
                self.line = span.start.line();
                Ok(event)
            }
            Some(Err(err)) => {
                self.line = err.marker().line();
                Err(format!("is not valid YAML: {}", err.info()))
            }
            None => Err("is not valid YAML: it ends too early".to_owned()),
        }
    }

    fn document(&mut self) -> Result<Value, String> {
        let mut document = Value::Null;
        loop {
            let event = self.next()?;
            if matches!(event, Event::StreamEnd { .. }) {
                return Ok(document);
            }
            if event.is_node() && !document.is_null() {
                return Err("begins a second document, which kubectl ignores: put a line `---` before it".to_owned());
            }
            if event.is_node() {
                document = self.node(event, "", 0)?.value;
            }
        }
    }

    fn node(&mut self, event: Event<'a>, key: &str, depth: usize) -> Result<Node, String> {
        check_depth(depth)?;

        let anchor = event.anchor_id();
        let node = if let Event::Scalar { value: text, style, tag, .. } = &event {
            self.quotes.note(key, text, *style);
            Node::new(scalar_value(text, *style, tag.as_deref())?)
        } else if let Some(anchor) = event.alias_id() {
            let node = self.anchors.get(&anchor).ok_or("has an alias inside its own anchor: remove it")?;
            check_depth(depth + node.height)?;
            self.copies.copy(node)?
        } else if matches!(event, Event::SequenceStart { .. }) {
            self.sequence(key, depth)?
        } else if matches!(event, Event::MappingStart { .. }) {
            self.mapping(depth)?
        } else {
            return Err("is not valid YAML: a value is missing".to_owned());
        };

        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, self.copies.copy(&node)?);
        }
        Ok(node)
    }

    fn sequence(&mut self, key: &str, depth: usize) -> Result<Node, String> {
        let mut sequence = Node::new(Value::Null);
        let mut items = Vec::new();
        loop {
            let event = self.next()?;
            if matches!(event, Event::SequenceEnd { .. }) {
                return Ok(Node { value: items.into(), ..sequence });
            }
            items.push(sequence.adopt(self.node(event, key, depth + 1)?));
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Node, String> {
        let mut mapping = Node::new(Value::Null);
        let mut entries = Map::new();
        loop {
            let event = self.next()?;
            if matches!(event, Event::MappingEnd { .. }) {
                return Ok(Node { value: entries.into(), ..mapping });
            }

            let is_merge = matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. })));
            let key = scalar::key(mapping.adopt(self.node(event, "", depth + 1)?));
            let key = key.ok_or("has a key that is not text, such as `null` or an unrendered `{{ … }}`: quote it")?;

            let event = self.next()?;
            let value = mapping.adopt(self.node(event, &key, depth + 1)?);
            if is_merge {
                merge(&mut entries, value)?;
            } else {
                entries.insert(key, value);
            }
        }
    }
}

impl CopyBudget {
    fn copy(&mut self, node: &Node) -> Result<Node, String> {
        self.used += node.bytes;
        if self.used > MAX_COPIED_MIB << 20 {
            return Err(format!("has aliases that expand to more than {MAX_COPIED_MIB} MiB: pass fewer objects"));
        }
        Ok(node.clone())
    }
}

fn check_depth(depth: usize) -> Result<(), String> {
    if depth > MAX_DEPTH {
        return Err(format!("is nested more than {MAX_DEPTH} levels deep: apply this object separately"));
    }
    Ok(())
}

fn scalar_value(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Value, &'static str> {
    let value = match tag {
        Some(tag) => scalar::tagged(&tag.suffix_in_namespace("tag:yaml.org,2002:").unwrap_or_default(), text),
        None if matches!(style, ScalarStyle::Plain { .. }) => scalar::plain(text),
        None => Some(text.into()),
    };
    value.ok_or("has a value that is not finite, or does not fit its tag: quote it, or remove the tag")
}

/// Applies a merge key. In a list of maps, the first takes precedence.
fn merge(entries: &mut Map<String, Value>, source: Value) -> Result<(), &'static str> {
    let sources = if let Value::Array(sources) = source { sources } else { vec![source] };
    for source in sources.into_iter().rev() {
        let Value::Object(source) = source else { return Err("has a merge key `<<` whose value is not a map") };
        entries.extend(source);
    }
    Ok(())
}
