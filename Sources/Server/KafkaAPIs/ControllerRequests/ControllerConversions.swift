internal import Controller
internal import Metadata
internal import Model

/// Conversions that several controller handlers share.
extension FeatureRange {
    /// Creates the supported range of a feature from a registration request. Returns nil if the range is empty.
    init?(registered name: String, _ low: Int16, _ high: Int16) {
        guard low <= high else { return nil }
        self.init(name, low...high)
    }
}

extension Endpoint {
    /// Creates an endpoint from a registration request. Returns nil if the security protocol is unknown.
    init?(registered name: String, _ host: String, _ port: UInt16, _ security: Int16) {
        guard let security = SecurityProtocol(rawValue: security) else { return nil }
        self.init(listener: name, host: host, port: port, securityProtocol: security)
    }
}

extension Duration {
    /// Creates a request timeout from milliseconds. A negative value becomes zero.
    init(timeoutMs: Int32) { self = .milliseconds(max(timeoutMs, 0)) }
}

extension Result where Failure == ControllerError {
    /// The success value, or nil for a failure.
    var value: Success? {
        switch self {
        case .success(let value): value
        case .failure: nil
        }
    }

    /// The error, or nil for a success.
    var rejection: ControllerError? {
        switch self {
        case .success: nil
        case .failure(let error): error
        }
    }
}
