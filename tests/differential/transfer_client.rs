//! The client's part of a transfer.

use std::io;
use std::net::Shutdown;
use std::time::Duration;

use test_support::connection::{Connection, request};
use test_support::let_time_pass;

use crate::body_reader::BodyReader;
use crate::client::{body, reset};
use crate::exchange::Upload;
use crate::frame::{END_HEADERS, END_STREAM, Frame, HEADERS, PREFACE, encode};
use crate::transfer::{
    AfterDownload, AfterUpload, Delivery, EarlyUpload, Encoding, Latch, PausedDownload, Run, STEP_LIMIT, Transfer,
    delivery, wait_until_sent,
};

/// The time for which a client leaves a download to the socket buffers, before it reads what does not fit there.
const FIRST_READ_DELAY: Duration = Duration::from_secs(3);
/// The time in which the app may finish after each of those reads. On a busy host, the client merely pauses later.
const NEXT_READ_DELAY: Duration = Duration::from_millis(20);
/// The longest wait for the handover once the app has closed, from when on the proxy allows a pause of only 30 s.
const WAIT_AFTER_CLOSE: Duration = Duration::from_secs(15);

/// Runs the transfer with this index, and returns its receiver's view.
pub fn perform(run: &Run, id: usize, address: &str, handed_over: &Latch<()>) -> Delivery {
    let mut connection = Connection::open(address);
    connection.socket().set_read_timeout(Some(STEP_LIMIT)).unwrap();
    match run.transfer {
        Transfer::Upload(upload) => send(connection, id, upload, run),
        Transfer::Download(download) => {
            let mut body = Vec::new();
            let end = ask(&mut connection, id, download)
                .and_then(|reader| reader.read(&mut connection, &mut body, pauses(download, run, handed_over)));
            delivery(&body, download.size, end)
        }
    }
}

fn send(mut connection: Connection, id: usize, upload: EarlyUpload, run: &Run) -> Delivery {
    let (framing, bytes) = if upload.is_chunked {
        ("Transfer-Encoding: chunked".to_owned(), body(Upload::Chunked(upload.size)))
    } else {
        (format!("Content-Length: {}", upload.size), body(Upload::Length(upload.size)))
    };
    let (start, last_byte) = bytes.split_at(bytes.len() - 1);
    connection.send(request("POST /", &format!("X-Id: {id}\r\n{framing}\r\n"))).send(start);
    if upload.reads_response {
        let response = connection.response().map_err(|error| format!("no response: {error}"))?;
        if response.status() != 202 || response.text() != "accepted" {
            return Err(format!("another response: {response:?}"));
        }
        if response.header("connection") == Some("close") {
            return Err("no last byte, because curl and Node.js stop at `Connection: close`".to_owned());
        }
    }
    // The proxy drops a request whose client leaves while it is held.
    run.has_head.wait(STEP_LIMIT).ok_or("no request")?;
    let_time_pass("the last byte is late", upload.last_byte_delay);
    connection.send(last_byte);
    wait_until_sent(connection.socket());
    match upload.client_end {
        AfterUpload::Waits => {}
        // If the connection has been reset, the app reports the consequence.
        AfterUpload::HalfCloses => drop(connection.socket().shutdown(Shutdown::Write)),
        AfterUpload::Closes => drop(connection),
        AfterUpload::Resets => reset(connection),
    }
    run.app_finished.wait(STEP_LIMIT).ok_or("no end of the request")?
}

/// Requests a download, and returns the reader for its body.
fn ask(connection: &mut Connection, id: usize, download: PausedDownload) -> io::Result<BodyReader> {
    if download.encoding == Encoding::Http2 {
        let call = Frame::new(HEADERS, END_HEADERS | END_STREAM, 1, id.to_string().as_bytes());
        connection.send([PREFACE, &encode(&[Frame::settings(), call])].concat());
        return Ok(BodyReader::Http2 { may_fail_to_write: download.app_end != AfterDownload::Waits });
    }
    let head = connection.send(request("GET /", &format!("X-Id: {id}\r\n"))).head()?;
    if head.status() == 200 { Ok(BodyReader::after(&head)) } else { Err(io::Error::other(head.first_line)) }
}

/// Returns the pause after each part of a download. The long one begins as soon as the app has finished.
fn pauses<'a>(download: PausedDownload, run: &'a Run, handed_over: &'a Latch<()>) -> impl FnMut() + 'a {
    let mut read_delay = FIRST_READ_DELAY;
    let mut has_paused = false;
    move || {
        if has_paused {
            let_time_pass("the client reads slowly", download.read_pause);
        } else if run.app_finished.wait(std::mem::replace(&mut read_delay, NEXT_READ_DELAY)).is_some() {
            // A handover that waits for this client therefore fails the test.
            handed_over.wait(if download.app_end == AfterDownload::Waits { 3 * STEP_LIMIT } else { WAIT_AFTER_CLOSE });
            let_time_pass("the client pauses", download.pause);
            has_paused = true;
        }
    }
}
