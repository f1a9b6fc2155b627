/// The detection of topics that were deleted or recreated after their check. The database's log does not show these
/// events, and the producer continues to write to a new topic of the same name.
extension TableCheckLedger {
    /// The length of the digests of a topic. Complete digests would reduce the number of tables that an offset holds.
    private static let topicDigestLengths = (name: 7, id: 5)

    /// True if the topic of any table is known from a check.
    package var hasComparedTopics: Bool { entries.values.contains { $0.topic != nil } }

    /// Records the topic with which a table was compared.
    ///
    /// - Parameter id: The topic's ID before the comparison began, or nil if the topic did not exist.
    package mutating func recordTopic(_ name: String, id: String?, of table: String) {
        entries[table]?.topic = Self.digests(ofTopic: name, id: id)
        version += 1
    }

    /// Requests a check of each table whose topic was deleted or recreated since the table's last check.
    ///
    /// - Parameter ids: The ID of each existing topic, by name.
    package mutating func updateTopics(to ids: [String: String]) {
        let current = Dictionary(ids.sorted(by: <).map { Self.digests(ofTopic: $0, id: $1) }) { $1 }
        for (table, entry) in entries.sorted(by: { $0.key < $1.key }) {
            guard let known = entry.topic, case let id = current[known.name] ?? "", id != known.id
            else { continue }
            entries[table]?.topic = (known.name, id)
            version += 1
            // The first record of an empty table creates the topic, which loses nothing.
            guard !known.id.isEmpty else { continue }
            requestCheck(of: table, because: "The table's topic was deleted or recreated")
        }
    }

    private static func digests(ofTopic name: String, id: String?) -> (name: String, id: String) {
        (
            String(digest(of: name).suffix(topicDigestLengths.name)),
            id.map { String(digest(of: $0).suffix(topicDigestLengths.id)) } ?? ""
        )
    }
}
