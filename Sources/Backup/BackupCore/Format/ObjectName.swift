/// The name of an object in a backup location, such as `chain-000001/000000000042`.
///
/// A chain is a full copy of the cluster followed by increments. Its objects are numbered from 0 without gaps, and
/// each object depends only on the objects before it in the same chain.
package struct ObjectName: Hashable, Sendable, CustomStringConvertible {
    /// The prefix of all keys of a backup.
    package static let keyPrefix = "chain-"
    /// The highest chain number. A longer number would not keep its order in a listing.
    package static let chainMax: Int64 = 999_999
    private static let chainWidth = 6
    private static let sequenceWidth = 12

    package let chain: Int64
    package let sequence: Int64

    package init(chain: Int64, sequence: Int64) {
        self.chain = chain
        self.sequence = sequence
    }

    /// Parses an object key. Returns nil for a key that does not belong to a backup.
    package init?(key: String) {
        let parts = key.dropFirst(Self.keyPrefix.count).split(separator: "/")
        guard parts.count == 2, let chain = UInt32(parts[0]), let sequence = UInt32(parts[1])
        else { return nil }
        self.init(chain: Int64(chain), sequence: Int64(sequence))
        guard description == key, self.chain <= Self.chainMax else { return nil }
    }

    /// The object's key.
    package var description: String {
        func padded(_ number: Int64, _ width: Int) -> String {
            String(repeating: "0", count: max(0, width - String(number).count)) + String(number)
        }
        return
            "\(Self.keyPrefix)\(padded(chain, Self.chainWidth))/\(padded(sequence, Self.sequenceWidth))"
    }
}
