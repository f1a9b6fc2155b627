internal import Bytes
internal import InternalRecords
internal import Wire

/// Who asks, as brokers tell controllers inside an Envelope (KIP-590).
struct Principal {
    /// As in `User:ann`.
    let type: String
    let name: String
    /// Whether he has logged in by a delegation token.
    let isByToken: Bool

    init(_ text: String, isByToken: Bool = false) {
        self.isByToken = isByToken
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        type = String(parts[0])
        name = parts.count == 2 ? String(parts[1]) : ""
    }

    init(type: String, name: String) {
        (self.type, self.name, isByToken) = (type, name, false)
    }

    var text: String { "\(type):\(name)" }

    /// Kafka's own form: a version, then the fields.
    init(serialized: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(serialized)
        let version = try reader.int16()
        let data = try DefaultPrincipalData(from: &reader, version: version)
        (type, name, isByToken) = (data.type, data.name, data.tokenAuthenticated)
    }

    /// The form that `init(serialized:)` reads.
    ///
    /// - Throws: if the name is too long, which is possible for a name from a certificate or an OAuth token.
    func serialized() throws(EncodeError) -> SharedBytes {
        var writer = ByteWriter()
        writer.int16(0)
        try DefaultPrincipalData(type: type, name: name, tokenAuthenticated: isByToken)
            .encode(to: &writer, version: 0)
        return writer.finish()
    }
}
