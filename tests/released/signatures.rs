//! Generates code that uses every path, function, constant, field, variant and trait in a library's rustdoc JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::syntax::{HIDDEN, Syntax, each, text, variant};

type Paths = BTreeMap<String, BTreeSet<String>>;

/// Traits that stable Rust cannot name.
const UNSTABLE: [&str; 3] = ["Freeze", "StructuralPartialEq", "UnsafeUnpin"];

/// Statements that contain one of these fragments are omitted.
const LEFT_OUT: [&str; 4] = [
    HIDDEN,
    // 0.3.0 put a type of its own into `ElectorError::Metrics`, and only one of the two can be kept.
    "let _: prometheus::Error",
    // 0.3.0 added variants to `Event`, which no function of the library returns.
    "match it { It::Elected { .. } => {} It::SteppingDown",
    // 0.3.0 also added variants to `Kind`, which has been non-exhaustive since.
    "match it { It::Timeout",
];

/// Generates uses of the items whose paths begin with a word of `library`, and of all items in their signatures.
/// Omits the blocks that are already in `seen`, and adds the others to it.
/// Returns `None` if every item has been seen.
pub fn of(list: &Value, library: &str, seen: &mut BTreeSet<String>) -> Option<String> {
    let mut paths = Paths::new();
    let name = text(&item(list, &list["root"])["name"]);
    walk(list, &list["root"], name, &mut paths);
    let is_wanted = |path: &String| library.split(' ').any(|start| path.starts_with(&format!("{name}::{start}")));
    let named = paths.iter().filter(|(_, paths)| paths.iter().any(is_wanted)).map(|(id, _)| id.clone()).collect();
    let mut syntax = Syntax { list, paths: &paths, this: String::new(), named };
    let mut blocks = BTreeMap::new();
    while let Some(id) = syntax.named.pop() {
        let path = paths[&id].first().unwrap();
        blocks.entry(path).or_insert_with(|| {
            let others = paths[&id].iter().skip(1).map(|other| format!("use {other} as _;"));
            let lines: Vec<String> = others.chain(uses(&mut syntax, &list["index"][&id])).collect();
            let lines: String = lines
                .iter()
                .filter(|line| !LEFT_OUT.iter().any(|part| line.contains(part)))
                .map(|line| format!("    {{ {line} }}\n"))
                .collect();
            format!("const _: fn() = || {{\n    use {path} as It;\n{lines}}};\n")
        });
    }
    let head = "//! Written by `tests/released/main.rs`.\n\n\
                #![allow(clippy::all, clippy::wildcard_enum_match_arm, drop_bounds, reason = \"generated\")]\n\n";
    let added: String = blocks.into_values().filter(|block| seen.insert(block.clone())).collect();
    (!added.is_empty()).then(|| head.to_owned() + &added)
}

fn item<'a>(list: &'a Value, id: &Value) -> &'a Value {
    &list["index"][id.to_string()]
}

fn walk(list: &Value, id: &Value, path: &str, paths: &mut Paths) {
    paths.entry(id.to_string()).or_default().insert(path.to_owned());
    for child in each(&item(list, id)["inner"]["module"]["items"]).map(|id| item(list, id)) {
        let child = child["inner"].get("use").unwrap_or(child);
        walk(list, &child["id"], &format!("{path}::{}", text(&child["name"])), paths);
    }
}

/// Returns statements that use the item, which is imported as `It`.
fn uses(syntax: &mut Syntax<'_>, it: &Value) -> Vec<String> {
    let (list, (kind, inner)) = (syntax.list, variant(&it["inner"]));
    let borrows = each(&inner["generics"]["params"]).any(|one| one["kind"].get("lifetime").is_some());
    syntax.this = if borrows { "It<'_>" } else { "It" }.to_owned();
    let mut lines: Vec<String> = value(syntax, "It", it).into_iter().collect();
    if kind == "struct" {
        lines.push(fields(syntax, "It", it));
    }
    let variants: Vec<&Value> = each(&inner["variants"]).map(|id| item(list, id)).collect();
    if kind == "enum" {
        let name = |case: &Value| format!("It::{}", text(&case["name"]));
        let arms: String = variants.iter().map(|case| format!("{} {{ .. }} => {{}} ", name(case))).collect();
        lines.push(format!("|it: It| match it {{ {arms}{}}};", if may_grow(it) { "_ => {} " } else { "" }));
        let with_fields = variants.iter().filter(|case| case["inner"]["variant"]["kind"] != "plain");
        lines.extend(with_fields.map(|case| fields(syntax, &name(case), case)));
    }
    let mut traits = Vec::new();
    for block in each(&inner["impls"]).map(|id| &item(list, id)["inner"]["impl"]) {
        let is_own = block["for"]["resolved_path"]["id"] == it["id"] && block["blanket_impl"].is_null();
        if block["trait"].is_null() {
            let members = each(&block["items"]).map(|id| item(list, id));
            lines.extend(members.filter_map(|one| value(syntax, &format!("<It>::{}", text(&one["name"])), one)));
        } else if is_own && block["is_negative"] == false && !UNSTABLE.contains(&text(&block["trait"]["path"])) {
            traits.push(syntax.path(&block["trait"]));
        }
    }
    if !traits.is_empty() {
        lines.push(format!("fn is<T: {}>() {{}} is::<It>();", traits.join(" + ")));
    }
    lines
}

fn may_grow(it: &Value) -> bool {
    each(&it["attrs"]).any(|attribute| attribute == "non_exhaustive")
}

/// Generates a pattern for a struct or variant. It is exhaustive unless the type has private fields or is
/// non-exhaustive.
fn fields(syntax: &mut Syntax<'_>, name: &str, it: &Value) -> String {
    let shape = variant(&variant(&it["inner"]).1["kind"]).1;
    let ids = shape.get("fields").unwrap_or(shape);
    let is_open = may_grow(it) || shape["has_stripped_fields"] == true || each(ids).any(Value::is_null);
    let (mut pattern, mut kinds) = (String::new(), String::new());
    for id in each(ids).filter(|id| !id.is_null()) {
        let field = item(syntax.list, id);
        let name = text(&field["name"]);
        pattern += &format!("{name}: _{name}, ");
        kinds += &format!("let _: {} = _{name}; ", syntax.of(&field["inner"]["struct_field"]));
    }
    format!(
        "|it: Option<It>| if let Some({name} {{ {pattern}{}}}) = it {{ {kinds}}};",
        if is_open { ".. " } else { "" }
    )
}

/// Generates a read of a constant, or a call of a function from a wrapper with the same signature.
fn value(syntax: &mut Syntax<'_>, name: &str, it: &Value) -> Option<String> {
    let (kind, inner) = variant(&it["inner"]);
    if matches!(kind, "constant" | "assoc_const") {
        // Leave an array's length open, because a list of all variants grows with the enum.
        return Some(match inner["type"].get("array") {
            Some(array) => format!("let _: [{}; _] = {name};", syntax.of(&array["type"])),
            None => format!("let _: {} = {name};", syntax.of(&inner["type"])),
        });
    }
    let signature = inner.get("sig")?;
    let (mut generics, mut bounds, mut inputs, mut arguments) = <(String, String, String, String)>::default();
    for one in each(&inner["generics"]["params"]).filter(|one| one["kind"]["type"]["is_synthetic"] == false) {
        generics += &format!("{}: {}, ", text(&one["name"]), syntax.join(&one["kind"]["type"]["bounds"], " + "));
    }
    for one in each(&inner["generics"]["where_predicates"]).map(|one| &one["bound_predicate"]) {
        bounds += &format!("{}: {}, ", syntax.of(&one["type"]), syntax.join(&one["bounds"], " + "));
    }
    for (at, input) in each(&signature["inputs"]).enumerate() {
        inputs += &format!("a{at}: {}, ", syntax.of(&input[1]));
        arguments += &format!("a{at}, ");
    }
    // A reference within `impl Trait` needs a named lifetime.
    if inputs.contains("Item = &") {
        inputs = inputs.replace("Item = &", "Item = &'a ");
        generics.insert_str(0, "'a, ");
    }
    let (before, after) = match (inner["header"]["is_async"] == true, inner["header"]["is_const"] == true) {
        (true, _) => ("async ", ".await"),
        (_, true) => ("const ", ""),
        _ => ("", ""),
    };
    let output = syntax.of(&signature["output"]);
    Some(format!("{before}fn f<{generics}>({inputs}) -> {output} where {bounds}{{ {name}({arguments}){after} }}"))
}
