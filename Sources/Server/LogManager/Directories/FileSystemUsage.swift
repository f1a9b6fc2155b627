package import Ports

/// The free bytes and free inodes of a file system. This type is the only place that defines when bytes or inodes count
/// as scarce (docs/design/storage.md).
package struct FileSystemUsage: Equatable, Sendable {
    /// How scarce the free bytes or inodes of a file system are. The higher the level, the more kinds of dispensable
    /// files the node deletes.
    enum Pressure: Comparable {
        case ample
        /// Free space is low. The node deletes these dispensable files:
        ///
        /// - deleted segments and deleted logs that are waiting for `file.delete.delay.ms`
        /// - set-aside entries that are kept only for diagnosis
        /// - local segments that are also in tiered storage
        case low
        /// The node removes all files that it can lose without harm, as for the case `low` above. It also removes the
        /// logs of deleted topics, oldest first. The node normally keeps these logs for a while, so that an operator
        /// can restore the topics.
        case critical
    }

    /// The upper limits for the `critical` threshold, in bytes and in inodes.
    ///
    /// The threshold is a tenth of the file system's capacity, but at most this limit. The pressure is `critical` if
    /// the free amount is below the threshold, and `low` if the free amount is below 1.5 times the threshold.
    static let criticalBytesMax: Int64 = 4 << 30
    static let criticalInodesMax: Int64 = 100_000
    /// The number of free inodes that a full directory needs before it accepts appends again. This number suffices for
    /// the files of several logs.
    static let freeInodesMin: Int64 = 32

    package let freeBytes: Int64
    package let totalBytes: Int64
    package let inodes: InodeCounts?

    var pressure: Pressure {
        func level(free: Int64, total: Int64, criticalMax: Int64) -> Pressure {
            let critical = min(total / 10, criticalMax)
            if free < critical { return .critical }
            return free < critical + critical / 2 ? .low : .ample
        }
        let ofInodes = inodes.map {
            level(free: $0.free, total: $0.total, criticalMax: Self.criticalInodesMax)
        }
        return max(
            level(free: freeBytes, total: totalBytes, criticalMax: Self.criticalBytesMax),
            ofInodes ?? .ample)
    }

    /// Returns true if at least `bytes` bytes and `freeInodesMin + extraInodes` inodes are free.
    func hasSpace(for bytes: Int64, extraInodes: Int64 = 0) -> Bool {
        freeBytes >= bytes && inodes?.free ?? .max >= Self.freeInodesMin + extraInodes
    }
}

extension FileSystemUsage {
    /// Measures the file system that contains `path`. Blocks on disk I/O.
    package init(at path: String, on fileSystem: any FileSystem) throws(FileError) {
        self.init(
            freeBytes: try fileSystem.freeBytes(at: path),
            totalBytes: try fileSystem.totalBytes(at: path),
            inodes: try fileSystem.inodeCounts(at: path))
    }
}
