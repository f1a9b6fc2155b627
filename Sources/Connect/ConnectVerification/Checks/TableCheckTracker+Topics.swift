/// The methods that detect that a captured table's topic has lost records. A topic loses records when it is deleted or
/// recreated, and through retention or a DeleteRecords request. The database's log shows none of these events.
extension TableCheckTracker {
    /// The two properties of a topic that show whether it has lost records. `id` is the topic ID, which changes when
    /// the topic is recreated. `hasExpiredRecords` becomes true when retention or a DeleteRecords request removes
    /// records.
    package struct TopicState: Sendable {
        let id: String
        let hasExpiredRecords: Bool

        package init(id: String, logStartOffsets: [Int64]) {
            self.id = id
            hasExpiredRecords = logStartOffsets.contains { $0 > 0 }
        }
    }

    /// A compact description of a topic: short digests of its name and ID, and whether any of its records have expired.
    /// The connector stores one description for each captured table in its Kafka Connect source offset.
    struct TopicDigest: Equatable, Sendable {
        var name: String
        /// A short hash of the topic's ID, or an empty string if the topic does not exist.
        var id = ""
        var hasExpiredRecords = false
    }

    /// The lengths in characters of the digests of a topic's name and ID. The digests are short because the connector
    /// stores them for every captured table in one Kafka Connect source offset, whose size is limited.
    private static let topicDigestLengths = (name: 7, id: 5)

    /// True if a topic is recorded for at least one captured table.
    package var hasTopics: Bool { entries.values.contains { $0.topic != nil } }

    /// Filters the topic names in `names`, and keeps a name only if this tracker has recorded it for a captured table.
    package func recordedTopics(among names: [String]) -> [String] {
        let known = Set(entries.values.compactMap(\.topic?.name))
        return names.filter { known.contains(Self.digest(ofTopic: $0, state: nil).name) }
    }

    /// Records `name` as the table's probable topic. Does nothing if the table already has a recorded topic.
    ///
    /// The connector's transforms can change the topic name, so the actual topic is unknown until the table is first
    /// verified. In the meantime, the connector watches the probable topic to detect its deletion.
    ///
    /// - Parameter name: The topic name before the connector's transforms are applied.
    package mutating func assumeTopic(_ name: String, of table: String) {
        if entries[table]?.topic == nil { recordTopic(name, state: nil, of: table) }
    }

    /// Records the topic of a table.
    ///
    /// - Parameter state: The topic's current state, or nil if the topic does not exist.
    package mutating func recordTopic(_ name: String, state: TopicState?, of table: String) {
        setTopic(Self.digest(ofTopic: name, state: state), of: table)
    }

    /// Records the current state of each captured table's topic. If a topic has lost records, this method requests a
    /// comparison of that topic with its table.
    ///
    /// - Parameter states: The state of each existing topic, by topic name.
    /// - Parameter earlier: A copy of this tracker from before the caller fetched `states`. If the tracker's data for a
    ///   topic has changed since then, the topic's entry in `states` may be outdated, and this method ignores that
    ///   entry.
    package mutating func updateTopics(
        to states: [String: TopicState], listedFor earlier: TableCheckTracker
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
        // A changed topic ID means that the topic was deleted or recreated, so its records are lost. The exception is
        // an empty previous ID, which means that the topic did not exist yet. In that case, the topic has just been
        // created, and nothing is lost.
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
