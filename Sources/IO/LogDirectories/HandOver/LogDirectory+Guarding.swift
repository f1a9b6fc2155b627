internal import Ports

/// The steps that keep the guard in a log directory while a broker or an offline command uses that directory (decision
/// 0508).
extension LogDirectory {
    /// Returns true if Apache Kafka may start on this directory.
    public func isReadyForKafka() throws(LogError) -> Bool {
        guard !kafkaGuard.exists else { return false }
        return try JournalFile.status(in: path, on: fileSystem) != .hasLiveEntries
    }

    /// Durably creates the guard. Call this method before the first change to a log, and before the clean shutdown
    /// marker is removed.
    ///
    /// Once the guard exists, a startup treats a missing or corrupt journal as a sign of lost records. However, the
    /// journal held no records if the previous process stopped cleanly or had the journal disabled. To avoid a false
    /// alarm in these two cases, this method first replaces a missing or corrupt journal with an empty journal.
    ///
    /// - Parameter salt: A random value for the header of a new journal.
    public func createGuard(salt: @autoclosure () -> UInt32) throws(LogError) {
        if !kafkaGuard.exists, try wasJournalEmptiedOrDisabled(),
            try JournalFile.status(in: path, on: fileSystem) == .missingOrCorrupt
        {
            try JournalFile.releaseAllGroups(in: path, salt: salt(), on: fileSystem)
        }
        try kafkaGuard.create()
    }

    /// Returns true if the previous broker process left no entries in the journal. That is the case if the process shut
    /// down cleanly, or if it did not use a journal.
    private func wasJournalEmptiedOrDisabled() throws(LogError) -> Bool {
        guard try cleanShutdown() == nil else { return true }
        return try JournalFile.wasUsed(in: path, on: fileSystem) == false
    }
}
