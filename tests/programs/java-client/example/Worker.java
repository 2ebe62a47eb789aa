package example;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Random;
import redleader.Leader;
import redleader.Task;
import redleader.Term;
import sun.misc.Signal;

/// The counterpart of tests/programs/python-work/worker.py, so that both get the same faults.
///
/// The job `leader_token` is a scheduler's tick, and each other one a loop, which is short unless it ends in `:fast`.
/// After SIGUSR1, the loops ignore both signals. SIGUSR2 gives those that are not short a job of 3 to 8 s.
final class Worker {
    private static final Duration STALLS_AFTER = Duration.ofMinutes(1);

    private final Leader leader;
    private final Random random;
    private volatile boolean isStubborn;
    private volatile Instant busySince = Instant.EPOCH;
    private Instant nextTick = Instant.EPOCH;

    Worker(Leader leader, long seed) {
        this.leader = leader;
        random = new Random(seed);
    }

    void start(List<String> jobs) {
        Signal.handle(new Signal("USR1"), _ -> isStubborn = true);
        Signal.handle(new Signal("USR2"), _ -> busySince = Instant.now());

        for (var job : jobs) {
            var named = Task.named(job.replace(":fast", "")).stallsAfter(STALLS_AFTER);
            var task = job.endsWith(":fast") ? named : named.asShort();
            if (job.equals("leader_token")) {
                App.tick(leader, task, this::tick);
            } else {
                // If all loops could throw, a handover might have no withdrawal for the test to intercept.
                leader.whileLeading(task, term -> loop(task, term, job.equals(jobs.getLast())));
            }
        }
    }

    /// Works now and then, because the promise of constant work would hide an early withdrawal.
    private void tick(Term term) {
        if (Instant.now().isAfter(nextTick)) {
            Execution.begin("leader_token", term.token()).workStubbornly(Instant.now().plusMillis(500));
            nextTick = Instant.now().plusMillis(random.nextLong(5000));
        }
    }

    private void loop(Task task, Term term, boolean mayThrow) {
        var execution = Execution.begin(task.name(), term.token());
        var end = random.nextDouble() < 0.3 ? Instant.now().plusMillis(random.nextLong(3000)) : Instant.MAX;
        while (!term.isStopping() && Instant.now().isBefore(end)) {
            Execution.pauseStubbornly(100);
            execution.extend();
            term.progress();
        }

        if (isStubborn) {
            execution.workStubbornly(Instant.MAX);
        }
        var stopped = Instant.now().plusMillis(random.nextLong(500));
        var finished = task.isShort() ? Instant.EPOCH : busySince.plusMillis(random.nextLong(3000, 8000));
        if (mayThrow && finished.isBefore(stopped) && random.nextBoolean()) {
            // Only a promise that runs out protects the successor from this thread.
            Thread.ofPlatform().daemon().start(() -> execution.workStubbornly(stopped));
            throw new IllegalStateException("a deliberate failure");
        }

        execution.workStubbornly(stopped);
        execution.workStubbornly(finished);
    }
}
