internal import ConnectAPI

/// The comparison of tables with topics. The caller adds rows and records in any order, and then calls `compare`.
///
/// Keys are compared within *groups*. The group of a capture connector is a topic with all tables that are routed to
/// the topic. The group of a sink is a table with all topics that are written to the table.
package final class TableComparison {
    private struct Group {
        /// The group's table names, topic names and counters. `compare` adds its findings to a copy of this value.
        var result = TableComparisonResult()
        var columnNames: [String] = []
        var columnNumbers: [String: Int] = [:]
        var truncations = TruncateEvents()
    }

    private struct KeyState {
        var history: KeyHistory
        var row: TableRowOrigin?
        var isDuplicate = false
    }

    /// The error that is thrown if the keys of one range need more memory than the limit allows.
    private struct RangeTooLarge: Error {}

    private static let groupsMax = 10_000
    private static let columnsMax = 4_096
    /// The approximate memory overhead in bytes of each key during a comparison, excluding the key's text and digests.
    private static let keyOverheadBytes = 512

    private let direction: CopyDirection
    private let limits: ComparisonLimits
    private let store: KeyRangeStore
    private var groups: [Group] = []
    private var groupNumbers: [String: Int] = [:]

    package init(
        _ direction: CopyDirection, limits: ComparisonLimits = ComparisonLimits(),
        makeFile: @escaping TemporaryFileFactory
    ) {
        (self.direction, self.limits) = (direction, limits)
        store = KeyRangeStore(limits: limits, makeFile: makeFile)
    }

    /// Adds a table and a topic to their group, which is created if necessary.
    ///
    /// - Returns: The number of the group, and the index of the table within the group.
    package func addToGroup(table: String, topic: String) throws -> (group: Int, table: Int) {
        let name = direction == .tableToTopic ? topic : table
        let number = groupNumbers[name] ?? groups.count
        if number == groups.count {
            guard number < Self.groupsMax else {
                throw ConnectError(
                    .failed, "A verification can compare at most \(Self.groupsMax) tables.",
                    remedy: "Select tables with --table.")
            }
            groupNumbers[name] = number
            groups.append(Group())
        }
        if !groups[number].result.topics.contains(topic) {
            groups[number].result.topics.append(topic)
        }
        if let index = groups[number].result.tables.firstIndex(of: table) { return (number, index) }
        groups[number].result.tables.append(table)
        return (number, groups[number].result.tables.count - 1)
    }

    package func add(_ row: DigestedRow, from origin: TableRowOrigin, to group: Int) throws {
        groups[group].result.rowCount += 1
        try store.append(
            RowVersion(
                key: .init(group: group, key: row.key), origin: .table(origin),
                columns: digests(of: row, in: group)))
    }

    package func add(_ effect: RowEffect, from origin: TopicRecordOrigin, to group: Int) throws {
        let (key, columns): (RowKey, [ValueDigest]?)
        switch effect {
        case .write(let row): (key, columns) = (row.key, try digests(of: row, in: group))
        case .delete(let deleted): (key, columns) = (deleted, nil)
        case .truncate: return groups[group].truncations.add(origin)
        }
        try store.append(
            RowVersion(key: .init(group: group, key: key), origin: .topic(origin), columns: columns)
        )
    }

    /// Records that `count` rows or records of a group cannot be compared, so that the group is not reported as equal.
    package func countAsSkipped(
        _ count: Int64, in group: Int, because cause: @autoclosure () -> String
    ) {
        groups[group].result.skippedCount += count
        if groups[group].result.skipCause == nil { groups[group].result.skipCause = cause() }
    }

    /// Compares all keys, and returns the result of each group. The caller may add more records and compare again.
    ///
    /// - Parameter onProgress: Receives the number of compared ranges and the number of all ranges. An error that the
    ///   function throws ends the comparison.
    package func compare(onProgress: (_ completed: Int, _ total: Int) throws -> Void) throws
        -> [TableComparisonResult]
    {
        var results = groups.map(\.result)
        for range in 0..<store.rangeCount {
            // A range that is too large is split into parts. Each part holds the keys whose hash has a given remainder.
            var parts: [(divisor: UInt, remainder: UInt)] = [(1, 0)]
            while let (divisor, remainder) = parts.popLast() {
                try onProgress(range, store.rangeCount)
                do {
                    let keys = try replayKeys(inRange: range) {
                        $0.hashValue.magnitude / UInt(store.rangeCount) % divisor == remainder
                    }
                    for (key, state) in keys {
                        addFindings(of: state, key: key, to: &results[key.group])
                    }
                } catch is RangeTooLarge {
                    parts += (0..<4).map { (divisor * 4, remainder + divisor * $0) }
                }
            }
        }
        return results
    }

    private func digests(of row: DigestedRow, in group: Int) throws -> [ValueDigest] {
        var digests = [ValueDigest](repeating: .absent, count: groups[group].columnNames.count)
        for (name, digest) in row.columns {
            if let number = groups[group].columnNumbers[name] {
                digests[number] = digest
                continue
            }
            guard digests.count < Self.columnsMax else {
                throw ConnectError(
                    .failed,
                    "The records of \(groups[group].result.topics[0]) "
                        + "have more than \(Self.columnsMax) different fields.",
                    remedy: "Check that only this connector writes to the topic.")
            }
            groups[group].columnNumbers[name] = digests.count
            groups[group].columnNames.append(name)
            digests.append(digest)
        }
        return digests
    }

    /// Replays a range's table rows and then its records, and returns the final state of each selected key.
    private func replayKeys(inRange range: Int, where isSelected: (RowVersion.QualifiedKey) -> Bool)
        throws -> [RowVersion.QualifiedKey: KeyState]
    {
        var (keys, bytes) = ([RowVersion.QualifiedKey: KeyState](), 0)
        func insert(_ version: RowVersion, row: TableRowOrigin?) throws {
            let history = KeyHistory(row: row == nil ? nil : version.columns, direction: direction)
            keys[version.key] = KeyState(history: history, row: row)
            bytes +=
                Self.keyOverheadBytes + version.key.key.bytes.count + (row?.locator.utf8.count ?? 0)
            bytes += 16 * groups[version.key.group].columnNames.count
            if bytes > limits.comparisonBytes, keys.count > 1 { throw RangeTooLarge() }
        }
        try store.forEachVersion(inRange: range) { version in
            guard case .table(let row) = version.origin, isSelected(version.key) else { return }
            guard keys[version.key] != nil else { return try insert(version, row: row) }
            keys[version.key]?.isDuplicate = true
        }
        try store.forEachVersion(inRange: range) { version in
            guard case .topic(let record) = version.origin, isSelected(version.key) else { return }
            if keys[version.key] == nil { try insert(version, row: nil) }
            keys[version.key]?.history.apply(
                version.columns, from: record, truncations: groups[version.key.group].truncations)
        }
        return keys
    }

    private func addFindings(
        of state: KeyState, key: RowVersion.QualifiedKey, to result: inout TableComparisonResult
    ) {
        guard !state.isDuplicate else { return result.add(.duplicateKey, key: key.key) }
        switch state.history.verdict(truncations: groups[key.group].truncations) {
        case .equal: return
        case .undecided: return result.add(.undecided, key: key.key)
        case .onlyInTopic: result.add(.onlyInTopic, key: key.key)
        case .onlyInTable: result.add(.onlyInTable, key: key.key)
        case .different(let columns):
            result.add(
                .different, key: key.key, columns: columns.map { groups[key.group].columnNames[$0] }
            )
        }
        guard let row = state.row else { return }
        if result.repairableRows[row.table]?.insert(row) == nil {
            result.repairableRows[row.table] = RowSelection(row)
        }
    }
}
