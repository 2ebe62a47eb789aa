//! The Lease backend. It maps the calls of the CAS backend to GET, POST and PUT on a `coordination.k8s.io/v1` Lease,
//! and watches the Lease for changes.
//!
//! The CAS version is the whole object as it was read. A PUT sends it back, so that the server checks `uid` and
//! `resourceVersion`, and fields set by others are preserved. Without the `uid`, a late PUT would recreate a deleted
//! Lease.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, Time};
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize as _;
use serde_json::{Value, json};
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tracing::warn;

use super::access::Origin;
use super::client::{Api, Objects};
use super::cluster::Cluster;
use super::error::ConnectError;
use super::failure::{Detail, Failure};
use super::notation::{LOCK, TOKEN, is_object_name, timestamp};
use super::permission::{self, Permission};
use super::watching::keep_watching;
use crate::backend::cas::{Called, CasNode, Change, Job, Store};
use crate::backend::redis::error::Failure as BackendFailure;
use crate::clock::{self, wall_clock};
use crate::util::backoff::sleep;
use redleader_core::api_code::Code;
use redleader_core::backend_kind::BackendKind;
use redleader_core::cas::{Call, Entry, Response, Stored};
use redleader_core::kind::{Cause, Kind};
use redleader_core::moment::micros;
use redleader_core::name::Owner;
use redleader_core::timing::Timing;

/// The minimum TTL. The node timeout is a fifth of the TTL, and an API server needs at least a second.
pub(crate) const MIN_TTL: Duration = Duration::from_secs(5);
/// The minimum extend interval, because each write advances `renewTime` to a later second.
pub(crate) const MIN_EXTEND_INTERVAL: Duration = Duration::from_secs(1);
/// The default lease duration of client-go. It is the default TTL, and is assumed for a Lease that specifies none.
pub(crate) const DEFAULT_DURATION: Duration = Duration::from_secs(15);

/// The time by which the watch may lag behind a response, and the polling interval beyond that.
const MAX_WATCH_LAG: Duration = Duration::from_secs(2);
/// The number of polls between two restarts of a lagging watch.
const POLLS_PER_RESTART: u32 = 15;

/// The value from which a token annotation counts as corrupt.
const TOKEN_LIMIT: u64 = 1 << 52;

/// The Lease that stores the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseLock {
    /// The Lease's namespace.
    pub namespace: String,
    /// The Lease's name, which is also the lock name.
    pub name: String,
    /// The way to reach the API server.
    pub cluster: Cluster,
    /// False if the namespace is the default of the service account or of the context.
    is_namespace_given: bool,
}

/// An error from parsing the name of a Lease.
#[derive(Debug, Error)]
pub enum LeaseNameError {
    /// The name or the namespace is not a valid object name.
    #[error("must be NAME or NAMESPACE/NAME, with only a-z, 0-9, `-` and `.`")]
    Form,
    /// The settings that have the default namespace cannot be loaded.
    #[error(transparent)]
    Cluster(#[from] ConnectError),
    /// The default namespace is not a valid object name.
    #[error("has no valid default namespace: write NAMESPACE/NAME")]
    DefaultNamespace,
}

impl LeaseLock {
    /// Parses `NAME` or `NAMESPACE/NAME`. The default namespace is that of the service account or of the context.
    ///
    /// # Errors
    /// Fails if a name is invalid, or if the default namespace is needed and unknown.
    pub fn parse(text: &str, cluster: Cluster) -> Result<Self, LeaseNameError> {
        let (namespace, name) = match text.split_once('/') {
            Some((namespace, name)) => (Some(namespace), name),
            None => (None, text),
        };
        let is_valid = namespace.is_none_or(is_object_name) && is_object_name(name);
        if !is_valid {
            return Err(LeaseNameError::Form);
        }

        let is_namespace_given = namespace.is_some();
        let namespace = match namespace {
            Some(namespace) => namespace.to_owned(),
            None => cluster.origin()?.namespace,
        };
        if !is_object_name(&namespace) {
            return Err(LeaseNameError::DefaultNamespace);
        }

        Ok(Self { namespace, name: name.to_owned(), cluster, is_namespace_given })
    }

    /// Returns the Lease's server and namespace, and where they came from.
    ///
    /// # Errors
    /// Same as [`Cluster::origin`].
    pub fn origin(&self) -> Result<Origin, ConnectError> {
        let origin = self.cluster.origin()?;
        Ok(if self.is_namespace_given { origin.in_namespace(&self.namespace, "the Lease's name") } else { origin })
    }

    /// Returns the name under which the Lease appears as a node.
    #[must_use]
    pub fn node(&self) -> String {
        BackendKind::lease_node(&self.namespace, &self.name)
    }

    /// Creates the backend node with its own API client. Must be called inside the tokio runtime that polls it.
    ///
    /// # Errors
    /// Fails with a [`ConnectError`] if the API client cannot be set up.
    pub fn connect(&self, timing: &Timing) -> io::Result<CasNode> {
        // The client must time out before the election does, so that it drops connections that may be dead.
        let request_timeout = timing.round_timeout() * 9 / 10;
        let api = Api::connect(&self.cluster).map_err(io::Error::other)?.for_lock(request_timeout);

        let store =
            LeaseStore { api, lease: self.clone(), answered: watch::Sender::new(0), watched: AtomicU64::new(0) };
        Ok(CasNode::new(Arc::new(store), timing))
    }

    /// Describes the missing RBAC permissions and the rules that grant them in one line. Returns `None` if none is
    /// missing.
    ///
    /// # Errors
    /// Fails if the API server is unavailable.
    pub async fn missing_permissions(&self, api: &Api, verbs: &[&'static str]) -> Result<Option<String>, Failure> {
        let needed: Vec<_> = verbs.iter().map(|verb| Permission::on_lease(verb, &self.name)).collect();
        permission::missing_rules(api, &self.namespace, &needed).await
    }

    /// Sends the write of an election as a dry run, and returns its duration.
    ///
    /// # Errors
    /// Fails with the server's message if it rejects the write, and also if admission alters it.
    pub async fn try_write(&self, api: &Api) -> Result<Duration, Failure> {
        let leases = api.objects::<Lease>(Some(&self.namespace)).dry_run();
        let holder = Some(Owner::found("redleader-doctor"));
        let entry = Entry { holder, duration: DEFAULT_DURATION, token: 1, renewed_us: unix_us(wall_clock::now()) };

        let mut is_retry = false;
        loop {
            let found = leases.find(&self.name).await?;
            let began = clock::now();
            let written = match found {
                None => leases.create(&self.new_object(&entry)).await,
                Some(object) => leases.replace(&self.name, &with_entry(object, &entry)).await,
            };

            match written {
                Err(failure) if failure.code != Code::Conflict => return Err(failure),
                Ok(written) if entry_of(&written).is_ok_and(|written| written != entry) => {
                    return Err(Failure::new(Code::Other, Cause::Altered.cause()));
                }
                // The leader has extended meanwhile. If that keeps happening, the duration shows that writes are slow.
                Err(_) if !is_retry => is_retry = true,
                Ok(_) | Err(_) => return Ok(clock::now().since(began)),
            }
        }
    }

    /// Returns the server's error if etcd accepts no writes, which a dry run does not reveal. It creates the Lease only
    /// if a dry run has shown that it exists, so the write reaches etcd and fails there either way.
    pub async fn storage_error(&self, api: &Api, quarantine: Duration) -> Option<Failure> {
        let leases = || api.objects::<Lease>(Some(&self.namespace));
        // If the Lease is deleted just now, this starts the same quarantine as a replica would.
        let marker = self.new_object(&Entry::marker(quarantine, 0, unix_us(wall_clock::now())));

        let dry_run_failure = leases().dry_run().create::<Value>(&marker).await.err()?;
        let exists = dry_run_failure.code == Code::Conflict;
        if !exists {
            return None;
        }

        let failure = leases().create::<Value>(&marker).await.err()?;
        (failure.code == Code::Server).then_some(failure)
    }

    fn new_object(&self, entry: &Entry) -> Value {
        let empty = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": self.name}});
        with_entry(empty, entry)
    }
}

/// The store of the CAS backend for one Lease.
struct LeaseStore {
    api: Api,
    lease: LeaseLock,
    /// The `resourceVersion` of the latest response.
    answered: watch::Sender<u64>,
    /// The highest `resourceVersion` of any watch event.
    watched: AtomicU64,
}

impl Store for LeaseStore {
    fn call(self: Arc<Self>, call: Call) -> Job<Called> {
        Box::pin(async move {
            let response = self.send(call).await?;
            Ok((response, self.time_us()))
        })
    }

    fn watch(self: Arc<Self>, changes: mpsc::Sender<Change>) -> Job<()> {
        Box::pin(async move {
            let on_change = |object: Option<Value>, previous: Option<Value>| {
                self.forward_watch_event(object, previous, &changes);
                Ok(())
            };
            let leases = self.leases();
            let watch = keep_watching(&self.api, &leases, &self.lease.name, on_change);
            tokio::join!(watch, self.poll_while_watch_lags(&changes), self.report_permissions());
        })
    }
}

impl LeaseStore {
    fn leases(&self) -> Objects<'_> {
        self.api.objects::<Lease>(Some(&self.lease.namespace))
    }

    /// Passes a watch event to the backend. `object` is `None` if the Lease was deleted.
    fn forward_watch_event(&self, object: Option<Value>, previous: Option<Value>, changes: &mpsc::Sender<Change>) {
        if let Some(object) = &object {
            let version = resource_version(object);
            self.watched.fetch_max(version, Ordering::Relaxed);
            let is_outdated = version < *self.answered.borrow();
            if is_outdated {
                return;
            }
        }

        // Skip a Lease that cannot be used as a lock. The next call reports the error.
        let Ok(stored) = object.map(read).transpose() else { return };
        let previous = previous.and_then(|previous| read(previous).ok());
        let _ = changes.try_send(Change { previous, stored });
    }

    /// Sends a call as a GET, POST or PUT, and classifies the response.
    async fn send(&self, call: Call) -> Result<Response, BackendFailure> {
        let leases = self.leases();
        let name = &self.lease.name;
        let sent = match &call {
            Call::Read => leases.find(name).await,
            Call::Create(entry) => leases.create(&self.lease.new_object(entry)).await.map(Some),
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
            Err(failure) => Err(BackendFailure::new(kind_of(&failure, self.api.uses_kubeconfig()), failure.text)),
        }
    }

    /// Polls the Lease while the watch misses a version that a response has shown, and restarts the watch now and then.
    /// Nothing else reveals that its API server has vanished.
    async fn poll_while_watch_lags(&self, changes: &mpsc::Sender<Change>) {
        let mut answered = self.answered.subscribe();
        let mut polls = 0_u32;

        while answered.changed().await.is_ok() {
            let version = *answered.borrow_and_update();
            sleep(MAX_WATCH_LAG).await;
            if self.watched.load(Ordering::Relaxed) >= version {
                polls = 0;
                continue;
            }

            if polls.is_multiple_of(POLLS_PER_RESTART) {
                self.api.restart_watches();
            }
            polls += 1;

            // A response with the Lease marks `answered` as changed, which starts the next iteration.
            if let Ok(Response::Found(stored)) = self.send(Call::Read).await {
                let _ = changes.try_send(Change { previous: None, stored: Some(stored) });
            }
        }
    }

    /// Returns the local time in microseconds, clamped to the one-second range of the server's `Date` header.
    fn time_us(&self) -> u64 {
        let own = wall_clock::now();
        let Some(date) = self.api.date() else { return unix_us(own) };
        unix_us(own.clamp(date, date + Duration::from_secs(1)))
    }

    /// Logs missing RBAC permissions. A missing `watch` permission would otherwise go unnoticed.
    async fn report_permissions(&self) {
        let verbs = ["get", "watch", "update", "create"];
        if let Ok(Some(missing)) = self.lease.missing_permissions(&self.api, &verbs).await {
            warn!(reason = %missing, "rights are missing: grant them in the Role; retrying meanwhile");
        }
    }
}

fn unix_us(time: SystemTime) -> u64 {
    micros(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
}

/// Classifies a failure, so that its advice fits the source of the settings.
const fn kind_of(failure: &Failure, uses_kubeconfig: bool) -> Kind {
    Kind::Exact(match (failure.detail, failure.code) {
        (Some(Detail::Plugin), _) => Cause::KubeconfigPlugin,
        (Some(Detail::Proxy), _) => Cause::ApiProxy,
        (Some(Detail::WrongUrl), _) => Cause::KubeconfigPath,
        (_, Code::Tls) => Cause::ApiTls,
        (_, Code::Connect | Code::Server) if uses_kubeconfig => Cause::KubeconfigServer,
        (_, Code::Connect | Code::Server) => Cause::ApiAway,
        (_, Code::Unauthorized) if uses_kubeconfig => Cause::KubeconfigUser,
        (_, Code::Unauthorized) => Cause::ApiToken,
        (_, Code::Forbidden) if uses_kubeconfig => Cause::KubeconfigForbidden,
        (_, Code::Forbidden) => Cause::ApiForbidden,
        (_, Code::TooMany) => Cause::ApiBusy,
        (_, Code::Timeout) => return Kind::Timeout,
        (_, Code::BadRequest | Code::NotFound | Code::Conflict | Code::Unprocessable | Code::Other) => {
            return Kind::Unknown;
        }
    })
}

/// Returns the `resourceVersion`, which increases for each object, or 0 if it is not a number.
fn resource_version(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// Converts a Lease into a CAS entry and its version.
fn read(object: Value) -> Result<Stored, BackendFailure> {
    let entry = entry_of(&object)?;

    let metadata = &object["metadata"];
    let uid = match metadata["uid"].as_str() {
        Some(uid) if metadata["resourceVersion"].is_string() => uid,
        Some(_) | None => return Err(BackendFailure::new(Kind::Unknown, "the Lease has no uid or no resourceVersion")),
    };

    let created = metadata["creationTimestamp"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    let is_restored = created.is_some_and(|created| entry.renewed_us < unix_us(created.into()));
    Ok(Stored { object: uid.into(), is_restored, version: object.to_string().into(), entry })
}

/// Extracts the CAS entry. Fails if the object is not a Lease, or cannot be used as a lock.
fn entry_of(object: &Value) -> Result<Entry, BackendFailure> {
    let lease =
        Lease::deserialize(object).map_err(|err| BackendFailure::new(Kind::Unknown, format!("not a Lease: {err}")))?;
    let annotations = lease.metadata.annotations.unwrap_or_default();
    let spec = lease.spec.unwrap_or_default();
    if spec.strategy.is_some() || annotations.contains_key(LOCK) {
        return Err(BackendFailure::new(
            Kind::Exact(Cause::NoLock),
            format!("it has a strategy, or the annotation {LOCK}"),
        ));
    }

    let mut holder = spec.holder_identity.filter(|holder| !holder.is_empty()).map(|holder| Owner::found(&holder));
    let mut renewed = spec.renew_time.map(|MicroTime(time)| time);
    let created = lease.metadata.creation_timestamp.map(|Time(time)| time);

    // A release that predates the object came from a backup or a manifest, so it is no evidence about the last holder.
    let is_released = holder.as_ref().is_none_or(Owner::is_reservation);
    if is_released && renewed < created {
        holder = None;
        renewed = None;
    }

    // If the annotation is missing or corrupt, the API server's clock still keeps tokens increasing.
    let token = annotations.get(TOKEN).and_then(|token| token.parse::<u64>().ok());
    let token = token.filter(|token| *token < TOKEN_LIMIT).unwrap_or(0);

    let seconds = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
    let duration = seconds.map_or(DEFAULT_DURATION, Duration::from_secs);
    let renewed_us = renewed.and_then(|time| u64::try_from(time.as_microsecond()).ok()).unwrap_or(0);
    Ok(Entry { holder, duration, token, renewed_us })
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
