//! Generates code that uses every path, function, constant, field, variant and trait in a library's rustdoc JSON.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::syntax::{HIDDEN, Paths, Syntax, definition, each, text, variant};

/// Traits that stable Rust cannot name.
const UNSTABLE: [&str; 3] = ["Freeze", "StructuralPartialEq", "UnsafeUnpin"];

const ATTRIBUTES: &str =
    "#![allow(unused, drop_bounds, clippy::all, clippy::wildcard_enum_match_arm, reason = \"generated\")]";

/// An item, with the rustdoc JSON of the crate that defines it.
#[derive(Clone, Copy)]
struct Defined<'a> {
    list: &'a Value,
    item: &'a Value,
}

/// The items of both crates, by the path of their definition. Their ids are valid only within one crate.
type Definitions<'a> = BTreeMap<String, Defined<'a>>;

/// Generates uses of all items that `library` exports, including those that it re-exports from `core`.
pub fn of(library: &Value, core: &Value) -> String {
    let definitions: Definitions<'_> = [library, core].into_iter().flat_map(definitions).collect();
    let mut paths = Paths::new();
    walk(&definitions, "redleader", "redleader", &mut paths);

    let mut blocks = BTreeMap::new();
    for (name, exported) in &paths {
        let Defined { list, item } = definitions[name];
        let mut syntax = Syntax { list, paths: &paths, this: String::new() };
        let path = exported.first().unwrap();
        let others = exported.iter().skip(1).map(|other| format!("use {other} as _;"));
        let lines = others.chain(uses(&mut syntax, item));
        let lines: String = lines.map(|line| format!("    {{ {line} }}\n")).collect();
        blocks.insert(path, format!("const _: fn() = || {{\n    use {path} as It;\n{lines}}};\n"));
    }
    format!("\n{ATTRIBUTES}\n\n{}", String::from_iter(blocks.into_values()))
}

fn item<'a>(list: &'a Value, id: &Value) -> &'a Value {
    &list["index"][id.to_string()]
}

/// Returns the items that a crate defines.
fn definitions(list: &Value) -> impl Iterator<Item = (String, Defined<'_>)> {
    let items = list["index"].as_object().unwrap().values();
    items.filter_map(move |item| Some((definition(list, &item["id"])?, Defined { list, item })))
}

/// Returns true if an item is neither hidden nor deprecated.
fn is_documented(item: &Value) -> bool {
    let is_hidden = each(&item["attrs"]).any(|attribute| attribute["other"] == "#[doc(hidden)]");
    !is_hidden && item["deprecation"].is_null()
}

/// Records that the item with the definition `name` is exported as `path`, and then the items in it.
fn walk(definitions: &Definitions<'_>, name: &str, path: &str, paths: &mut Paths) {
    let defined = definitions[name];
    if !is_documented(defined.item) {
        return;
    }
    paths.entry(name.to_owned()).or_default().insert(path.to_owned());

    let children = each(&defined.item["inner"]["module"]["items"]).map(|id| item(defined.list, id));
    for child in children.filter(|child| is_documented(child)) {
        let child = child["inner"].get("use").unwrap_or(child);
        let name = definition(defined.list, &child["id"]).unwrap_or_else(|| panic!("no definition of {child}"));
        walk(definitions, &name, &format!("{path}::{}", text(&child["name"])), paths);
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
    let blocks = each(&inner["impls"]).map(|id| item(list, id)).filter(|block| is_documented(block));
    for block in blocks.map(|block| &block["inner"]["impl"]) {
        let is_own = block["for"]["resolved_path"]["id"] == it["id"] && block["blanket_impl"].is_null();
        if block["trait"].is_null() {
            let members = each(&block["items"]).map(|id| item(list, id)).filter(|member| is_documented(member));
            lines.extend(members.filter_map(|one| value(syntax, &format!("<It>::{}", text(&one["name"])), one)));
        } else if is_own && block["is_negative"] == false && !UNSTABLE.contains(&text(&block["trait"]["path"])) {
            traits.push(syntax.path(&block["trait"]));
        }
    }
    // `Node` converts from a type that only the binary uses.
    traits.retain(|name| !name.contains(HIDDEN));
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
fn fields(syntax: &Syntax<'_>, name: &str, it: &Value) -> String {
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
fn value(syntax: &Syntax<'_>, name: &str, it: &Value) -> Option<String> {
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
