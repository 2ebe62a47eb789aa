//! A scripted version of `tests/programs/apps/echo.go`. It does what the real servers cannot be told to do: resets, pauses,
//! trailers, HTTP/1.0 responses, and bodies that end with the connection.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Read as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use test_support::connection::{Connection, Message};
use test_support::let_time_pass;

use crate::apps::App;
use crate::client::{chunks, reset};
use crate::exchange::content;

/// The lines that the real servers would print.
pub type Log = Arc<Mutex<Vec<String>>>;

/// The fate of a connection after an exchange.
enum Next {
    Keep,
    Close,
    Reset,
}

pub fn start(log: Log) -> App {
    App::scripted(move |mut connection| {
        while let Ok(head) = connection.head() {
            match serve(&mut connection, &head, &log) {
                Next::Keep => {}
                Next::Close => return,
                Next::Reset => return reset(connection),
            }
        }
    })
}

/// Reads the body of a request.
pub fn read_body(connection: &mut Connection, head: &Message) -> io::Result<Vec<u8>> {
    let mut body = vec![0; head.header("content-length").map_or(0, |length| length.parse().unwrap())];
    connection.0.read_exact(&mut body)?;
    if head.header("transfer-encoding").is_some() {
        while let Some(chunk) = connection.chunk()? {
            body.extend(chunk);
        }
        while !connection.line()?.is_empty() {}
    }
    Ok(body)
}

fn serve(connection: &mut Connection, head: &Message, log: &Log) -> Next {
    let id = head.header("x-id");
    let report_body = |body: &str| log.lock().unwrap().push(json!({"id": id, "body": body}).to_string());
    log.lock().unwrap().push(json!({"id": id, "line": head.first_line, "headers": head.headers}).to_string());
    let query: HashMap<&str, &str> =
        head.first_line.split([' ', '?', '&']).filter_map(|parameter| parameter.split_once('=')).collect();
    if query["end"] == "early" {
        report_body("unread");
        connection.send("HTTP/1.1 413 Content Too Large\r\nContent-Length: 9\r\n\r\ntoo large");
        return Next::Close;
    }
    let Ok(body) = read_body(connection, head) else {
        report_body("broken");
        return Next::Close;
    };
    let mut hasher = DefaultHasher::new();
    hasher.write(&body);
    report_body(&format!("{:x}", hasher.finish()));
    respond(connection, head, &query)
}

fn respond(connection: &mut Connection, request: &Message, query: &HashMap<&str, &str>) -> Next {
    let pause = || let_time_pass("the app is slow", Duration::from_millis(query["pause"].parse().unwrap()));
    pause();
    match query["end"] {
        "close-before-head" => return Next::Close,
        "reset-before-head" => return Next::Reset,
        _ => {}
    }
    let status = query["status"];
    let body = content(query["size"].parse().unwrap());
    let is_http_11 = request.first_line.ends_with("HTTP/1.1");
    let can_have_body = !["204", "304"].contains(&status);
    let is_chunked = can_have_body && is_http_11 && ["stream", "trailer"].contains(&query["framing"]);
    let framing = match query["framing"] {
        "length" | "http-1.0" => format!("Content-Length: {}\r\n", body.len()),
        "trailer" => "Trailer: X-Checksum\r\nTransfer-Encoding: chunked\r\n".to_owned(),
        _ if is_chunked => "Transfer-Encoding: chunked\r\n".to_owned(),
        _ => String::new(),
    };
    let version = if query["framing"] == "http-1.0" { "HTTP/1.0" } else { "HTTP/1.1" };
    connection.send(format!("{version} {status} As Asked\r\nset-cookie: b=2\r\nSET-COOKIE: a=1\r\n{framing}\r\n"));
    if !request.first_line.starts_with("HEAD ") {
        let encode = |part: &[u8]| if is_chunked { chunks(part) } else { part.to_vec() };
        let (first, second) = body.split_at(body.len() / 2);
        pause();
        connection.send(encode(first));
        pause();
        match query["end"] {
            "close-in-body" => return Next::Close,
            "reset-in-body" => return Next::Reset,
            _ => connection.send(encode(second)),
        };
        if is_chunked {
            connection.send(if query["framing"] == "trailer" { "0\r\nX-Checksum: 42\r\n\r\n" } else { "0\r\n\r\n" });
        }
    }
    let is_delimited = is_chunked || query["framing"] == "length" || !can_have_body;
    if is_http_11 && is_delimited && request.header("connection") != Some("close") { Next::Keep } else { Next::Close }
}
