//! Simulates two or three sidecars in virtual time, and checks that their Service gets a working endpoint.
//!
//! The configuration, the core, app detection, both state machines and the listed rows are the production code.
//! `test-model` provides the backends, without network or clock faults. The rest is a small model:
//!
//! | module | contents |
//! |---|---|
//! | `setup`, `fault` | the installs and the faults that are combined |
//! | `backend` | the Redis nodes or the Lease, and the core that talks to them |
//! | `pod`, `kubelet`, `pod_object` | a pod's containers, their probes, and the pod as the API server stores it |
//! | `sidecar`, `publisher` | the tasks of one process, in the order in which production calls them |
//! | `replica`, `world` | a pod with its kubelet and sidecar; the clock, the Service and the timeline |
//! | `checker`, `bounds`, `limit` | the checks, which use the model's facts and never a sidecar's findings |
//! | `scenario`, `random`, `tests` | the enumerated and the seeded histories |
//! | `predictions` | the outages that a cluster case compares with its measurements |
//!
//! Rollouts, the wrapper and the proxy are not simulated.

mod setup;
mod fault;
mod backend;
mod pod;
mod kubelet;
mod pod_object;
mod publisher;
mod sidecar;
mod replica;
mod limit;
mod bounds;
mod checker;
mod world;
mod scenario;
mod random;
mod tests;
mod predictions;
