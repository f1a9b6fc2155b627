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
    private static let restoredExemption = "The connector's settings omit rows of the table."

    /// Restores a ledger. Each table that is neither verified nor exempt needs another check.
    ///
    /// - Parameter settingsDigest: A digest of the settings that determine the records. If the stored digest differs,
    ///   the verified tables also need another check.
    package init(stored json: JSONValue, settingsDigest: String) {
        self.init()
        isComplete = json["complete"]?.bool ?? false
        let hasSameSettings = json["settings"]?.string == settingsDigest
        for member in json["tables"]?.members ?? [] {
            let parts = (member.value.string ?? "").split(
                separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 4 else { continue }
            let flags = parts[3]
            let digests = parts[0].split(separator: ".", omittingEmptySubsequences: false)
            var entry = Entry(fingerprint: String(digests[0]))
            if digests.count >= 3 {
                entry.topic = TopicDigest(
                    name: String(digests[1]), id: String(digests[2]),
                    logStartSum: digests.dropFirst(3).first.flatMap { UInt64($0, radix: 36) } ?? 0)
            }
            entry.checkedAt = Int64(parts[1]).map { min(max($0, 0), 1 << 60) }
            entry.suspicion = flags.contains("s") ? Self.restoredSuspicion : nil
            if let rows = Int64(parts[2]) {
                entry.outcome =
                    rows > 0 ? .differs(rows: rows, mayHaveExpired: flags.contains("e")) : .equal
            } else if flags.contains("x") {
                entry.outcome = .exempt(Self.restoredExemption)
            }
            entries[member.name] = entry
            let isSettled = flags.contains("x") || (entry.outcome == .equal && hasSameSettings)
            if flags.contains("p") || !isSettled { requestCheck(of: member.name, because: nil) }
        }
    }

    /// Returns the JSON text for an offset. Each table has the form `fingerprint:time:differing rows:flags`. After a
    /// check, the fingerprint has the suffix `.topic name.topic ID`, which consists of digests. The sum of the
    /// topic's log start offsets follows unless it is 0.
    package func stored(settingsDigest: String) -> String {
        // Store the tables that may have changed without change events first, because the size limit may cut off the
        // list, and a restarted task cannot detect the cause of such a change again.
        let ordered = entries.map { ($1.suspicion == nil ? 1 : 0, $0) }.sorted { $0 < $1 }
        var (members, bytes) = ([JSONValue.Member](), 0)
        for (_, name) in ordered {
            guard let text = entries[name].map(Self.storedText) else { continue }
            bytes += name.utf8.count + text.utf8.count + Self.overheadBytes
            guard bytes <= Self.storedBytesMax else { break }
            members.append(JSONValue.Member(name: name, value: .string(text)))
        }
        return JSONValue(fields: [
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

    /// The flags are `p` (a check is pending), `s` (suspected), `e` (records may have expired) and `x` (exempt).
    private static func storedText(of entry: Entry) -> String {
        var flags = (entry.request == nil ? "" : "p") + (entry.suspicion == nil ? "" : "s")
        var rows = ""
        switch entry.outcome {
        case .equal: rows = "0"
        case .differs(let count, let mayHaveExpired, _):
            rows = String(count)
            if mayHaveExpired { flags += "e" }
        case .exempt: flags += "x"
        case .unverifiable, .failed, nil: break
        }
        let time = entry.checkedAt.map { String($0) } ?? ""
        var topic = entry.topic.map { ".\($0.name).\($0.id)" } ?? ""
        if let sum = entry.topic?.logStartSum, sum > 0 { topic += "." + String(sum, radix: 36) }
        return [entry.fingerprint + topic, time, rows, flags].joined(separator: ":")
    }
}
