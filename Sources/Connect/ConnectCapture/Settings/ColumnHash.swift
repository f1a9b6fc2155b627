internal import Bytes
internal import ConnectAPI
internal import Cryptography
internal import SQLClient

/// The salted hash of Debezium's setting `column.mask.hash.[v2.]ALGORITHM.with.salt.SALT`.
package struct ColumnHash {
    private enum HashAlgorithm: String {
        case md5 = "MD5"
        case sha256 = "SHA-256"
    }

    static let prefix = "column.mask.hash."

    /// The number of hexadecimal digits that fit in the column.
    var length = Int.max
    private let algorithm: HashAlgorithm
    private let salt: [UInt8]
    /// True for version 2, which hashes the text's UTF-8 bytes. Version 1 hashes the text's Java serialization.
    private let isVersion2: Bool

    init(settingName: String) throws(InvalidValue) {
        var rest = settingName.dropFirst(Self.prefix.count)
        isVersion2 = rest.hasPrefix("v2.")
        if isVersion2 { rest = rest.dropFirst(3) }
        let parts = rest.split(separator: ".", maxSplits: 3)
        guard parts.count == 4, parts[1] == "with", parts[2] == "salt" else {
            throw InvalidValue("The setting's name must end with ALGORITHM.with.salt.SALT.")
        }
        guard let algorithm = HashAlgorithm(rawValue: parts[0].uppercased()) else {
            throw InvalidValue(
                "This connector does not support algorithms other than SHA-256 and MD5.")
        }
        self.algorithm = algorithm
        salt = Array(parts[3].utf8)
    }

    func hash(_ text: String) throws -> String {
        let input = SharedBytes(
            salt + (isVersion2 ? Array(text.utf8) : Self.javaSerializedBytes(text)))
        let digest = try algorithm == .md5 ? MD5.hash(input) : SHA256.hash(input)
        return String(digest.array.hexadecimal.prefix(length))
    }

    /// Encodes a string as Java's `ObjectOutputStream` does (Java Object Serialization Specification, section 6.4).
    private static func javaSerializedBytes(_ text: String) -> [UInt8] {
        // Java's modified UTF-8 encodes each UTF-16 code unit separately.
        var contents: [UInt8] = []
        for unit in text.utf16 {
            let (middle, low) = (UInt8(unit >> 6 & 0x3F), 0x80 | UInt8(unit & 0x3F))
            switch unit {
            case 1..<0x80: contents.append(UInt8(unit))
            case ..<0x800: contents += [0xC0 | middle, low]
            default: contents += [0xE0 | UInt8(unit >> 12), 0x80 | middle, low]
            }
        }
        let isLong = contents.count > UInt16.max
        let length = stride(from: isLong ? 56 : 8, through: 0, by: -8).map {
            UInt8(truncatingIfNeeded: contents.count >> $0)
        }
        return [0xAC, 0xED, 0, 5, isLong ? 0x7C : 0x74] + length + contents
    }
}
