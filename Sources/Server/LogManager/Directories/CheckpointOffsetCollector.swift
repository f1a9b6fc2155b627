package import LogDirectories
internal import LogStorage
package import Model

/// A collector of the offsets from all event loops, and of the directories in which a log failed to close.
package final class CheckpointOffsetCollector {
    package typealias Offsets = [OffsetCheckpoint.Kind: [DirectoryID: CheckpointEntries]]

    struct Result {
        var offsets: Offsets = [:]
        /// Directories in which a log could not be closed.
        var failed: Set<DirectoryID> = []
        /// For each log directory, the closed logs that are incomplete or damaged. A directory with such a log must not
        /// be handed over to an Apache Kafka broker, because Kafka would not handle the loss or the damage safely.
        var obstacles: [DirectoryID: [HandOverObstacle]] = [:]
    }

    private var missing: Int
    private var result = Result()
    private let finish: (Result) -> Void

    init(missing: Int, finish: @escaping (Result) -> Void) {
        self.missing = missing
        self.finish = finish
    }

    func add(
        _ offsets: Offsets, _ failed: Set<DirectoryID>,
        obstacles: [DirectoryID: [HandOverObstacle]] = [:]
    ) {
        result.obstacles.merge(obstacles, uniquingKeysWith: +)
        for (kind, byDirectory) in offsets {
            for (id, entries) in byDirectory {
                result.offsets[kind, default: [:]][id, default: [:]].merge(entries)
            }
        }
        result.failed.formUnion(failed)
        missing -= 1
        if missing == 0 { finish(result) }
    }
}
