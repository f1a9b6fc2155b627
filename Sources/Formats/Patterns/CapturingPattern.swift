internal import CRE2

/// A compiled RE2 regular expression with capture groups, used for operator-configured rules that rewrite names.
// SAFETY: this object owns the pointer from `init` to `deinit`, and RE2 supports concurrent matching.
@safe public final class CapturingPattern: @unchecked Sendable {
    private let compiled: OpaquePointer
    /// The number of capture groups, not counting the whole match.
    public let groupCount: Int

    public init(_ text: String) throws(PatternError) {
        var text = text
        // SAFETY: RE2 copies the pattern before it returns, and never returns null.
        let handle = text.withUTF8 { bytes in
            unsafe bytes.withMemoryRebound(to: CChar.self) {
                unsafe cre2_make($0.baseAddress, $0.count, TopicPattern.memoryMax, 1)
            }
        }
        guard let handle = unsafe handle else { preconditionFailure("RE2 returned a null pattern") }
        unsafe compiled = handle
        // SAFETY: the error string belongs to the pattern, which is freed with this object.
        groupCount = Int(unsafe cre2_group_count(handle))
        if let message = unsafe cre2_error(handle) {
            throw .invalid(unsafe String(cString: message))
        }
    }

    // SAFETY: this object is the pointer's only owner.
    deinit { unsafe cre2_free(compiled) }

    /// Returns the whole match followed by the capture groups, or nil unless the pattern matches all of `text`. A group
    /// that did not participate is an empty string.
    public func groups(in text: String) -> [String]? {
        var text = text
        var bounds = [Int32](repeating: -1, count: 2 * (groupCount + 1))
        return text.withUTF8 { bytes in
            // SAFETY: the text is only read, and only within this closure. `bounds` has space for all groups.
            let isMatch = unsafe bytes.withMemoryRebound(to: CChar.self) { text in
                unsafe bounds.withUnsafeMutableBufferPointer {
                    unsafe cre2_groups(
                        compiled, text.baseAddress, text.count, $0.baseAddress,
                        Int32(groupCount + 1))
                }
            }
            guard isMatch == 1 else { return nil }
            return (0...groupCount).map { group in
                let (begin, end) = (Int(bounds[2 * group]), Int(bounds[2 * group + 1]))
                guard begin >= 0 else { return "" }
                return unsafe String(decoding: bytes[begin..<end], as: UTF8.self)
            }
        }
    }
}
