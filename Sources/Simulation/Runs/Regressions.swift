/// Seeds that failed in the past, each with the bug that it found. They are rerun for every change.
///
/// Changing how the simulator draws random numbers changes the histories of these seeds. For that reason, a bug that
/// can be reproduced in a single state machine also has a unit test there.
public enum Regressions {
    /// The regression seeds, each with the kind and size in which it failed.
    public static let found: [(play: Play, bug: String)] =
        ofFaults.map { (Play($0.seed, .faults), $0.bug) }
        + ofGroups.map { (Play($0.seed, .groups), $0.bug) }
        + ofLongFaults.map { (Play($0.seed, .faults, long), $0.bug) }

    private static let long = FaultRun.Size(nodeCount: 5, faultTime: .seconds(40))

    private static let ofFaults: [(seed: UInt64, bug: String)] = [
        (20, "a client slept until its call's deadline once metadata had named no broker"),
        (45, "a replica whose disk was exchanged while it led last never got its place again"),
        (46, "the same"), (49, "the same"),
        (69, "the checker believed a follower's memory after its power had failed"),
        (97, "the checker missed what a leader committed in the turn in which it stood down"),
        (101, "a broker behind a cut link kept its lease while a reset got it fenced"),
        (130, "the checker did not remember what was on a disk that was taken out"),
        (163, "the checker took a batch with a torn offset for one of the log"),
        (174, "the same, of the quorum"), (177, "a lease outlived a fence, behind a slow link"),
        (99, "a leader committed without an eligible replica, by a minimum of before"),
        (217, "a broker never learned where a controller was that it knew by name at its start"),
        (
            297,
            "the checker learned late that a follower need not sync any more; "
                + "a start took a truncation for damage, and its broker lost its eligibility"
        ),
        (748, "the checker took for committed in an epoch what is of it and was committed later"),
        (114, "the checker believed what a damaged batch says of its own end"),
        (150, "a damaged batch took the directory offline into which its replica was moved"),
        (
            687,
            "a directory that failed while its broker ran counted as gone, and its log was there twice"
        ),
        (753, "a log believed where a damaged batch claims to end, and trapped when it rolled"),
        (985, "a follower waited half a minute on a connection that its leader did not know"),
        (198, "the nemesis took the power of a disk that lies"),
        (
            423,
            "the checker believed in a state between two records of a batch; "
                + "a power loss brought back what was cut off, below a checkpointed high watermark"
        ),
        (192, "a sync of a directory that had been renamed took a whole disk offline"),
        (
            123,
            "batches below the start of a log were taken for damaged, and what follows them was refused"
        ), (153, "the same"),
        (
            6,
            "the checker compared what lies below the start of a log; "
                + "a recovery cut a log at a bit that had flipped below the recovery point"
        ),
        (78, "a deleted topic's log on a dead disk was taken for a second one of its namesake"),
        (339, "the checker missed that a leader counts on a replica that has just been removed"),
        (
            345,
            "who copied a compacted log did not know where epochs begin: a replica kept what was never committed"
        ), (573, "a producer wrote again what its broker had written and forgotten"),
        (1_483, "two topics of one name took a directory that did not say whose it is"),
        (1_743, "the checker looked for a topic where its deleted namesake had come back"),
        (1_863, "the checker wanted in sync who is sent away before it has come"),
        (415, "the checker took an old vote for one of the disk that came since"),
        (
            701,
            "a leader that was cut off heard of a lower minimum before it heard of its successor"
        ),
        (
            197,
            "a controller that resigned had a successor that fenced before its last answers were worth nothing"
        ),
        (
            1_798_116_256,
            "a leader that had been stopped and replaced told a consumer that its position is out of range"
        ),
        (225, "a log that was never synced was taken for a second one of its namesake"),
        (
            1_798_123_830,
            "whoever was eligible beside the new leader still was when that could commit alone"
        ),
        (
            1_798_121_501,
            "the checker wanted a leader to step down whose disk hung, and two syncs in turn hung twice as long"
        ),
        (1_362, "a session went on promising what its follower had cut off, which joined the ISR"),
        (465, "a follower was never asked for again whose hold had ended by itself"),
        (
            4_215,
            "a leader did not repair what lay above a high watermark that waited for the repair"
        ),
        (5_655, "a move went on with a copy of which a power loss had emptied a segment"),
        (6_003, "a leader sent a reader to a follower for ever whose retention had gone further"),
        (
            771,
            "a compacted log that had moved was at the mercy of a recovery until the next checkpoint"
        ),
        (2_930, "a controller with a full disk gave leases after it was deposed"),
        (23_000_205, "the checker read a deleted topic's log from a failed directory"),
        (26_123_046, "the check of a cut-off leader applied its limit after a second fault"),
        (17_982_951, "an older recovery point checkpoint overwrote a newer one after a truncation"),
    ]

    private static let ofGroups: [(seed: UInt64, bug: String)] = [
        (
            1_798_135_992,
            "an instance's name went to a new member while its owner was still leaving"
        ),
        (
            1_798_186_992,
            "the next coordinator fenced a static member by an id that had been told and not stored"
        ),
        (
            1_798_287_672,
            "a member whose only connection was to a broker that is cut off asked it for the coordinator for ever"
        ),
        (17_982_992, "the checker assumed that no outage outlasts a member's session"),
    ]

    private static let ofLongFaults: [(seed: UInt64, bug: String)] = [
        (1_798_196_374, "a log that had lost its topic's id with the power became its namesake's"),
        (1_798_145_553, "the checker missed that a leader heard of a smaller ISR as it ended"),
        (1_798_153_944, "a node did not start whose mended disk had the old log of a replica"),
        (1_798_153_836, "the checker let no reader begin anew whose next record was given up"),
    ]
}
