package import ConnectAPI
package import TextFormats

/// The serialization of the ledger in a source offset. The serialized ledger may omit any table, because a restarted
/// task checks each omitted table again.
extension TableCheckLedger {
    /// The member of the source offset that holds the ledger.
    package static let offsetKey = "verified_tables"

    private static let storedBytesMax = 16_384
    /// The approximate number of bytes that the JSON punctuation adds to each table's entry.
    private static let overheadBytes = 6
    private static let restoredSuspicion =
        "An event before the task's start may have changed rows without change events"

    /// Restores a ledger. Each table that is not verified needs another check.
    ///
    /// - Parameter settingsDigest: A digest of the settings that determine the records. If the stored digest differs,
    ///   the verified tables also need another check.
    package init(stored json: JSONValue, settingsDigest: String) {
        self.init()
        isComplete = json["complete"]?.bool ?? false
        writerID = json["writer"]?.string.map(WriterID.init(text:))
        absentTables = json["absent"]?.array?.compactMap(\.string) ?? []
        if json["lost"]?.bool == true { unlistedLoss = Self.restoredSuspicion }
        let hasSameSettings = json["settings"]?.string == settingsDigest
        for member in json["tables"]?.members ?? [] {
            let parts = (member.value.string ?? "").split(
                separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 4 else { continue }
            let flags = parts[3]
            let digests = parts[0].split(separator: ".", omittingEmptySubsequences: false)
            let fingerprint = digests[0].split(separator: "/", omittingEmptySubsequences: false)
                .map(String.init)
            var entry = Entry(fingerprint: fingerprint[0], logging: fingerprint.dropFirst().first)
            if digests.count >= 3 {
                entry.topic = TopicDigest(
                    name: String(digests[1]), id: String(digests[2]),
                    hasExpiredRecords: digests.count > 3)
            }
            entry.checkedAt = Int64(parts[1]).map { min(max($0, 0), 1 << 60) }
            if flags.contains("s") {
                entry.suspicion = Suspicion(
                    event: Self.restoredSuspicion, hasLostEvents: flags.contains("l"))
            }
            entry.outcome = Int64(parts[2]).map { $0 > 0 ? .differs(rows: $0) : .equal }
            entries[member.name] = entry
            let isSettled = entry.outcome == .equal && hasSameSettings
            if flags.contains("p") || !isSettled { requestCheck(of: member.name, because: nil) }
        }
    }

    /// Returns the JSON text for an offset. Each table has the form `definition/logging:time:differing rows:flags`. The
    /// first part has the suffix `.topic name.topic ID`, and consists of digests. The suffix `.e` follows if records of
    /// the topic have expired.
    package func stored(settingsDigest: String) -> String {
        // Store the tables that have a warning first, because the size limit may cut off the list, and a restarted task
        // cannot detect the cause of such a warning again.
        let ordered = entries.map { ($1.suspicion == nil && $1.differingRows == nil ? 1 : 0, $0) }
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

    /// Returns a copy of `offset` that makes the task check its verified tables again. The worker stores this copy when
    /// a user alters an offset, because the user may have moved the position past some changes.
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
        // An empty digest matches the settings of no task, so the task checks all verified tables again.
        let ledger = TableCheckLedger(stored: json, settingsDigest: "")
        var result = offset
        result[offsetKey] = .string(ledger.stored(settingsDigest: ""))
        return result
    }

    /// The flags are `p` (a check is pending), `s` (suspected) and `l` (events were lost).
    private static func storedText(of entry: Entry) -> String {
        var flags = (entry.request == nil ? "" : "p") + (entry.suspicion == nil ? "" : "s")
        if entry.suspicion?.hasLostEvents == true { flags += "l" }
        let rows = entry.outcome == .equal ? "0" : entry.differingRows.map { String($0) } ?? ""
        let time = entry.checkedAt.map { String($0) } ?? ""
        var topic = entry.topic.map { ".\($0.name).\($0.id)" } ?? ""
        if entry.topic?.hasExpiredRecords == true { topic += ".e" }
        let logging = entry.logging.map { "/\($0)" } ?? ""
        return [entry.fingerprint + logging + topic, time, rows, flags].joined(separator: ":")
    }
}
