public import Bytes
public import Model

/// The failure of one request to an object store.
public struct ObjectStorageError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The object does not exist.
        case noSuchKey
        /// The bucket or the root directory does not exist.
        case noSuchBucket
        /// An upload with `ObjectWriteMode.createOnly` found an object with the same key.
        case alreadyExists
        /// The store rejected the credentials, or the credentials lack a permission.
        case accessDenied
        /// No credentials are configured, and the service that could provide credentials does not respond.
        case missingCredentials
        /// The store cannot be reached, is overloaded or is full. A write or a deletion may have taken effect.
        case unavailable
        /// The client's own queue of requests is full. The request was not sent.
        case tooManyRequests
        /// The `ObjectContent` of an upload could not be read. The object was not created.
        case unreadableContent
        /// The store rejected the request for another reason.
        case rejected
    }

    public let kind: Kind
    /// The request and the cause of its failure. The description contains no credentials and no remedy.
    public let description: String

    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Whether the same request may succeed later without a change by an operator.
    public var isRetriable: Bool {
        kind == .unavailable || kind == .tooManyRequests || kind == .missingCredentials
    }
}

/// The content of an upload, which is read piece by piece, so that a large object is never in memory as a whole.
public protocol ObjectContent: AnyObject, Sendable {
    /// Returns the next piece, or nil after the last piece. The store calls this method serially and outside the event
    /// loops, so the method may read files, compress and encrypt.
    ///
    /// - Throws: An error of the kind `unreadableContent`, which fails the upload.
    func nextPiece() throws(ObjectStorageError) -> SharedBytes?
}

/// The behaviour of an upload if an object with the same key exists.
public enum ObjectWriteMode: Sendable {
    case overwrite
    /// The upload fails with `alreadyExists`. Of several concurrent uploads to one key, at most one succeeds.
    case createOnly
}

/// One entry in the listing of an object store.
public struct ObjectSummary: Hashable, Sendable {
    public let key: String
    /// The size of the object in bytes.
    public let size: Int64
    /// The time of the upload, by the store's clock.
    public let modificationTime: Timestamp

    public init(key: String, size: Int64, modificationTime: Timestamp) {
        self.key = key
        self.size = size
        self.modificationTime = modificationTime
    }
}

/// One page of the listing of an object store.
public struct ObjectListing: Hashable, Sendable {
    /// At most 1,000 objects, in the order of their keys' UTF-8 bytes.
    public let objects: [ObjectSummary]
    /// Whether more objects follow the last object of this page.
    public let isTruncated: Bool

    public init(objects: [ObjectSummary], isTruncated: Bool) {
        self.objects = objects
        self.isTruncated = isTruncated
    }
}

/// A store of immutable objects, such as an S3 bucket or a directory.
///
/// Every method is thread-safe, never blocks and makes one attempt. `completion` runs exactly once, after the method
/// has returned or on another thread, and never on an event loop. `completion` may do bounded CPU work, such as
/// decompressing the bytes that it receives, and posts its result to the caller's loop.
public protocol ObjectStorage: AnyObject, Sendable {
    typealias Completion<Value> = @Sendable (Result<Value, ObjectStorageError>) -> Void

    /// The URL of the store, without credentials, for messages. Keys are relative to this URL.
    var url: String { get }

    /// Reads the bytes of an object in `range`, which must not be empty. The result is shorter than `range`, and may be
    /// empty, only if the object ends before `range` does.
    func read(_ key: String, range: Range<Int64>, completion: @escaping Completion<SharedBytes>)

    /// Uploads an object. The object becomes visible atomically, and is durable when the upload succeeds.
    func write(
        _ key: String, content: any ObjectContent, mode: ObjectWriteMode,
        completion: @escaping Completion<Void>)

    /// Deletes an object. The deletion of an object that does not exist succeeds.
    func delete(_ key: String, completion: @escaping Completion<Void>)

    /// Lists the objects whose keys start with `prefix` and sort after `key`. A nil key selects the first page.
    func list(prefix: String, after key: String?, completion: @escaping Completion<ObjectListing>)
}
