//! The leadership file is always complete, contains its own expiry, and never causes a loss of leadership.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    Process, Replica, ReplicaOptions, SLOW, Servers, TempDir, assert_safe, binary, boot_ms, eventually, figure, run,
    scale, stays_true, wait_until,
};

/// The node timeout is long, so that a busy host does not end a leadership.
const TIMING: [&str; 4] = ["--ttl", "2s", "--node-timeout", "300ms"];

fn replica(nodes: &Servers, lock: &str, who: &str, path: &Path, settings: &[&str]) -> Replica {
    let path = path.to_str().unwrap();
    ReplicaOptions::new(lock, who, &nodes.urls())
        .args(settings.iter().copied())
        .args(["--leadership-file", path])
        .start()
}

fn read(path: &Path) -> Option<Json> {
    let text = std::fs::read_to_string(path).ok()?;
    Some(serde_json::from_str(&text).unwrap_or_else(|error| panic!("torn: {error}: {text:?}")))
}

/// Returns true if a correct reader of the file concludes that its replica leads.
fn shows_leading(file: &Json, now: u64) -> bool {
    file["leading"] == true && file["validUntilBootMs"].as_u64().is_some_and(|until| now < until)
}

#[test]
#[ignore = "needs redis"]
fn a_reader_never_sees_an_incomplete_file() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let path = directory.join("leader.json");
    let fast = ["--ttl", "2s", "--renew-every", "20ms", "--node-timeout", "20ms"];
    let a = replica(&nodes, "whole", "a", &path, &fast);
    let first = eventually("the file exists", SLOW, || read(&path));
    assert_eq!((&first["lock"], &first["identity"]), (&Json::from("whole"), &Json::from("a")));
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o644);
    let wanted = scale().pick(200, 1000);
    let mut versions = BTreeSet::new();
    let (mut reads, began) = (0_u64, boot_ms());
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Add changes of leadership to the updates that extends cause.
            while !is_over.load(Ordering::SeqCst) {
                let _ = a.command(&["resign", "--for", "10ms"]);
                wait_until("it leads again", SLOW, || a.leads() || is_over.load(Ordering::SeqCst));
            }
        });
        while versions.len() < wanted && boot_ms() < began + 90_000 {
            let text = std::fs::read_to_string(&path).expect("the file is replaced atomically");
            let json: Json = serde_json::from_str(&text).unwrap_or_else(|error| panic!("torn: {error}: {text:?}"));
            assert!(text.ends_with("}\n") && json["schema"] == 1 && json["nodes"].as_array().unwrap().len() == 3);
            assert_eq!(json["leading"] == true, json["validUntilBootMs"].is_u64());
            versions.insert(text);
            reads += 1;
        }
        is_over.store(true, Ordering::SeqCst);
    });
    figure(
        "leadership file",
        &format!("{} versions in {reads} reads, none torn, in {} ms", versions.len(), boot_ms() - began),
    );
    assert!(versions.len() >= wanted);
    let left = std::fs::read_dir(directory.path()).unwrap().count();
    assert!(left <= 2, "{left} files, expected the file and at most one temporary file");
    a.term();
    assert_eq!(a.wait_exit(SLOW), 0);
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "all files are removed on exit");
}

#[test]
#[ignore = "needs redis"]
fn the_file_of_a_killed_process_expires_on_its_own() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let (path, other) = (directory.join("a.json"), directory.join("b.json"));
    let a = replica(&nodes, "stale", "a", &path, &TIMING);
    a.wait_elected(1, SLOW);
    let b = replica(&nodes, "stale", "b", &other, &TIMING);
    eventually("the file shows it leading", SLOW, || read(&path).filter(|file| shows_leading(file, boot_ms())));
    eventually("the other file names the leader", SLOW, || read(&other).filter(|file| file["holder"] == "a"));
    // Each extend updates the file.
    let until = |file: &Json| file["validUntilBootMs"].as_u64().unwrap_or(0);
    let first = until(&read(&path).unwrap());
    wait_until("an extend updates the file", SLOW, || until(&read(&path).unwrap()) > first);
    let killed = a.kill9();
    let left = read(&path).expect("the file is left behind");
    assert!(left["leading"] == true);
    let won = b.wait_elected(1, SLOW).number("boot_ms").unwrap();
    assert_safe!(until(&left) <= won, "the file was valid until {} and b won at {won}", until(&left));
    assert_safe!(!shows_leading(&left, won));
    figure(
        "leadership file",
        &format!(
            "kill -9: the file expired after {} ms, {} ms before the next leader",
            until(&left).saturating_sub(killed),
            won - until(&left)
        ),
    );
    eventually("b's file shows it leading", SLOW, || read(&other).filter(|file| shows_leading(file, boot_ms())));
}

#[test]
#[ignore = "needs redis"]
fn a_missing_directory_causes_a_warning_and_no_step_down() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let (inner, moved) = (directory.join("inner"), directory.join("away"));
    std::fs::create_dir(&inner).unwrap();
    let path = inner.join("leader.json");
    let a = replica(&nodes, "away", "a", &path, &TIMING);
    a.wait_elected(1, SLOW);
    eventually("the file shows it leading", SLOW, || read(&path).filter(|file| shows_leading(file, boot_ms())));
    std::fs::rename(&inner, &moved).unwrap();
    assert_leads_despite_write_errors(&a);
    std::fs::create_dir(&inner).unwrap();
    a.wait_for_message("leadership file written again", 1, SLOW);
    eventually("the file is fresh", SLOW, || read(&path).filter(|file| shows_leading(file, boot_ms())));
    assert_eq!(a.logged("stepped down").len(), 0);
}

fn assert_leads_despite_write_errors(a: &Replica) {
    let failed = || a.metric("leadership_file_errors_total", &[]);
    let before = failed();
    wait_until("writes fail", SLOW, || failed() >= before + 3.0);
    stays_true("it keeps leading", Duration::from_secs(2), || a.leads());
    assert_eq!(a.logged("leadership file cannot be written").len(), 1, "expected exactly one warning");
}

/// A file system of a few kilobytes, which is unmounted on drop.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(path: PathBuf) -> Self {
        std::fs::create_dir(&path).unwrap();
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=16k", "tiny"]).arg(&path);
        let mounted = run("mount", mount, SLOW);
        assert_eq!(mounted.code, 0, "{}", mounted.stderr);
        Self(path)
    }

    fn fill(&self) {
        // The write fails once the disk is full.
        let _ = std::fs::write(self.0.join("filler"), vec![b'x'; 64 * 1024]);
    }

    fn clear(&self) {
        std::fs::remove_file(self.0.join("filler")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let mut umount = Command::new("umount");
        umount.arg("--lazy").arg(&self.0);
        let _ = run("umount", umount, SLOW);
    }
}

#[test]
#[ignore = "needs root"]
fn with_a_full_disk_the_leader_keeps_leading_and_a_wrong_file_is_removed_as_root() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let disk = SmallDisk::mount(directory.join("disk"));
    let path = disk.0.join("leader.json");
    let a = replica(&nodes, "full", "a", &path, &TIMING);
    a.wait_elected(1, SLOW);
    eventually("the file shows it leading", SLOW, || read(&path).filter(|file| shows_leading(file, boot_ms())));
    disk.fill();
    assert_leads_despite_write_errors(&a);
    let stale = read(&path).expect("the last written version remains");
    assert!(stale["leading"] == true && !shows_leading(&stale, boot_ms()), "it has expired: {stale}");
    disk.clear();
    a.wait_for_message("leadership file written again", 1, SLOW);
    eventually("the file is fresh", SLOW, || read(&path).filter(|file| shows_leading(file, boot_ms())));
    disk.fill();
    assert_eq!(a.command(&["resign", "--for", "30s"]).code, 0);
    wait_until("the file no longer shows it leading", SLOW, || read(&path).is_none_or(|file| file["leading"] == false));
    a.term();
    assert_eq!(a.wait_exit(SLOW), 0);
}

#[test]
#[ignore = "needs root"]
fn a_bind_mounted_file_is_updated_as_root() {
    let (nodes, directory) = (Servers::start(1), TempDir::new());
    let (outside, inside) = (directory.write("outside", &"x".repeat(5000)), directory.write("inside", ""));
    let script = r#"mount --bind "$1" "$2" &&
        exec "$0" run --lock job --ttl 1s --listen off --control off --leadership-file "$2" --redis "$3""#;
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script]).args([&binary(), &outside, &inside]).arg(nodes[0].url());
    let replica = Process::start("replica", command);
    eventually("the file shows it leading", SLOW, || {
        serde_json::from_slice::<Json>(&std::fs::read(&outside).ok()?).ok().filter(|file| file["leading"] == true)
    });
    replica.signal(rustix::process::Signal::TERM);
    assert_eq!(replica.wait_exit(SLOW), 0);
    assert_eq!(read(&outside).unwrap()["leading"], false);
}
