internal import Bytes
internal import Model

/// What a peer's `address:port` says.
enum PeerAddress {
    private static let colon = UInt8(ascii: ":")

    /// The address without its port, if it has one, which names a class of peers in the log.
    static func host(of peer: String) -> String {
        // Bytes: many requests ask for it, and characters would be looked for one by one.
        if peer.utf8.first == UInt8(ascii: "[") {
            return String(peer.dropFirst().prefix { $0 != "]" })
        }
        guard let port = peer.utf8.firstIndex(of: colon),
            !peer.utf8[port...].dropFirst().contains(colon)
        else { return peer }
        return String(peer[..<port])
    }

    /// The address as access rules name it: Kafka writes all eight groups of an IPv6 address.
    static func ruleHost(of peer: String) -> Identifier {
        let host = host(of: peer)
        return Identifier(host.utf8.contains(colon) ? text(of: bytes(of: peer)) : host)
    }

    /// The address as groups show it: behind a slash.
    static func shownHost(of peer: String) -> Identifier { "/\(ruleHost(of: peer))" }

    /// An IPv4 address as four bytes, an IPv6 address as sixteen; empty for anything else.
    static func bytes(of peer: String) -> SharedBytes {
        let bytes = InternetAddress.bytes(of: host(of: peer))
        return bytes.isEmpty ? .empty : SharedBytes(bytes)
    }

    /// What `bytes(of:)` wrote, or another node: `unknown` for what is no address.
    static func text(of bytes: SharedBytes) -> String {
        switch bytes.count {
        case 4:
            (0..<4).map { String(bytes[$0]) }.joined(separator: ".")
        case 16:
            stride(from: 0, to: 16, by: 2).map {
                String(UInt16(bytes[$0]) << 8 | UInt16(bytes[$0 + 1]), radix: 16)
            }.joined(separator: ":")
        default: "unknown"
        }
    }
}
