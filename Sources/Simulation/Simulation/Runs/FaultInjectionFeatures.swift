internal import Model

/// The optional features and faults of a `FaultInjectionScenario`. Most are enabled only in every third seed and are
/// chosen by a separate random generator, so the other seeds replay unchanged when a feature is added.
struct FaultInjectionFeatures {
    /// If true, random bits flip on disk and the log scrubber runs continuously.
    private(set) var flipsBits = false
    /// If true, the simulation includes a compacted topic.
    private(set) var compacts = false
    /// If true, brokers have two log directories that can fail independently, and replicas move between them.
    private(set) var hasTwoDirectories = false
    /// If true, partitions are reassigned between brokers during the simulation.
    private(set) var reassigns = false
    /// If true, controllers are removed from the voter set and added back.
    private(set) var changesVoters = false
    /// If true, one topic has size-based retention and receives DeleteRecords requests.
    private(set) var hasRetention = false
    /// If true, one topic has `retention.bytes=0` and few writes, so its logs are usually empty.
    private(set) var hasZeroRetention = false
    /// If true, consumers fetch from the replica in their rack (KIP-392).
    private(set) var fetchesFromFollowers = false
    /// If true, a node often loses power soon after a log truncation.
    private(set) var losesPowerAfterTruncation = false
    /// If true, checkpoint writes fail or hang for a while, although all other writes succeed.
    private(set) var failsCheckpoints = false
    /// If true, faults are timed to coincide with changes of the ISR or of `min.insync.replicas`.
    let targetsISRChanges: Bool
    /// If true, nodes occasionally run low on file descriptors.
    let lacksDescriptors: Bool
    /// If true, the disk threads of the nodes often start their work late.
    let delaysDiskThreads: Bool
    /// If true, the simulation starts with an `IsolatedLeaderCheck`.
    let isolatesLeader: Bool

    /// The padding of each record in the durable topics. A record that spans several sectors can be torn in the middle.
    private(set) var paddingBytes = 0

    init(of seed: UInt64) {
        targetsISRChanges = seed % 4 == 3
        isolatesLeader = seed % 4 == 2
        lacksDescriptors = seed % 32 == 29
        delaysDiskThreads = seed % 11 > 7
        guard seed.isMultiple(of: 3) else {
            changesVoters = seed % 4 == 1
            return
        }
        var random = PRNG(seed: seed &* 0x9e37_79b9_7f4a_7c15)
        flipsBits = random.nextInt(2) == 0
        compacts = random.nextInt(2) == 0
        hasTwoDirectories = random.nextInt(2) == 0
        reassigns = random.nextInt(3) == 0
        losesPowerAfterTruncation = random.nextInt(2) == 0
        if random.nextInt(2) == 0 { paddingBytes = 1_200 }
        hasRetention = random.nextInt(2) == 0
        fetchesFromFollowers = random.nextInt(3) == 0
        hasZeroRetention = hasRetention && random.nextInt(2) == 0
        failsCheckpoints = random.nextInt(2) > 0
    }

    /// The optional faults that these features enable in `FaultInjector`.
    var faults: Set<Fault> {
        let choices: [(Bool, Fault)] = [
            (true, .diskReplacement), (lacksDescriptors, .descriptorShortage),
            (failsCheckpoints, .checkpointFailure), (targetsISRChanges, .isrExpansionFailure),
            (losesPowerAfterTruncation, .powerLossAfterTruncation),
            (delaysDiskThreads, .delayedDiskThreads),
        ]
        return Set(choices.filter(\.0).map(\.1))
    }

    /// The `server.properties` lines that the enabled features require.
    var settings: [String] {
        (flipsBits ? ["log.scrub.interval.ms=2000"] : [])
            + (compacts
                ? ["log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=4194304"] : [])
            + (hasRetention ? ["log.retention.check.interval.ms=300"] : [])
            // Keep this out of phase with the free-space check, which would otherwise always run just before it.
            + (failsCheckpoints ? ["log.flush.offset.checkpoint.interval.ms=1100"] : [])
    }

    /// The segment size of the durable topics. It is smaller when bits flip, because only closed segments are scrubbed.
    var segmentBytes: String { flipsBits ? "4096" : "16384" }

    /// The segment size of the compacted topic. Offset gaps between segments appear only when the compacted data fills
    /// more than one segment, and that must happen early for a restart to encounter them.
    var compactedSegmentBytes: String { failsCheckpoints ? "2048" : "4096" }

    /// The enabled features as text, for a seed's report.
    var description: String {
        let labels: [(Bool, String)] = [
            (flipsBits, "bits flip"), (compacts, "compaction"),
            (hasTwoDirectories, "two directories"), (reassigns, "reassignment"),
            (changesVoters, "voters change"),
            (hasRetention, "retention"), (hasZeroRetention, "empty logs"),
            (fetchesFromFollowers, "follower fetching"),
            (losesPowerAfterTruncation, "power loss after truncation"),
            (failsCheckpoints, "checkpoint faults"),
            (targetsISRChanges, "ISR faults"), (paddingBytes > 0, "large records"),
            (lacksDescriptors, "few descriptors"), (delaysDiskThreads, "delayed disk threads"),
        ]
        return labels.filter(\.0).map { ", \($0.1)" }.joined()
    }
}
