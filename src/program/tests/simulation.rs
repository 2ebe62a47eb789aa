//! Simulates two or three sidecars in virtual time, and checks that one working pod gets the traffic, and that the
//! leader steps down neither too late nor too early.
//!
//! The configuration, the core, app detection, the state machines, the listed rows and the decision to make a former
//! leader unready are the production code. `test-model` provides the backends, without network or clock faults. The
//! rest is a small model:
//!
//! | module | contents |
//! |---|---|
//! | `setup`, `fault` | the installs and the faults that are combined |
//! | `backend` | the Redis nodes or the Lease, and the core that talks to them |
//! | `pod`, `kubelet`, `pod_object` | a pod's containers, their probes, and the pod as the API server stores it |
//! | `sidecar`, `publisher`, `predecessors` | the tasks of one process, in the order in which production calls them |
//! | `replica`, `task`, `world` | a pod with its kubelet, its sidecar and a task; the clock, the Service and the timeline |
//! | `past`, `trace`, `symptom` | the model's facts over time, which the checks use instead of a sidecar's findings |
//! | `checker`, `causes`, `winner`, `overlap`, `rollouts` | the checks |
//! | `verdict`, `bounds`, `limit` | their properties, the manual's times, and its exceptions |
//! | `scenario`, `finishing`, `random`, `tests` | the enumerated and the seeded histories |
//! | `predictions` | the outages that a cluster case compares with its measurements |
//!
//! The Deployment controller, the wrapper and the proxy are not simulated.

mod backend;
mod bounds;
mod causes;
mod checker;
mod fault;
mod finishing;
mod kubelet;
mod limit;
mod overlap;
mod past;
mod pod;
mod pod_object;
mod predecessors;
mod predictions;
mod publisher;
mod random;
mod replica;
mod rollouts;
mod scenario;
mod setup;
mod sidecar;
mod symptom;
mod task;
mod tests;
mod trace;
mod verdict;
mod winner;
mod world;
