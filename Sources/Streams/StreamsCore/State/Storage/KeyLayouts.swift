/// The key of a window or a session in the backend: `segment ‖ escaped key ‖ time ‖ suffix`.
///
/// For a window, `time` is the window start and `suffix` is the sequence number. For a session, `time` is the end and
/// `suffix` is the start. The segment comes first so that one range deletion removes expired entries.
struct SegmentedKey {
    var key: [UInt8]
    var time: Int64
    var suffix: Int64

    /// The encoded length in bytes if the record key is empty.
    private static var minimumLength: Int { 22 }

    func encoded(in segments: SegmentLayout) -> [UInt8] {
        var bytes = Self.prefix(segment: segments.segment(of: time), key: key)
        bytes.append(ordered: time)
        bytes.append(ordered: suffix)
        return bytes
    }

    /// Returns the bytes that precede the time, or only the segment if `key` is nil. The segment number has 32
    /// bits, so timestamps beyond the year 6000 may share the last segment.
    static func prefix(segment: Int32, key: [UInt8]?) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity((key?.count ?? 0) + minimumLength + 1)
        bytes.append(int32: segment)
        if let key { bytes.append(escaped: key) }
        return bytes
    }

    /// Decodes a window or session key. Returns nil if `bytes` is too short.
    static func decode(_ bytes: [UInt8]) -> SegmentedKey? {
        guard bytes.count >= minimumLength else { return nil }
        let end = bytes.count - 16
        return SegmentedKey(
            key: bytes.unescapedKey(in: 4..<end), time: bytes.orderedInt64(at: end),
            suffix: bytes.orderedInt64(at: end + 8))
    }

    /// Returns Kafka's changelog key: `key ‖ start ‖ sequence` for a window, `key ‖ end ‖ start` for a session.
    func changelogKey(isSession: Bool) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(key.count + 16)
        bytes.append(contentsOf: key)
        bytes.append(int64: time)
        if isSession {
            bytes.append(int64: suffix)
        } else {
            bytes.append(int32: Int32(truncatingIfNeeded: suffix))
        }
        return bytes
    }

    /// Decodes a window or session key. Returns nil if `bytes` is too short.
    static func decode(changelogKey bytes: [UInt8], isSession: Bool) -> SegmentedKey? {
        let end = bytes.count - (isSession ? 16 : 12)
        guard end >= 0 else { return nil }
        return SegmentedKey(
            key: Array(bytes[..<end]), time: bytes.int64(at: end),
            suffix: isSession ? bytes.int64(at: end + 8) : Int64(bytes.int32(at: end + 8)))
    }
}

/// The mapping from timestamps to the segments of a store. The segment boundaries are the same as in Kafka Streams.
struct SegmentLayout {
    let retention: Int64
    private let interval: Int64

    init(retention: Int64) {
        self.retention = retention
        interval = max(retention / 2, 60_000)
    }

    func segment(of time: Int64) -> Int32 { Int32(clamping: max(time, 0) / interval) }

    /// Returns the earliest time that has not expired.
    func firstLiveTime(observedTime: Int64) -> Int64 {
        max(observedTime.saturatingSubtract(retention).saturatingAdd(1), 0)
    }
}

/// The layouts of a versioned store's keys in the backend.
///
/// The key of a version is `00 ‖ escaped key ‖ timestamp`. Each version also has an index entry `01 ‖ timestamp ‖ key`.
/// The store scans this index to find the versions that are older than the history retention period.
enum VersionKey {
    static func prefix(_ key: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(key.count + 12)
        bytes.append(0)
        bytes.append(escaped: key)
        return bytes
    }

    static func version(_ key: [UInt8], at timestamp: Int64) -> [UInt8] {
        var bytes = prefix(key)
        bytes.append(ordered: timestamp)
        return bytes
    }

    static func index(_ key: [UInt8], at timestamp: Int64) -> [UInt8] {
        var bytes: [UInt8] = [1]
        bytes.append(ordered: timestamp)
        return bytes + key
    }

    static var indexPrefixLength: Int { 9 }
}
