package import ConnectAPI
internal import ConnectDatabase
internal import ConnectVerification

extension CheckRequester {
    /// Returns the cut at a boundary, with the tables whose records do not describe their rows there. Returns nil if a
    /// snapshot is running whose tables are unknown.
    ///
    /// - Parameter time: The time of the last transaction in milliseconds, or 0 if it is unknown.
    package func cut(
        at position: String, time: Int64, snapshots: [SnapshotRequest], writer: EventWriter
    ) -> SourceCut? {
        let isBehind = time > 0 && !writer.records.isEmpty && !snapshots.isRunning
        var cut = SourceCut(position: position, time: isBehind ? time : writer.now)
        cut.staleTables = writer.checks.staleTables
        cut.stoppedTables = writer.stoppedTables.sorted()
        if writer.settings.copiesTables {
            for name in writer.checks.withState({ $0.tracker.unlistedTables }) {
                cut.staleTables[name] = "The table was dropped, renamed or excluded, or is new."
            }
        }
        // The task's next request for a copy reports the same error of a pattern.
        var unfinished: Set<String>
        do { unfinished = try copies.tablesAwaitingCopy() } catch { return nil }
        for (index, request) in snapshots.enumerated() {
            guard !copies.captured.isEmpty else { return nil }
            let names: [String]
            // The coordinator reports an invalid pattern, and discards its snapshot.
            do { names = try remainingTables(of: request, writer.settings) } catch { return nil }
            let replacesRows = request.kind != .incremental || request.copiedTable != nil
            if request.kind == .initial || (index == 0 && replacesRows) {
                unfinished.formUnion(names)
                continue
            }
            for name in names where cut.staleTables[name] == nil {
                cut.staleTables[name] = "A requested snapshot of the table has not ended."
            }
        }
        cut.unfinishedTables = unfinished.sorted()
        return cut
    }

    private func remainingTables(of request: SnapshotRequest, _ settings: CaptureSettings) throws
        -> [String]
    {
        if let name = request.copiedTable { return [name] }
        let (filter, current) = (try request.tables(settings), request.cursor?.table)
        let later = try copies.captured.filter { name, table in
            try table >= current ?? table && filter.accepts(name)
        }
        return later.keys + [current?.description].compactMap { $0 }
    }
}

extension SourceCut {
    /// Keeps sinks from committing and tagging these tables at the cut.
    package mutating func withhold(_ tables: some Collection<String>, because reason: String) {
        guard !tables.isEmpty else { return }
        unfinishedTables = Set(unfinishedTables).union(tables).sorted()
        for name in tables where staleTables[name] == nil { staleTables[name] = reason }
    }
}

extension [SnapshotRequest] {
    /// True if a snapshot may write rows in the next batch.
    package var isRunning: Bool { first?.isPaused == false }
}
