internal import Bytes
internal import Model
internal import SimulatedIO

/// A cache of the recovery points in the durable checkpoint files. Each version of a file is parsed once.
final class RecoveryPointCache {
    private struct ParsedCheckpoint {
        let file: DiskFile
        let version: Int
        let offsets: [TopicPartition: Offset]
    }

    static let fileName = "recovery-point-offset-checkpoint"

    /// A log directory of a node.
    struct LogDirectoryKey: Hashable {
        let node: BrokerID
        let directory: String
    }

    /// The parsed checkpoint file of each log directory.
    private var known: [LogDirectoryKey: ParsedCheckpoint] = [:]

    func offset(of partition: TopicPartition, in file: DiskFile, at key: LogDirectoryKey) -> Offset
    {
        if let rows = known[key], rows.file === file, rows.version == file.durableVersion {
            return rows.offsets[partition] ?? .zero
        }
        let offsets = Self.read(file)
        known[key] = ParsedCheckpoint(file: file, version: file.durableVersion, offsets: offsets)
        return offsets[partition] ?? .zero
    }

    /// Parses the durable content of an offset checkpoint file.
    static func read(_ file: DiskFile) -> [TopicPartition: Offset] {
        let content = file.durableContent
        let text = content.read(at: 0, count: content.size).utf8 ?? ""
        var offsets: [TopicPartition: Offset] = [:]
        for line in text.split(separator: "\n") {
            let fields = line.split { $0 == " " || $0 == "\t" }
            guard fields.count == 3, let number = Int32(fields[1]), let offset = Int64(fields[2])
            else { continue }
            offsets[TopicPartition(Identifier(String(fields[0])), number)] = Offset(offset)
        }
        return offsets
    }
}
