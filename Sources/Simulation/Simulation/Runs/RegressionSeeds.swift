/// Seeds that failed in the past, each with the bug that it found. `make test-all` reruns these seeds.
///
/// If the simulator's use of random numbers changes, a seed produces a different run and may no longer reach its bug.
/// For that reason, a bug that can be reproduced in a single state machine also has a unit test for that state machine.
public enum RegressionSeeds {
    /// The regression seeds, each with the simulation configuration that failed and the bug that it found.
    public static let found: [(config: SimulationConfig, bug: String)] =
        ofFaults.map { (SimulationConfig($0.seed, .faults), $0.bug) }
        + ofGroups.map { (SimulationConfig($0.seed, .groups), $0.bug) }
        + ofLongFaults.map { (SimulationConfig($0.seed, .faults, long), $0.bug) }
        + ofTiered.map { (SimulationConfig($0.seed, .tiered), $0.bug) }
        + ofTransactions.map { (SimulationConfig($0.seed, .transactions), $0.bug) }

    private static let long = FaultInjectionScenario.Size(nodeCount: 5, faultTime: .seconds(40))

    private static let ofFaults: [(seed: UInt64, bug: String)] = [
        (20, "a client waited for its request deadline after metadata listed no broker"),
        (45, "a last leader whose disk was replaced never rejoined its partition"),
        (46, "same bug as the previous seed"), (49, "same bug as the previous seed"),
        (69, "the checker trusted a follower's in-memory state after a power loss"),
        (97, "the checker missed a commit made just before the leader stepped down"),
        (101, "a broker behind a cut link kept its lease while a reset got it fenced"),
        (130, "the checker did not keep the contents of a replaced disk"),
        (163, "the checker treated a batch with a torn offset as part of the log"),
        (174, "same bug, in the metadata log"),
        (177, "a fenced broker on a slow link kept its lease"),
        (99, "a leader committed without an ELR member, using a stale min.insync.replicas"),
        (217, "a broker never learned the address of a controller whose id it knew at startup"),
        (
            297,
            "the checker learned late that a follower need not sync any more; "
                + "startup mistook a truncation for corruption, so the broker left the ELR"
        ),
        (748, "the checker attributed a commit to the record's epoch, not the committing epoch"),
        (114, "the checker trusted the last offset of a corrupt batch"),
        (150, "a corrupt batch took the target directory of a replica move offline"),
        (
            687,
            "a directory that failed at runtime counted as removed, so its log was duplicated"
        ),
        (753, "a log trusted the last offset of a corrupt batch and crashed when it rolled"),
        (985, "a follower waited 30 seconds on a half-open connection to its leader"),
        (198, "the fault injector cut the power of a disk that ignores fsync"),
        (
            423,
            "the checker checked an intermediate state within a batch; "
                + "a power loss restored truncated records below a checkpointed high watermark"
        ),
        (192, "a sync of a directory that had been renamed took a whole disk offline"),
        (
            123,
            "batches below the start of a log counted as corrupt, so later batches were rejected"
        ), (153, "same bug as the previous seed"),
        (
            6,
            "the checker compared records below the log start offset; "
                + "recovery truncated a log at a flipped bit below the recovery point"
        ),
        (
            78,
            "a deleted topic's log on a dead disk counted as a duplicate of a recreated topic's log"
        ),
        (339, "the checker missed that a leader may rely on a replica that was just removed"),
        (
            345,
            "a copy of a compacted log lacked epoch start offsets, so a replica kept uncommitted records"
        ), (573, "a producer's retry was duplicated after the broker lost its producer state"),
        (1_483, "two topics with the same name claimed a directory without a topic id"),
        (1_743, "the checker read the restored log of a deleted topic with the same name"),
        (1_863, "the checker required a replica to be in sync that was removed while being added"),
        (415, "the checker attributed an old vote to the replacement disk"),
        (
            701,
            "an isolated leader applied a lower min.insync.replicas before learning of its successor"
        ),
        (
            197,
            "the successor of a resigned controller fenced brokers before their leases expired"
        ),
        (
            1_798_116_256,
            "a leader that was paused and replaced returned OFFSET_OUT_OF_RANGE to a consumer"
        ),
        (225, "a log that was never synced counted as a duplicate of a recreated topic's log"),
        (
            1_798_123_830,
            "ELR members stayed eligible after the new leader could commit without them"
        ),
        (
            1_798_121_501,
            "the checker expected a leader with a hung disk to step down; consecutive syncs doubled a stall"
        ),
        (1_362, "a fetch session kept a truncated offset, so its follower joined the ISR"),
        (465, "a follower was never proposed for the ISR again after its backoff expired"),
        (
            4_215,
            "a leader did not repair corruption above a high watermark that waited for the repair"
        ),
        (5_655, "a replica move resumed from a copy in which a power loss had emptied a segment"),
        (
            6_003,
            "a leader kept redirecting a consumer to a follower with a higher log start offset"
        ),
        (
            771,
            "recovery could truncate a moved compacted log until the next checkpoint"
        ),
        (2_930, "a controller with a full disk granted leases after it was deposed"),
        (23_000_205, "the checker read a deleted topic's log from a failed directory"),
        (26_123_046, "the check of a cut-off leader applied its limit after a second fault"),
        (700_247, "a new controller fenced its running predecessor after a mere connection reset"),
        (17_982_951, "an older recovery point checkpoint overwrote a newer one after a truncation"),
        (15_787_648_198, "the check of a cut-off leader applied its limit to a reconnected leader"),
        (15_787_649_670, "a replica outside the ELR won an election with unsynced records"),
        (31_143_561_702, "a replaced first leader compared log origins, which stopped a broker"),
        (18_899_033_115, "a truncated epoch checkpoint made recovery rewrite intact batch headers"),
        (9_068_905_325, "a controller that was paused before its activation granted a stale lease"),
    ]

    private static let ofGroups: [(seed: UInt64, bug: String)] = [
        (
            1_798_135_992,
            "a group instance id went to a new member while its owner was still leaving"
        ),
        (
            1_798_186_992,
            "the next coordinator fenced a static member whose id was returned but not persisted"
        ),
        (
            1_798_287_672,
            "a member connected only to an isolated broker retried FindCoordinator there forever"
        ),
        (17_982_992, "the checker assumed that no outage outlasts a member's session"),
        (
            23_326_416_304,
            "an expired member did not rejoin after its group had become a classic group"
        ),
    ]

    private static let ofTransactions: [(seed: UInt64, bug: String)] = [
        (340, "a fenced producer's EndTxn counted as a retry, and returned its successor's epoch")
    ]

    private static let ofTiered: [(seed: UInt64, bug: String)] = [
        (37, "the checker did not let retention overtake the final consumer"),
        (88, "the scenario required uploads to a degraded store to finish within a deadline"),
        (130, "a high watermark checkpoint from before a truncation committed later records"),
    ]

    private static let ofLongFaults: [(seed: UInt64, bug: String)] = [
        (1_798_196_374, "a recreated topic adopted a log that lost its topic id in a power loss"),
        (
            1_798_145_553,
            "the checker missed that a leader learned of a smaller ISR as it stepped down"
        ),
        (1_798_153_944, "a node failed to start when its recovered disk had a replica's old log"),
        (
            1_798_153_836,
            "the checker did not let a consumer reset after its next record was deleted"
        ),
    ]
}
