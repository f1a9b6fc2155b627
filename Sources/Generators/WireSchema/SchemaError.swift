/// A line in a schema file.
public struct SourceLocation: Hashable, Sendable, CustomStringConvertible {
    public let file: String
    /// The line number, starting at 1.
    public let line: Int

    public init(file: String, line: Int) {
        self.file = file
        self.line = line
    }

    public var description: String { "\(file):\(line)" }
}

/// An error in a schema. Its description has the form `file:line: error: …`, which editors and build tools recognize.
public struct SchemaError: Error, Hashable, Sendable, CustomStringConvertible {
    public let location: SourceLocation
    public let reason: String

    public init(_ location: SourceLocation, _ reason: String) {
        self.location = location
        self.reason = reason
    }

    public var description: String { "\(location): error: \(reason)" }
}
