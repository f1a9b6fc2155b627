/// Helpers for parsing numeric IP addresses. They use the text form in which connections report peer addresses, which
/// per-address limits compare.
public enum InternetAddress {
    /// Returns true if `text` is a numeric address that needs no DNS lookup: four decimal numbers for IPv4, or colons
    /// and lowercase hexadecimal digits for IPv6.
    public static func isNumericAddress(_ text: String) -> Bool {
        if text.utf8.contains(UInt8(ascii: ":")) {
            return text.utf8.allSatisfy { "0123456789abcdef:.".utf8.contains($0) }
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4
            && parts.allSatisfy { part in UInt8(part).map { String($0) == part } ?? false }
    }

    /// Parses a numeric address into 4 bytes (IPv4) or 16 bytes (IPv6). Returns an empty array for invalid input.
    public static func bytes(of text: String) -> [UInt8] {
        if text.utf8.contains(UInt8(ascii: ":")) {
            return groups(of: text).flatMap { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let bytes = parts.compactMap { UInt8($0) }
        return parts.count == 4 && bytes.count == 4 ? bytes : []
    }

    /// Parses the eight groups of an IPv6 address, expanding `::` to zeros. Returns an empty array for invalid input.
    private static func groups(of text: String) -> [UInt16] {
        var parts = text.prefix { $0 != "%" }
            .split(separator: ":", omittingEmptySubsequences: false)
        // `::` at an end leaves two empty parts there.
        if parts.first?.isEmpty == true { parts.removeFirst() }
        if parts.last?.isEmpty == true { parts.removeLast() }
        if let gap = parts.firstIndex(where: \.isEmpty) {
            let zeros = [Substring](repeating: "0", count: max(9 - parts.count, 0))
            parts.replaceSubrange(gap...gap, with: zeros)
        }
        let groups = parts.compactMap { UInt16($0, radix: 16) }
        return groups.count == 8 && parts.count == 8 ? groups : []
    }
}
