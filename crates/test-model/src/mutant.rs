//! Mutants: every known way to get the protocol wrong. The simulator has to detect each one, which tests its
//! invariants.
//!
//! Mutants of the scripts and of the environment are implemented in the models, and all others in
//! `redleader_core::mutant`. The list also has violations of the protocol's assumptions, to show that each assumption
//! is necessary.

/// Defines the mutants, with their locations and descriptions.
macro_rules! mutants {
    ($($component:ident { $($mutant:ident: $text:literal,)* })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Mutant {
            $($($mutant,)*)*
        }

        impl Mutant {
            pub const ALL: [Self; [$($($text,)*)*].len()] = [$($(Self::$mutant,)*)*];

            pub fn component(self) -> Component {
                match self {
                    $($(Self::$mutant => Component::$component,)*)*
                }
            }

            /// Returns a description of the defect.
            pub fn text(self) -> &'static str {
                match self {
                    $($(Self::$mutant => $text,)*)*
                }
            }
        }
    };
}

mutants! {
    Script {
        NoQuarantine: "no quarantine",
        LooksWriteNoMarker: "lock checks never write the marker",
        FutureMarkerIsWaitedFor: "a marker with `born` in the future is not reset",
        LongKeyIsNotCapped: "a key after a clock step back is not capped",
        RegrantKeepsExpiry: "a re-grant does not renew the expiry",
        RegrantKeepsToken: "a re-grant does not store the larger token",
        RefillRefusedByLargerToken: "a refill is rejected wherever a larger token was requested",
        LateExtendRefills: "a late extend refills after the release",
        ReleaseBurnsNothing: "a late acquire is granted after its own release",
        NoUntil: "`until` is ignored, so a lost key breaks a bare quorum",
        UntilForgottenByStep: "`until` is ignored if a clock step back has left it too far ahead",
        ReleaseOfAnyOwner: "release without owner check",
        ExtendOfAnyOwner: "extend without owner check",
        ReplicaVotes: "a replica that accepts writes votes",
        FirstPromotionIsUnseen: "a server's first promotion is not detected",
        ForgottenPromotionIsNew: "a promotion that the server no longer reports counts as a new one",
        UpgradeQuarantines: "a held lock without a recorded promotion goes into quarantine",
        UpgradeOwesNothing: "a held lock without a recorded promotion does not renew `until`",
        LeftToAnother: "a late release reserves a lock that a later leader holds",
    }
    Core {
        OwnQuarantine: "a replica's quarantine covers its own TTL, but not a longer one",
        LongTtlForAll: "a long TTL on one node lengthens the quarantine of all nodes",
        OneNodeEnds: "one node's `over` ends a leadership",
        DamagedToken: "the token of a corrupt state is used",
        SmallerTokenCounts: "a node votes although its token has decreased",
        EarlyEndCounts: "a node votes although its key disappeared early",
        ExtendedInQuarantine: "`extended` counts in quarantine",
        RefilledInQuarantine: "`refilled` counts in quarantine",
        TokenOfOneNode: "the next token is derived from a single node",
        TokenWithoutClocks: "tokens ignore the clocks, and all nodes restart empty",
        TokenOfUpperMedian: "the token uses the upper median of the clocks that answered",
        DeadGrants: "grants of an abandoned attempt still count",
        SameNodeTwice: "a node that is listed twice is not detected",
        CleanUpSkipsOlderAsk: "cleanup skips a node that rejected an older request",
        NoCleanUp: "aborted attempts are not cleaned up",
        DeadlineFromReply: "the deadline is counted from the reply",
        DeadlineComesBack: "a deadline can be extended after it has passed",
        StepDownComesBack: "a reply that is read after the work had to stop lets the leadership continue",
        SplitSleeps: "after a split vote, candidates sleep until the keys expire",
        UnknownIsVote: "an unknown reply counts as a vote",
        QuorumOfReachable: "the quorum only counts reachable nodes",
        SidecarReleases: "the lock of a dead sidecar is released",
        RecoveryCleansUp: "a failed lock recovery frees the nodes",
        RecoveryReservesShortly: "lock recovery reserves the lock as briefly as a handover does",
        RecoveryReusesOwner: "a restarted process reuses the dead holder's owner value",
        RecoveryOfLongerTtl: "lock recovery shortens a lock with a longer TTL",
        AnyFingerprint: "a holder with the same identity and another host fingerprint counts as dead",
        SingleNodeQuarantineIsShort: "the quarantine of a single node is no longer than that of several",
        AbandonedLeadershipIsFree: "a new replica trusts a single node whose last leadership was never released",
    }
    App {
        NotReadyLeaderStays: "a leader whose app is not ready never yields",
        AppCooldownStays: "a replica whose app has recovered stays in its cooldown while another one leads",
        RecoveryWithoutApp: "a restarted sidecar recovers its lock although its app is down",
        ReleaseBreaksPromise: "a release ignores the validity that the app was given",
        WithdrawableHidesPromise: "a promise is not recorded while a withdrawable one covers it",
        WithdrawAnyToken: "a withdrawal from an earlier leadership ends a promise",
        RecoveryForgetsPromise: "a restarted sidecar ignores the validity that the dead process promised",
    }
    Gap {
        DoubleExpiryWait: "a standby waits twice as long as the holder's key lasts",
        DoubleQuarantine: "the quarantine lasts twice as long",
        DoubleCheckInterval: "routine lock checks are twice as far apart",
        DoubleBackOff: "the back-off lasts twice as long",
        SingleRelease: "a release that no quorum confirmed is not repeated",
    }
    Driver {
        ToldRunIsBelieved: "the server run that was read when connecting is trusted after a failover",
        SilenceFailsAll: "all requests in flight fail when one lock's timeout replaces the connection",
        MonotonicClock: "the monotonic clock replaces the boot clock, and the host is suspended",
        ReleaseOnReplaced: "a release uses its acquire's dead connection, although there is a new one",
        OldConnectionVotes: "a connection to a single node keeps voting if it cannot be renewed",
    }
    Lease {
        RecordIsNotJudgedAgain: "a write uses a newer version than the one that was evaluated",
        RecordWithoutUid: "a late write creates a deleted Lease",
        RecordWithoutQuarantine: "a deleted Lease is free at once",
        RecordBlankIsFree: "a Lease that is recreated from a manifest is free at once",
        RecordWithoutSlack: "client-go is assumed to stop within the Lease's duration",
        RecordInSameSecond: "two renewals show the same second",
        RecordComparesVersions: "a change of the Lease's metadata counts as a renewal",
        RecordWithoutRetry: "a failed call to the API server waits for the next round",
        RecordChangeIsIgnored: "a leader continues after its watch shows that the Lease was cleared",
        RecordKeepsLateAcquire: "a release does not change the version that an acquire in flight expects",
        RecordWaitsTwice: "a standby waits twice the Lease's duration",
        RecordQuarantineTwice: "the quarantine of a new Lease lasts twice as long",
        RecordReleasesBackup: "a former holder releases a Lease that was restored from a backup",
        RecordTrustsBackup: "a restored Lease is free after the backup's duration, which is shorter than the TTL",
        RecordAlteredCounts: "a write counts although a webhook has changed its duration or its time",
        RecordIgnoresObject: "a restored Lease counts as unchanged since before its deletion",
        RecordCountsFromLastCall: "the validity of a slow write is counted from a later call",
        RecordOwnBlankIsFree: "a Lease is free at once after the holder and times of a replica were removed",
        RecordBackupVacates: "a Lease is free at once after a restored foreign holder and its times were removed",
        RecordVacatesAcrossGap: "a blank Lease is free after a foreign holder, although versions were missed",
        RecordDeadlineFromReply: "the deadline on a Lease is counted from the reply",
    }
    World {
        OtherLists: "lists ABC and ABD together",
        LongerLists: "lists ABC and ABCDE together",
        StepForward: "a node's clock is stepped forward past its key's expiry",
        RatesBeyond: "clock rates differ by more than the margin",
        FrozenMachine: "a host is frozen together with its clock",
        OlderProcess: "an older copy of a server takes over its address unnoticed",
        RedsyncBeside: "go-redsync contends for the lock, and a node restarts empty",
    }
}

/// The component that a mutant changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    Script,
    Core,
    /// The core's rules about the app, which only the worlds of `app.rs` exercise.
    App,
    /// The core's delays, which only the bounds of `failure_modes.rs` limit closely.
    Gap,
    /// The link to a node, and the clock. The simulator has its own clocks, so `tests/it` tests the mutant of the real
    /// clock.
    Driver,
    /// The CAS backend's rules, and its requests to the store.
    Lease,
    /// The environment, which violates an assumption of the protocol.
    World,
}

impl Mutant {
    /// Mutants that only show after a running server is demoted, promoted or restored. See the simulator's
    /// `replication.rs`.
    pub const OF_REPLICATION: [Self; 7] = [
        Self::ReplicaVotes,
        Self::FirstPromotionIsUnseen,
        Self::ForgottenPromotionIsNew,
        Self::UpgradeQuarantines,
        Self::UpgradeOwesNothing,
        Self::SmallerTokenCounts,
        Self::EarlyEndCounts,
    ];

    /// Mutants that only show when the address of a single node moves. See the simulator's `moving_address.rs`.
    pub const OF_MOVING_ADDRESS: [Self; 3] =
        [Self::OldConnectionVotes, Self::SingleNodeQuarantineIsShort, Self::AbandonedLeadershipIsFree];

    /// Situations that the protocol's guarantees exclude.
    pub const LIMITS: [Self; 5] =
        [Self::StepForward, Self::RatesBeyond, Self::FrozenMachine, Self::OlderProcess, Self::RedsyncBeside];
}

/// Activates the core's mutant of the same name. Returns false if this build has no mutants, or if the mutant is not in
/// the core.
pub fn activate_in_core(mutant: Mutant) -> bool {
    #[cfg(redleader_mutants)]
    {
        use redleader_core::mutant::{Bug, enable as activate_bugs};
        let name = format!("{mutant:?}").replace("RecordDeadline", "Deadline");
        let bug =
            Bug::ALL.iter().copied().find(|bug| mutant.component() != Component::Script && format!("{bug:?}") == name);
        // Also disable the core's distrust of older data, which would mask most effects of a missing node quarantine.
        let is_hidden = matches!(mutant, Mutant::NoQuarantine | Mutant::ToldRunIsBelieved);
        activate_bugs(bug.into_iter().chain(is_hidden.then_some(Bug::NoQuarantine)));
        bug.is_some()
    }
    #[cfg(not(redleader_mutants))]
    {
        let _ = mutant;
        false
    }
}
