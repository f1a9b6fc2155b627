package import Model

/// A sorted index of the segment and snapshot files in a directory. It lets the checker inspect logs with hundreds of
/// segments after every change.
package struct SegmentFileIndex {
    package enum Kind: String, CaseIterable {
        case log = ".log"
        /// A fully rewritten segment that is about to replace its source segments.
        case swap = ".log.swap"
        /// A segment whose rewrite has not finished.
        case cleaned = ".cleaned"
        case snapshot = ".checkpoint"
    }

    package struct Row {
        package let base: Offset
        package let name: String
        package let kind: Kind
        package let file: DiskFile
    }

    package private(set) var rows: [Row] = []
    /// A counter that is incremented on every change to the index of segment files.
    package private(set) var version = 1

    mutating func set(_ name: String, _ entry: DiskEntry?) {
        guard let kind = Self.kind(of: name) else { return }
        version += 1
        let base = Offset(Int64(name.prefix(Self.digits)) ?? 0)
        let location = rows.firstIndexAfter { ($0.base, $0.name) >= (base, name) }
        if location < rows.count, rows[location].name == name { rows.remove(at: location) }
        guard case .file(let file)? = entry else { return }
        rows.insert(Row(base: base, name: name, kind: kind, file: file), at: location)
    }

    /// The number of digits of the base offset at the start of a file name.
    private static let digits = 20

    private static func kind(of name: String) -> Kind? {
        // Most files are indexes, so reject them first.
        guard !name.hasSuffix("index") else { return nil }
        return Kind.allCases.first { name.hasSuffix($0.rawValue) }
    }
}
