internal import ConnectAPI
internal import TextFormats

/// The server's result for one operation of a bulk request.
enum BulkItemResult: Hashable {
    case written
    /// The document exists already, or has a higher version. `storedVersion` is nil if the server does not state it.
    case conflict(storedVersion: Int64?)
    case rejected(RecordRejection)
    /// The operation has failed for a reason other than its document, such as an overloaded node or a closed index.
    case failed(ConnectError)

    /// - Parameter item: An element of the response's array `items`.
    init(_ item: JSONValue, of operation: BulkOperation) {
        let fields = item[operation.action.rawValue]
        let status = Int(fields?["status"]?.number?.int64 ?? 0)
        let error = ElasticsearchError(status: status, fields?["error"])
        let isMissingDocument = status == 404 && operation.action == .delete
        if fields?["error"] == nil, (200..<300).contains(status) || isMissingDocument {
            self = .written
        } else if status == 409, operation.version != nil || operation.action == .create {
            // Use the last match, because the reason starts with the document ID, which could contain the same words.
            let text = error.reason.split(separator: "current version [").dropFirst().last
            self = .conflict(storedVersion: text.flatMap { Int64($0.prefix { $0 != "]" }) })
        } else if error.isCausedByDocument {
            self = .rejected(RecordRejection(.malformed, "The server returned \(error)."))
        } else {
            self = .failed(error.connectError(action: "write to \(operation.target)"))
        }
    }
}

/// An error in a response of Elasticsearch or OpenSearch.
struct ElasticsearchError: Error, CustomStringConvertible {
    private static let reasonLengthMax = 500
    private static let documentErrorTypes = [
        "mapper_parsing_exception", "document_parsing_exception",
        "strict_dynamic_mapping_exception",
    ]
    /// Elasticsearch returns `illegal_argument_exception` both for an invalid document and for a problem of the index,
    /// such as an alias without a write index. If the error's `reason` starts with one of these prefixes, the document
    /// is the cause.
    private static let documentReasonPrefixes = [
        "Document contains at least one immense term", "DocValuesField ", "mapper [",
        "can't merge a non object mapping", "object field starting or ending with",
    ]

    let status: Int
    /// The error type, such as `index_not_found_exception`. It is empty if the response names no type.
    let type: String
    let reason: String

    /// - Parameter json: The member `error` of a response or of a bulk item.
    init(status: Int, _ json: JSONValue?) {
        (self.status, type) = (status, json?["type"]?.string ?? "")
        reason = json?["reason"]?.string ?? ""
    }

    /// True if the same request may succeed later. HTTP 409 is retriable, because concurrent updates cause that status.
    var isRetriable: Bool { [408, 409, 429].contains(status) || status >= 500 }

    /// True if the contents of a document are known to have caused the error. The sink attributes any other error to
    /// the target index.
    var isCausedByDocument: Bool {
        guard status == 400 else { return false }
        return type == "illegal_argument_exception"
            ? Self.documentReasonPrefixes.contains { reason.hasPrefix($0) }
            : Self.documentErrorTypes.contains(type)
    }

    var description: String {
        // The reason of a mapping conflict ends with the field's value, which does not belong in a status or a log.
        let end = reason.firstRange(of: ". Preview of field's value")?.lowerBound ?? reason.endIndex
        let details =
            type.isEmpty
            ? "" : " (\(type.prefix(100)): \(reason[..<end].prefix(Self.reasonLengthMax)))"
        return "HTTP \(status)\(details)"
    }

    /// - Parameter action: The failed action, such as "send a bulk request", for use in the error message.
    func connectError(action: String) -> ConnectError {
        let remedy =
            switch status {
            case 300..<400:
                "Set connection.url to the final URL, because the task follows no redirects."
            case 401, 403:
                "Check connection.username and connection.password, the user's privileges, and the index's blocks."
            case 413: "Lower bulk.size.bytes, or raise the server's http.max_content_length."
            default: "Check the server's log and its cluster health."
            }
        return ConnectError(
            isRetriable ? .retriable : .failed,
            "The task could not \(action), because the server returned \(self).", remedy: remedy)
    }
}
