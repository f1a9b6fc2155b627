internal import Bytes
package import LogDirectories
internal import Model
package import Ports

/// A detector for message formats v0 and v1, which Kafka wrote before 0.11, so that they are not treated as corruption.
/// The layout is offset, size, CRC, magic, attributes, timestamp (v1 only), and length-prefixed key and value.
package enum LegacyMessageDetector {
    private static let sizeEnd = 12
    private static let magic = 16
    private static let attributesEnd = 18

    /// Returns the sorted names of the partition directories in `logDirectory` in which a segment starts with a v0 or
    /// v1 message. The scan is read-only, and skips files that a running broker deletes meanwhile.
    package static func partitions(
        in logDirectory: String, on fileSystem: any FileSystem
    ) throws(LogError) -> [String] {
        var found: [String] = []
        let entries = try onDisk { () throws(FileError) in try fileSystem.list(logDirectory) }
        for entry in entries where entry.isDirectory {
            let directory = PathName.join(logDirectory, entry.name)
            do throws(LogError) {
                let files = try onDisk { () throws(FileError) in try fileSystem.list(directory) }
                for segment in files where segment.name.hasSuffix(".log") {
                    try rejectIfPresent(
                        atStartOf: PathName.join(directory, segment.name), on: fileSystem)
                }
            } catch .oldFormat {
                found.append(entry.name)
            } catch {
                if fileSystem.exists(directory) { throw error }
            }
        }
        return found.sorted()
    }

    private static func rejectIfPresent(
        atStartOf path: String, on fileSystem: any FileSystem
    ) throws(LogError) {
        do throws(LogError) {
            let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
            defer { file.close() }
            try rejectIfPresent(in: file, at: 0)
        } catch {
            if fileSystem.exists(path) { throw error }
        }
    }

    /// Throws `oldFormat` if a v0 or v1 message starts at `position`.
    static func rejectIfPresent(in file: any File, at position: Int) throws(LogError) {
        let head = try onDisk { () throws(FileError) in
            try file.read(at: Int64(position), count: attributesEnd + 12)
        }
        guard head.count > attributesEnd + 4 else { return }
        let magic: Int8 = head.integer(at: Self.magic)
        let keyStart = attributesEnd + (magic == 1 ? 8 : 0)
        guard magic == 0 || magic == 1, head.count >= keyStart + 4 else { return }
        // The size must also match the field lengths, because zeros at the end of a file read as magic 0 too.
        let size: Int32 = head.integer(at: 8)
        let keyCount: Int32 = head.integer(at: keyStart)
        let valueStart = keyStart + 4 + Int(max(keyCount, 0))
        let length = try onDisk { () throws(FileError) in
            try file.read(at: Int64(position + valueStart), count: 4)
        }
        guard keyCount >= -1, length.count == 4 else { return }
        let valueCount: Int32 = length.integer(at: 0)
        let end = valueStart + 4 + Int(max(valueCount, 0))
        guard valueCount >= -1, end == sizeEnd + Int(size) else { return }
        throw .oldFormat(path: PathName.parent(of: file.path))
    }
}
