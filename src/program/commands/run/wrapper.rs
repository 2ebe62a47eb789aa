//! Creates the wrapper of a replica that has CMD or hooks.

use std::rc::Rc;
use std::sync::Arc;

use tracing::{info, warn};

use super::error::RunError;
use super::listeners::Listeners;
use super::recovery::ends_with_programs;
use crate::program::app_health::AppMonitor;
use crate::program::cli::{Environment, OWN_CONTROL_VARIABLE};
use crate::program::config::{Config, Target};
use crate::program::http::Endpoints;
use crate::program::proxy::Proxy;
use crate::program::supervisor::{Containment, Inherited, Plan, Programs, StopPlan, WorkState, Wrapper};

/// Creates the wrapper, if there is a plan, and the state that it shares. Must be called inside a tokio runtime.
pub(super) fn create(
    plan: Option<Plan>,
    endpoints: &Endpoints,
    proxy: Option<&Proxy>,
    health: Arc<AppMonitor>,
) -> Result<(Option<Wrapper>, Rc<WorkState>), RunError> {
    let state = Rc::new(WorkState::default());
    let Endpoints { watch, requests, .. } = endpoints;
    let wrapper = plan.map(|plan| {
        Wrapper::new(plan, watch.clone(), requests.clone(), Rc::clone(&state), proxy.map(Proxy::gate), health)
    });
    Ok((wrapper.transpose().map_err(|err| RunError::System("the wrapper", err))?, state))
}

/// Builds the wrapper's plan, and logs how the work will be stopped.
pub(super) fn plan(
    programs: Programs,
    config: &Config,
    stop_plan: StopPlan,
    listeners: &Listeners,
    inherited: Inherited,
) -> Plan {
    let Config { target: Target { lock, .. }, identity, work, log, .. } = config;
    let containment = Containment::find(programs.main.as_ref());
    info!(%lock, ladder = %stop_plan, killed_by = %containment, "work is guarded");
    if let Some(reason) = containment.warning {
        warn!(%lock, reason, "work may resist a stop");
    }

    Plan {
        work: work.clone(),
        programs,
        stop_plan,
        containment,
        identity: identity.clone(),
        environment: environment(config, listeners),
        release_settings: if ends_with_programs(config) { config.release_settings.clone() } else { None },
        ttl: config.target.timing.ttl(),
        routing_delay: config.routing_delay,
        log: *log,
        inherited,
    }
}

/// Returns the children's environment, without the fencing token, which changes with each leadership.
fn environment(config: &Config, listeners: &Listeners) -> Environment {
    let mut environment = Environment::without_ours();
    environment.set("REDLEADER_LOCK", config.target.lock.as_str());
    environment.set("REDLEADER_IDENTITY", config.identity.as_str());
    // Do not use REDLEADER_CONTROL: a `redleader run` inside the child would try to listen on that address.
    let control = listeners.control_address.as_ref().map_or_else(|| "off".to_owned(), ToString::to_string);
    environment.set(OWN_CONTROL_VARIABLE, control);
    if let Some(url) = &listeners.url {
        environment.set("REDLEADER_URL", url);
    }
    environment
}
