package import ConnectAPI
package import TextFormats

/// The serialization of the tables' verification state in a source offset. The serialized state may omit any table,
/// because a restarted task compares each omitted table with its topic again.
extension TableCheckTracker {
    /// The key under which the source offset stores the serialized `TableCheckTracker`.
    package static let offsetKey = "verified_tables"

    private static let storedBytesMax = 16_384
    /// The approximate number of bytes that the JSON punctuation adds to each table's entry.
    private static let overheadBytes = 6
    private static let restoredIncident =
        "An event before the task's start may have changed rows without change events"

    /// Restores the tables' verification state from the JSON that the task has stored in its Kafka Connect source
    /// offset. Each table that is not marked as verified must be compared with its topic again.
    ///
    /// - Parameter settingsDigest: A digest of the connector settings that affect the records. If the stored digest
    ///   differs, the verified tables must also be compared again.
    package init(stored json: JSONValue, settingsDigest: String) {
        self.init()
        isComplete = json["complete"]?.bool ?? false
        writerID = json["writer"]?.string.map(WriterID.init(text:))
        absentTables = json["absent"]?.array?.compactMap(\.string) ?? []
        if json["lost"]?.bool == true { unlistedLoss = Self.restoredIncident }
        let hasSameSettings = json["settings"]?.string == settingsDigest
        for member in json["tables"]?.members ?? [] {
            let parts = (member.value.string ?? "").split(
                separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 4 else { continue }
            let flags = parts[3]
            let digests = parts[0].split(separator: ".", omittingEmptySubsequences: false)
            let fingerprint = digests[0].split(separator: "/", omittingEmptySubsequences: false)
                .map(String.init)
            var entry = Entry(
                fingerprint: fingerprint[0], logging: fingerprint.dropFirst().first,
                storage: fingerprint.dropFirst(2).first)
            if digests.count >= 3 {
                entry.topic = TopicDigest(
                    name: String(digests[1]), id: String(digests[2]),
                    hasExpiredRecords: digests.count > 3)
            }
            entry.checkedAt = Int64(parts[1]).map { min(max($0, 0), 1 << 60) }
            if flags.contains("s") {
                entry.incident = Incident(
                    event: Self.restoredIncident, hasLostEvents: flags.contains("l"))
            }
            entry.outcome = Int64(parts[2]).map { $0 > 0 ? .differs(rows: $0) : .equal }
            entries[member.name] = entry
            let isVerified = entry.outcome == .equal && hasSameSettings
            if flags.contains("p") || !isVerified { requestCheck(of: member.name, because: nil) }
        }
    }

    /// Returns the verification state of the tables as JSON text, which the connector stores in its Kafka Connect
    /// source offset.
    ///
    /// Each table has an entry of the form `DIGESTS:CHECK_TIME:DIFFERING_ROWS:FLAGS`. `DIGESTS` is the concatenation of
    /// the following parts, each of which is omitted if its value is unknown:
    ///
    /// - `<definition>/<logging>/<storage>`: the digests of these three fields of the table's `Fingerprint`.
    /// - `.<topic name>.<topic ID>`: the digests of the topic's name and ID.
    /// - The literal text `.e`, if records of the topic have expired.
    package func stored(settingsDigest: String) -> String {
        // Serialize the tables that have a warning first, because the size limit may drop the last tables of the list.
        // If a table with a warning were dropped, a restarted task could not rediscover the cause of the warning.
        let ordered = entries.map { ($1.incident == nil && $1.differingRows == nil ? 1 : 0, $0) }
            .sorted { $0 < $1 }
        var (members, bytes) = ([JSONValue.Member](), 0)
        for (_, name) in ordered {
            guard let text = entries[name].map(Self.storedText) else { continue }
            bytes += name.utf8.count + text.utf8.count + Self.overheadBytes
            guard bytes <= Self.storedBytesMax else { break }
            members.append(JSONValue.Member(name: name, value: .string(text)))
        }
        let hasUnlistedLoss =
            unlistedLoss != nil
            || ordered.dropFirst(members.count).contains { hasLostEvents(in: $1) }
        return JSONValue(fields: [
            "writer": writerID.map { .string($0.text) },
            "absent": absentTables.isEmpty ? nil : .array(absentTables.map(JSONValue.string)),
            "lost": hasUnlistedLoss ? .bool(true) : nil,
            "settings": .string(settingsDigest),
            "complete": .bool(isComplete && members.count == entries.count),
            "tables": .object(members),
        ]).text()
    }

    /// Returns a copy of the source offset that makes the task compare all tables with their topics again. The worker
    /// stores this copy when a user alters the offset, because the user may have moved the position past some changes.
    package static func requestingChecks(in offset: SourceOffset) throws(ConnectError)
        -> SourceOffset
    {
        guard let text = offset[offsetKey]?.string else { return offset }
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch {
            throw ConnectError(
                .failed, "The offset's member \(offsetKey) is \(error).",
                remedy: "Remove the member from the offset.")
        }
        // Store the state with an empty hash of the connector settings, so that the task assumes that its settings have
        // changed. The task then repeats the comparison of table and topic for each table that it had already verified.
        let tracker = TableCheckTracker(stored: json, settingsDigest: "")
        var result = offset
        result[offsetKey] = .string(tracker.stored(settingsDigest: ""))
        return result
    }

    /// Returns the serialized entry of one table. The flags are `p` (a comparison with the topic is pending), `s` (an
    /// incident may have changed rows without change events) and `l` (change events may have been lost).
    private static func storedText(of entry: Entry) -> String {
        var flags = (entry.request == nil ? "" : "p") + (entry.incident == nil ? "" : "s")
        if entry.incident?.hasLostEvents == true { flags += "l" }
        let rows = entry.outcome == .equal ? "0" : entry.differingRows.map { String($0) } ?? ""
        let time = entry.checkedAt.map { String($0) } ?? ""
        var topic = entry.topic.map { ".\($0.name).\($0.id)" } ?? ""
        if entry.topic?.hasExpiredRecords == true { topic += ".e" }
        let fingerprint = [entry.fingerprint, entry.logging, entry.storage].compactMap { $0 }
        return [fingerprint.joined(separator: "/") + topic, time, rows, flags].joined(
            separator: ":")
    }
}
