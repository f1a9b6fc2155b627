/// The failure of an object store operation. The caller adds a remedy, because only the caller knows its settings.
package struct ObjectStoreError: Error, Hashable, Sendable {
    package enum Cause: Hashable, Sendable {
        /// The owner of the client cancelled the request.
        case cancelled
        /// The request received no response.
        case network
        /// No source provided credentials.
        case missingCredentials
        /// STS could not be reached, or did not let the client assume a role.
        case roleNotAssumed
        /// The proxy rejected the client's credentials or the destination.
        case proxyRejected
        /// The request could not be signed.
        case signing
        /// The store is overloaded or has an internal failure.
        case unavailable
        /// The response lacks a value that every S3 service returns.
        case incompleteResponse
        case invalidCredentials, accessDenied, clockSkew, noSuchBucket, noSuchUpload
        /// The store rejected the request for another reason, such as a wrong region.
        case rejected
    }

    package let cause: Cause
    /// The error message, which is a complete sentence and contains no secrets.
    package let message: String
    /// Whether the same operation may succeed later.
    package let isRetriable: Bool

    init(_ cause: Cause, _ message: String, isRetriable: Bool = false) {
        self.cause = cause
        self.message = message
        self.isRetriable = isRetriable
    }
}
