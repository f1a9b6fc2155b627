/// The counters of a snapshot's summary, computed from the files that the snapshot adds and removes.
package struct SnapshotSummaryBuilder: Hashable, Sendable {
    /// The quantities that also have a total, such as `total-records`.
    private static let totaled = [
        "records", "files-size", "data-files", "delete-files", "position-deletes",
        "equality-deletes",
    ]

    private var added: [String: Int128] = [:]
    private var removed: [String: Int128] = [:]

    package init() {}

    package mutating func add(_ file: DataFile) {
        added.merge(Self.quantities(of: file), uniquingKeysWith: +)
    }

    package mutating func remove(_ file: DataFile) {
        removed.merge(Self.quantities(of: file), uniquingKeysWith: +)
    }

    /// Returns the summary of a child of `parent`. A total that the parent lacks is unknown, and is omitted.
    package func summary(operation: Snapshot.Operation, parent: Snapshot?) -> [String: String] {
        var summary = ["operation": operation.rawValue]
        for (name, count) in added { summary["added-\(name)"] = String(count) }
        for (name, count) in removed {
            let verb = name == "records" || name == "data-files" ? "deleted" : "removed"
            summary["\(verb)-\(name)"] = String(count)
        }
        for name in Self.totaled {
            let key = "total-\(name)"
            guard let before = parent == nil ? 0 : parent?.summary[key].flatMap({ Int64($0) })
            else { continue }
            let change = added[name, default: 0] - removed[name, default: 0]
            if let total = Int64(exactly: Int128(before) + change), total >= 0 {
                summary[key] = String(total)
            }
        }
        return summary
    }

    private static func quantities(of file: DataFile) -> [String: Int128] {
        let rows = Int128(file.recordCount)
        // Several deletion vectors can share one Puffin file, so each counts only its own bytes.
        let size = Int128(file.contentSizeInBytes ?? file.fileSizeInBytes)
        switch file.content {
        case .data: return ["data-files": 1, "records": rows, "files-size": size]
        case .positionDeletes:
            let kind = file.isDeletionVector ? "dvs" : "position-delete-files"
            return ["delete-files": 1, kind: 1, "position-deletes": rows, "files-size": size]
        case .equalityDeletes:
            return [
                "delete-files": 1, "equality-delete-files": 1, "equality-deletes": rows,
                "files-size": size,
            ]
        }
    }
}
