internal import Model

/// The error code and message with which the coordinator rejects a member's request.
struct GroupRequestError: Error {
    let code: ErrorCode
    let message: String

    init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }
}
