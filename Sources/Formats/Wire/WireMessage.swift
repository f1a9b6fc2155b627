public import Bytes
public import TextFormats

/// A message that is defined by a schema and is encoded and decoded as a whole at one version.
public protocol WireMessage: Sendable, Equatable {
    /// The name of the message in its schema, used in errors and dumps.
    static var schemaName: String { get }
    /// The versions of the message that this build can decode and encode.
    static var validVersions: ClosedRange<Int16> { get }
    /// The first version with compact lengths and tagged sections, nil if there is none.
    static var firstFlexibleVersion: Int16? { get }

    /// Creates a message with all fields set to their defaults.
    init()

    /// Decodes one message and leaves the reader at its end. The caller decides how to treat trailing bytes: Kafka
    /// ignores them after a request and rejects them after a metadata record.
    init(from reader: inout ByteReader, version: Int16) throws(DecodeError)

    /// Appends the encoded message. After an error, the writer's contents are undefined.
    func encode(to writer: inout ByteWriter, version: Int16) throws(EncodeError)
}

extension WireMessage {
    /// Whether `version` uses compact lengths and tagged sections.
    @inlinable
    public static func isFlexible(_ version: Int16) -> Bool {
        firstFlexibleVersion.map { version >= $0 } ?? false
    }
}

/// A request and its associated response type. Both support the same versions.
public protocol RequestMessage: WireMessage {
    associatedtype Response: ResponseMessage
    static var apiKey: ApiKey { get }
}

/// The response to a request.
public protocol ResponseMessage: WireMessage {
    static var apiKey: ApiKey { get }

    /// The time in milliseconds for which the client is throttled because it exceeded a quota (KIP-124).
    var throttleTimeMs: Int32 { get set }

    /// Adds every error code of the response to `errors`, like Kafka's `errorCounts`.
    func collectErrors(into errors: inout ResponseErrors)
}

extension ResponseMessage {
    /// The default for the responses whose schema has no throttle time. It is always 0 and ignores assignments, like
    /// Kafka's `maybeSetThrottleTimeMs`.
    public var throttleTimeMs: Int32 {
        get { 0 }
        set {}
    }
}

/// A schema-defined message that is stored in an internal log, such as the metadata log, as a record or part of one.
public protocol RecordMessage: WireMessage {
    /// The ID that identifies this record type in its internal log, or nil if the message has no record type ID.
    static var recordType: Int16? { get }

    /// Writes the message as JSON with the schema's field names and order, as Kafka's dump tools print it at `version`.
    func writeJSON(to json: inout JSONWriter, version: Int16)
}
