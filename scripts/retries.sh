# Runs tests, and retries those that a busy host may have failed. scripts/test and scripts/e2e/run source this file.
# tests/README.md has the rules, and tests/it/retries.rs tests them.
# shellcheck disable=SC2154  # scripts/test sets jobs, limit and out.

readonly MIN_JOBS=3 MAX_JOBS=12

# Prints the number of integration tests that this host can run in parallel. Most of them wait for a TTL or a timeout,
# but too many starve each other, and then miss bounds that follow from their timers. The measure is the time that all
# cores need for a fixed job, so it covers slow cores as well as other load.
jobs_for_this_host() {
    # Two cores that each compress these lines in the reference time can run MAX_JOBS tests.
    local lines=6000000 reference_ms=2400 cores began elapsed_ms count
    cores=$(nproc)
    began=$(date +%s%N)
    seq "$cores" | xargs --max-procs=0 -I{} sh -c "seq $lines | gzip >/dev/null"
    elapsed_ms=$((($(date +%s%N) - began) / 1000000))
    count=$((MAX_JOBS * cores * reference_ms / (2 * elapsed_ms)))
    echo $((count < MIN_JOBS ? MIN_JOBS : count > MAX_JOBS ? MAX_JOBS : count))
}

# may_retry REPORT NAME…: returns true if these failed tests may run again. A stalled host fails every running test,
# so up to 2 × JOBS may. A safety violation and a counterexample from proptest are final.
may_retry() {
    local count=$(($# - 1))
    [ $count -gt 0 ] && [ $count -le $((2 * jobs)) ] || return 1
    [ ! -s "$REDLEADER_VIOLATIONS" ] && ! grep -q 'minimal failing input' "$1"
}

record_retries() { printf '%s: failed, and was run again alone\n' "$@" | tee -a "$REDLEADER_RETRIES"; }

# nextest PROFILE ARGUMENT…: returns 100 if tests failed. A proptest failure returns 1.
nextest() {
    local status=0 junit=target/nextest/$1/junit.xml
    rm -f "$junit"
    limited --foreground "$limit" cargo nextest run --no-input-handler --run-ignored=all --profile "$@" || status=$?
    awk -F'"' '/^ *<testcase / { print int($(NF - 1)), "s", $2 }' "$junit" >>"$out/times" || return 1
    ! grep -q 'minimal failing input' "$junit" || return 1
    return $status
}

# nextest_with_retries TARGETS FILTERSET…: the retries are a second run, so that nothing else runs at the same time.
nextest_with_retries() {
    local targets names filtersets=("${@:2}") junit=target/nextest/$SCALE/junit.xml
    # After Ctrl-C, nextest reports the interrupted tests as failed.
    trap 'exit 130' INT
    read -ra targets <<<"$1"
    nextest "$SCALE" "${targets[@]}" "${filtersets[@]/#/--filterset=}" --test-threads "$jobs" && return
    [ $? = 100 ] || return 1

    mapfile -t names < <(awk -F'"' '/^ *<testcase / { name = $2 } /^ *<(failure|error)[ >\/]/ { print name }' "$junit")
    may_retry "$junit" "${names[@]}" || return 1

    record_retries "${names[@]}"
    nextest "$SCALE-retry" "${targets[@]}" -- --exact "${names[@]}"
}

# harness_with_retries COMMAND NAME…: does the same with Rust's own test harness, which COMMAND starts.
harness_with_retries() {
    local harness=$1 names=("${@:2}") threads=$jobs log=$out/harness try
    for try in 1 2 3; do
        "$harness" --format=terse --include-ignored --test-threads="$threads" --exact "${names[@]}" 2>&1 |
            tee "$log" && return

        # A finished run ends with an indented list of the failed tests. A crashed or interrupted run has none.
        mapfile -t names < <(awk '/^failures:$/ { list = "" } /^    [^ ]+$/ { list = list $1 "\n" }
            /^test result: FAILED/ { result = list } END { printf "%s", result }' "$log")
        [ $try != 3 ] && may_retry "$log" "${names[@]}" || return 1

        [ $try != 1 ] || record_retries "${names[@]}"
        threads=1
    done
}
