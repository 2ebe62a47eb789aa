//! Mutants: deliberate bugs which prove that the tests can detect a broken rule.
//!
//! `crates/test-model/src/mutant.rs` lists the rule that each mutant breaks, and `src/program/tests/simulation/tests.rs`
//! those of the handovers. The mutants themselves are in `tests/mutants.patch`, which mutant builds apply to a copy of
//! the sources. The switch needs `--cfg redleader_mutants`, which `scripts/rustc-mutants` sets.

/// Defines [`Bug`] and the list of its variants.
macro_rules! bugs {
    ($($bug:ident)*) => {
        /// A mutant of the core, the driver or the wrapper.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "`crates/test-model/src/mutant.rs` describes each")]
        pub enum Bug {
            $($bug,)*
        }

        impl Bug {
            /// All mutants.
            pub const ALL: &[Self] = &[$(Self::$bug),*];
        }
    };
}

bugs! {
    OwnQuarantine
    LongTtlForAll
    ExtendedInQuarantine
    RefilledInQuarantine
    OneNodeEnds
    DamagedToken
    SmallerTokenCounts
    EarlyEndCounts
    TokenOfOneNode
    TokenWithoutClocks
    TokenOfUpperMedian
    DeadGrants
    SameNodeTwice
    CleanUpSkipsOlderAsk
    NoCleanUp
    DeadlineFromReply
    DeadlineComesBack
    StepDownComesBack
    SplitSleeps
    UnknownIsVote
    QuorumOfReachable
    SidecarReleases
    RecoveryCleansUp
    RecoveryReservesShortly
    RecoveryReusesOwner
    RecoveryOfLongerTtl
    AnyFingerprint
    OldConnectionVotes
    SingleNodeQuarantineIsShort
    AbandonedLeadershipIsFree
    CrashLoopKeeps
    RecoveryWithoutApp
    RecoveryForgetsPromise
    ReleaseBreaksPromise
    WithdrawableHidesPromise
    WithdrawAnyToken
    NotReadyLeaderStays
    AppCooldownStays
    DoubleExpiryWait
    DoubleQuarantine
    DoubleCheckInterval
    DoubleBackOff
    SingleRelease
    RecordIsNotJudgedAgain
    RecordWithoutQuarantine
    RecordBlankIsFree
    RecordWithoutSlack
    RecordInSameSecond
    RecordComparesVersions
    RecordWithoutRetry
    RecordChangeIsIgnored
    RecordKeepsLateAcquire
    RecordWaitsTwice
    RecordQuarantineTwice
    RecordReleasesBackup
    RecordTrustsBackup
    RecordAlteredCounts
    RecordIgnoresObject
    RecordCountsFromLastCall
    RecordOwnBlankIsFree
    RecordBackupVacates
    RecordVacatesAcrossGap
    ToldRunIsBelieved
    SilenceFailsAll
    ReleaseOnReplaced
    MonotonicClock
    NoQuarantine
    LateKill
    PanicOnDrain
    FingerprintWithoutInstanceLock
    ReaperIgnoresWrapper
    ReaperTrustsWatchdogExit
    MissingAppPausesDespiteCheck
    ProbePausesOnLease
    CheckEndsDrain
    SuspicionEndsInService
    SuspicionOfShortGrace
    UnpublishedIsSilent
    RestartIsFailingProbe
}

/// Returns true if this mutant is enabled.
#[cfg(not(redleader_mutants))]
#[must_use]
pub fn has(_: Bug) -> bool {
    false
}

#[cfg(redleader_mutants)]
pub use switch::{enable, has};

#[cfg(redleader_mutants)]
mod switch {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::Bug;

    static ACTIVE: [AtomicBool; Bug::ALL.len()] = [const { AtomicBool::new(false) }; Bug::ALL.len()];

    /// Enables these mutants and disables all others.
    pub fn enable(bugs: impl IntoIterator<Item = Bug>) {
        ACTIVE.iter().for_each(|is_active| is_active.store(false, Ordering::SeqCst));
        bugs.into_iter().for_each(|bug| ACTIVE[bug as usize].store(true, Ordering::SeqCst));
    }

    /// Returns true if this mutant is enabled.
    #[must_use]
    pub fn has(bug: Bug) -> bool {
        ACTIVE[bug as usize].load(Ordering::Relaxed)
    }
}
