public import Model
public import Ports

/// The offsets that a log had when its topic was deleted. The checkpoint files forget a deleted log, so the name of an
/// empty marker file in the log's directory stores these values until the log is restored.
public struct DeletedLogState: Hashable, Sendable {
    private static let markerPrefix = ".martlet_deleted."

    public var logStartOffset: Offset
    public var recoveryPoint: Offset
    public var cleanedUpTo: Offset
    public var highWatermark: Offset
    public var logEndOffset: Offset
    /// The total size of the segments in bytes.
    public var size: Int64

    init(of log: PartitionLog, highWatermark: Offset) {
        logStartOffset = log.earliestOffset
        recoveryPoint = log.recoveryPoint
        cleanedUpTo = log.cleanedUpTo
        self.highWatermark = highWatermark
        logEndOffset = log.logEndOffset
        size = log.size
    }

    /// Parses the name of a marker file. Returns nil for any other name.
    private init?(markerName name: String) {
        guard name.hasPrefix(Self.markerPrefix) else { return nil }
        let numbers = name.dropFirst(Self.markerPrefix.count).split(separator: ".")
            .compactMap { Int64($0) }.filter { $0 >= 0 }
        guard numbers.count == 6, numbers[0] <= numbers[4] else { return nil }
        logStartOffset = Offset(numbers[0])
        recoveryPoint = Offset(numbers[1])
        cleanedUpTo = Offset(numbers[2])
        highWatermark = Offset(numbers[3])
        logEndOffset = Offset(numbers[4])
        size = numbers[5]
    }

    private var markerName: String {
        let offsets = [logStartOffset, recoveryPoint, cleanedUpTo, highWatermark, logEndOffset]
        return Self.markerPrefix
            + (offsets.map(\.rawValue) + [size]).map { String($0) }.joined(separator: ".")
    }

    /// Reads the state of the log in `directory`. Returns nil if the directory has no marker file.
    public static func read(
        in directory: String, on fileSystem: any FileSystem
    ) throws(FileError) -> DeletedLogState? {
        try fileSystem.list(directory).compactMap { DeletedLogState(markerName: $0.name) }
            .max { $0.markerName < $1.markerName }
    }

    /// Removes the marker files of the log in `directory`, except the marker file of `kept`. Does not sync.
    public static func removeMarkers(
        in directory: String, except kept: DeletedLogState? = nil, on fileSystem: any FileSystem
    ) throws(FileError) {
        for entry in try fileSystem.list(directory)
        where entry.name.hasPrefix(markerPrefix) && entry.name != kept?.markerName {
            try fileSystem.remove(PathName.join(directory, entry.name))
        }
    }

    /// Replaces the marker file of the log in `directory`. Does not sync.
    func write(in directory: String, on fileSystem: any FileSystem) throws(FileError) {
        try fileSystem.open(PathName.join(directory, markerName), .create).close()
        try Self.removeMarkers(in: directory, except: self, on: fileSystem)
    }

    /// The checkpoint values with which a log is opened after `PartitionLog.verifyForRestore` has closed it.
    public var checkpointState: LogCheckpointState {
        LogCheckpointState(
            wasCleanShutdown: true, recoveryPoint: recoveryPoint, logStartOffset: logStartOffset,
            cleanedUpTo: cleanedUpTo)
    }
}
