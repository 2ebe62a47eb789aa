//! Resolves the control address, whose default is derived from `--listen`.

use crate::program::cli::EndpointArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::value::{self, Listen};
use crate::program::http::ControlAddress;

/// Returns the control address, or `None` if it is off, invalid or cannot be derived. The default name contains the
/// port of `--listen`, or `number` if there is no fixed port.
pub(super) fn control(args: &EndpointArgs, number: Option<u32>, errors: &mut ConfigErrors) -> Option<ControlAddress> {
    if let Some(text) = &args.control {
        return errors.check("--control", value::control(text)).flatten();
    }
    let port = match value::listen(&args.listen) {
        Ok(Listen::At(address)) => Some(address.port()),
        Ok(Listen::Everywhere(port)) => Some(port),
        Ok(Listen::Off) | Err(_) => None,
    };
    let port = port.filter(|port| *port != 0).map(u32::from);
    port.or(number).map(default_control)
}

/// Returns the default control address for a port or PID.
pub(crate) fn default_control(number: u32) -> ControlAddress {
    ControlAddress::Abstract(format!("redleader-{number}"))
}

/// Returns the control address of the local replica, and records an error if there is none.
pub(super) fn required_control(args: &EndpointArgs, errors: &mut ConfigErrors) -> Option<ControlAddress> {
    if args.control.is_none() {
        errors.check("--listen", value::listen(&args.listen))?;
    }
    let control = control(args, None, errors);
    if errors.has_none_of(&["--control"]) && control.is_none() {
        errors.add("--control", ValueError::NoControl);
    }
    control
}
