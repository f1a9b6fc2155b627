internal import TextFormats

/// A failed request, with the error code that Confluent's registry returns in the same situation.
public struct RegistryError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The `error_code` of a response. The first three digits of the code are the HTTP status.
    public enum Code: Int, Sendable {
        case badRequest = 400
        case unauthorized = 401
        case forbidden = 40301
        case notFound = 404
        case subjectNotFound = 40401
        case versionNotFound = 40402
        case schemaNotFound = 40403
        case subjectSoftDeleted = 40404
        case subjectNotSoftDeleted = 40405
        case versionSoftDeleted = 40406
        case versionNotSoftDeleted = 40407
        case subjectHasNoConfig = 40408
        case subjectHasNoMode = 40409
        case methodNotAllowed = 405
        case notAcceptable = 406
        /// Confluent Platform 8 returns 40901, but this registry returns 409 because clients check for that code.
        case incompatibleSchema = 409
        case unsupportedMediaType = 415
        case unprocessable = 422
        case invalidSchema = 42201
        case invalidVersion = 42202
        case invalidCompatibilityLevel = 42203
        case invalidMode = 42204
        case operationNotPermitted = 42205
        case referenceExists = 42206
        case invalidSubject = 42208
        case schemaTooLarge = 42209
        case invalidRuleSet = 42210
        case contextNotEmpty = 42211
        case tooManyRequests = 429
        case storeFailure = 50001
        case timeout = 50002
        case forwardingFailed = 50003
        case unknownLeader = 50004
        case unavailable = 503

        public var status: Int { rawValue < 1_000 ? rawValue : rawValue / 100 }
    }

    public let code: Code
    public let description: String

    public init(_ code: Code, _ description: String) {
        (self.code, self.description) = (code, description)
    }

    /// The JSON body of the error response.
    public var body: String {
        JSONValue(fields: ["error_code": .integer(code.rawValue), "message": .string(description)])
            .text()
    }

    static let timedOut = RegistryError(
        .timeout,
        "The request timed out, or its client disconnected, before the registry completed it.")

    static func subjectNotFound(_ subject: Subject) -> RegistryError {
        RegistryError(.subjectNotFound, "Subject '\(subject)' not found.")
    }

    static func versionNotFound(_ version: Int32) -> RegistryError {
        RegistryError(.versionNotFound, "Version \(version) not found.")
    }

    static func invalidSchema(_ cause: String) -> RegistryError {
        RegistryError(.invalidSchema, "Invalid schema: \(cause)")
    }

    /// Returns the error for a member of a request body that has the wrong type.
    static func malformed(_ member: String, expected: String) -> RegistryError {
        RegistryError(.unprocessable, "The JSON member '\(member)' must be \(expected).")
    }
}
