/// The detection of topics that have lost records after their check. The database's log shows neither a deleted or
/// recreated topic, nor the records that retention or a DeleteRecords request has removed.
extension TableCheckLedger {
    /// The properties of a topic that change when Kafka removes records other than by compaction.
    package struct TopicState: Sendable {
        let id: String
        let logStartSum: UInt64

        package init(id: String, logStartOffsets: [Int64]) {
            self.id = id
            logStartSum = logStartOffsets.reduce(0) { $0 &+ UInt64(truncatingIfNeeded: $1) }
        }
    }

    /// The short form of a topic's name and state that the ledger stores.
    struct TopicDigest: Equatable, Sendable {
        var name: String
        /// The digest of the topic's ID, or an empty string if the topic does not exist.
        var id = ""
        /// The sum of the log start offsets of all partitions. Log start offsets never decrease.
        var logStartSum: UInt64 = 0
    }

    /// The length of the digests of a topic. Complete digests would reduce the number of tables that an offset holds.
    private static let topicDigestLengths = (name: 7, id: 5)

    /// True if the topic of any table is known from a check.
    package var hasComparedTopics: Bool { entries.values.contains { $0.topic != nil } }

    /// Returns the topics among `names` with which a table was compared.
    package func comparedTopics(among names: [String]) -> [String] {
        let known = Set(entries.values.compactMap(\.topic?.name))
        return names.filter { known.contains(Self.digest(ofTopic: $0, state: nil).name) }
    }

    /// Records the topic with which a table was compared.
    ///
    /// - Parameter state: The topic's state before the comparison began, or nil if the topic did not exist.
    package mutating func recordTopic(_ name: String, state: TopicState?, of table: String) {
        entries[table]?.topic = Self.digest(ofTopic: name, state: state)
        version += 1
    }

    /// Requests a check of each table whose topic has lost records since the table's last check.
    ///
    /// - Parameter states: The state of each compared topic that exists, by name.
    /// - Parameter earlier: The ledger before the topics were listed. This method ignores a table whose topic a command
    ///   has recorded since then, because `states` may omit that topic or be older than the record.
    package mutating func updateTopics(
        to states: [String: TopicState], listedFor earlier: TableCheckLedger
    ) {
        let digests = states.sorted { $0.key < $1.key }.map { Self.digest(ofTopic: $0, state: $1) }
        let byName = Dictionary(digests.map { ($0.name, $0) }) { $1 }
        for (table, entry) in entries.sorted(by: { $0.key < $1.key }) {
            guard let known = entry.topic, known == earlier.entries[table]?.topic else { continue }
            let current = byName[known.name] ?? TopicDigest(name: known.name)
            guard current != known else { continue }
            entries[table]?.topic = current
            version += 1
            // A topic that did not exist was created by the first record of an empty table, which loses nothing.
            if current.id != known.id, !known.id.isEmpty {
                requestCheck(of: table, because: "The table's topic was deleted or recreated")
            } else if current.logStartSum != known.logStartSum, entry.needsCheckAfterExpiry {
                requestCheck(of: table, because: nil, isRecurring: true)
            }
        }
    }

    private static func digest(ofTopic name: String, state: TopicState?) -> TopicDigest {
        TopicDigest(
            name: String(digest(of: name).suffix(topicDigestLengths.name)),
            id: state.map { String(digest(of: $0.id).suffix(topicDigestLengths.id)) } ?? "",
            logStartSum: state?.logStartSum ?? 0)
    }
}

extension TableCheckLedger.Entry {
    /// False if the status already shows that the topic may lack rows. Retention deletes records regularly, and a check
    /// of such a table after each deletion would only load the database.
    fileprivate var needsCheckAfterExpiry: Bool {
        switch outcome {
        case .equal, .failed, nil: true
        case .differs(_, let mayHaveExpired, _): !mayHaveExpired
        case .unverifiable, .exempt: false
        }
    }
}
