internal import Bytes
internal import ConnectAPI
internal import IcebergFormat

/// The directory `metadata` of a table in the path catalog, with its numbered versions and its version hint.
struct MetadataDirectory {
    /// The file of one version of the table's metadata.
    struct Version: Equatable {
        static let plainSuffix = ".metadata.json"
        static let gzipSuffix = ".gz.metadata.json"
        /// The last suffix is the one that early releases of Iceberg used for gzip.
        static let suffixes = [plainSuffix, gzipSuffix, ".metadata.json.gz"]

        let number: Int
        let suffix: String

        var name: String { "v\(number)\(suffix)" }
    }

    private static let hintName = "version-hint.text"
    private static let hintBytesMax = 4_096
    /// The maximum number of times that one call writes the hint while other writers keep committing.
    private static let hintWritesMax = 3

    let store: any FileStore
    let key: String
    let location: String

    func key(of name: String) -> String { "\(key)/\(name)" }
    func location(of version: Version) -> String { "\(location)/\(version.name)" }

    /// Returns the number in the version hint, or nil if the hint is missing or invalid.
    func readHint() throws(ConnectError) -> Int? {
        let text = try store.read(key(of: Self.hintName), bytesMax: Self.hintBytesMax)?.utf8
        return text.flatMap { Version.number(in: $0.filter { !$0.isWhitespace }) }
    }

    /// Writes the hint, and then checks for a newer version whose hint this write may have replaced.
    func writeHint(_ version: Version) throws(ConnectError) {
        var version = version
        for _ in 0..<Self.hintWritesMax {
            try store.replace(key(of: Self.hintName), with: SharedBytes(utf8: "\(version.number)"))
            let newest = try newest(from: version)
            if newest == version { return }
            version = newest
        }
    }

    /// Returns the version with this number, even if it was emptied, or nil if it does not exist.
    func find(_ number: Int, suffixes: [String] = Version.suffixes) throws(ConnectError) -> Version?
    {
        for suffix in suffixes {
            let version = Version(number: number, suffix: suffix)
            if try store.read(key(of: version.name), range: 0..<1) != nil { return version }
        }
        return nil
    }

    /// Returns the newest version by an exponential search. The versions after `start` have no gaps.
    func newest(from start: Version) throws(ConnectError) -> Version {
        var (newest, step) = (start, 1)
        while step <= Int32.max, let version = try find(newest.number + step) {
            (newest, step) = (version, step * 2)
        }
        while step > 1 {
            step /= 2
            newest = try find(newest.number + step) ?? newest
        }
        return newest
    }

    /// Returns the highest version in a listing. This also works if another engine has deleted early versions.
    func highestListed() throws(ConnectError) -> Version? {
        var highest: Version?
        try store.list(key, prefix: "v") { name in
            if let version = Version(name: name), version.number > highest?.number ?? 0 {
                highest = version
            }
        }
        return highest
    }

    /// Returns the metadata of a version, or nil if the version was emptied or deleted.
    func read(_ version: Version) throws(ConnectError) -> TableMetadata? {
        let bytes = try store.read(key(of: version.name), bytesMax: TableMetadata.fileBytesMax)
        guard let bytes, !bytes.isEmpty else { return nil }
        do { return try TableMetadata(bytes: bytes.array) } catch {
            throw ConnectError(
                .failed, "The file \(location(of: version)) cannot be used. \(error)",
                remedy: "Repair the table with the engine that wrote the file.")
        }
    }

    /// Empties a version, which keeps its name taken. Returns false if the version is missing or already empty.
    func empty(_ number: Int) throws(ConnectError) -> Bool {
        guard let version = try find(number),
            try store.read(key(of: version.name), range: 0..<1)?.isEmpty == false
        else { return false }
        try store.replace(key(of: version.name), with: .empty)
        return true
    }
}

extension MetadataDirectory.Version {
    init?(name: String) {
        let digits = name.dropFirst().prefix { $0 != "." }
        let suffix = String(name.dropFirst(digits.count + 1))
        guard let number = Self.number(in: String(digits)), Self.suffixes.contains(suffix),
            name == "v\(number)\(suffix)"
        else { return nil }
        self.init(number: number, suffix: suffix)
    }

    /// Parses a version's number, which is a positive 32-bit integer in Java.
    fileprivate static func number(in text: String) -> Int? {
        Int32(text).flatMap { $0 > 0 ? Int($0) : nil }
    }
}
