internal import Model

/// What some worlds have and most have not. Every third seed is of another kind than the rest, by a draw of its own: so
/// what is added here changes no history of the others.
struct WorldTraits {
    /// Bits flip at rest, and the nodes look for that all the time.
    private(set) var forgets = false
    /// A topic is compacted.
    private(set) var compacts = false
    /// Brokers have two log directories, which can fail on their own, and replicas move between them.
    private(set) var hasTwoDirectories = false
    /// Partitions move between brokers.
    private(set) var reassigns = false
    /// Controllers are taken out of the voters and put back.
    private(set) var changesVoters = false
    /// A topic keeps only so much, and an operator has records deleted.
    private(set) var retains = false
    /// Another keeps nothing, and is hardly written: mostly its logs are empty.
    private(set) var empties = false
    /// Consumers read from the replica that is near them (KIP-392).
    private(set) var readsNearby = false
    /// The power often fails soon after a log was cut.
    private(set) var losesPowerAtCuts = false
    /// What nodes keep beside their logs cannot always be written, while all else can.
    private(set) var troublesBooks = false
    /// Faults come just while ISRs change, or how large they must be.
    let troublesISRs: Bool
    /// Nodes are short of descriptors now and then.
    let lacksDescriptors: Bool
    /// The run starts with a `CutOffLeaderCheck`.
    let cutsOffLeader: Bool

    /// Of each record of the topics with a promise: records that lie in several sectors can be torn within.
    private(set) var paddingBytes = 0

    init(of seed: UInt64) {
        troublesISRs = seed % 4 == 3
        cutsOffLeader = seed % 4 == 2
        lacksDescriptors = seed % 32 == 29
        guard seed.isMultiple(of: 3) else {
            changesVoters = seed % 4 == 1
            return
        }
        var random = PRNG(seed: seed &* 0x9e37_79b9_7f4a_7c15)
        forgets = random.below(2) == 0
        compacts = random.below(2) == 0
        hasTwoDirectories = random.below(2) == 0
        reassigns = random.below(3) == 0
        losesPowerAtCuts = random.below(2) == 0
        if random.below(2) == 0 { paddingBytes = 1_200 }
        retains = random.below(2) == 0
        readsNearby = random.below(3) == 0
        empties = retains && random.below(2) == 0
        troublesBooks = random.below(2) > 0
    }

    /// Lines of `server.properties`.
    var settings: [String] {
        (forgets ? ["log.scrub.interval.ms=2000"] : [])
            + (compacts
                ? ["log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=2097152"] : [])
            + (retains ? ["log.retention.check.interval.ms=300"] : [])
            // Out of step with the looks for room, which would always come just before.
            + (troublesBooks ? ["log.flush.offset.checkpoint.interval.ms=1100"] : [])
    }

    /// Of the topics with a promise, in which bits flip: only closed segments are looked at.
    var segmentBytes: String { forgets ? "4096" : "16384" }

    /// Of the topic that is compacted. Offsets are missing between its segments only when what is left of it fills more
    /// than one, which must come soon where a restart is to meet that.
    var compactedSegmentBytes: String { troublesBooks ? "2048" : "4096" }

    /// In words, for one who reads of a seed.
    var description: String {
        let words: [(Bool, String)] = [
            (forgets, "bits flip"), (compacts, "compaction"),
            (hasTwoDirectories, "two directories"), (reassigns, "reassignment"),
            (changesVoters, "voters change"),
            (retains, "retention"), (empties, "empty logs"), (readsNearby, "near replicas"),
            (losesPowerAtCuts, "power fails at cuts"), (troublesBooks, "books fail"),
            (troublesISRs, "ISRs are struck"), (paddingBytes > 0, "large records"),
            (lacksDescriptors, "few descriptors"),
        ]
        return words.filter(\.0).map { ", \($0.1)" }.joined()
    }
}
