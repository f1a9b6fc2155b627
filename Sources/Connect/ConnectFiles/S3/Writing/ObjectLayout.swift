internal import ConnectAPI
internal import ConnectFormats
internal import Parquet
internal import SchemaFormats

/// A record's value, encoded for the file format of the S3 sink.
enum EncodedValue {
    case bytes([UInt8])
    case parquetRow(ParquetRow)

    /// The approximate size of the value in an uncompressed object.
    var byteCount: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .parquetRow(let row): row.byteCount
        }
    }
}

/// The writer of an Avro or Parquet file. These formats add their own framing and compression to the records.
enum ContainerWriter {
    case avro(AvroContainerWriter)
    case parquet(ParquetWriter)
}

/// The rules that determine the keys of the S3 objects and the encoding of the records in them.
struct ObjectLayout {
    private enum RecordEncoding {
        case avro(AvroRecordEncoder, AvroCodec)
        case parquet(ParquetRecordEncoder)
        case json(JSONConverter)
        case bytes
    }

    /// S3's limit on the length of a key, in bytes.
    private static let keyLengthMax = 1_024

    private let format: RecordEncoding
    /// The bytes that follow each record in an object.
    let separator: [UInt8]
    let gzipLevel: Int32?
    private let root: String
    private let directoryDelimiter: String
    private let fileDelimiter: String
    private let offsetWidth: Int
    private let fileExtension: String

    init(_ config: Config) {
        let plainExtension: String
        var options = AvroOptions(
            writesMetadata: config[AvroOptions.writesMetadata],
            isEnhanced: config[S3Settings.enhancedAvro])
        options.keepsNull = !config[S3Settings.replacesNull]
        switch config[S3Settings.format] {
        case .avro:
            format = .avro(AvroRecordEncoder(options: options), config[S3Settings.avroCodec])
            (separator, plainExtension) = ([], ".avro")
        case .parquet:
            let codec = config[S3Settings.parquetCodec]
            format = .parquet(
                ParquetRecordEncoder(
                    options: options, codec: codec, rowGroupBytes: config[S3Settings.partSize]))
            (separator, plainExtension) = ([], Self.fileNameSuffix(for: codec) + ".parquet")
        case .json:
            format = .json(
                JSONConverter(
                    schemasEnabled: false, decimalFormat: config[S3Settings.decimalFormat],
                    replacesNullWithDefault: config[S3Settings.replacesNull]))
            (separator, plainExtension) = ([UInt8(ascii: "\n")], ".json")
        case .bytes:
            format = .bytes
            (separator, plainExtension) = (
                config[S3Settings.bytesSeparator], config[S3Settings.bytesExtension]
            )
        }
        let isGzip = config[S3Settings.compression] == .gzip && !config[S3Settings.format].usesAvro
        gzipLevel = isGzip ? Int32(config[S3Settings.compressionLevel]) : nil
        (directoryDelimiter, fileDelimiter) = (
            config[S3Settings.directoryDelimiter], config[S3Settings.fileDelimiter]
        )
        root =
            config[S3Settings.topicsDirectory].isEmpty
            ? "" : config[S3Settings.topicsDirectory] + directoryDelimiter
        offsetWidth = config[S3Settings.offsetWidth]
        fileExtension = plainExtension + (isGzip ? ".gz" : "")
    }

    /// Returns the text that Parquet's Java library puts before the extension `.parquet`.
    private static func fileNameSuffix(for codec: ParquetCodec) -> String {
        switch codec {
        case .uncompressed: ""
        case .snappy: ".snappy"
        case .gzip: ".gz"
        case .zstd: ".zstd"
        case .lz4Raw: ".lz4raw"
        }
    }

    /// Returns the key of the S3 object that starts with the record `first`.
    ///
    /// The key contains the record's original topic name, even if a transform has renamed the topic. A transform can
    /// give several topics the same name, so keys with the new name could collide.
    ///
    /// - Parameter generation: A number that increases whenever the partition reuses its offsets, for example after the
    ///   topic was recreated. The key omits the number if it is 1.
    /// - Parameter suffix: A text to append to the file name if another object already has the usual key.
    func objectKey(
        startingWith first: SinkRecord, in directory: String, generation: Int = 1,
        suffix: String? = nil
    )
        -> String
    {
        let (topic, digits) = (first.origin.topic, String(first.offset))
        let offset = String(repeating: "0", count: max(offsetWidth - digits.count, 0)) + digits
        let name =
            [topic, String(first.origin.partition), offset].joined(separator: fileDelimiter)
            + (generation > 1 ? fileDelimiter + String(generation) : "")
            + (suffix.map { fileDelimiter + $0 } ?? "") + fileExtension
        return root + [topic, directory, name].joined(separator: directoryDelimiter)
    }

    /// Throws if this record could lead to an object key that is too long for S3. Such a key would block the partition.
    func checkKeyLength(of record: SinkRecord, in directory: String) throws(ConnectError) {
        let repeated =
            record.origin.topic.utf8.count + directoryDelimiter.utf8.count
            + fileDelimiter.utf8.count
        // Reserve space for the numbers that `objectKey` can put in a key:
        //
        // - 10 digits for the partition number.
        // - At least 19 digits for the offset.
        // - 10 digits for the generation, which increases whenever the partition reuses its offsets.
        // - 16 digits for the suffix that is added if another object already has the same key.
        let numbers = 36 + 2 * fileDelimiter.utf8.count + max(offsetWidth, 19)
        let length =
            root.utf8.count + 2 * repeated + directory.utf8.count + numbers
            + fileExtension.utf8.count
        guard length > Self.keyLengthMax else { return }
        let message = "The object's key could exceed S3's limit of \(Self.keyLengthMax) bytes."
        guard length - directory.utf8.count < Self.keyLengthMax else {
            throw ConnectError(.config, message, remedy: "Shorten topics.dir.")
        }
        throw ConnectError(
            .data, message,
            remedy: "Shorten topics.dir or the partition fields, or configure a dead-letter topic.")
    }

    /// Returns the key of a partition's journal. Query engines ignore directories that start with an underscore.
    func journalKey(of partition: SinkPartition, connector: String) -> String {
        root
            + ["_rotations", connector, partition.description].joined(separator: directoryDelimiter)
    }

    /// Returns the key of the small S3 object that stores the `PartitionGeneration` state of `partition`.
    ///
    /// The state identifies the last record that the sink may have uploaded. If Kafka later has a different record at
    /// the same offset, the partition has reused its offsets, for example because the topic was recreated.
    ///
    /// The key does not contain the connector's name, so that a replacement connector with another name finds the same
    /// state.
    func generationKey(of partition: SinkPartition) -> String {
        root
            + ["_rotations", "_latest", partition.description].joined(separator: directoryDelimiter)
    }

    /// Returns the writer of a new Avro or Parquet file, or nil for another format. All records of the file must have
    /// the schema of `first`.
    func makeContainer(startingWith first: ConnectRecord) throws(ConnectError) -> ContainerWriter? {
        if case .parquet(let encoder) = format {
            return .parquet(try encoder.makeWriter(for: first.value.schema))
        }
        guard case .avro(let encoder, let codec) = format else { return nil }
        let schema = try encoder.schema(for: first.value.schema)
        let syncMarker = (0..<16).map { _ in UInt8.random(in: .min ... .max) }
        do {
            return .avro(
                try AvroContainerWriter(schema: schema, codec: codec, syncMarker: syncMarker))
        } catch {
            throw ConnectError(.fatal, error.description)
        }
    }

    func encode(_ record: ConnectRecord) throws(ConnectError) -> EncodedValue {
        switch format {
        case .avro(let encoder, _): return .bytes(try encoder.encode(record.value))
        case .parquet(let encoder): return .parquetRow(try encoder.row(for: record.value))
        case .json(let converter):
            return .bytes(try converter.encode(record.value, topic: record.topic) ?? [])
        case .bytes: break
        }
        guard case .bytes(let bytes) = record.value.value else {
            throw ConnectError(
                .data,
                "ByteArrayFormat needs bytes, but the value has the type \(record.value.value.typeName).",
                remedy: "Set value.converter to ByteArrayConverter.")
        }
        return .bytes(bytes)
    }
}
