internal import Compression
internal import Model
package import ClientRuntime
package import Settings
package import TextFormats

extension ProducerConfiguration {
    package static let settings: [FieldSetting<Self>] = [
        .init(\.acks, Acks.setting),
        .init(\.isIdempotent, .boolean("enable.idempotence")),
        .init(\.batchBytes, .long("batch.size", in: 0...1 << 30)),
        .init(\.linger, .milliseconds("linger.ms", maximum: 1 << 31)),
        .init(\.bufferBytes, .long("buffer.memory", in: 1...1 << 50)),
        .init(\.blockMax, .timeout("max.block.ms")),
        .init(
            \.deliveryTimeout, .milliseconds("delivery.timeout.ms", minimum: 1, maximum: 1 << 31)),
        .init(\.requestBytesMax, .int("max.request.size", minimum: 1)),
        .init(\.inFlightMax, .long(inFlightName, in: 1...1 << 31)),
        .init(\.compression, compressionSetting),
        .init(\.partitionsAdaptively, .boolean("partitioner.adaptive.partitioning.enable")),
        .init(\.partitionAvailabilityTimeout, .timeout("partitioner.availability.timeout.ms")),
        .init(\.partitionerIgnoresKeys, .boolean("partitioner.ignore.keys")),
        .init(\.transactionalID, .identifier("transactional.id", mayBeEmpty: false)),
        .init(\.transactionTimeout, .protocolTimeout("transaction.timeout.ms", minimum: 1)),
    ]
    private static let inFlightName = "max.in.flight.requests.per.connection"
    private static let compressionSetting = ConfigKey(
        "compression.type", allowed: "none, gzip, snappy, lz4 or zstd"
    ) { CompressionCodec(name: $0) }

    /// Applies the supported producer properties.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    package mutating func update(from properties: Properties) throws(ConfigError) -> [String] {
        let unread = try SettingsReader(properties).update(&self, by: Self.settings)
        // As in Kafka, a weaker `acks` turns idempotence off only if idempotence was not requested explicitly.
        guard acks == .all || !isIdempotent || properties["enable.idempotence"] == nil else {
            throw ConfigError(
                "enable.idempotence",
                "enable.idempotence=true requires acks=all. Change acks, or remove enable.idempotence."
            )
        }
        guard inFlightMax <= Self.inFlightLimit || !usesSequenceNumbers else {
            throw ConfigError(
                Self.inFlightName, value: "\(inFlightMax)",
                allowed: "at most 5 with enable.idempotence")
        }
        guard transactionalID == nil || usesSequenceNumbers else {
            throw ConfigError(
                "transactional.id",
                "transactional.id: requires acks=all and enable.idempotence=true")
        }
        return unread
    }
}

extension Acks {
    package static let setting = ConfigKey<Self>("acks", allowed: "0, 1 or all") {
        ["0": Acks.none, "1": .leader, "all": .all, "-1": .all][$0]
    }
}
