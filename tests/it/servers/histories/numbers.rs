//! Redis 7.2.0 to 7.2.4 store a round Lua number with an exponent.

use super::{STATE, candidate, send, server};
use test_support::{Flavour, Imitation, Proxy, SLOW, wait_until};

/// A script prelude that imitates the worst case of such a server, by corrupting every number that is passed to a
/// command.
const CORRUPT_NUMBERS: &str = "
local real = redis
local function spoiling(call)
  return function(...)
    local words = { ... }
    for i, word in ipairs(words) do
      if type(word) == 'number' then words[i] = 'a number' end
    end
    return call(unpack(words))
  end
end
local redis = { call = spoiling(real.call), pcall = spoiling(real.pcall), error_reply = real.error_reply }
";

#[test]
#[ignore = "needs redis"]
fn no_script_passes_a_lua_number_to_a_command() {
    let node = server(Flavour::Redis70);
    let proxy = Proxy::start(&node.address());
    proxy.imitate(|words| {
        if words[0] != b"EVAL" {
            return Imitation::Pass;
        }
        let mut words: Vec<String> = words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
        words[1].insert_str(0, CORRUPT_NUMBERS);
        Imitation::Instead(words)
    });
    let monitor = node.monitor();
    let wait_for = |command: &str, count: usize| {
        wait_until(command, SLOW, || {
            let calls: Vec<_> = monitor.lines().into_iter().filter(|line| line.is_script()).collect();
            let corrupted = calls.iter().find(|call| call.args.iter().any(|word| word == "a number"));
            assert!(corrupted.is_none(), "{corrupted:?}");
            calls.iter().filter(|call| call.name == command).count() >= count
        });
    };
    // Imitate a clock that stepped back, so that a lock check also writes.
    send(&node, &["HSET", STATE, "owner", "gone:1", "ttl", "100", "until", "9999999999999"]);
    let leader = candidate("leader", &[proxy.url()]).start();
    wait_for("PEXPIRE", 2);
    leader.term();
    wait_for("PUBLISH", 1);
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_state_with_an_exponent_heals() {
    for node in Flavour::ALL.map(server) {
        let info = node.cli(&["INFO", "server"]).text();
        let run = info.lines().find_map(|line| line.strip_prefix("run_id:")).unwrap();
        send(&node, &["HSET", STATE, "run", run, "born", "1e+12", "until", "1.6982e+12", "v", "1"]);
        let replica = candidate("a", &[node.url()]).start();
        let first = replica.wait_for_log("the node's vote", SLOW, |line| {
            matches!(line.message(), "elected" | "node in quarantine") || line.text("kind") == "bad-state"
        });
        assert_eq!(first.message(), "elected");
        assert_eq!(node.cli(&["HGET", STATE, "born"]).text(), "1000000000000");
    }
}
