//! The probe endpoints. Each response body gives a human-readable reason.

use axum::http::StatusCode;
use axum::response::Response;

use super::endpoints::Endpoints;
use super::response::line;
use crate::clock::Moment;
use crate::program::kubernetes::Routing;
use crate::program::proxy::Status;

/// Serves `/readyz`: 200 while this replica leads, and 503 otherwise.
pub(super) fn ready(endpoints: &Endpoints) -> Response {
    let (leadership, now) = endpoints.leadership();
    line(ok_if(leadership.is_leading(now)), endpoints.watch.reason(&leadership, now))
}

/// Serves `/healthz`: 200 if a quorum was reachable within the last TTL, on leaders and standbys alike.
pub(super) fn healthy(endpoints: &Endpoints) -> Response {
    let (leadership, now) = endpoints.leadership();
    let age = leadership.quorum_seen.map(|seen| now.since(seen));
    line(ok_if(age.is_some_and(|age| age <= endpoints.ttl)), endpoints.watch.reason(&leadership, now))
}

/// Serves `/startupz`: 200 once a quorum has been reached.
pub(super) fn started(endpoints: &Endpoints) -> Response {
    let (leadership, now) = endpoints.leadership();
    line(ok_if(leadership.quorum_seen.is_some()), endpoints.watch.reason(&leadership, now))
}

/// Serves `/livez`: 200 while the election loop is running. It ignores the backend, because restarting this replica
/// would not bring a node back.
pub(super) fn live(endpoints: &Endpoints) -> Response {
    let age = endpoints.watch.now().since(endpoints.watch.last_tick());
    if age < 2 * endpoints.ttl {
        line(StatusCode::OK, "the election loop is running")
    } else {
        let age = age.as_secs_f64();
        line(StatusCode::SERVICE_UNAVAILABLE, format_args!("the election loop has not run for {age:.1} s"))
    }
}

/// Serves `/routez`: 503 if the pod may be labelled as the leader while this replica does not lead, and 200 otherwise.
/// This keeps label-based routing correct even when the label cannot be updated. A standby also returns 503 until it
/// has reached a quorum and its app has started, so that a rollout waits, and with the proxy while it could not forward
/// a request.
pub(super) fn routed(endpoints: &Endpoints) -> Response {
    let (leadership, now) = endpoints.leadership();
    let may_be_labelled = endpoints.routing.as_ref().map(Routing::may_be_labelled);
    let leads = leadership.is_leading(now);
    // A former leader's proxy forwards requests, unless its successor has no proxy.
    let has_led = leadership.belief.is_some() || leadership.last_step_down.is_some();
    let forwards = endpoints.proxy.is_some()
        && has_led
        && leadership.holder(now).is_none_or(|holder| holder.owner.address().is_some());
    let is_recent = |at: Option<Moment>| at.is_some_and(|at| now.since(at) <= endpoints.ttl);
    let is_isolated = |proxy: &Status| !leads && !is_recent(leadership.quorum_seen.max(proxy.leader_reached()));
    match may_be_labelled {
        None if endpoints.proxy.is_some() && leadership.draining => {
            line(StatusCode::SERVICE_UNAVAILABLE, "draining: send new connections to the other replicas")
        }
        Some(_) if endpoints.routing.as_ref().is_some_and(Routing::is_leaving) => {
            line(StatusCode::SERVICE_UNAVAILABLE, "exiting after a failure of the app")
        }
        _ if endpoints.proxy.as_ref().is_some_and(is_isolated) => line(
            StatusCode::SERVICE_UNAVAILABLE,
            format_args!("the backend and the leader are unreachable; {}", endpoints.watch.reason(&leadership, now)),
        ),
        None => line(StatusCode::OK, "this replica may receive requests"),
        Some(_) if leads => line(StatusCode::OK, endpoints.watch.reason(&leadership, now)),
        Some(_) if leadership.quorum_seen.is_none() => line(
            StatusCode::SERVICE_UNAVAILABLE,
            format_args!("the backend has not been reached yet; {}", endpoints.watch.reason(&leadership, now)),
        ),
        Some(false) if endpoints.routing.as_ref().is_some_and(Routing::awaits_app) => {
            line(StatusCode::SERVICE_UNAVAILABLE, "waiting for the app to start (--app-detect)")
        }
        Some(false) => line(StatusCode::OK, "the pod is not labelled as the leader"),
        Some(true) if forwards => line(StatusCode::OK, "the proxy forwards requests to the leader"),
        Some(true) => line(
            StatusCode::SERVICE_UNAVAILABLE,
            format_args!("the pod may be labelled as the leader; {}", endpoints.watch.reason(&leadership, now)),
        ),
    }
}

fn ok_if(yes: bool) -> StatusCode {
    if yes { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}
