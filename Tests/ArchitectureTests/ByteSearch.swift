import Glibc

// These functions search UTF-8 bytes with the C library. The standard library compares `Character` values, which takes
// too long for a whole repository in a debug build. The text must not contain a NUL byte.

extension String {
    func containsBytes(of word: String) -> Bool { unsafe strstr(self, word) != nil }

    /// Splits the text at each newline. The last element is empty if the text ends with a newline.
    func splitIntoLines() -> [Substring] {
        unsafe withCString { text in
            var lines: [Substring] = []
            var offset = 0
            while true {
                let length = unsafe Int(strcspn(text + offset, "\n"))
                let line = unsafe UnsafeRawBufferPointer(start: text + offset, count: length)
                lines.append(unsafe Substring(String(decoding: line, as: UTF8.self)))
                if unsafe text[offset + length] == 0 { return lines }
                offset += length + 1
            }
        }
    }

    /// Returns the zero-based indices of the lines that contain `word`, which must not be empty or span lines.
    func indicesOfLines(containing word: String) -> [Int] {
        unsafe withCString { text in
            var indices: [Int] = []
            var (index, lineEnd) = unsafe (0, Int(strcspn(text, "\n")))
            var offset = 0
            while let match = unsafe strstr(text + offset, word) {
                let matchOffset = unsafe UnsafePointer(match) - text
                while lineEnd < matchOffset {
                    lineEnd += unsafe Int(strcspn(text + lineEnd + 1, "\n")) + 1
                    index += 1
                }
                indices.append(index)
                offset = lineEnd
            }
            return indices
        }
    }
}

extension Substring {
    func containsBytes(of word: String) -> Bool { String(self).containsBytes(of: word) }
}
