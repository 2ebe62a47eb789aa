//! Builds the `ACL SETUSER` command that grants the ACL permissions that the lock needs.

use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::node::probe::Facts;
use redleader_core::name::LockName;

/// Returns the words of the command, which adds the required permissions to the user.
pub(super) fn acl(lock: &LockName, settings: &NodeSettings, facts: &Facts) -> Vec<String> {
    const COMMANDS: [&str; 14] = [
        "eval",
        "evalsha",
        "info",
        "time",
        "get",
        "set",
        "del",
        "pexpire",
        "pttl",
        "hmget",
        "hset",
        "publish",
        "subscribe",
        "unsubscribe",
    ];

    let info = facts.profile.info();
    let mut words: Vec<String> = ["ACL", "SETUSER", &facts.user].map(str::to_owned).to_vec();
    words.push(format!("~{}", pattern(lock.as_str())));
    words.push(format!("~{}", pattern(&lock.state_key())));

    // Redis 6.2 introduced channel permissions. In that version, a user has all channels until they are reset.
    let version = info.text("redis_version");
    if version.starts_with("6.2.") || version.is_empty() {
        words.push("resetchannels".to_owned());
    }
    if !version.starts_with("6.0.") {
        words.push(format!("&{}", pattern(&lock.channel())));
    }

    words.extend(COMMANDS.map(|name| format!("+{name}")));
    words.push("+pubsub|numsub".to_owned());
    if settings.url.has_database() {
        words.push("+select".to_owned());
    }
    if info.text("cluster_enabled") == "1" {
        words.push("+cluster|info".to_owned());
    }
    words
}

/// Returns a glob pattern that matches only this name.
fn pattern(name: &str) -> String {
    let mut pattern = String::with_capacity(name.len());
    for c in name.chars() {
        if matches!(c, '*' | '?' | '[' | ']' | '\\') {
            pattern.push('\\');
        }
        pattern.push(c);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_are_escaped_in_a_pattern() {
        assert_eq!(pattern(r"a*b?[c]\d{e}"), r"a\*b\?\[c\]\\d{e}");
    }
}
