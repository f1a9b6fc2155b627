internal import CPCRE2

/// A regular expression in Java's syntax, for operator-configured rules that rewrite names. PCRE2 executes it, so it
/// may use look-ahead, look-behind, back references, named groups and possessive quantifiers.
///
/// PCRE2 backtracks, and the matched names come from clients. A match that exceeds `stepsMax` or `memoryMax` therefore
/// throws `PatternError.matchLimitExceeded`.
// SAFETY: this object owns both pointers from `init` to `deinit`. Matching does not modify them, so threads may share
// them.
@safe public final class CapturingPattern: @unchecked Sendable {
    /// The maximum number of backtracking steps of one match attempt, which takes a few milliseconds.
    static let stepsMax: UInt32 = 200_000
    /// The maximum memory in KiB of one match attempt.
    static let memoryMax: UInt32 = 4_096
    /// The maximum length in bytes of a matched text.
    static let textLengthMax = 4_096

    private let compiled: OpaquePointer
    private let limits: OpaquePointer
    /// The number of capture groups, not counting the whole match.
    public let groupCount: Int

    public init(_ text: String) throws(PatternError) {
        let bytes = Array(try JavaPatternSyntax.translate(text).utf8)
        var (code, offset): (Int32, Int) = (0, 0)
        // SAFETY: PCRE2 reads `bytes.count` bytes and keeps no reference to them.
        guard
            let handle = unsafe pcre2_compile_8(bytes, bytes.count, PCRE2_UTF, &code, &offset, nil)
        else { throw .invalid(Self.message(of: code)) }
        guard let context = unsafe pcre2_match_context_create_8(nil) else {
            preconditionFailure("PCRE2 could not allocate a match context")
        }
        _ = unsafe pcre2_set_match_limit_8(context, Self.stepsMax)
        _ = unsafe pcre2_set_heap_limit_8(context, Self.memoryMax)
        var count: UInt32 = 0
        _ = unsafe pcre2_pattern_info_8(handle, UInt32(PCRE2_INFO_CAPTURECOUNT), &count)
        unsafe compiled = handle
        unsafe limits = context
        groupCount = Int(count)
    }

    deinit {
        unsafe pcre2_match_context_free_8(limits)
        unsafe pcre2_code_free_8(compiled)
    }

    private static func message(of code: Int32) -> String {
        var text = [UInt8](repeating: 0, count: 256)
        // SAFETY: PCRE2 writes at most 256 bytes.
        let count = unsafe pcre2_get_error_message_8(code, &text, 256)
        return String(decoding: text.prefix(max(Int(count), 0)), as: UTF8.self)
    }

    /// Returns the number of the capture group `name`, or nil if there is no such group.
    func group(named name: String) -> Int? {
        let number = unsafe pcre2_substring_number_from_name_8(compiled, Array(name.utf8) + [0])
        return number > 0 ? Int(number) : nil
    }

    /// Returns whether the pattern matches all of `text`, like Java's `Matcher.matches`.
    public func matches(_ text: String) throws(PatternError) -> Bool {
        try match(Array(text.utf8), from: 0, options: PCRE2_ANCHORED | PCRE2_ENDANCHORED) != nil
    }

    /// Replaces the first match in `text`, or all matches, like Java's `replaceFirst` and `replaceAll`.
    public func replacing(
        in text: String, with replacement: Replacement, all: Bool
    ) throws(PatternError) -> String {
        let bytes = Array(text.utf8)
        var result: [UInt8] = []
        var (copied, start) = (0, 0)
        while start <= bytes.count, let groups = try match(bytes, from: start, options: 0) {
            result += bytes[copied..<groups[0].lowerBound]
            for part in replacement.parts {
                switch part {
                case .text(let text): result += text.utf8
                case .group(let number): result += bytes[groups[number]]
                }
            }
            copied = groups[0].upperBound
            guard all else { break }
            start = copied
            guard groups[0].isEmpty else { continue }
            // After an empty match, the search resumes at the next Unicode scalar.
            repeat { start += 1 } while start < bytes.count && bytes[start] & 0xC0 == 0x80
        }
        return String(decoding: result + bytes[copied...], as: UTF8.self)
    }

    /// Returns the ranges of the whole match and of the capture groups. A group that did not participate is empty.
    private func match(
        _ text: [UInt8], from start: Int, options: UInt32
    ) throws(PatternError) -> [Range<Int>]? {
        guard text.count <= Self.textLengthMax else { throw .matchLimitExceeded }
        guard let data = unsafe pcre2_match_data_create_from_pattern_8(compiled, nil) else {
            preconditionFailure("PCRE2 could not allocate match data")
        }
        defer { unsafe pcre2_match_data_free_8(data) }
        // SAFETY: PCRE2 reads `text.count` bytes. The match data has two offsets for every group.
        let count = unsafe pcre2_match_8(compiled, text, text.count, start, options, data, limits)
        guard count != PCRE2_ERROR_NOMATCH else { return nil }
        guard count > 0, let offsets = unsafe pcre2_get_ovector_pointer_8(data) else {
            throw .matchLimitExceeded
        }
        return (0...groupCount).map { group in
            guard group < count else { return 0..<0 }
            let (begin, end) = unsafe (offsets[2 * group], offsets[2 * group + 1])
            return begin >= 0 && begin <= end ? begin..<end : 0..<0
        }
    }
}
