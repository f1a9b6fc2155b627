internal import CRE2

/// The reason why a regular expression was rejected.
public enum PatternError: Error, Equatable {
    case tooLong(limit: Int)
    /// The pattern is malformed or needs too much memory. The payload is the error message.
    case invalid(String)
    /// Matching the pattern against all topic names would take too long.
    case tooExpensive
    /// A `CapturingPattern` reached its limit on backtracking steps, memory or text length.
    case matchLimitExceeded
}

extension PatternError: CustomStringConvertible {
    /// The error message for the client that sent the pattern.
    public var description: String {
        switch self {
        case .tooLong(let limit): "the pattern is longer than \(limit) bytes"
        case .invalid(let message): message
        case .tooExpensive: "matching the pattern against all topics would take too long"
        case .matchLimitExceeded: "matching the name against the pattern exceeds the match limit"
        }
    }
}

/// A compiled RE2 regular expression for topic names. As in Kafka, it must match the entire name.
// SAFETY: this value owns the pointer from `init` to `deinit`.
@safe public struct TopicPattern: ~Copyable {
    /// The maximum pattern length in bytes.
    public static let lengthMax = 1_024
    /// The maximum memory in bytes for a compiled pattern and its matching state.
    static let memoryMax: Int64 = 1 << 20
    /// The limit on the estimated number of steps for matching a pattern against all topic names. Matching within this
    /// limit takes at most a few seconds, and usually far less.
    static let workMax = 2_000_000_000

    private let compiled: OpaquePointer

    private init(compiled: OpaquePointer) { unsafe self.compiled = compiled }

    /// Compiles a pattern.
    public static func compile(_ text: String) throws(PatternError) -> TopicPattern {
        guard text.utf8.count <= lengthMax else { throw .tooLong(limit: lengthMax) }
        var text = text
        // SAFETY: RE2 copies the pattern before it returns, and never returns null.
        let handle = text.withUTF8 { bytes in
            unsafe bytes.withMemoryRebound(to: CChar.self) {
                unsafe cre2_make($0.baseAddress, $0.count, memoryMax)
            }
        }
        guard let handle = unsafe handle else { preconditionFailure("RE2 returned a null pattern") }
        // SAFETY: the error string belongs to the pattern, and is copied before the pattern is freed.
        if let message = unsafe cre2_error(handle) {
            let fault = PatternError.invalid(unsafe String(cString: message))
            unsafe cre2_free(handle)
            throw fault
        }
        return unsafe TopicPattern(compiled: handle)
    }

    // SAFETY: this value is the pointer's only owner.
    deinit { unsafe cre2_free(compiled) }

    public borrowing func matches(_ name: String) -> Bool {
        var name = name
        // SAFETY: the text is only read, and only within this closure.
        return name.withUTF8 { bytes in
            unsafe bytes.withMemoryRebound(to: CChar.self) {
                unsafe cre2_matches(compiled, $0.baseAddress, $0.count) == 1
            }
        }
    }

    /// Returns the topic names that match the pattern, in their original order. Throws `tooExpensive` if the estimated
    /// number of matching steps exceeds `workMax`.
    public borrowing func matching(_ names: [String]) throws(PatternError) -> [String] {
        // SAFETY: `self` is borrowed, so the pointer is valid.
        let size = Int(unsafe cre2_size(compiled))
        let bytes = names.reduce(0) { $0 + $1.utf8.count }
        guard size <= Self.workMax / max(bytes, 1) else { throw .tooExpensive }
        return names.filter { matches($0) }
    }
}
