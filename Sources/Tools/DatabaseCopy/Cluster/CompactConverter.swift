internal import Bytes
internal import ConnectAPI
internal import ConnectFormats
internal import ConnectWorker
internal import Platform
internal import Ports

/// The converter of a copy's topics, which only the copy's own sink reads.
///
/// A record has a format byte, the 64-bit hash of its schema and a `CompactValue`. Each schema is a file in the state
/// directory, which is durable before the first record that needs it.
final class CompactConverter: SharedBytesConverter {
    private static let format: Int8 = 1
    private static let cachedSchemasMax = 10_000
    private static let initialCapacityMax = 1 << 10

    private let directory: String
    private let json = JSONConverter(schemasEnabled: true, cacheSize: 0)
    private var hashes = SchemaCache<UInt64>(capacity: cachedSchemasMax)
    private var schemas: [UInt64: Schema] = [:]
    private var latest: (hash: UInt64, schema: Schema)?
    /// The initial capacity of the next record's buffer, which follows the size of the latest record.
    private var capacity = 0
    private var values = CompactValue()

    init(schemasIn directory: String) { self.directory = directory }

    static func plugin(schemasIn directory: String) -> Plugin {
        Plugin(
            PluginDescriptor(
                className: CopyPlan.converterClassName,
                summary: "Converts the records of martlet copy.", config: []),
            .converter { _, _ in CompactConverter(schemasIn: directory) })
    }

    func encodeShared(_ data: SchemaAndValue) throws(ConnectError) -> SharedBytes? {
        guard !data.value.isNull else { return nil }
        guard let schema = data.schema else { throw ConnectError(.data, "A record has no schema.") }
        var writer = ByteWriter(capacity: capacity)
        writer.int8(Self.format)
        writer.uint64(try hashes.entry(for: schema, compute: store))
        // The stored schema is optional.
        if !schema.isOptional { writer.bool(true) }
        try values.write(data.value, as: schema, to: &writer)
        capacity = min(writer.count + writer.count / 4, Self.initialCapacityMax)
        return writer.finish()
    }

    func decodeShared(_ bytes: SharedBytes?) throws(ConnectError) -> SchemaAndValue {
        guard let bytes else { return .null }
        var reader = ByteReader(bytes, elementBudget: .max)
        do {
            guard try reader.int8() == Self.format else { throw CompactValue.malformed }
            let schema = try schema(withHash: reader.uint64())
            let value = try values.read(schema, from: &reader)
            try reader.finish()
            return SchemaAndValue(schema, value)
        } catch {
            throw error as? ConnectError ?? CompactValue.malformed
        }
    }

    private func path(of hash: UInt64) -> String { "\(directory)/\(String(hash, radix: 16)).json" }

    /// Stores a schema as the JSON converter's envelope of a null.
    private func store(_ schema: Schema) throws(ConnectError) -> UInt64 {
        let text = try json.encode(SchemaAndValue(schema.optional(), .null), topic: "") ?? []
        let hash = FNV1a(of: text).value
        guard !LinuxFileSystem().exists(path(of: hash)) else { return hash }
        do { try StateDirectory.write(SharedBytes(text), to: path(of: hash)) } catch {
            throw ConnectError(.failed, "\(error)")
        }
        return hash
    }

    private func schema(withHash hash: UInt64) throws(ConnectError) -> Schema {
        if let latest, latest.hash == hash { return latest.schema }
        let schema = if let known = schemas[hash] { known } else { try load(hash) }
        latest = (hash, schema)
        return schema
    }

    private func load(_ hash: UInt64) throws(ConnectError) -> Schema {
        let remedy = "Delete the state directory to make a new copy."
        let text: [UInt8]
        do { text = try LinuxFileSystem().bytes(of: path(of: hash)) } catch {
            throw ConnectError(.failed, "A schema cannot be read: \(error).", remedy: remedy)
        }
        guard FNV1a(of: text).value == hash, let schema = try json.decode(text, topic: "").schema
        else { throw ConnectError(.fatal, "\(path(of: hash)) is corrupt.", remedy: remedy) }
        if schemas.count >= Self.cachedSchemasMax { schemas.removeAll() }
        schemas[hash] = schema
        return schema
    }
}
