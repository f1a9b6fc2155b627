public import Model
internal import Ports

/// The marker file whose name holds the log start offset after a DeleteRecords request (decision 0149).
///
/// The log start offset checkpoint is written only once a minute, so deleted records would return after a crash. The
/// marker becomes durable with the log's next flush. Apache Kafka ignores the file.
extension PartitionLog {
    private static let startMarkerPrefix = ".martlet_start."

    /// The `earliestOffset` that a crash cannot lower, as far as `persistLogStart` has requested.
    public var durableLogStartOffset: Offset {
        let unsynced = flushState.logStartChanges.first {
            $0.directoryChange > flushState.directorySynced
        }
        return min(earliestOffset, unsynced?.previous ?? earliestOffset)
    }

    /// Records the log start offset in the marker file, which the next flush makes durable.
    ///
    /// Deleting records must work on a full disk. If the file cannot be created, the next checkpoint stores the offset.
    ///
    /// - Parameter previous: The log start offset before its last change.
    public func persistLogStart(after previous: Offset) throws(LogError) {
        guard isOnDisk, earliestOffset > markedLogStart ?? .zero else { return }
        do throws(FileError) {
            if let markedLogStart {
                try fileSystem.rename(
                    startMarkerPath(markedLogStart), to: startMarkerPath(earliestOffset))
            } else {
                try fileSystem.open(startMarkerPath(earliestOffset), .create).close()
            }
        } catch {
            guard error.kind == .noSpace || error.kind == .tooManyOpenFiles else {
                throw .file(error)
            }
            return
        }
        markedLogStart = earliestOffset
        flushState.directoryChanges += 1
        flushState.logStartChanges.removeAll { [synced = flushState.directorySynced] in
            $0.directoryChange <= synced
        }
        flushState.logStartChanges.append((flushState.directoryChanges, previous))
    }

    /// Finds the marker file among `names`. A power failure during a rename may have left an older marker too.
    func loadLogStartMarker(_ names: [String]) throws(LogError) {
        let offsets = names.filter { $0.hasPrefix(Self.startMarkerPrefix) }
            .compactMap { Int64($0.dropFirst(Self.startMarkerPrefix.count)) }.map { Offset($0) }
            .sorted()
        for older in offsets.dropLast() { try removeIfPresent(startMarkerPath(older)) }
        markedLogStart = offsets.last
    }

    /// Durably removes the marker file if a truncation is about to lower the log start offset below it.
    func removeLogStartMarker(above offset: Offset) throws(LogError) {
        guard let marked = markedLogStart, marked > offset else { return }
        try removeIfPresent(startMarkerPath(marked))
        markedLogStart = nil
        try syncDirectory()
    }

    private func startMarkerPath(_ offset: Offset) -> String {
        PathName.join(directory, Self.startMarkerPrefix + String(offset.rawValue))
    }
}
