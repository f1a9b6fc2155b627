internal import LogDirectories
public import Model

/// The kinds of segment file. The raw value is the suffix that follows the 20-digit base offset.
public enum SegmentFileKind: String, Sendable, CaseIterable {
    case log = ".log"
    case offsetIndex = ".index"
    case timeIndex = ".timeindex"
    case transactionIndex = ".txnindex"
    /// A snapshot of the producer state at the offset in the file name.
    case producerSnapshot = ".snapshot"
}

/// The name of a file in a partition's directory.
public struct SegmentFileName: Hashable, Sendable, CustomStringConvertible {
    private static let digitCount = 20

    public let offset: Offset
    public let kind: SegmentFileKind

    public init(_ offset: Offset, _ kind: SegmentFileKind) {
        self.offset = offset
        self.kind = kind
    }

    /// Parses a file name. Returns nil if it is not a segment file name.
    public init?(_ name: String) {
        guard name.utf8.count > Self.digitCount else { return nil }
        let dot = name.utf8.index(name.startIndex, offsetBy: Self.digitCount)
        guard let offset = PathName.number(name[..<dot], width: Self.digitCount),
            let kind = SegmentFileKind(rawValue: String(name[dot...])),
            // The offsets of a segment are up to 31 bits above its base.
            offset < Int64.max - Int64(Int32.max)
        else { return nil }
        self.init(Offset(offset), kind)
    }

    public var description: String {
        Self.stem(at: offset) + kind.rawValue
    }

    /// Returns the zero-padded offset with which all file names of a segment start.
    static func stem(at offset: Offset) -> String {
        PathName.padded(offset.rawValue, width: digitCount)
    }
}
