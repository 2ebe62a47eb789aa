//! Tests of `redleader inject` that need no cluster. The cluster cases `inject-…` run its output.

#![allow(unreachable_pub, clippy::unwrap_used, reason = "a test may panic, and nothing here is anyone's API")]

mod advice;
mod app;
mod backend;
mod budgets;
mod chart;
mod clients;
mod exclusion;
mod input;
mod kind;
mod kubectl;
mod network;
mod other_containers;
mod pod;
mod pod_name;
mod properties;
mod rejections;
mod resources;
mod restrictions;
mod storage;
mod stored;
mod summary;
mod tools;
