internal import Bytes
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import ServerCore

/// A read-only scan of a log directory's partition logs for formats that this build cannot serve: the message formats
/// before Kafka 0.11, and coordinator records of a newer version.
///
/// Coordinator records of an unknown *type* are accepted. As in Kafka, coordinators skip them and compaction retains
/// them (KIP-915).
enum PartitionCompatibilityScan {
    /// Returns a message with the first problem and its remedy, or nil if there is none.
    static func run(in directory: String, on fileSystem: any FileSystem) throws(LogError) -> String?
    {
        let legacy = try LegacyMessageDetector.partitions(in: directory, on: fileSystem)
        let legacyPaths = Set(legacy.map { PathName.join(directory, $0) })
        for (partition, path) in try LogDirectory.logs(in: directory, on: fileSystem) {
            if legacyPaths.contains(path) {
                return "\(path) uses message format v0 or v1 (before Kafka 0.11), which Martlet "
                    + "does not serve. Run `martlet storage convert-message-format` with this node's "
                    + "server.properties, and start the node again."
            }
            let log = try ReadOnlyLog(in: path, on: fileSystem)
            guard InternalTopics.contains(partition.topic),
                let record = try firstUnsupportedRecord(in: log, of: partition.topic)
            else { continue }
            return "\(path) was written by a newer version: \(record). Start this node with that "
                + "version, or upgrade Martlet."
        }
        return nil
    }

    /// Describes the first record whose value has an unsupported version. It decodes one record per type and version.
    private static func firstUnsupportedRecord(
        in log: ReadOnlyLog, of topic: Identifier
    ) throws(LogError) -> String? {
        var seen: Set<[Int16]> = []
        var found: String?
        try log.forEachBatch { batch in
            guard !batch.isControl else { return true }
            do throws(RecordBatchError) {
                var cursor = try batch.records()
                while found == nil, let record = try cursor.next() {
                    guard let key = record.key, let value = record.value, key.count >= 2,
                        value.count >= 2
                    else { continue }
                    let type: Int16 = key.integer(at: 0)
                    let version: Int16 = value.integer(at: 0)
                    guard seen.insert([type, version]).inserted,
                        hasUnsupportedVersion(key: key, value: value, in: topic)
                    else { continue }
                    found =
                        "the coordinator record of type \(type) at offset \(record.offset.rawValue) "
                        + "has the unknown version \(version)"
                }
            } catch {
                // The coordinator reports a malformed batch when it loads the partition.
            }
            return found == nil
        }
        return found
    }

    private static func hasUnsupportedVersion(
        key: SharedBytes, value: SharedBytes, in topic: Identifier
    ) -> Bool {
        do throws(DecodeError) {
            switch topic {
            case InternalTopics.offsets: _ = try GroupRecord(key: key, value: value)
            case InternalTopics.transactions: _ = try TransactionRecord(key: key, value: value)
            default: _ = try ShareStateRecord(key: key, value: value)
            }
            return false
        } catch {
            if case .unsupportedVersion = error { return true }
            return false
        }
    }
}
