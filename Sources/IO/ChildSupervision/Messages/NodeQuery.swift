internal import Bytes
public import HTTP
public import Model
internal import Ports

/// A request of the console for data that only the broker process has.
public enum NodeQuery: Sendable {
    /// The advertised listeners of all registered brokers.
    case brokerEndpoints
    /// The changes of the cluster from a sequence number on.
    case changes(from: Int)
    case ownerOfDelegationToken(id: Identifier)
    case principalOfCertificate(subject: String, listener: String)
    /// A request for `/metrics`, `/ready` or `/live` that arrived on a connection of the console. Its body is omitted.
    case probe(HTTPRequest)
}

/// The result of a `NodeQuery`.
public enum NodeQueryResult: Sendable {
    case brokerEndpoints([Endpoint])
    case changes(ChangeLogUpdate)
    /// The principal, or nil if the node assigns no principal to the credential.
    case principal(Identifier?)
    case probe(HTTPResponse)
}

extension NodeQuery: ChannelValue {
    init(from reader: inout ByteReader) throws {
        switch try reader.read(Int.self) {
        case 0: self = .brokerEndpoints
        case 1: self = .changes(from: try reader.read())
        case 2: self = .ownerOfDelegationToken(id: try reader.read())
        case 3:
            self = .principalOfCertificate(subject: try reader.read(), listener: try reader.read())
        case 4:
            guard
                let request = HTTPRequest(
                    method: try reader.read(), target: try reader.read(),
                    headers: try reader.read(), peer: try reader.read())
            else { throw InvalidChannelValue("HTTP request") }
            self = .probe(request)
        default: throw InvalidChannelValue("query type")
        }
    }

    func write(to writer: inout ByteWriter) {
        switch self {
        case .brokerEndpoints: writer.write(0)
        case .changes(let sequence): writer.write(1, sequence)
        case .ownerOfDelegationToken(let id): writer.write(2, id)
        case .principalOfCertificate(let subject, let listener): writer.write(3, subject, listener)
        case .probe(let request):
            writer.write(4, request.method, request.target, request.headers, request.peer)
        }
    }
}

extension NodeQueryResult: ChannelValue {
    init(from reader: inout ByteReader) throws {
        switch try reader.read(Int.self) {
        case 0: self = .brokerEndpoints(try reader.read())
        case 1: self = .changes(try reader.read())
        case 2: self = .principal(try reader.read(Identifier?.self))
        case 3:
            let (status, headers) = (try Int(from: &reader), try [HTTPHeaderField](from: &reader))
            let body = try reader.bytes(reader.remaining)
            self = .probe(HTTPResponse(status: status, headers: headers, body: .bytes(body)))
        default: throw InvalidChannelValue("result type")
        }
    }

    /// Writes the result without the body of an HTTP response, which follows as `trailingBytes`.
    func write(to writer: inout ByteWriter) {
        switch self {
        case .brokerEndpoints(let endpoints): writer.write(0, endpoints)
        case .changes(let update): writer.write(1, update)
        case .principal(let principal): writer.write(2, principal)
        case .probe(let response): writer.write(3, response.status, response.headers)
        }
    }

    var trailingBytes: SharedBytes {
        guard case .probe(let response) = self else { return .empty }
        return response.bytes ?? .empty
    }
}

extension HTTPHeaderField: ChannelValue {
    init(from reader: inout ByteReader) throws { self.init(try reader.read(), try reader.read()) }
    func write(to writer: inout ByteWriter) { writer.write(name, value) }
}
