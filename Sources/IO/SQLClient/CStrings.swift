extension String {
    /// Copies a null-terminated string. A null pointer gives the empty string.
    init(nullable pointer: UnsafePointer<CChar>?) {
        self = unsafe pointer.map { unsafe String(cString: $0) } ?? ""
    }

    func includes(_ part: String) -> Bool {
        utf8.indices.contains { utf8[$0...].starts(with: part.utf8) }
    }
}

/// Calls `body` with an array of pointers to null-terminated copies of `texts`. A nil text becomes a null pointer.
func withCStrings<Result>(
    _ texts: [[UInt8]?], _ body: (UnsafePointer<UnsafePointer<CChar>?>) -> Result
) -> Result {
    var bytes: [UInt8] = [0]
    let starts = texts.map { text -> Int? in
        guard let text else { return nil }
        let start = bytes.count
        bytes += text
        bytes.append(0)
        return start
    }
    // SAFETY: neither array is empty, both outlive the call, and every start offset lies within `bytes`.
    return unsafe bytes.withUnsafeBytes { buffer in
        let base = unsafe buffer.baseAddress!.assumingMemoryBound(to: CChar.self)
        let pointers = unsafe (starts + [nil]).map { start in unsafe start.map { unsafe base + $0 }
        }
        return unsafe pointers.withUnsafeBufferPointer { unsafe body($0.baseAddress!) }
    }
}
