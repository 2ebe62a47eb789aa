//! curl and browsers send even a POST again if a reused connection closes without a response. The proxy therefore
//! answers 502 when it loses a request that the app may have run.

use crate::callers::Post;
use crate::curl::{Connection, Curl};
use crate::journal::{Journal, wait_for_start};
use crate::pod::{Pod, Template};

#[test]
#[ignore = "needs Go and curl: make test"]
fn curl_does_not_resend_a_post_after_a_crash_of_the_app_or_a_cut() {
    let (_nodes, [mut a, b]) = Template { args: &["--stop-timeout", "1s"], ..Template::LONG_TTL }.pair();
    let crashed = begin_on_reused_connection(&a);
    a.app().kill();
    a.restart_app();
    let cut = begin_on_reused_connection(&a);
    a.resign();
    // A request that curl has sent again would be held, and then reach the successor along with this one.
    Post::send(&a).assert_served_by(&b);
    Journal::check([&a, &b]);
    for transfer in [crashed.finish(), cut.finish()] {
        assert_eq!(transfer.status, 502, "{transfer:?}");
        assert_eq!(transfer.connects, 0, "curl did not reuse its connection, or opened another one");
    }
}

/// Begins a request that outlasts the test.
fn begin_on_reused_connection(leader: &Pod) -> Curl {
    let curl = Curl::post(leader, "ms=600000", Connection::Reused);
    wait_for_start(leader, &curl.id);
    curl
}
