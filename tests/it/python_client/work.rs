//! The client's side of named work and of the fast handover, from tests/programs/python-client.

use test_support::figure;

use super::rules::run_module;

#[test]
#[ignore = "needs python-libraries"]
fn the_sidecar_learns_the_progress_and_the_requested_stop_of_named_work() {
    run_module("monitored");
}

#[test]
#[ignore = "needs python-libraries"]
fn only_a_task_that_has_ended_withdraws_its_promise() {
    run_module("withdrawals");
}

#[test]
#[ignore = "needs python-libraries"]
fn a_successor_begins_when_the_last_task_has_ended() {
    figure("a fast handover in Python", run_module("handovers.Fast").trim());
}

#[test]
#[ignore = "needs python-libraries"]
fn a_task_without_fast_handover_keeps_its_promise() {
    run_module("handovers.Ordinary");
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_that_was_cancelled_again_keeps_its_promise() {
    run_module("handovers.InterruptedCleanUp");
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_lasts_until_its_threads_have_returned() {
    run_module("handovers.Threads");
}

#[test]
#[ignore = "needs python-libraries"]
fn a_second_cancellation_spares_a_background_task() {
    run_module("handovers.BackgroundTask");
}

#[test]
#[ignore = "needs python-libraries"]
fn the_stream_wakes_a_standby_also_after_a_reconnection() {
    run_module("handovers.Stream");
}

#[test]
#[ignore = "needs python-libraries"]
fn a_rejected_stream_and_a_rejected_withdrawal_only_cost_time() {
    run_module("handovers.Degraded");
}
