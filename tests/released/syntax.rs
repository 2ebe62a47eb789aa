//! Converts the types in rustdoc's JSON to the Rust syntax that a dependent crate would use.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The placeholder for a type that the documentation hides.
pub const HIDDEN: &str = "(hidden)";

/// Iterates over a JSON array. A missing array is empty.
pub fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the name and content of a serialised enum variant.
pub fn variant(value: &Value) -> (&str, &Value) {
    let entry = value.as_object().and_then(|object| object.iter().next());
    entry.map_or((text(value), &Value::Null), |(name, content)| (name, content))
}

/// The public paths of each item, by the path of its definition.
pub type Paths = BTreeMap<String, BTreeSet<String>>;

/// Returns the path at which an item is defined, if the JSON lists it.
pub fn definition(list: &Value, id: &Value) -> Option<String> {
    let path = list["paths"][id.to_string()]["path"].as_array()?;
    Some(path.iter().map(text).collect::<Vec<_>>().join("::"))
}

pub struct Syntax<'a> {
    pub list: &'a Value,
    pub paths: &'a Paths,
    /// The type that replaces `Self`.
    pub this: String,
}

impl Syntax<'_> {
    pub fn of(&self, kind: &Value) -> String {
        match variant(kind) {
            ("", _) => "()".to_owned(),
            ("generic", name) if name == "Self" => self.this.clone(),
            ("generic" | "primitive", name) => text(name).to_owned(),
            ("lifetime", name) => if name == "'static" { "'static" } else { "'_" }.to_owned(),
            ("type", inner) => self.of(inner),
            ("resolved_path", path) => self.path(path),
            ("tuple", parts) => format!("({})", self.join(parts, ", ")),
            ("slice", inner) => format!("[{}]", self.of(inner)),
            ("array", array) => format!("[{}; {}]", self.of(&array["type"]), text(&array["len"])),
            ("impl_trait", bounds) => format!("impl {}", self.join(bounds, " + ")),
            ("trait_bound", bound) => self.path(&bound["trait"]),
            ("dyn_trait", bounds) => {
                let traits: Vec<String> = each(&bounds["traits"]).map(|bound| self.path(&bound["trait"])).collect();
                format!("(dyn {})", traits.join(" + "))
            }
            ("use", captured) => format!("use<{}>", self.join(captured, ", ")),
            ("outlives", name) => text(name).to_owned(),
            ("qualified_path", path) => format!("{}::{}", self.of(&path["self_type"]), text(&path["name"])),
            ("borrowed_ref", to) => {
                let lifetime = if to["lifetime"] == "'static" { "'static " } else { "" };
                format!("&{lifetime}{}{}", if to["is_mutable"] == true { "mut " } else { "" }, self.of(&to["type"]))
            }
            _ => panic!("no spelling for {kind}"),
        }
    }

    pub fn join(&self, list: &Value, between: &str) -> String {
        each(list).map(|kind| self.of(kind)).collect::<Vec<_>>().join(between)
    }

    pub fn path(&self, path: &Value) -> String {
        let name = self.name(&path["id"]);
        match variant(&path["args"]) {
            ("parenthesized", call) => {
                format!("{name}({}) -> {}", self.join(&call["inputs"], ", "), self.of(&call["output"]))
            }
            ("angle_bracketed", args) => {
                let mut all: Vec<String> = each(&args["args"]).map(|arg| self.of(arg)).collect();
                for bound in each(&args["constraints"]) {
                    all.push(format!("{} = {}", text(&bound["name"]), self.of(&bound["binding"]["equality"])));
                }
                format!("{name}<{}>", all.join(", "))
            }
            _ => name,
        }
    }

    fn name(&self, id: &Value) -> String {
        let Some(defined) = definition(self.list, id) else { return HIDDEN.to_owned() };
        if let Some(paths) = self.paths.get(&defined) {
            return paths.first().unwrap().clone();
        }
        // Rustdoc gives the defining module, which in the standard library is a private one below the public path.
        match defined.split("::").collect::<Vec<_>>()[..] {
            ["std" | "core" | "alloc", module, .., name] => format!("std::{module}::{name}"),
            ["prometheus", .., name] => format!("prometheus::{name}"),
            ["redleader", ..] => HIDDEN.to_owned(),
            _ => defined,
        }
    }
}
