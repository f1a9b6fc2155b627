/// The name of an object in a backup location, such as `chain-000001/000000000042`.
///
/// A *backup chain* is a full copy of the cluster followed by increments. Its objects are numbered from 0 without gaps,
/// and each object depends only on the objects before it in the same chain.
package struct ObjectName: Hashable, Sendable, CustomStringConvertible {
    /// The prefix of all keys of a backup.
    package static let keyPrefix = "chain-"
    /// The highest backup chain number. Object keys contain the number with six digits, so a number with more digits
    /// would be out of order in a listing of the keys.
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

    /// The backup object's key.
    package var description: String {
        "\(Self.keyPrefix)\(Self.padded(chain, Self.chainWidth))/\(Self.padded(sequence, Self.sequenceWidth))"
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        String(repeating: "0", count: max(0, width - String(number).count)) + String(number)
    }
}

/// The keys of end pointers (docs/design/backup.md).
///
/// An *end pointer* is a small object with a key such as `backup-end-000001-000000000042`. The two numbers identify a
/// backup chain and the object that holds the chain's newest restore point. If someone deletes the last objects of the
/// chain, the end pointer reveals that these objects are missing.
extension ObjectName {
    /// The key prefix of all end pointers.
    ///
    /// This prefix sorts before `keyPrefix`, so a tool that copies the bucket in key order copies the end pointers
    /// first. An interrupted copy can then be detected, because an end pointer names an object that the copy lacks.
    package static let endPointerPrefix = "backup-end-"

    /// Parses the key of an end pointer, or returns nil for any other key. The result is the name of the backup object
    /// to which the pointer refers.
    package init?(endPointerKey key: String) {
        let numbers = key.dropFirst(Self.endPointerPrefix.count).split(separator: "-")
        self.init(key: Self.keyPrefix + numbers.joined(separator: "/"))
        guard endPointerKey == key else { return nil }
    }

    /// The key prefix of the end pointers of this object's backup chain.
    package var endPointerPrefixOfChain: String {
        "\(Self.endPointerPrefix)\(Self.padded(chain, Self.chainWidth))-"
    }

    /// The key of the end pointer that refers to this backup object.
    package var endPointerKey: String {
        endPointerPrefixOfChain + Self.padded(sequence, Self.sequenceWidth)
    }
}
