//! The Lease backend. It maps the calls of the CAS backend to GET, POST and PUT on a `coordination.k8s.io/v1` Lease,
//! and watches the Lease for changes.
//!
//! The CAS version is the whole object as it was read. A PUT sends it back, so that the server checks `uid` and
//! `resourceVersion`, and fields set by others are preserved. Without the `uid`, a late PUT would recreate a deleted
//! Lease.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::Uri;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tracing::warn;

use super::api::{Api, Objects};
use super::failure::Failure;
use super::lease_mirror::LOCK;
use super::notation::timestamp;
use super::pod::TOKEN;
use super::rbac::{self, Permission};
use super::watching::keep_watching;
use crate::backend::cas::{Called, CasNode, Job, Store};
use crate::backend::redis::error::Failure as BackendFailure;
use crate::backoff::sleep;
use crate::metrics::publishing::Code;
use crate::wall_clock;
use redleader_core::cas::{Call, Entry, Response, Stored};
use redleader_core::kind::{Cause, Kind};
use redleader_core::moment::micros;
use redleader_core::name::Owner;
use redleader_core::timing::Timing;

/// The duration assumed for a Lease that specifies none, which is client-go's default.
const DEFAULT_DURATION: Duration = Duration::from_secs(15);

/// The time by which the watch may lag behind a response before it is restarted.
const MAX_WATCH_LAG: Duration = Duration::from_secs(2);

/// The Lease that stores the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseLock {
    /// The Lease's namespace.
    pub namespace: String,
    /// The Lease's name, which is also the lock name.
    pub name: String,
    /// The HTTP proxy in front of the API server.
    pub proxy: Option<Uri>,
}

impl LeaseLock {
    /// Returns the name under which the Lease appears as a node.
    #[must_use]
    pub fn node(&self) -> String {
        format!("lease {}/{}", self.namespace, self.name)
    }

    /// Creates the backend node with its own API client. Must be called inside the tokio runtime that polls it.
    ///
    /// # Errors
    /// Fails with a [`ConnectError`](super::ConnectError) if this process is not running in a pod.
    pub fn connect(&self, timing: &Timing) -> io::Result<CasNode> {
        // The client must time out before the election does, so that it drops connections that may be dead.
        let api =
            Api::connect(self.proxy.as_ref()).map_err(io::Error::other)?.for_lock(timing.round_timeout() * 9 / 10);
        Ok(CasNode::new(
            Arc::new(LeaseStore {
                api,
                lease: self.clone(),
                answered: watch::Sender::new(0),
                watched: watch::Sender::new(0),
            }),
            timing,
        ))
    }

    /// Describes the missing RBAC permissions and the rules that grant them in one line. Returns `None` if none is
    /// missing.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn missing_permissions(&self, api: &Api) -> Result<Option<String>, Failure> {
        let needed = ["get", "watch", "update", "create"].map(|verb| Permission::on_lease(verb, &self.name));
        rbac::missing_rules(api, &self.namespace, &needed).await
    }
}

struct LeaseStore {
    api: Api,
    lease: LeaseLock,
    /// The `resourceVersion` of the latest response, and of the latest watch event.
    answered: watch::Sender<u64>,
    watched: watch::Sender<u64>,
}

impl Store for LeaseStore {
    fn call(self: Arc<Self>, call: Call) -> Job<Called> {
        Box::pin(async move { Ok((self.send(call).await?, self.time_us())) })
    }

    fn watch(self: Arc<Self>, changes: mpsc::Sender<Option<Stored>>) -> Job<()> {
        let watched = self.watched.clone();
        let note = move |object: Option<Value>| {
            watched.send_modify(|version| *version = object.as_ref().map_or(*version, resource_version));
            // Ignore a Lease that cannot be used as a lock. The next call reports the error.
            if let Ok(stored) = object.map(read).transpose() {
                let _ = changes.try_send(stored);
            }
            Ok(())
        };
        Box::pin(async move {
            let leases = self.leases();
            tokio::join!(
                keep_watching(&self.api, &leases, &self.lease.name, note),
                self.restart_lagging_watch(),
                self.report_permissions()
            );
        })
    }
}

impl LeaseStore {
    fn leases(&self) -> Objects<'_> {
        self.api.objects::<Lease>(Some(&self.lease.namespace))
    }

    async fn send(&self, call: Call) -> Result<Response, BackendFailure> {
        let (leases, name) = (self.leases(), &self.lease.name);
        let sent = match &call {
            Call::Read => leases.find(name).await,
            Call::Create(entry) => {
                let new = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}});
                leases.create(&with_entry(new, entry)).await.map(Some)
            }
            Call::Replace(version, entry) => {
                let object = serde_json::from_str(version).expect("a version is valid JSON");
                leases.replace(name, &with_entry(object, entry)).await.map(Some)
            }
        };
        match sent {
            Ok(Some(object)) => {
                self.answered.send_replace(resource_version(&object));
                read(object).map(Response::Found)
            }
            Ok(None) => Ok(Response::Missing),
            Err(Failure { code: Code::Conflict, .. }) => Ok(Response::Conflict),
            Err(Failure { code: Code::NotFound, .. }) if matches!(call, Call::Replace(..)) => Ok(Response::Missing),
            Err(Failure { code, text }) => Err(BackendFailure::new(kind_of(code), text)),
        }
    }

    /// Restarts the watch if it misses a version that a response has shown. Nothing else reveals that its API server has
    /// vanished.
    async fn restart_lagging_watch(&self) {
        let mut answered = self.answered.subscribe();
        while answered.changed().await.is_ok() {
            let version = *answered.borrow_and_update();
            sleep(MAX_WATCH_LAG).await;
            if *self.watched.borrow() < version {
                self.api.restart_watches();
            }
        }
    }

    /// Returns the local time in microseconds, clamped to the one-second range of the server's `Date` header.
    fn time_us(&self) -> u64 {
        let own = wall_clock::now();
        let time = self.api.date().map_or(own, |date| own.clamp(date, date + Duration::from_secs(1)));
        micros(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
    }

    /// Logs missing RBAC permissions. A missing `watch` permission would otherwise go unnoticed.
    async fn report_permissions(&self) {
        if let Ok(Some(missing)) = self.lease.missing_permissions(&self.api).await {
            warn!(reason = %missing, "rights are missing: grant them in the Role; retrying meanwhile");
        }
    }
}

const fn kind_of(code: Code) -> Kind {
    match code {
        Code::Timeout => Kind::Timeout,
        Code::Connect | Code::Tls | Code::Server => Kind::Exact(Cause::ApiAway),
        Code::Unauthorized => Kind::Exact(Cause::ApiToken),
        Code::Forbidden => Kind::Exact(Cause::ApiForbidden),
        Code::TooMany => Kind::Exact(Cause::ApiBusy),
        Code::BadRequest | Code::NotFound | Code::Conflict | Code::Unprocessable | Code::Other => Kind::Unknown,
    }
}

/// Returns the `resourceVersion`, which increases for each object, or 0 if it is not a number.
fn resource_version(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// Converts a Lease into a CAS entry and its version.
fn read(object: Value) -> Result<Stored, BackendFailure> {
    let lease =
        Lease::deserialize(&object).map_err(|err| BackendFailure::new(Kind::Unknown, format!("not a Lease: {err}")))?;
    let (annotations, spec) = (lease.metadata.annotations.unwrap_or_default(), lease.spec.unwrap_or_default());
    if spec.strategy.is_some() || annotations.contains_key(LOCK) {
        return Err(BackendFailure::new(
            Kind::Exact(Cause::NoLock),
            format!("it has a strategy, or the annotation {LOCK}"),
        ));
    }
    let Some(uid) = lease.metadata.uid.filter(|_| lease.metadata.resource_version.is_some()) else {
        return Err(BackendFailure::new(Kind::Unknown, "the Lease has no uid or no resourceVersion"));
    };
    let seconds = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
    let holder = spec.holder_identity.filter(|holder| !holder.is_empty()).map(|holder| Owner::found(&holder));
    // A release that predates the object came from a backup or a manifest, so it is no evidence about the last holder.
    let (renewed, created) = (spec.renew_time.map(|time| time.0), lease.metadata.creation_timestamp.map(|time| time.0));
    let is_stale_release = renewed < created && holder.as_ref().is_none_or(Owner::is_reservation);
    let (holder, renewed) = if is_stale_release { (None, None) } else { (holder, renewed) };
    let entry = Entry {
        holder,
        duration: seconds.map_or(DEFAULT_DURATION, Duration::from_secs),
        // If the annotation is missing or corrupt, the API server's clock still keeps tokens increasing.
        token: annotations
            .get(TOKEN)
            .and_then(|token| token.parse().ok())
            .filter(|token| *token < 1 << 52)
            .unwrap_or(0),
        renewed_us: renewed.and_then(|time| u64::try_from(time.as_microsecond()).ok()).unwrap_or(0),
    };
    Ok(Stored { object: uid.into(), is_restored: renewed < created, version: object.to_string().into(), entry })
}

/// Writes `entry` into the Lease object, following client-go's conventions.
fn with_entry(mut object: Value, entry: &Entry) -> Value {
    let before = LeaseSpec::deserialize(&object["spec"]).unwrap_or_default();
    let holder = entry.holder.as_ref().map_or("", Owner::as_str);
    let now = MicroTime(timestamp(SystemTime::UNIX_EPOCH + Duration::from_micros(entry.renewed_us)));
    let is_new = before.holder_identity.as_deref() != Some(holder);
    let is_transition = is_new && entry.holder.as_ref().is_some_and(|holder| holder.identity().is_some());
    let spec = &mut object["spec"];
    spec["holderIdentity"] = json!(holder);
    spec["leaseDurationSeconds"] = json!(entry.duration.as_millis().div_ceil(1000));
    spec["leaseTransitions"] = json!(before.lease_transitions.unwrap_or(0).saturating_add(is_transition.into()));
    spec["renewTime"] = json!(now);
    if is_new {
        spec["acquireTime"] = json!(now);
    }
    object["metadata"]["annotations"][TOKEN] = json!(entry.token.to_string());
    object
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn an_entry_round_trips_through_any_lease(holder: Option<String>, seconds: Option<i32>, token: String) {
            let metadata = json!({"uid": "u", "resourceVersion": "1", "annotations": {TOKEN: token}});
            let spec = json!({"holderIdentity": holder, "leaseDurationSeconds": seconds, "leaseTransitions": seconds});
            let theirs = json!({"metadata": metadata, "spec": spec});
            prop_assert!(read(theirs.clone()).unwrap().entry.token < 1 << 52);
            let holder = Some(Owner::found("a:"));
            let ours = Entry { holder, duration: DEFAULT_DURATION, token: 7, renewed_us: 1 << 50 };
            prop_assert_eq!(read(with_entry(theirs, &ours)).unwrap().entry, ours);
        }
    }
}
