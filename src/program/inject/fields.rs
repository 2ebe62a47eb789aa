//! Accessors for the fields of untyped objects. An object is never typed, so that its unknown fields survive.

use serde_json::Value;

/// Returns a string, or an empty one for any other value.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a list, or none for any other value.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the items of a list field for changes, without creating the field.
pub(super) fn items_mut<'a>(value: &'a mut Value, field: &str) -> &'a mut [Value] {
    value.get_mut(field).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

/// Returns the entries of a map, or none for any other value.
pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns true if the value is a list with this string.
pub(super) fn has(list: &Value, wanted: &str) -> bool {
    items(list).iter().any(|item| item == wanted)
}

/// Appends to a list, which may still be null.
pub(super) fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = vec![item].into(),
    }
}

/// Removes a field from a map, and returns its value or null.
pub(super) fn remove(value: &mut Value, field: &str) -> Value {
    value.as_object_mut().and_then(|fields| fields.remove(field)).unwrap_or_default()
}

/// Returns a valid port number.
pub(super) fn port_number(value: &Value) -> Option<u16> {
    value.as_u64().and_then(|number| u16::try_from(number).ok()).filter(|number| *number != 0)
}

/// Returns true if a port of a container, a Service or a NetworkPolicy uses TCP.
pub(super) fn is_tcp(port: &Value) -> bool {
    matches!(text(&port["protocol"]), "" | "TCP")
}

/// Returns an object's name.
pub(super) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// Returns an object's kind and name, for messages.
pub(super) fn title(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), name(object))
}

/// Returns true for a Helm hook, which is not part of the running release.
pub(super) fn is_hook(object: &Value) -> bool {
    !object["metadata"]["annotations"]["helm.sh/hook"].is_null()
}

/// Returns true if the object has this kind in this API group. Custom resources reuse kinds such as `Service`.
pub(super) fn is_kind(object: &Value, group: &str, kind: &str) -> bool {
    object["kind"] == kind && api_group(object) == group
}

/// Returns the object's API group, which is empty for the core group.
pub(super) fn api_group(object: &Value) -> &str {
    text(&object["apiVersion"]).rsplit_once('/').map_or("", |(group, _)| group)
}

/// Returns the containers and the init containers of a pod spec.
pub(super) fn all_containers(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["containers"]).iter().chain(items(&pod["initContainers"]))
}

/// Returns the number of a port that a probe or a Service gives by number, or by its name in this container.
pub(super) fn resolve_port(port: &Value, container: &Value) -> Option<u16> {
    let named = || items(&container["ports"]).iter().find(|own| port.is_string() && own["name"] == *port);
    port_number(port).or_else(|| port_number(&named()?["containerPort"]))
}

/// Protects text from the kubelet's expansion of `$(NAME)` in arguments and environment variables.
pub(super) fn escape_references(text: &str) -> String {
    text.replace('$', "$$")
}

/// Returns true if a label selector matches these labels. An empty selector matches all, and a null one none.
pub(super) fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &labels[text(&expression["key"])];
        match text(&expression["operator"]) {
            "In" => items(&expression["values"]).contains(label),
            "NotIn" => !items(&expression["values"]).contains(label),
            "Exists" => !label.is_null(),
            "DoesNotExist" => label.is_null(),
            _ => false,
        }
    };
    selector.is_object()
        && has_labels(labels, &selector["matchLabels"])
        && items(&selector["matchExpressions"]).iter().all(holds)
}

/// Returns true if `labels` include all that are `wanted`.
pub(super) fn has_labels(labels: &Value, wanted: &Value) -> bool {
    entries(wanted).all(|(key, value)| labels[key] == *value)
}
