public import ClientRuntime
internal import Compression
internal import Model
public import TextFormats

extension ProducerConfiguration {
    /// Applies the supported producer properties.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    public mutating func update(from properties: Properties) throws(ClientSetupError) -> [String] {
        var unread: [String] = []
        for property in properties.clientProperties {
            switch property.key {
            case "acks": acks = try Acks(property: property.value)
            case "enable.idempotence": isIdempotent = try property.flag()
            case "batch.size": batchBytes = try property.number(in: 0...1 << 30)
            case "linger.ms": linger = .milliseconds(try property.number(in: 0...1 << 31))
            case "buffer.memory": bufferBytes = try property.number(in: 1...1 << 50)
            case "max.block.ms": blockMax = try property.timeout()
            case "delivery.timeout.ms":
                deliveryTimeout = .milliseconds(try property.number(in: 1...1 << 31))
            case "max.request.size": requestBytesMax = try property.number(in: 1...Int(Int32.max))
            case "max.in.flight.requests.per.connection":
                inFlightMax = try property.number(in: 1...1 << 31)
            case "compression.type":
                guard let codec = CompressionCodec(name: property.value) else {
                    throw property.invalid("must be none, gzip, snappy, lz4 or zstd")
                }
                compression = codec
            case "transactional.id": transactionalID = try property.nonEmptyIdentifier()
            case "transaction.timeout.ms":
                transactionTimeout = .milliseconds(try property.number(in: 1...Int(Int32.max)))
            default: unread.append(property.key)
            }
        }
        guard inFlightMax <= Self.inFlightLimit || !isIdempotent else {
            throw ClientSetupError(
                "max.in.flight.requests.per.connection=\(inFlightMax): at most 5 with enable.idempotence"
            )
        }
        guard transactionalID == nil || usesSequenceNumbers else {
            throw ClientSetupError(
                "transactional.id: requires acks=all and enable.idempotence=true")
        }
        return unread
    }
}

extension Acks {
    /// Parses the value of the `acks` property.
    public init(property text: String) throws(ClientSetupError) {
        switch text {
        case "0": self = .none
        case "1": self = .leader
        case "all", "-1": self = .all
        default: throw ClientSetupError("acks=\(text): must be 0, 1 or all")
        }
    }
}
