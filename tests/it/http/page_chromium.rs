//! The status page in a real browser: it updates without a reload, works without scripts, in dark and light mode and on
//! a phone, and causes no console errors and no accessibility errors.
//!
//! With `REDLEADER_PICTURES=DIR` the screenshots are written to DIR, for docs/guides/monitoring.md.

use std::path::Path;

use test_support::wait::within;
use test_support::{
    Browser, Checker, Data, Page, Replica, ReplicaOptions, SLOW, Servers, TempDir, View, boot_ms, eventually, figure,
    setting, wait_until,
};

mod states;

const LIGHT: View = View { size: (800, 900), dark: false, scripts: true };

fn replicas(servers: &Servers) -> [Replica; 3] {
    // A busy host must not end the leadership that the page shows.
    let args = ["--ttl", "6s", "--quarantine", "6600ms", "--node-timeout", "1s"];
    ["app-0", "app-1", "app-2"]
        .map(|identity| ReplicaOptions::new("orders", identity, &servers.urls()).args(args).start())
}

fn leader(replicas: &[Replica; 3]) -> &Replica {
    eventually("a replica leads", SLOW, || replicas.iter().find(|replica| replica.leads()))
}

fn url(replica: &Replica) -> String {
    format!("http://{}/", replica.address())
}

/// Opens a replica's page in a new foreground tab.
fn open<'a>(browser: &'a Browser, view: View, replica: &Replica) -> Page<'a> {
    eventually("the replica listens", SLOW, || replica.connect().ok());
    let page = browser.page(view);
    page.go(&url(replica));
    shows(&page, "#live", "Live");
    page
}

/// Waits until the first element that matches `selector` contains `text`.
#[track_caller]
fn shows(page: &Page<'_>, selector: &str, text: &str) {
    let found = within(SLOW, || page.text(selector).contains(text).then_some(()));
    assert!(found.is_some(), "{selector} does not show {text:?}: {}", page.text("main"));
}

fn save_screenshot(name: &str, picture: &[u8]) {
    assert!(picture.starts_with(b"\x89PNG") && picture.len() > 5000, "{name} is an empty picture");
    if let Some(directory) = setting("REDLEADER_PICTURES") {
        std::fs::write(Path::new(&directory).join(name), picture).unwrap();
    }
}

#[test]
#[ignore = "needs chromium"]
fn the_page_shows_a_handover_without_a_reload() {
    let servers = Servers::start(3);
    let replicas = replicas(&servers);
    let first = leader(&replicas);
    let standby = replicas.iter().find(|replica| replica.pid() != first.pid()).unwrap();
    let browser = Browser::start();
    let _leaders_page = open(&browser, LIGHT, first);
    let page = open(&browser, LIGHT, standby);
    shows(&page, "#who strong", first.identity());
    page.evaluate("window.mark = 1");

    let resigned = boot_ms();
    assert_eq!(first.command(&["resign", "--for", "1m"]).code, 0);
    let new = eventually("the page names a new leader", SLOW, || {
        let who = page.text("#who strong");
        (who != first.identity() && who.starts_with("app-")).then_some(who)
    });
    let seen = boot_ms();
    let second = replicas.iter().find(|replica| replica.identity() == new).unwrap();
    let elected = second.wait_elected(1, SLOW).number("boot_ms").unwrap();
    figure("from election to status page update", &format!("{} ms, on the page of a standby", seen - elected));
    assert_eq!(page.evaluate("window.mark"), 1, "the page was loaded again");
    // A promise to the leader's page would last for the validity of 5.4 s, less at most one extend interval of 1.5 s.
    assert!(elected - resigned < 3900, "the open page delayed the handover by {} ms", elected - resigned);
    shows(&page, "#history", &format!("{new} "));
    shows(&page, "#said", &format!("{new} leads"));

    // The leader's validity bar shrinks between two extends, and each extend refills it.
    let page = open(&browser, LIGHT, second);
    let left = || page.evaluate("document.getElementById('validity')?.value ?? -1").as_f64().unwrap();
    wait_until("the bar shows a validity", SLOW, || left() > 0.0);
    let (mut last, mut fell, mut rose) = (left(), false, false);
    wait_until("the bar shrinks and refills", SLOW, || {
        let present = left();
        fell |= present < last;
        rose |= present > last;
        last = present;
        fell && rose
    });
    assert_eq!(page.complaints(), Vec::<String>::new());
    Checker::check_replicas(&replicas).assert_clean("status page");
}

#[test]
#[ignore = "needs chromium"]
fn the_page_is_accessible_in_every_view() {
    let servers = Servers::start(3);
    let replicas = replicas(&servers);
    let leader = leader(&replicas);
    let browser = Browser::start();
    let views = [
        ("status-dark-first.png", View { dark: true, ..LIGHT }),
        ("status-narrow-light.png", View { size: (360, 780), ..LIGHT }),
        ("status-narrow-dark.png", View { size: (360, 780), dark: true, scripts: true }),
        ("status-light-first.png", LIGHT),
    ];
    let mut colours = Vec::new();
    for (name, view) in views {
        let page = open(&browser, view, leader);
        assert_eq!(page.text("#who strong"), leader.identity());
        let wide = page.evaluate("document.documentElement.scrollWidth").as_u64().unwrap();
        assert!(wide <= u64::from(view.size.0), "{name}: {wide} pixels wide, it must be scrolled");
        assert_eq!(page.inaccessible(), Vec::<String>::new(), "{name}");
        assert_eq!(page.complaints(), Vec::<String>::new(), "{name}");
        colours.push((view.dark, page.evaluate("getComputedStyle(document.body).backgroundColor")));
        save_screenshot(name, &page.screenshot());
    }
    colours.sort_by_key(|(dark, _)| *dark);
    assert_eq!(colours[0].1, colours[1].1);
    assert_ne!(colours[0].1, colours[2].1, "dark and light mode have the same background");

    // Without scripts the page is complete, and the browser reloads it.
    let page = browser.page(View { scripts: false, ..LIGHT });
    page.go(&url(leader));
    assert_eq!(page.text("#who strong"), leader.identity());
    assert_eq!(page.text("#live"), "Refreshed every 5 seconds");
    let rendered_at = page.text("#history time");
    wait_until("the browser reloads the page", SLOW, || {
        let again = page.text("#history time");
        !again.is_empty() && again != rendered_at
    });
    for words in ["fencing token", "Confirmed for", "granted", "Recent changes", "was elected", "of 3 can vote"] {
        assert!(page.text("#status").contains(words), "{words}: {}", page.text("#status"));
    }
    for address in servers.addresses() {
        assert!(page.text("#status").contains(&address), "{address}");
    }
    figure("views without axe-core or console errors", &views.len().to_string());
}

#[test]
#[ignore = "needs chromium"]
fn the_table_of_named_work_updates_and_fits_a_phone() {
    let servers = Servers::start(3);
    let replicas = replicas(&servers);
    let leader = leader(&replicas);
    let browser = Browser::start();
    let page = open(&browser, View { size: (360, 780), ..LIGHT }, leader);
    assert_eq!(page.text("#work"), "", "an app without named work gets no table");

    let report = |query: &str| assert_eq!(leader.get(&format!("/leader?for=0s&{query}")).unwrap().status, 200);
    report(&format!("work={}&stallsAfter=26h", "x".repeat(64)));
    report("work=price-feed&stallsAfter=1s");
    shows(&page, "#work", "stalled");
    shows(&page, "#work", "not running");
    wait_until("work that makes progress is shown as running", SLOW, || {
        report("work=outbox-relay&stallsAfter=30s&progress=0s");
        page.text("#work .good") == "running"
    });

    assert_eq!(page.evaluate("document.documentElement.scrollWidth"), 360, "the page must be scrolled");
    assert_eq!(page.inaccessible(), Vec::<String>::new());
    assert_eq!(page.complaints(), Vec::<String>::new());
    save_screenshot("status-work-narrow.png", &page.screenshot());
}

/// Draws the pictures of the manual, which use the font Inter if it is installed.
/// The replicas resolve the Redis nodes' names in a mount namespace of their own.
#[test]
#[ignore = "needs chromium"]
fn kubernetes_pod_names_and_host_names_fit_a_phone() {
    let mut servers = Servers::start(3);
    let hosts = ["redis-0.redis", "redis-1.redis", "redis-2.redis"];
    let urls: Vec<_> =
        hosts.iter().zip(servers.iter()).map(|(host, node)| format!("redis://{host}:{}", node.port())).collect();
    let directory = TempDir::new();
    let launcher = test_support::binary_with_hosts(&directory, &format!("127.0.0.1 {}\n", hosts.join(" ")));
    let start = |pod| ReplicaOptions::new("my-app", pod, &urls).binary(launcher.clone()).start();

    let old = start("my-app-7d9f8c6b5d-9kq7w");
    old.wait_elected(1, SLOW);
    let [leader, standby] = ["my-app-7d9f8c6b5d-x2x4q", "my-app-7d9f8c6b5d-m8t5z"].map(start);
    leader.wait_for_holder(&old, SLOW);
    standby.wait_for_holder(&old, SLOW);
    let browser = Browser::start();
    let page = open(&browser, LIGHT, &standby);
    servers[2].kill();
    shows(&page, "#backend", "No failure to spare");
    servers[2].start_again(Data::Lost);
    shows(&page, "#backend", "quarantined");
    shows(&page, "#backend", "Healthy");
    assert_eq!(old.command(&["resign", "--to", leader.identity()]).code, 0);

    for (name, view, replica) in [
        ("status-light.png", View { size: (1000, 400), ..LIGHT }, &standby),
        ("status-dark.png", View { size: (1000, 400), dark: true, ..LIGHT }, &standby),
        ("status-narrow.png", View { size: (360, 780), ..LIGHT }, &leader),
    ] {
        let page = open(&browser, view, replica);
        shows(&page, "#who", &format!("{} leads", leader.identity()));
        shows(&page, "#backend", "Healthy");
        assert_eq!(page.evaluate("document.documentElement.scrollWidth"), view.size.0, "{name} must be scrolled");
        save_screenshot(name, &page.screenshot());
    }
}
