internal import Model
internal import Ports

/// An empty file whose name records what a log's segments contain, so that a restart detects the loss of a segment
/// (decision 0220). Apache Kafka ignores the file.
struct SegmentMarker: Hashable, Comparable {
    /// The meaning of a marker's two numbers. The raw value is the start of the file name.
    enum Kind: String, CaseIterable {
        /// The sealed segments from the first offset up to the second offset have been synced.
        case syncedSegments = ".martlet_segments."
        /// The offsets from the first up to the second have no batch for a valid reason, such as compaction.
        case offsetGap = ".martlet_sparse."
        /// The transaction index of the segment with this base offset has this number of entries.
        case abortedTransactions = ".martlet_aborted."
        /// An operator accepts the loss of the offsets from the first up to the second.
        case acceptedLoss = ".martlet_accept_loss."
    }

    let kind: Kind
    let first: Offset
    let second: Int64

    /// The offsets of a marker that describes an offset range.
    var offsets: Range<Offset> { first..<max(first, Offset(second)) }
    var name: String { "\(kind.rawValue)\(first.rawValue).\(second)" }

    init(_ kind: Kind, _ offsets: Range<Offset>) {
        (self.kind, first, second) = (kind, offsets.lowerBound, offsets.upperBound.rawValue)
    }

    init(abortedTransactions count: Int, inSegmentAt baseOffset: Offset) {
        (kind, first, second) = (.abortedTransactions, baseOffset, Int64(count))
    }

    /// Parses a file name. Returns nil if it is not the name of a segment marker.
    init?(_ name: String) {
        guard let kind = Kind.allCases.first(where: { name.hasPrefix($0.rawValue) }) else {
            return nil
        }
        let numbers = name.dropFirst(kind.rawValue.count).split(separator: ".")
            .compactMap { Int64($0) }.filter { $0 >= 0 }
        guard numbers.count == 2 else { return nil }
        (self.kind, first, second) = (kind, Offset(numbers[0]), numbers[1])
        guard self.name == name else { return nil }
    }

    func path(in directory: String) -> String { PathName.join(directory, name) }

    /// Creates the file without syncing the directory.
    func create(in directory: String, on fileSystem: any FileSystem) throws(LogError) {
        try onDisk { () throws(FileError) in
            try fileSystem.open(path(in: directory), .create).close()
        }
    }

    static func < (left: Self, right: Self) -> Bool {
        (left.first, left.second, left.kind.rawValue)
            < (right.first, right.second, right.kind.rawValue)
    }
}
