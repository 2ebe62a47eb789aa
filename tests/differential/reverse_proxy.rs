//! nginx as the client of Python servers that close their connections without announcing it.

use test_support::connection::{Connection, request};
use test_support::{figure, scale};

use crate::exchange::Exchange;
use crate::load::assert_all_succeed;
use crate::nginx::Nginx;
use crate::routes::Routes;
use crate::servers::{Kind, Server};

#[test]
#[ignore = "needs nginx, tornado"]
fn no_request_from_nginx_to_tornado_fails() {
    send_through_nginx(Kind::Tornado);
}

#[test]
#[ignore = "needs nginx, uwsgi"]
fn no_request_from_nginx_to_uwsgi_fails() {
    send_through_nginx(Kind::Uwsgi);
}

#[test]
#[ignore = "needs gunicorn, nginx"]
fn no_request_from_nginx_to_gunicorn_fails() {
    send_through_nginx(Kind::Gunicorn);
}

fn send_through_nginx(kind: Kind) {
    let server = Server::start(kind);
    let routes = Routes::start("http", &server.address());
    let count = scale().pick(500, 20_000);
    let target = Exchange::plain("GET").target();
    let get = request(&format!("GET {target}"), "Connection: close\r\n");
    let post = request(&format!("POST {target}"), "Connection: close\r\nContent-Length: 5\r\n") + "order";
    for route in routes.proxied() {
        let nginx = Nginx::in_front_of(&route.address);
        let what = format!("nginx to {kind:?} {}", route.name);
        assert_all_succeed(&what, count, 8, |number| {
            Connection::open(&nginx.address()).exchange(if number % 2 == 0 { &get } else { &post })
        });
        figure(&what, &format!("0 of {count} requests failed"));
    }
}
