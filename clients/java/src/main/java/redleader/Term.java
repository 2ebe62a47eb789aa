package redleader;

/// One call of a job. Any thread may use it.
public interface Term {
    /// Returns the fencing token, which grows with each election. Send it with every write.
    long token();

    /// Returns true if the job should start nothing new, and return.
    ///
    /// That is so at a planned handover, at [Leader#close], at a loss of the leadership, and after the job's end.
    /// A [short][Task#asShort] task goes on until the step-down, or until closing has finished the other jobs.
    boolean isStopping();

    /// Notes that the job has done a unit of work, or has found nothing to do. It sends no request.
    ///
    /// A job that returns has made progress too.
    void progress();
}
