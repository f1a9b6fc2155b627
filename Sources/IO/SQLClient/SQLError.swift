/// A failed database operation, with its cause and a remedy.
public struct SQLError: Error, Equatable, Sendable, CustomStringConvertible {
    public enum Kind: Sendable {
        /// The client library is not installed.
        case libraryMissing
        /// The URL or another setting is invalid.
        case configuration
        /// The server is unreachable, is restarting or has closed the connection.
        case connection
        case timedOut
        /// The owner cancelled the operation through `SQLCancellation`.
        case cancelled
        case authentication
        /// The TLS handshake or the verification of the certificate failed.
        case tls
        case permission
        /// A deadlock, a lock timeout, a read-only server or a lack of resources.
        case transient
        /// A value is invalid or violates a constraint, so the statement may succeed with other values.
        case data
        /// The statement is invalid, for example because its table does not exist.
        case statement
    }

    public let kind: Kind
    /// The message of the server or the client library.
    public let message: String
    /// The five-character SQLSTATE, if the server sent one.
    public let sqlState: String?
    /// The error number of MariaDB or MySQL, or nil for other databases.
    public internal(set) var number: Int?

    public init(_ kind: Kind, _ message: String, sqlState: String? = nil) {
        self.kind = kind
        self.message = message
        self.sqlState = sqlState
    }

    /// True if the same operation may succeed later on a new connection.
    public var isRetriable: Bool { kind == .connection || kind == .timedOut || kind == .transient }

    public var description: String {
        let sentence = message.hasSuffix(".") ? String(message.dropLast()) : message
        return sentence + (sqlState.map { " (SQLSTATE \($0))." } ?? ".")
            + (remedy.map { " \($0)" } ?? "")
    }

    private var remedy: String? {
        switch kind {
        case .libraryMissing, .configuration, .cancelled, .statement: nil
        case .connection:
            "Check that the database is running and that its host and port are reachable."
        case .timedOut: "Check the load and the locks of the database, or increase the timeout."
        case .authentication:
            "Check the user name, the password and the hosts from which the user may connect."
        case .tls: "Check the TLS mode, the trusted certificates and the server's certificate."
        case .permission: "Grant the missing privilege to the database user."
        case .transient: "If the error persists, check the locks and the resources of the database."
        case .data: "Correct the value, or change the column's type or constraints."
        }
    }

    static let cancelled = SQLError(.cancelled, "The database operation was cancelled")
    static let closed = SQLError(.connection, "The database connection is closed")

    static func timedOut(after timeout: Duration) -> SQLError {
        SQLError(.timedOut, "The database did not respond within \(timeout)")
    }

    static func libraryMissing(_ cause: String, package: String) -> SQLError {
        SQLError(
            .libraryMissing,
            "The database's client library cannot be loaded: \(cause). Install the Debian package \(package)"
        )
    }

    /// Classifies an error by its SQLSTATE (ISO/IEC 9075 and appendix A of PostgreSQL's manual).
    init(sqlState: String, message: String) {
        let kind: Kind =
            switch (sqlState.prefix(2), sqlState) {
            case (_, "42501"): .permission
            case (_, "57014"): .timedOut
            case (_, "25006"), (_, "55006"), (_, "55P03"), ("40", _), ("53", _): .transient
            case (_, "08P01"): Self.kind(ofProtocolViolation: message)
            case ("08", _), ("57", _), (_, "25P03"): .connection
            case ("28", _): .authentication
            case ("3D", _): .configuration
            case ("21", _), ("22", _), ("23", _), ("44", _): .data
            // A trigger has rejected the row, or the row exceeds a limit such as the size of an index entry.
            case (_, "P0001"), (_, "45000"), (_, "54000"): .data
            default: .statement
            }
        self.init(kind, message, sqlState: sqlState)
    }
}
