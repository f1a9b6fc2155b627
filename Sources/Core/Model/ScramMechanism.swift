/// The hash algorithm of a SCRAM credential (RFC 5802, 7677). The raw value is its code in requests and records.
public enum ScramMechanism: Int8, CaseIterable, Sendable {
    case sha256 = 1
    case sha512 = 2

    /// The SASL mechanism name.
    public var name: String {
        switch self {
        case .sha256: "SCRAM-SHA-256"
        case .sha512: "SCRAM-SHA-512"
        }
    }

    public init?(name: String) {
        guard let found = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = found
    }

    /// The allowed SCRAM iteration counts. Fewer make guessing a password cheap, and more make verification expensive.
    public static let iterations: ClosedRange<Int32> = 4096...16384
}
