internal import ConnectAPI

/// The comparison of tables with topics. The caller adds rows and records in any order, and then calls `compare`.
///
/// Keys are compared within *groups*. The group of a capture connector is a topic with all tables that are routed to
/// the topic. The group of a sink is a table with all topics that are written to the table.
package final class TableComparison {
    /// A key whose row certainly differs from the key's state in the topic.
    package struct DifferingKey {
        package let group: Int
        /// The number of the table's rows with this key, and the payload of such a row. The number exceeds 1 only for
        /// identical rows of a table without a key.
        package let inTable: (count: Int64, payload: [UInt8])
        /// The number of the topic's rows with this key, and a payload. If the topic has more such rows than the table,
        /// the payload belongs to the latest record that wrote such a row.
        package let inTopic: (count: Int64, payload: [UInt8])
        package let key: RowKey
    }

    private struct Group {
        /// The group's table names, topic names and counters. `compare` adds its findings to a copy of this value.
        var result = TableComparisonResult()
        var columnNames: [String] = []
        var columnNumbers: [String: Int] = [:]
        var truncations = TruncateEvents()
        var isKeyless = false
    }

    private struct KeyState {
        var history: KeyHistory
        /// The number of the table's rows with this key. In a group without keys, this value also counts the row's
        /// copies in the topic.
        var copies = KeylessRowHistory()
        var rowPayload: [UInt8] = []
        var recordPayload: [UInt8] = []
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
    /// - Returns: The number of the group.
    package func addToGroup(table: String, topic: String) throws -> Int {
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
        if !groups[number].result.tables.contains(table) {
            groups[number].result.tables.append(table)
        }
        return number
    }

    /// Declares that the keys of a group are digests of whole rows. The comparison then counts the copies of each row.
    package func declareKeyless(_ group: Int) { groups[group].isKeyless = true }

    package func add(_ row: DigestedRow, to group: Int, payload: [UInt8] = []) throws {
        groups[group].result.rowCount += 1
        try store.append(
            RowVersion(
                key: .init(group: group, key: row.key), origin: .table,
                columns: digests(of: row, in: group), payload: payload))
    }

    package func add(
        _ effect: RowEffect, from origin: TopicRecordOrigin, to group: Int, payload: [UInt8] = []
    ) throws {
        let (key, columns): (RowKey, [ValueDigest]?)
        switch effect {
        case .write(let row): (key, columns) = (row.key, try digests(of: row, in: group))
        case .delete(let deleted): (key, columns) = (deleted, nil)
        case .truncate: return groups[group].truncations.add(origin)
        }
        try store.append(
            RowVersion(
                key: .init(group: group, key: key), origin: .topic(origin), columns: columns,
                payload: payload)
        )
    }

    /// Records that `count` rows or records of a group cannot be compared, so that the group is not reported as equal.
    package func countAsSkipped(
        _ count: Int64, in group: Int, because cause: @autoclosure () -> String
    ) {
        groups[group].result.skippedCount += count
        if groups[group].result.skipCause == nil { groups[group].result.skipCause = cause() }
    }

    /// Records that a table of a group could not be read to its end. The group's keys are then not compared.
    package func abandon(_ group: Int, because cause: String) {
        (groups[group].result.skipCause, groups[group].result.isAbandoned) = (cause, true)
    }

    /// Compares all keys, and returns the result of each group. The caller may add more records and compare again.
    ///
    /// - Parameter onProgress: Receives the number of compared ranges and the number of all ranges. An error that the
    ///   function throws ends the comparison.
    package func compare(
        onProgress: (_ completed: Int, _ total: Int) throws -> Void,
        onDifference: (DifferingKey) throws -> Void = { _ in }
    ) throws -> [TableComparisonResult] {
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
                    for (key, state) in keys where isComparable(key.group) {
                        try addFindings(of: state, key: key, to: &results[key.group])
                            .map(onDifference)
                    }
                } catch is RangeTooLarge {
                    parts += (0..<4).map { (divisor * 4, remainder + divisor * $0) }
                }
            }
        }
        return results
    }

    /// Returns false if the findings for the keys of a group would be unreliable. In a group without keys, a skipped
    /// row or record may be a copy of any row.
    private func isComparable(_ group: Int) -> Bool {
        let result = groups[group].result
        return !result.isAbandoned && !(groups[group].isKeyless && result.skippedCount > 0)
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
        func insert(_ version: RowVersion) throws {
            let isInTable = version.origin == .table
            let history = KeyHistory(row: isInTable ? version.columns : nil, direction: direction)
            keys[version.key] = KeyState(
                history: history, rowPayload: isInTable ? version.payload : [])
            bytes += Self.keyOverheadBytes + version.key.key.bytes.count + version.payload.count
            bytes += 16 * groups[version.key.group].columnNames.count
            if bytes > limits.comparisonBytes, keys.count > 1 { throw RangeTooLarge() }
        }
        try store.forEachVersion(inRange: range) { version in
            guard version.origin == .table, isSelected(version.key) else { return }
            if keys[version.key] == nil { try insert(version) }
            keys[version.key]?.copies.copiesInTable += 1
        }
        try store.forEachVersion(inRange: range) { version in
            guard case .topic(let record) = version.origin, isSelected(version.key) else { return }
            if keys[version.key] == nil { try insert(version) }
            let group = version.key.group
            let truncations = groups[group].truncations
            guard !groups[group].isKeyless else {
                let isAddition = version.columns != nil
                keys[version.key]?.copies.apply(
                    isAddition ? 1 : -1, from: record, truncations: truncations)
                if isAddition { keys[version.key]?.recordPayload = version.payload }
                return
            }
            keys[version.key]?.history.apply(
                version.columns, from: record, truncations: truncations)
            if !version.payload.isEmpty, let state = keys[version.key],
                state.copies.copiesInTable == 0, state.history.latestRecord == record
            {
                keys[version.key]?.recordPayload = version.payload
            }
        }
        return keys
    }

    /// Adds the finding for a key to `result`. Returns the key's difference if a repair can remove that difference by
    /// writing records, and otherwise nil.
    private func addFindings(
        of state: KeyState, key: RowVersion.QualifiedKey, to result: inout TableComparisonResult
    ) -> DifferingKey? {
        let (isKeyless, truncations) = (groups[key.group].isKeyless, groups[key.group].truncations)
        let rowsInTable = state.copies.copiesInTable
        guard isKeyless || rowsInTable <= 1 else {
            result.add(.duplicateKey, key: key.key)
            return nil
        }
        let verdict =
            isKeyless
            ? state.copies.verdict(truncations: truncations)
            : state.history.verdict(truncations: truncations)
        let rowsInTopic = isKeyless ? state.copies.copiesInTopic : verdict == .onlyInTable ? 0 : 1
        switch verdict {
        case .equal: return nil
        case .undecided:
            result.add(.undecided, key: key.key)
            return nil
        case .onlyInTopic: result.add(.onlyInTopic, key: key.key, count: rowsInTopic - rowsInTable)
        case .onlyInTable: result.add(.onlyInTable, key: key.key, count: rowsInTable - rowsInTopic)
        case .different(let columns):
            result.add(
                .different, key: key.key, columns: columns.map { groups[key.group].columnNames[$0] }
            )
        }
        return DifferingKey(
            group: key.group, inTable: (rowsInTable, state.rowPayload),
            inTopic: (rowsInTopic, state.recordPayload), key: key.key)
    }
}
