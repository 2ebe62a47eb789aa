# The suite of `make test`, which needs only Rust and Redis. scripts/test sources this file.
# shellcheck disable=SC2154  # scripts/test sets out and packages.

# The parts of tests/it that are left to `make test-all`: slow ones outside the main job, and those that must run alone.
readonly NOT_EVERYDAY=(
    wrapper:: network:: servers::emulated:: protocol::scripts_as_simulated::
    http::app_failures:: http::ready_standby:: tools::advice:: tools::doctor tools::replicas
    protocol::failed_acquires:: '.*::elections_and_locks_of_a_process_'
)
# The tests of tests/it that the last run has selected.
readonly everyday_tests=$PWD/target/everyday-tests

integration() { limited --foreground "$limit" cargo test --quiet --test it -- "$@"; }

# Lists the tests of tests/it that need nothing, or only redis-server.
list_everyday_tests() {
    local ignored
    mapfile -t ignored < <(integration --list --ignored --format=terse | sed -n 's/: test$//p')

    # The harness prints the reason for ignoring a test only in place of running it.
    {
        integration --list --format=terse | sed -n 's/: test$//p' | grep -vxFf <(printf '%s\n' "${ignored[@]}")
        integration --format=pretty --exact "${ignored[@]}" |
            sed -n 's/^test \(.*\) \.\.\. ignored, needs redis-server$/\1/p'
    } | grep -vE "^($(IFS='|' && echo "${NOT_EVERYDAY[*]}"))"
}

everyday_integration() {
    local names
    list_everyday_tests >"$everyday_tests" || return
    mapfile -t names <"$everyday_tests"

    # The reasons come from the harness's output, whose format may change.
    if ! grep -q '^protocol::leaderships::' "$everyday_tests"; then
        echo "error: cannot find the tests that need redis-server"
        return 1
    fi
    harness_with_retries integration "${names[@]}"
}

everyday_build() {
    linted cargo build "${packages[@]}" --lib --bins --examples --test=it &&
        cargo test --quiet --no-run -p redleader-core --lib --test=sim
}

# Runs the parts that need only CPU time, at the size of a plain `cargo test`.
tier_core() {
    part "core, simulator" env --unset=SCALE cargo test --quiet -p redleader-core --lib --test=sim
}

tier_test() {
    rm -f "$everyday_tests"
    scripts/setup --everyday
    share_build "${packages[@]}" --lib --bins --examples --test=it

    part build everyday_build
    if has_failed build; then
        return
    fi
    part "unit tests, documents" unit_tests

    jobs=${JOBS:-$(jobs_for_this_host)}
    start_idle core
    # With this set, no test starts Cargo to build the examples.
    EXAMPLES_BUILT=true part "real Redis nodes" everyday_integration
    finish_idle

    echo "lints, charts, proxy, wrapper, timing, slower tests on servers (make test-all); the cluster (make e2e)" \
        >>"$out/skipped"
}
