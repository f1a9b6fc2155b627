/// String operations on paths and file names. None of them accesses the file system.
package enum PathName {
    /// Returns the parent directory of `path`: everything before the last slash.
    package static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Returns the last component of `path`.
    package static func name(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[path.index(after: $0)...]) } ?? path
    }

    package static func join(_ directory: String, _ name: String) -> String {
        directory.hasSuffix("/") ? directory + name : directory + "/" + name
    }

    private static let zeros = String(repeating: "0", count: 20)

    /// Pads a non-negative `value` with leading zeros to `width` digits. `width` is at most 20.
    package static func padded(_ value: Int64, width: Int) -> String {
        let digits = String(value)
        return String(Substring(zeros.utf8.prefix(max(0, width - digits.utf8.count)))) + digits
    }

    /// Parses exactly `width` decimal digits. Returns nil for other input, or if the number exceeds 63 bits.
    package static func number(_ digits: Substring, width: Int) -> Int64? {
        guard digits.utf8.count == width else { return nil }
        guard digits.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) })
        else {
            return nil
        }
        return Int64(digits)
    }
}
