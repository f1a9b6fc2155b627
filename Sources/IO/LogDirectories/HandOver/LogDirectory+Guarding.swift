internal import Ports

/// The steps with which a broker or an offline command takes a log directory over (decision 0508).
extension LogDirectory {
    /// Returns true if Apache Kafka may start on this directory.
    public func isReadyForKafka() throws(LogError) -> Bool {
        guard !kafkaGuard.exists else { return false }
        // Earlier Martlet versions created no guard. Only the clean shutdown marker shows that such a version has
        // stopped cleanly.
        if JournalFile.isHidden(in: path, on: fileSystem), try cleanShutdown() == nil {
            return false
        }
        return try JournalFile.status(in: path, on: fileSystem) != .hasLiveEntries
    }

    /// Durably creates the guard, and gives the journal of an earlier Martlet version its visible name. Call this
    /// before the first change to a log, and while the clean shutdown marker still exists.
    ///
    /// In a guarded directory, a missing or corrupt journal means that records may be lost. This method therefore
    /// first replaces such a journal if the directory proves that the journal had no live entries.
    ///
    /// - Parameter salt: A random value for the header of a new journal.
    public func createGuard(salt: @autoclosure () -> UInt32) throws(LogError) {
        if !kafkaGuard.exists, try wasJournalEmptiedOrDisabled(),
            try JournalFile.status(in: path, on: fileSystem) == .missingOrCorrupt
        {
            try JournalFile.releaseAllGroups(in: path, salt: salt(), on: fileSystem)
        }
        try kafkaGuard.create()
        try JournalFile.renameIfHidden(in: path, on: fileSystem)
    }

    /// Returns true if the previous process has stopped cleanly, or has run without a journal.
    private func wasJournalEmptiedOrDisabled() throws(LogError) -> Bool {
        guard try cleanShutdown() == nil else { return true }
        return try JournalFile.wasUsed(in: path, on: fileSystem) == false
    }
}
