internal import ConnectDatabase
internal import SQLClient

/// The global ID of one transaction.
struct GTID: Equatable, CustomStringConvertible {
    /// MySQL's `uuid` or `uuid:tag`, or MariaDB's replication domain.
    var source: String
    /// The ID of the MariaDB server that has written the transaction, or nil in MySQL.
    var serverID: UInt32?
    var number: UInt64

    var description: String {
        serverID.map { "\(source)-\($0)-\(number)" } ?? "\(source):\(number)"
    }

    /// Formats the 16 bytes of a UUID in the standard notation.
    static func uuidText(_ bytes: [UInt8]) -> String {
        [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { Array(bytes[$0]).hexadecimal }.joined(
            separator: "-")
    }
}

/// A set of transactions, in MySQL's notation `uuid:1-5:7:tag:1` or in MariaDB's notation `0-1-42,1-2-7`.
///
/// A MariaDB GTID represents all transactions of its domain up to that GTID.
struct GTIDSet: Equatable, CustomStringConvertible {
    private struct Entry: Equatable {
        var source: String
        var serverID: UInt32?
        /// The transaction numbers, as ascending ranges that neither overlap nor are adjacent.
        var ranges: [ClosedRange<UInt64>] = []

        func contains(_ other: Entry) -> Bool {
            source == other.source
                && other.ranges.allSatisfy { range in
                    ranges.contains {
                        $0.lowerBound <= range.lowerBound && range.upperBound <= $0.upperBound
                    }
                }
        }

        mutating func insert(_ range: ClosedRange<UInt64>) {
            if let last = ranges.last, last.upperBound < .max,
                last.upperBound + 1 == range.lowerBound
            {
                ranges[ranges.count - 1] = last.lowerBound...range.upperBound
                return
            }
            var merged: [ClosedRange<UInt64>] = []
            for next in (ranges + [range]).sorted(by: { $0.lowerBound < $1.lowerBound }) {
                if let last = merged.last, max(next.lowerBound, 1) - 1 <= last.upperBound {
                    merged[merged.count - 1] =
                        last.lowerBound...max(last.upperBound, next.upperBound)
                } else {
                    merged.append(next)
                }
            }
            ranges = merged
        }
    }

    /// The entries, in the order of their sources and server IDs.
    private var entries: [Entry] = []

    init() {}

    /// Parses either notation. Returns nil if the text is invalid.
    init?(_ text: String) {
        for item in text.lowercased().filter({ !$0.isWhitespace }).split(separator: ",") {
            guard item.contains(":") ? insert(mySQLItem: item) : insert(mariaDBItem: item) else {
                return nil
            }
        }
    }

    /// Reads the event at the start of a binlog file that lists the transactions of all earlier files.
    init(precedingFile event: BinlogEvent) throws(UndecodableEvent) {
        var body = event.body
        guard event.kind == .previousGTIDs else {
            // MariaDB lists the latest GTID of a domain after the domain's other GTIDs.
            for _ in 0..<(try body.integer(4) & 0x0FFF_FFFF) {
                let (domain, serverID) = (try body.integer(4), UInt32(try body.integer(4)))
                insert(
                    GTID(
                        source: String(domain), serverID: serverID, number: try body.littleEndian(8)
                    ))
            }
            return
        }
        let header = try body.littleEndian(8)
        let hasTags = header >> 56 == 1
        for _ in 0..<(hasTags ? header >> 8 & 0xFFFF_FFFF : header) {
            let uuid = GTID.uuidText(Array(try body.slice(16)))
            let tag = try body.slice(hasTags ? Int(clamping: try body.serializedInteger()) : 0)
                .string
            for _ in 0..<(try body.littleEndian(8)) {
                let (start, end) = (try body.littleEndian(8), try body.littleEndian(8))
                guard start < end else { throw .malformed }
                insert(start...end - 1, tag.isEmpty ? uuid : "\(uuid):\(tag)", nil)
            }
        }
    }

    var isEmpty: Bool { entries.isEmpty }

    var description: String {
        var (text, previous): (String, Substring) = ("", "")
        for entry in entries {
            let uuid = entry.source.prefix { $0 != ":" }
            if let serverID = entry.serverID {
                text +=
                    "\(text.isEmpty ? "" : ",")\(entry.source)-\(serverID)-\(entry.ranges[0].upperBound)"
                continue
            }
            text +=
                uuid == previous
                ? String(entry.source.dropFirst(uuid.count))
                : (text.isEmpty ? "" : ",") + entry.source
            previous = uuid
            for range in entry.ranges {
                text +=
                    ":\(range.lowerBound)"
                    + (range.lowerBound == range.upperBound ? "" : "-\(range.upperBound)")
            }
        }
        return text
    }

    /// The set with only the highest GTID of each MariaDB domain, which is the form in which a replica sends its
    /// position.
    var latestPerDomain: GTIDSet {
        var result = self
        result.entries = entries.filter { entry in
            entry.serverID == nil || !entries.contains { $0.contains(entry) && !entry.contains($0) }
        }
        return result
    }

    /// Adds a transaction. In MariaDB, the transaction becomes the position of its domain.
    mutating func insert(_ gtid: GTID) {
        guard gtid.serverID != nil else {
            return insert(gtid.number...gtid.number, gtid.source, nil)
        }
        // Most transactions come from the same server as the previous transaction of the domain, so the existing entry
        // can be updated in place.
        if let index = entries.firstIndex(where: { $0.source == gtid.source }),
            entries[index].serverID == gtid.serverID,
            index + 1 == entries.count || entries[index + 1].source != gtid.source
        {
            entries[index].ranges[0] = 0...gtid.number
            return
        }
        entries.removeAll { $0.source == gtid.source }
        insert(0...gtid.number, gtid.source, gtid.serverID)
    }

    mutating func formUnion(_ other: GTIDSet) {
        for entry in other.entries {
            for range in entry.ranges { insert(range, entry.source, entry.serverID) }
        }
    }

    /// Returns true if this set has all transactions of `other`.
    ///
    /// - Parameter comparesServers: If true, a MariaDB GTID covers only the GTIDs that have the same server ID. A
    ///   server that has diverged may have a higher sequence number without having the transactions.
    func contains(_ other: GTIDSet, comparesServers: Bool = false) -> Bool {
        other.entries.allSatisfy { wanted in
            entries.contains {
                $0.contains(wanted) && (!comparesServers || $0.serverID == wanted.serverID)
            }
        }
    }

    /// Returns the transactions whose server UUID or domain satisfies `isIncluded`.
    func filter(_ isIncluded: (String) throws -> Bool) rethrows -> GTIDSet {
        var result = self
        result.entries = try entries.filter {
            try isIncluded(String($0.source.prefix { $0 != ":" }))
        }
        return result
    }

    /// The set in the format of MySQL's COM_BINLOG_DUMP_GTID. A set with tagged GTIDs uses the second version of that
    /// format.
    var encoded: [UInt8] {
        let (count, hasTags) = (UInt64(entries.count), entries.contains { $0.source.contains(":") })
        var bytes: [UInt8] = []
        bytes.append(littleEndian: hasTags ? 1 << 56 | count << 8 | 1 : count, count: 8)
        for entry in entries {
            let tag = entry.source.drop { $0 != ":" }.dropFirst().utf8
            bytes +=
                [UInt8](hexadecimal: String(entry.source.prefix { $0 != ":" }.filter { $0 != "-" }))
                ?? []
            if hasTags { bytes += [UInt8(truncatingIfNeeded: tag.count << 1)] + Array(tag) }
            bytes.append(littleEndian: UInt64(entry.ranges.count), count: 8)
            for range in entry.ranges {
                bytes.append(littleEndian: range.lowerBound, count: 8)
                bytes.append(littleEndian: range.upperBound &+ 1, count: 8)
            }
        }
        return bytes
    }

    private mutating func insert(
        _ range: ClosedRange<UInt64>, _ source: String, _ serverID: UInt32?
    ) {
        if let index = entries.firstIndex(where: { $0.source == source && $0.serverID == serverID })
        {
            return entries[index].insert(range)
        }
        let index = entries.firstIndex { ($0.source, $0.serverID ?? 0) > (source, serverID ?? 0) }
        entries.insert(
            Entry(source: source, serverID: serverID, ranges: [range]), at: index ?? entries.count)
    }

    private mutating func insert(mySQLItem item: Substring) -> Bool {
        let parts = item.split(separator: ":", omittingEmptySubsequences: false)
        guard [UInt8](hexadecimal: String(parts[0].filter { $0 != "-" }))?.count == 16 else {
            return false
        }
        var source = String(parts[0])
        for part in parts.dropFirst() {
            guard part.first?.isNumber != false else {
                source = "\(parts[0]):\(part)"
                continue
            }
            let bounds = part.split(separator: "-").map { UInt64($0) }
            guard (1...2).contains(bounds.count), let low = bounds[0],
                let high = bounds[bounds.count - 1], low <= high
            else { return false }
            insert(low...high, source, nil)
        }
        return true
    }

    private mutating func insert(mariaDBItem item: Substring) -> Bool {
        let parts = item.split(separator: "-")
        guard parts.count == 3, let domain = UInt32(parts[0]), let serverID = UInt32(parts[1]),
            let number = UInt64(parts[2])
        else { return false }
        insert(0...number, String(domain), serverID)
        return true
    }
}
