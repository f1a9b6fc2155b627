/// The detection of topics that have lost records. The database's log shows neither a deleted or
/// recreated topic, nor the records that retention or a DeleteRecords request has removed.
extension TableCheckLedger {
    /// The properties of a topic that change when Kafka removes records other than by compaction.
    package struct TopicState: Sendable {
        let id: String
        let hasExpiredRecords: Bool

        package init(id: String, logStartOffsets: [Int64]) {
            self.id = id
            hasExpiredRecords = logStartOffsets.contains { $0 > 0 }
        }
    }

    /// The short form of a topic's name and state that the ledger stores.
    struct TopicDigest: Equatable, Sendable {
        var name: String
        /// The digest of the topic's ID, or an empty string if the topic does not exist.
        var id = ""
        var hasExpiredRecords = false
    }

    /// The length of the digests of a topic. Complete digests would reduce the number of tables that an offset holds.
    private static let topicDigestLengths = (name: 7, id: 5)

    /// True if the ledger has recorded the topic of at least one table.
    package var hasTopics: Bool { entries.values.contains { $0.topic != nil } }

    /// Returns the topics among `names` that the ledger has recorded for a table.
    package func recordedTopics(among names: [String]) -> [String] {
        let known = Set(entries.values.compactMap(\.topic?.name))
        return names.filter { known.contains(Self.digest(ofTopic: $0, state: nil).name) }
    }

    /// Records the topic of a table's events before the transforms, unless the ledger has a topic for the table. The
    /// ledger can then detect the deletion of that topic before the table's first check.
    package mutating func assumeTopic(_ name: String, of table: String) {
        if entries[table]?.topic == nil { recordTopic(name, state: nil, of: table) }
    }

    /// Records the topic of a table.
    ///
    /// - Parameter state: The topic's current state, or nil if the topic does not exist.
    package mutating func recordTopic(_ name: String, state: TopicState?, of table: String) {
        setTopic(Self.digest(ofTopic: name, state: state), of: table)
    }

    /// Requests a check of each table whose topic has lost records since the topic was last listed.
    ///
    /// - Parameter states: The state of each recorded topic that exists, by name.
    /// - Parameter earlier: The ledger before the topics were listed. This method ignores a table if a command has
    ///   recorded the table's topic since then, because `states` may omit that topic or have an older state of it.
    package mutating func updateTopics(
        to states: [String: TopicState], listedFor earlier: TableCheckLedger
    ) {
        let digests = states.sorted { $0.key < $1.key }.map { Self.digest(ofTopic: $0, state: $1) }
        let byName = Dictionary(digests.map { ($0.name, $0) }) { $1 }
        for (table, entry) in entries.sorted(by: { $0.key < $1.key }) {
            guard let known = entry.topic, known == earlier.entries[table]?.topic else { continue }
            setTopic(byName[known.name] ?? TopicDigest(name: known.name), of: table)
        }
    }

    private mutating func setTopic(_ current: TopicDigest, of table: String) {
        guard let entry = entries[table], entry.topic != current else { return }
        entries[table]?.topic = current
        version += 1
        guard let known = entry.topic, known.name == current.name else { return }
        // If the topic did not exist before, the first record of an empty table has created it. Nothing is lost.
        if current.id != known.id, !known.id.isEmpty {
            recordLostEvents(in: table, because: "The table's topic was deleted or recreated")
        } else if current.hasExpiredRecords, entry.outcome == .equal {
            requestCheck(of: table, because: nil)
        }
    }

    private static func digest(ofTopic name: String, state: TopicState?) -> TopicDigest {
        TopicDigest(
            name: String(digest(of: name).suffix(topicDigestLengths.name)),
            id: state.map { String(digest(of: $0.id).suffix(topicDigestLengths.id)) } ?? "",
            hasExpiredRecords: state?.hasExpiredRecords ?? false)
    }
}
