internal import Bytes
internal import Compression
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import TextFormats
internal import ToolKit
internal import Wire

/// Prints a `.log` or `.checkpoint` file batch by batch, holding one batch in memory at a time.
struct LogDump {
    /// The decoder for record keys and values.
    enum Decoder: Sendable {
        case text
        case metadata
        case remoteLogMetadata
        case coordinator(CoordinatorRecord.InternalTopic)
    }

    struct Options {
        let showsRecords: Bool
        let showsData: Bool
        let decoder: Decoder
        let skipsRecordMetadata: Bool
        let isSanityCheck: Bool
        let isVerifyOnly: Bool
        let bytesMax: Int64
        let batchMax: Int

        init(_ arguments: Arguments) throws(ToolFailure) {
            let given = Self.decoders.filter { arguments.has($0.flag) }
            guard given.count <= 1 else {
                let flags = given.map { "--\($0.flag)" }.joined(separator: " and ")
                throw .usage("Only one decoder can be used, not \(flags)")
            }
            decoder = given.first?.decoder ?? .text
            skipsRecordMetadata = arguments.has("skip-record-metadata")
            let dataFlags = ["print-data-log", "key-decoder-class", "value-decoder-class"]
            showsData = !given.isEmpty || dataFlags.contains(where: arguments.has)
            showsRecords = arguments.has("deep-iteration") || showsData
            isSanityCheck = arguments.has("index-sanity-check")
            isVerifyOnly = arguments.has("verify-index-only")
            bytesMax = try arguments.number("max-bytes", in: 1 ... .max) ?? .max
            batchMax = Int(
                try arguments.number("max-message-size", in: 1...1 << 31) ?? 256 << 20)
        }

        private static let decoders: [(flag: String, decoder: Decoder)] = [
            ("cluster-metadata-decoder", .metadata),
            ("offsets-decoder", .coordinator(.groups)),
            ("transaction-log-decoder", .coordinator(.transactions)),
            ("share-group-state-decoder", .coordinator(.shares)),
            ("remote-log-metadata-decoder", .remoteLogMetadata),
        ]
    }

    private let file: any File
    private let path: String
    private let options: Options
    private let output: ToolOutput
    /// The problems found, which are printed to stderr after the dump.
    private(set) var problems: [String] = []
    /// The offset of the last record printed. It starts at -1 in every file, as in Kafka's `DumpLogSegments`.
    private var previousOffset: Int64 = -1
    /// One line for each pair of records whose offsets are not consecutive.
    private var gaps: [String] = []

    init(_ file: any File, path: String, options: Options, output: ToolOutput) {
        self.file = file
        self.path = path
        self.options = options
        self.output = output
    }

    mutating func run() throws(FileError) {
        let name = path.split(separator: "/").last.map(String.init) ?? path
        printHead(name)
        let size = min(try file.size(), options.bytesMax)
        var position: Int64 = 0
        while position < size {
            guard let batch = try batch(at: position, size) else { break }
            output.line(Self.line(batch, at: position))
            if options.showsRecords { printRecords(of: batch) }
            position += Int64(batch.sizeInBytes)
        }
        if position < size, options.bytesMax == .max {
            output.line("Found \(size - position) invalid bytes at the end of \(name)")
        }
        if !gaps.isEmpty {
            problems += ["Non-consecutive offsets in \(DumpLogSegments.absolute(path))"] + gaps
        }
    }

    private func printHead(_ name: String) {
        if name.hasSuffix(".log") {
            output.line("Log starting offset: \(Int64(name.dropLast(4)) ?? 0)")
        } else if name == "bootstrap.checkpoint" {
            output.line("KRaft bootstrap snapshot")
        } else {
            let parts = name.dropLast(".checkpoint".count).split(separator: "-")
            if parts.count == 2, let offset = Int64(parts[0]), let epoch = Int32(parts[1]) {
                output.line("Snapshot end offset: \(offset), epoch: \(epoch)")
            }
        }
    }

    /// Reads the batch at `position`. Returns nil if there is no complete batch or it exceeds `--max-message-size`.
    private mutating func batch(
        at position: Int64, _ size: Int64
    ) throws(FileError) -> RecordBatchView? {
        let probe = try file.read(at: position, count: RecordBatchHeader.size)
        do {
            let header = try RecordBatchHeader(probe)
            guard position + Int64(header.sizeInBytes) <= size else { return nil }
            guard header.sizeInBytes <= options.batchMax else {
                problems.append(
                    "The batch at position \(position) has \(header.sizeInBytes) bytes, "
                        + "more than --max-message-size")
                return nil
            }
            return try RecordBatchView(try file.read(at: position, count: header.sizeInBytes))
        } catch let error as FileError {
            throw error
        } catch {
            return nil
        }
    }

    // MARK: Output

    static func line(_ batch: RecordBatchView, at position: Int64) -> String {
        let horizon =
            batch.deleteHorizon.map { "OptionalLong[\($0.rawValue)]" }
            ?? "OptionalLong.empty"
        let time = batch.timestampType == .createTime ? "CreateTime" : "LogAppendTime"
        let lastSequence = batch.lastSequence
        return "baseOffset: \(batch.baseOffset.rawValue) lastOffset: \(batch.lastOffset.rawValue) "
            + "count: \(batch.recordCount) baseSequence: \(batch.baseSequence) "
            + "lastSequence: \(lastSequence) producerId: \(batch.producerID.rawValue) "
            + "producerEpoch: \(batch.producerEpoch) "
            + "partitionLeaderEpoch: \(batch.partitionLeaderEpoch.rawValue) "
            + "isTransactional: \(batch.isTransactional) isControl: \(batch.isControl) "
            + "deleteHorizonMs: \(horizon) position: \(position) "
            + "\(time): \(batch.maxTimestamp.rawValue) size: \(batch.sizeInBytes) "
            + "magic: \(batch.magic) compresscodec: \(batch.compression.name) crc: \(batch.crc) "
            + "isvalid: \(batch.isCRCValid())"
    }

    private mutating func printRecords(of batch: RecordBatchView) {
        do {
            var cursor = try batch.records()
            while let record = try cursor.next() {
                let offset = record.offset.rawValue
                if offset != previousOffset &+ 1 {
                    gaps.append("  \(previousOffset) is followed by \(offset)")
                }
                previousOffset = offset
                output.line(Self.line(record, of: batch, options: options))
            }
        } catch {
            problems.append(
                "The records of the batch at offset \(batch.baseOffset.rawValue) cannot be read: "
                    + "\(error)")
        }
    }

    /// Returns the record's sequence number, or -1 if the batch has none. Compaction removes records but keeps the
    /// base sequence, so the sequence follows from the offset delta and not from the record's index in the batch.
    private static func sequence(of record: Record, in batch: RecordBatchView) -> Int32 {
        guard batch.baseSequence >= 0 else { return -1 }
        let offsetDelta = Int32(truncatingIfNeeded: record.offset - batch.baseOffset)
        return RecordBatchHeader.sequence(batch.baseSequence, advancedBy: offsetDelta)
    }

    /// Formats one record. The line is empty if the options leave nothing to print.
    static func line(_ record: Record, of batch: RecordBatchView, options: Options) -> String {
        let contents =
            options.showsData && !batch.isControl ? data(of: record, options.decoder) : ""
        if options.skipsRecordMetadata { return contents.isEmpty ? "" : "|" + contents }
        let time = batch.timestampType == .createTime ? "CreateTime" : "LogAppendTime"
        let headers = record.headers.map { $0.key.utf8 ?? "?" }.joined(separator: ",")
        var text =
            "| offset: \(record.offset.rawValue) \(time): \(record.timestamp.rawValue) "
            + "keySize: \(record.key?.count ?? -1) valueSize: \(record.value?.count ?? -1)"
        text += " sequence: \(sequence(of: record, in: batch)) headerKeys: [\(headers)]"
        return text + (batch.isControl ? control(record) : contents)
    }

    /// Formats the record's key and value, omitting either one if it is null.
    private static func data(of record: Record, _ decoder: Decoder) -> String {
        let key: String?
        let value: String?
        switch decoder {
        case .text:
            key = record.key.map(Self.text)
            value = record.value.map(Self.text)
        case .metadata:
            key = record.key.map(Self.text)
            value = record.value.map(Self.metadata)
        case .remoteLogMetadata: (key, value) = (nil, record.value.map(RemoteLogMetadataText.text))
        case .coordinator(let log):
            (key, value) = Self.coordinator(log, record)
        }
        return (key.map { " key: \($0)" } ?? "") + (value.map { " payload: \($0)" } ?? "")
    }

    private static func coordinator(
        _ log: CoordinatorRecord.InternalTopic, _ record: Record
    ) -> (key: String?, value: String?) {
        let place = "at offset \(record.offset.rawValue), skipping."
        guard let key = record.key else { return ("Record without key \(place)", nil) }
        do {
            let read = try CoordinatorRecord(
                log, key: key, value: record.value, decodesMemberMetadata: true)
            // The type and version are quoted here, unlike in the console consumer's formatters.
            let value = read.value.map { "{\"version\":\"\($0.version)\",\"data\":\($0.json)}" }
            return ("{\"type\":\"\(read.type)\",\"data\":\(read.key)}", value ?? "<DELETE>")
        } catch {
            switch error {
            case .unknownType(let type): return ("Unknown record type \(type) \(place)", nil)
            case .unreadable(let cause): return ("Error \(place) \(cause)", nil)
            }
        }
    }

    private static func metadata(_ value: SharedBytes) -> String {
        do {
            let record = try MetadataRecord(framed: value).hidingMirrorCredentials
            // The frame header holds the frame version, the record type and the record version.
            var frame = ByteReader(value)
            _ = try frame.unsignedVarint()
            _ = try frame.unsignedVarint()
            let version = Int16(clamping: try frame.unsignedVarint())
            var json = JSONWriter()
            json.beginObject()
            json.name("type")
            json.string(record.typeName)
            json.name("version")
            json.integer(version)
            json.name("data")
            record.writeJSON(to: &json, version: version)
            json.endObject()
            return json.text
        } catch {
            return "not a metadata record: \(error)"
        }
    }

    private static func text(_ bytes: SharedBytes) -> String {
        String(decoding: bytes.array, as: UTF8.self)
    }

    private static func control(_ record: Record) -> String {
        guard let control = ControlRecord(record) else { return " unreadable control record" }
        if let marker = EndTransactionMarker(control) {
            let word = marker.isCommit ? "COMMIT" : "ABORT"
            return " endTxnMarker: \(word) coordinatorEpoch: \(marker.coordinatorEpoch)"
        }
        switch control.type {
        case .leaderChange: return Self.body(" LeaderChange: ", LeaderChangeMessage.self, control)
        case .snapshotHeader:
            return Self.body(" SnapshotHeader ", SnapshotHeaderRecord.self, control)
        case .snapshotFooter:
            return Self.body(" SnapshotFooter ", SnapshotFooterRecord.self, control)
        case .kraftVersion: return Self.body(" KRaftVersion ", KRaftVersionRecord.self, control)
        case .kraftVoters: return Self.body(" KRaftVoters ", VotersRecord.self, control)
        default: return " controlType: UNKNOWN(\(control.type.rawValue))"
        }
    }

    private static func body<R: RecordMessage>(
        _ label: String, _ type: R.Type, _ control: ControlRecord
    ) -> String {
        do {
            // The value starts with its version. A version that is too new is decoded as the newest supported version.
            var ahead = ByteReader(control.value)
            let written = try ahead.int16()
            let version = min(max(written, R.validVersions.lowerBound), R.validVersions.upperBound)
            var reader = ByteReader(control.value)
            let record = try R(from: &reader, version: version)
            var json = JSONWriter()
            record.writeJSON(to: &json, version: version)
            return label + json.text
        } catch {
            return label + "unreadable: \(error)"
        }
    }
}
