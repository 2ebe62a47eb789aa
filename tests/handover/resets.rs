//! A broken transfer on a `tcp` port ends with a reset. After an end of file, the other side would take it as complete.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use test_support::{SOON, eventually};

use crate::callers::{open_socket, reset};
use crate::pod::{Pod, Template};

const TCP: Template = Template { protocol: Some("tcp"), ..Template::LONG_TTL };
const CHUNK: [u8; 1000] = [b'x'; 1000];

/// Both ends of a proxied connection.
struct Ends {
    client: TcpStream,
    app: TcpStream,
}

impl Ends {
    fn connect(through: &Pod, listener: &TcpListener) -> Self {
        let mut client = open_socket(through);
        // The leader may also connect to check its app, so one byte marks the client's connection.
        client.write_all(b"!").unwrap();
        let app = eventually("the proxy connects to the app", SOON, || {
            let (mut app, _) = listener.accept().ok()?;
            app.set_read_timeout(Some(SOON)).unwrap();
            (app.read(&mut [0]).unwrap() == 1).then_some(app)
        });
        app.set_write_timeout(Some(SOON)).unwrap();
        Self { client, app }
    }
}

#[test]
#[ignore = "needs redis"]
fn the_app_sees_a_reset_when_the_client_resets_an_upload() {
    let (_nodes, pods) = TCP.pair_of(Template::start_without_app);
    let listener = listen(&pods[0]);
    for through in &pods {
        let Ends { client, app } = Ends::connect(through, &listener);
        transfer_chunk(&client, &app);
        reset(client);
        assert_ends_with_reset(&app, through);
    }
}

#[test]
#[ignore = "needs redis"]
fn the_client_sees_a_reset_when_the_app_resets_a_download() {
    let (_nodes, pods) = TCP.pair_of(Template::start_without_app);
    let listener = listen(&pods[0]);
    for through in &pods {
        let Ends { client, app } = Ends::connect(through, &listener);
        transfer_chunk(&app, &client);
        reset(app);
        assert_ends_with_reset(&client, through);
    }
}

#[test]
#[ignore = "needs redis"]
fn the_client_sees_a_reset_when_a_handover_cuts_a_download() {
    let (_nodes, pods) = TCP.pair_of(Template::start_without_app);
    let listener = listen(&pods[0]);
    let downloads = pods.each_ref().map(|through| Ends::connect(through, &listener));
    for Ends { client, app } in &downloads {
        transfer_chunk(client, app);
        transfer_chunk(app, client);
    }
    std::thread::scope(|scope| {
        for download in &downloads {
            scope.spawn(|| send_until_cut(&download.app));
        }
        pods[0].resign();
        for (download, through) in downloads.iter().zip(&pods) {
            assert_ends_with_reset(&download.client, through);
        }
    });
}

/// Listens in place of the leader's app.
pub fn listen(leader: &Pod) -> TcpListener {
    let listener = TcpListener::bind(leader.app_address()).unwrap();
    listener.set_nonblocking(true).unwrap();
    listener
}

#[track_caller]
fn transfer_chunk(mut from: &TcpStream, mut to: &TcpStream) {
    from.write_all(&CHUNK).unwrap();
    to.read_exact(&mut [0; CHUNK.len()]).unwrap();
}

fn send_until_cut(mut app: &TcpStream) {
    eventually("the proxy ends the app's connection", SOON, || app.write_all(&CHUNK).err());
}

#[track_caller]
fn assert_ends_with_reset(mut socket: &TcpStream, through: &Pod) {
    let end = io::copy(&mut socket, &mut io::sink()).map_err(|err| err.kind());
    assert_eq!(end, Err(ErrorKind::ConnectionReset), "through {}", through.sidecar.identity());
}
