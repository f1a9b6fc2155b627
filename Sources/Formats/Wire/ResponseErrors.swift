public import Model

/// The errors in one response, at any level of nesting. A server uses this list to log failed requests.
public struct ResponseErrors: Equatable, Sendable {
    /// One error, and the resource that the error applies to.
    public struct Entry: Equatable, Sendable {
        public let code: ErrorCode
        /// The error message in the response, or nil if the response has no message for this error.
        public let message: String?
        /// The names that identify the resource, outermost first, such as a topic and a partition. The list is empty if
        /// the error applies to the whole request.
        public fileprivate(set) var path: [String]
    }

    /// The maximum number of errors in `entries`. Further errors are only counted.
    public static let entriesMax = 16

    /// The first errors of the response, up to `entriesMax`.
    public private(set) var entries: [Entry] = []
    /// The number of errors in the response.
    public private(set) var count = 0

    public init() {}

    /// Adds an error. Does nothing if `code` is `.none`.
    public mutating func add(
        _ code: ErrorCode, message: String? = nil, path: @autoclosure () -> [String] = []
    ) {
        guard code != .none else { return }
        count += 1
        guard entries.count < Self.entriesMax else { return }
        entries.append(
            Entry(code: code, message: message?.isEmpty == false ? message : nil, path: path()))
    }

    /// Records that the errors in `entries[first...]` belong to the resource `name`, by prepending `name` to their
    /// `path`. For example, the topic name "orders" turns the path `["0"]` of a partition's error into `["orders",
    /// "0"]`. Does nothing if `name` is empty.
    public mutating func addParent(_ name: String, from first: Int) {
        guard !name.isEmpty else { return }
        for index in first..<entries.count { entries[index].path.insert(name, at: 0) }
    }
}
