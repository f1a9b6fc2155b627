internal import Bytes
public import ConnectAPI
internal import RegistryClient
internal import TextFormats

/// The converters for CloudEvents.
public enum CloudEventsPlugins {
    public static var all: [Plugin] {
        [
            Plugin(
                CloudEventsSettings.descriptor,
                .converter { config, isKey throws(ConnectError) in
                    try CloudEventsConverter(config, isKey: isKey)
                })
        ]
    }
}

/// The converter that wraps Debezium's change events in CloudEvents 1.0, in structured mode. It corresponds to
/// Debezium's class with the same name.
final class CloudEventsConverter: Converter {
    private typealias Keys = CloudEventsSettings
    private typealias Attribute = ChangeEventParts.Attribute

    /// The schema name suffixes that identify records which are not row changes, such as heartbeats.
    private static let notificationSchemas = [
        ".Heartbeat", ".TransactionMetadataValue", ".SchemaChangeValue",
    ]

    private let metadata: Keys.MetadataSource
    private let (addsExtensions, addsTracing, readsDataSchemaName, adjustsName):
        (Bool, Bool, Bool, Bool)
    private let schemaName: String?
    private let isAvroEvent: Bool
    /// The URL of the schema registry without credentials, or nil if the data is JSON.
    private let registryURL: String?
    private let dataConverter: any Converter
    private let eventConverter: any Converter
    /// The most recently used schemas. Reusing the instances makes the inner converters' cache lookups fast.
    private var (dataSchema, eventSchema): (Schema?, Schema?)

    init(_ config: Config, isKey: Bool) throws(ConnectError) {
        metadata = config[Keys.metadataSource]
        (addsExtensions, addsTracing) = (config[Keys.addsExtensions], config[Keys.addsTracing])
        readsDataSchemaName =
            config[Keys.readsDataSchemaName] && metadata.headerAttributes.contains("dataSchemaName")
        (schemaName, adjustsName) = (config[Keys.schemaName], config[Keys.nameAdjustment] == .avro)
        isAvroEvent = config[Keys.serializer] == .avro
        guard !isKey else {
            throw ConnectError(
                .config, "CloudEventsConverter converts only values.",
                remedy: "Change key.converter.")
        }
        if config[Keys.dataSerializer] == .avro {
            let avro = try Self.dataConfig(AvroFormat.descriptor, prefix: "avro.", in: config)
            do {
                dataConverter = try RegistryConverter(AvroFormat(avro), config: avro, isKey: false)
                registryURL = try RegistryClientConfiguration(properties: avro.properties).urls
                    .first
            } catch {
                throw ConnectError(
                    .config, "\(error)",
                    remedy:
                        "In CloudEventsConverter, the registry's settings have the prefix 'avro.'.")
            }
        } else if isAvroEvent {
            throw ConnectError(
                .config, "An Avro event cannot contain JSON data.",
                remedy: "Set data.serializer.type=avro.")
        } else {
            let json = try Self.dataConfig(JSONConverter.descriptor, prefix: "json.", in: config)
            (dataConverter, registryURL) = (try JSONConverter(json), nil)
        }
        eventConverter = isAvroEvent ? dataConverter : JSONConverter(schemasEnabled: false)
    }

    /// Parses the settings of the converter for `data`. An error names each setting with its prefix.
    private static func dataConfig(
        _ descriptor: PluginDescriptor, prefix: String, in config: Config
    )
        throws(ConnectError) -> Config
    {
        let properties = config.properties(withPrefix: prefix)
        let problems = descriptor.config.validate(properties).map {
            ConfigProblem(prefix + $0.name, $0.message.replacing($0.name, with: prefix + $0.name))
        }
        guard problems.isEmpty else { throw ConnectError(problems) }
        return try descriptor.config.parse(properties)
    }

    /// Returns the topic for registering the schema of `data`. An Avro CloudEvent uses `topic` for its own schema.
    private func dataTopic(_ topic: String) -> String { isAvroEvent ? topic + "-data" : topic }

    // MARK: Encoding

    func encode(_ data: SchemaAndValue, topic: String) throws(ConnectError) -> [UInt8]? {
        try encode(data, topic: topic, headers: [])
    }

    func encode(_ data: SchemaAndValue, topic: String, headers: [Header]) throws(ConnectError)
        -> [UInt8]?
    {
        let name = data.schema?.name ?? ""
        let isNotification =
            name.hasPrefix("io.debezium.")
            && Self.notificationSchemas.contains(where: name.hasSuffix)
        // As in Debezium, heartbeats, transaction boundaries and schema changes are written without a value.
        if data.value.isNull || isNotification { return nil }
        let change = try parseChangeEvent(data, headers)
        let payload =
            try dataConverter.encode(try eventData(data, change, headers), topic: dataTopic(topic))
            ?? []
        var attributes = try attributes(of: change, headers, payload: payload)
        if registryURL != nil { attributes.append(("data", .bytes, .bytes(payload))) }
        let generatedName =
            "\(change.sourceFieldText("name")).\(change.sourceFieldText("db")).CloudEvents.Envelope"
        let event = try makeStruct(
            attributes, name: adjustedSchemaName(schemaName ?? generatedName), reusing: &eventSchema
        )
        let bytes = try eventConverter.encode(event, topic: topic) ?? []
        // JSON data is already encoded, so it is inserted before the closing brace of the event.
        return registryURL != nil
            ? bytes : bytes.dropLast() + #","data":"#.utf8 + payload + "}".utf8
    }

    private func parseChangeEvent(_ data: SchemaAndValue, _ headers: [Header]) throws(ConnectError)
        -> ChangeEventParts
    {
        let envelope = data.schema?.name?.hasSuffix(".Envelope") == true ? data.value.struct : nil
        let change = ChangeEventParts { name in
            metadata.isInHeaders ? headers.last { $0.key == name }?.value.value : envelope?[name]
        }
        guard let change else {
            throw ConnectError(
                .data,
                "The record is not a change event, because its \(metadata.isInHeaders ? "headers have" : "value has") "
                    + "no source and op.",
                remedy:
                    "Remove the transforms that flatten events, or copy source, op and transaction to headers "
                    + "with HeaderFrom and set metadata.source=header.")
        }
        return change
    }

    /// Returns the `data` attribute: the old and new rows, or the whole value if the metadata is in headers.
    private func eventData(_ data: SchemaAndValue, _ change: ChangeEventParts, _ headers: [Header])
        throws(ConnectError) -> SchemaAndValue
    {
        guard let contents = data.value.struct else { return data }
        let fields = contents.schema.fields.filter {
            metadata.isInHeaders || ["before", "after"].contains($0.name)
        }
        let name =
            readsDataSchemaName
            ? try text(ofHeader: "dataSchemaName", headers)
            : "io.debezium.connector.\(change.connector).Data"
        return try makeStruct(
            fields.map { ($0.name, $0.schema, contents.values[$0.index]) }, name: name,
            reusing: &dataSchema)
    }

    private func attributes(of change: ChangeEventParts, _ headers: [Header], payload: [UInt8])
        throws(ConnectError) -> [Attribute]
    {
        let fromHeader = metadata.headerAttributes
        var texts = [
            (
                "id",
                fromHeader.contains("id")
                    ? try text(ofHeader: "id", headers) : try change.generatedID()
            ),
            ("source", "/debezium/\(change.connector)/\(change.sourceFieldText("name"))"),
            ("specversion", "1.0"),
            (
                "type",
                fromHeader.contains("type")
                    ? try text(ofHeader: "type", headers)
                    : "io.debezium.connector.\(change.connector).DataChangeEvent"
            ),
            ("time", change.time),
            ("datacontenttype", registryURL == nil ? "application/json" : "application/avro"),
        ]
        if let registryURL {
            // The schema ID follows the magic byte of the registry's wire format.
            let id = payload.dropFirst().prefix(4).reduce(0) { $0 << 8 | Int($1) }
            texts.append(("dataschema", "\(registryURL)/schemas/ids/\(id)"))
        }
        var attributes: [Attribute] = texts.map { ($0, .string, .string($1)) }

        if addsTracing {
            attributes.append(
                ("traceparent", .string, .string(try text(ofHeader: "traceparent", headers))))
        }
        return addsExtensions ? attributes + change.extensions : attributes
    }

    private func text(ofHeader name: String, _ headers: [Header]) throws(ConnectError) -> String {
        guard let value = headers.last(where: { $0.key == name })?.value.value, !value.isNull else {
            throw ConnectError(
                .data, "The record has no header \(name), which the CloudEvent needs.",
                remedy:
                    "Add the header with a transform, or change the converter's metadata.source.")
        }
        return value.javaText
    }

    private func adjustedSchemaName(_ name: String) -> String {
        guard adjustsName else { return name }
        return name.split(separator: ".", omittingEmptySubsequences: false).map { part in
            let valid = String(part.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
            return valid.first?.isNumber == true ? "_" + valid : valid
        }.joined(separator: ".")
    }

    /// Returns a struct of `fields`. The cached schema `latest` is reused if it matches, and is replaced otherwise.
    private func makeStruct(_ fields: [Attribute], name: String?, reusing latest: inout Schema?)
        throws(ConnectError) -> SchemaAndValue
    {
        if let latest, latest.name == name,
            latest.fields.elementsEqual(
                fields, by: { $0.name == $1.name && $0.schema == $1.schema })
        {
            return SchemaAndValue(Struct(latest, values: fields.map(\.value)))
        }
        let schema = try SchemaBuilder(.struct, name: name).build(
            adding: fields.map { ($0.name, $0.schema) })
        latest = schema
        return SchemaAndValue(Struct(schema, values: fields.map(\.value)))
    }

    // MARK: Decoding

    /// Decodes an event's attributes and `data`. The result is a struct if the data has a schema, and otherwise a map.
    func decode(_ bytes: [UInt8]?, topic: String) throws(ConnectError) -> SchemaAndValue {
        guard let bytes else { return .null }
        let event = try eventConverter.decode(bytes, topic: topic).value
        var entries: [MapEntry] = []
        if case .map(let members) = event { entries = members }
        if let contents = event.struct {
            entries = zip(contents.schema.fields, contents.values).map { MapEntry($0.name, $1) }
        }
        guard ["id", "source", "specversion", "type"].allSatisfy({ entries[$0]?.string != nil })
        else {
            throw ConnectError(
                .data,
                "The record is not a CloudEvent, because it lacks id, source, specversion or type.",
                remedy: "Use the converter that matches the topic's format.")
        }
        let data = try dataConverter.decode(
            try payload(of: bytes, entries["data"] ?? .null), topic: dataTopic(topic))
        guard let schema = data.schema else {
            entries["data"] = data.value
            return SchemaAndValue(nil, .map(entries))
        }
        let attributes: [Attribute] = entries.filter { $0.key.string != "data" }.map { entry in
            let text = entry.value.isNull ? Value.null : .string(entry.value.literalText)
            return (entry.key.javaText, .optionalString, text)
        }
        return try makeStruct(
            attributes + [("data", schema, data.value)], name: nil, reusing: &eventSchema)
    }

    /// Returns the still-encoded `data` of a CloudEvent. `bytes` is the whole event, and `attribute` is the value that
    /// the event converter decoded for `data`.
    private func payload(of bytes: [UInt8], _ attribute: Value) throws(ConnectError) -> [UInt8]? {
        if attribute.isNull { return nil }
        if case .bytes(let payload) = attribute { return payload }
        // Parse JSON data again from the original bytes, because the decoded value has lost digits of large numbers.
        guard registryURL != nil else {
            return try JSONConverter.parseJSON(bytes[...])["data"].map { Array($0.text().utf8) }
        }
        guard let payload = attribute.string.flatMap({ SharedBytes(base64: $0) }) else {
            throw ConnectError(
                .data, "The event's data is not Avro in Base64.",
                remedy: "Check data.serializer.type.")
        }
        return payload.array
    }
}
