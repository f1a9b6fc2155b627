internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import InternalRecords
internal import Model
internal import Platform
internal import Records
internal import RegistryClient
internal import SchemaFormats
internal import TextFormats
internal import ToolKit

/// The output format of `kafka-console-consumer`, as configured by `--formatter` and `--formatter-property`.
struct ConsoleRecordFormat: Sendable {
    /// The supported message formatters, which are selected by Kafka's class names.
    enum Formatter: Sendable {
        case fields
        /// Like `fields`, but keys and values have a schema ID unless a deserializer is given.
        case schema
        case nothing
        /// Prints one JSON object for each coordinator record of the given types.
        case coordinator(CoordinatorRecord.InternalTopic, types: Set<Int16>)
        /// Prints one line for each record of one of MirrorMaker's internal topics.
        case mirror(any MirrorRecord.Type)

        private static let byClass: [String: Formatter] = [
            "DefaultMessageFormatter": .fields, "LoggingMessageFormatter": .fields,
            "NoOpMessageFormatter": .nothing, "AvroMessageFormatter": .schema,
            "ProtobufMessageFormatter": .schema, "JsonSchemaMessageFormatter": .schema,
            "OffsetsMessageFormatter": .coordinator(.groups, types: [0, 1]),
            "GroupMetadataMessageFormatter": .coordinator(.groups, types: [2]),
            "TransactionLogMessageFormatter": .coordinator(.transactions, types: [0]),
            "ShareGroupStateMessageFormatter": .coordinator(.shares, types: [0, 1]),
            "OffsetSyncFormatter": .mirror(OffsetSync.self),
            "CheckpointFormatter": .mirror(MirrorCheckpoint.self),
            "HeartbeatFormatter": .mirror(MirrorHeartbeat.self),
        ]

        init(_ className: String) throws(ToolFailure) {
            let name = className.simpleClassName
            guard let known = Self.byClass[name] else {
                let all = Self.byClass.keys.sorted().joined(separator: ", ")
                throw .usage("Unknown formatter \(className). Supported formatters: \(all)")
            }
            self = known
        }
    }

    /// An error that occurred while formatting a record.
    struct FormatError: Error {
        let reason: String
    }

    var formatter = Formatter.fields
    var keyDeserializer = FieldDeserializer.text
    var valueDeserializer = FieldDeserializer.text
    var headersDeserializer = FieldDeserializer.text
    var printsTimestamp = false
    var printsPartition = false
    var printsOffset = false
    var printsDelivery = false
    var printsEpoch = false
    var printsHeaders = false
    var printsKey = false
    var printsValue = true
    var keySeparator = "\t"
    var lineSeparator = "\n"
    var headersSeparator = ","
    var nullLiteral = "null"
    var printsSchemaIDs = false
    var schemaIDSeparator = "\t"
    /// The decoders of keys and values that have a schema ID.
    private var keyDecoder: RecordDecoder?
    private var valueDecoder: RecordDecoder?

    init() {}

    init(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure) {
        if let name = arguments.value("formatter") { formatter = try Formatter(name) }
        if case .schema = formatter { (keyDeserializer, valueDeserializer) = (.schema, .schema) }
        var properties = try host.properties(
            arguments, fileFlag: "formatter-config", overrideFlag: "formatter-property")
        for flag in ["key-deserializer", "value-deserializer"] {
            guard let name = arguments.value(flag) else { continue }
            properties[String(flag.map { $0 == "-" ? "." : $0 })] = name
        }
        for key in properties.keys {
            guard let value = properties[key] else { continue }
            let isOn = value.lowercased().filter { !$0.isWhitespace } == "true"
            switch key {
            case "print.timestamp": printsTimestamp = isOn
            case "print.partition": printsPartition = isOn
            case "print.offset": printsOffset = isOn
            case "print.delivery": printsDelivery = isOn
            case "print.epoch": printsEpoch = isOn
            case "print.headers": printsHeaders = isOn
            case "print.key": printsKey = isOn
            case "print.value": printsValue = isOn
            case "print.schema.ids": printsSchemaIDs = isOn
            case "schema.id.separator": schemaIDSeparator = value
            case "key.separator": keySeparator = value
            case "line.separator": lineSeparator = value
            case "headers.separator": headersSeparator = value
            case "null.literal": nullLiteral = value
            case "key.deserializer": keyDeserializer = try FieldDeserializer(value)
            case "value.deserializer": valueDeserializer = try FieldDeserializer(value)
            case "headers.deserializer": headersDeserializer = try FieldDeserializer(value)
            default: break
            }
        }
        if keyDeserializer == .schema {
            keyDecoder = try Self.decoder(properties, prefix: "key.deserializer.")
        }
        if valueDeserializer == .schema {
            valueDecoder = try Self.decoder(properties, prefix: "value.deserializer.")
        }
    }

    /// Returns a decoder for the registry that the properties describe. Those with `prefix` take precedence.
    private static func decoder(_ properties: Properties, prefix: String) throws(ToolFailure)
        -> RecordDecoder
    {
        var all = properties.dictionary
        for (name, value) in all where name.hasPrefix(prefix) {
            all[String(name.dropFirst(prefix.count))] = value
        }
        return RecordDecoder(try SchemaRegistryClient(toolProperties: all))
    }

    /// Appends the formatted record to `bytes`. Some formatters produce no output for a record.
    ///
    /// - Parameter deliveryCount: The record's delivery count in a share group.
    func append(
        _ record: ConsumerRecord, deliveryCount: Int16? = nil, to bytes: inout [UInt8]
    ) throws(FormatError) {
        switch formatter {
        case .fields, .schema:
            let size = bytes.count
            do {
                try appendFields(record, deliveryCount, to: &bytes)
            } catch {
                bytes.removeLast(bytes.count - size)
                throw error
            }
        case .nothing: break
        case .mirror(let type):
            do { bytes += "\(try type.init(key: record.key, value: record.value))\n".utf8 } catch {
                throw FormatError(
                    reason: "the record at offset \(record.offset.rawValue): \(error)")
            }
        case .coordinator(let log, let types):
            guard let key = record.key else { return }
            do {
                let read = try CoordinatorRecord(log, key: key, value: record.value)
                if types.contains(read.type) { bytes += (read.line + "\n").utf8 }
            } catch {
                // Skip unknown record types, as Kafka's formatters do.
                guard case .unreadable(let cause) = error else { return }
                throw FormatError(
                    reason: "the record at offset \(record.offset.rawValue): \(cause)")
            }
        }
    }

    private func appendFields(
        _ record: ConsumerRecord, _ deliveryCount: Int16?, to bytes: inout [UInt8]
    ) throws(FormatError) {
        let parts = try prefixes(of: record, deliveryCount)
        for (index, part) in parts.enumerated() {
            if index > 0 { bytes += keySeparator.utf8 }
            bytes += part.utf8
        }
        if printsKey {
            if !parts.isEmpty { bytes += keySeparator.utf8 }
            try appendField(of: record, isKey: true, to: &bytes)
        }
        let hasEarlierField = printsKey || !parts.isEmpty
        if printsValue {
            if hasEarlierField { bytes += keySeparator.utf8 }
            try appendField(of: record, isKey: false, to: &bytes)
        }
        // If no field is printed, omit the line separator too.
        if hasEarlierField || printsValue { bytes += lineSeparator.utf8 }
    }

    private func appendField(of record: ConsumerRecord, isKey: Bool, to bytes: inout [UInt8])
        throws(FormatError)
    {
        if let decoder = isKey ? keyDecoder : valueDecoder {
            bytes += try text(of: record, isKey: isKey, decoder).utf8
        } else {
            try append(
                isKey ? record.key : record.value, isKey ? keyDeserializer : valueDeserializer,
                to: &bytes)
        }
    }

    /// Returns the JSON form of a key or value that has a schema ID.
    private func text(of record: ConsumerRecord, isKey: Bool, _ decoder: RecordDecoder)
        throws(FormatError) -> String
    {
        guard let field = isKey ? record.key : record.value else {
            return nullLiteral + (printsSchemaIDs ? schemaIDSeparator + nullLiteral : "")
        }
        let header = SharedBytes(utf8: RecordDecoder.schemaHeaderName(isKey: isKey))
        do {
            let decoded = try decoder.decode(
                field.array, topic: record.partition.topic.text, isKey: isKey,
                schemaHeader: record.headers.last { $0.key == header }?.value?.array)
            return decoded.value.text()
                + (printsSchemaIDs ? schemaIDSeparator + decoded.identifier.text : "")
        } catch {
            let place =
                "\(isKey ? "key" : "value") at offset \(record.offset.rawValue) of \(record.partition)"
            throw FormatError(reason: "the \(place): \(error)")
        }
    }

    private func prefixes(
        of record: ConsumerRecord, _ deliveryCount: Int16?
    ) throws(FormatError) -> [String] {
        var parts: [String] = []
        if printsTimestamp {
            let kind = record.timestampType == .createTime ? "CreateTime" : "LogAppendTime"
            parts.append(
                record.timestamp == .none ? "NO_TIMESTAMP" : "\(kind):\(record.timestamp.rawValue)")
        }
        if printsPartition { parts.append("Partition:\(record.partition.partition)") }
        if printsOffset { parts.append("Offset:\(record.offset.rawValue)") }
        if printsDelivery {
            parts.append("Delivery:" + (deliveryCount.map { "\($0)" } ?? "NOT_PRESENT"))
        }
        if printsEpoch { parts.append("Epoch:\(record.leaderEpoch.rawValue)") }
        if printsHeaders { parts.append(try headers(of: record)) }
        return parts
    }

    private func headers(of record: ConsumerRecord) throws(FormatError) -> String {
        guard !record.headers.isEmpty else { return "NO_HEADERS" }
        return try record.headers.map { header throws(FormatError) in
            var value: [UInt8] = []
            try append(header.value, headersDeserializer, to: &value)
            return String(decoding: header.key.array + Array(":".utf8) + value, as: UTF8.self)
        }.joined(separator: headersSeparator)
    }

    private func append(
        _ field: SharedBytes?, _ deserializer: FieldDeserializer, to bytes: inout [UInt8]
    ) throws(FormatError) {
        guard let field else {
            bytes += nullLiteral.utf8
            return
        }
        if deserializer == .text {
            field.appendBytes(to: &bytes)
            return
        }
        guard let text = deserializer.text(of: field) else {
            throw FormatError(
                reason: "\(field.count) bytes cannot be deserialized as \(deserializer)")
        }
        bytes += text.utf8
    }
}
