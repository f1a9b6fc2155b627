extension String {
    /// Returns the text with some characters replaced, so that it can be a part of a file name or a topic name. Each
    /// UTF-8 byte of such a character becomes `mark` and two lowercase hexadecimal digits.
    ///
    /// - Parameter isKept: Receives a character and its index. It must return false for `mark`.
    package func hexEscaped(with mark: Character, keeping isKept: (Unicode.Scalar, Int) -> Bool)
        -> String
    {
        unicodeScalars.enumerated().map { index, scalar in
            guard !isKept(scalar, index) else { return String(scalar) }
            return scalar.utf8.map { "\(mark)\($0 < 16 ? "0" : "")\(String($0, radix: 16))" }
                .joined()
        }.joined()
    }
}

extension Unicode.Scalar {
    package var isASCIILetterOrDigit: Bool {
        isASCII && (properties.isAlphabetic || ("0"..."9").contains(self))
    }
}
