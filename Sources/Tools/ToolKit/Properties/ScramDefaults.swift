package import Bytes
internal import Model
package import Ports

/// The parameters of new SCRAM credentials, which the `configs` and `storage` tools share.
package enum ScramDefaults {
    /// The default iteration count. As in Kafka, it is the allowed minimum.
    package static let iterations = ScramMechanism.iterations.lowerBound
    /// The salt length in bytes, which gives more than 130 random bits (see RFC 5802 on nonces).
    private static let saltLength = 24

    package static func salt(_ entropy: any RandomSource) -> SharedBytes {
        SharedBytes((0..<saltLength).map { _ in UInt8(truncatingIfNeeded: entropy.next()) })
    }
}
