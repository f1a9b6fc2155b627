/// Functions that resolve relative URI references (RFC 3986, section 5). A URI is only a name and is never fetched.
enum URIReference {
    /// Splits a reference at its `#`, and percent-decodes the fragment.
    static func split(_ reference: String) -> (address: String, fragment: String) {
        let address = reference.utf8.prefix { $0 != UInt8(ascii: "#") }
        var rest = ArraySlice(reference.utf8.dropFirst(address.count + 1))
        var fragment: [UInt8] = []
        while let byte = rest.popFirst() {
            let escaped =
                byte == UInt8(ascii: "%")
                ? UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) : nil
            fragment.append(escaped ?? byte)
            if escaped != nil { rest = rest.dropFirst(2) }
        }
        return (String(decoding: address, as: UTF8.self), String(decoding: fragment, as: UTF8.self))
    }

    /// Resolves an address without a fragment against `base`, which may itself be relative or empty.
    static func resolve(_ address: String, against base: String) -> String {
        guard !address.isEmpty else { return base }
        guard scheme(of: address).isEmpty else { return address }
        let scheme = scheme(of: base)
        guard !address.hasPrefix("//") else { return scheme + address }
        let rest = base.dropFirst(scheme.count)
        let authority =
            rest.hasPrefix("//") ? "//" + rest.dropFirst(2).prefix { $0 != "/" && $0 != "?" } : ""
        let path = rest.dropFirst(authority.count).prefix { $0 != "?" }
        guard !address.hasPrefix("?") else { return scheme + authority + path + address }
        let directory =
            path.lastIndex(of: "/").map { path[...$0] } ?? (authority.isEmpty ? "" : "/")
        return scheme + authority
            + removingDotSegments(address.hasPrefix("/") ? address : directory + address)
    }

    /// Returns the URI scheme with its colon, or an empty string if the address has no scheme.
    private static func scheme(of address: String) -> String {
        let name = address.prefix { $0.isLetter || $0.isNumber || "+-.".contains($0) }
        return !name.isEmpty && address[name.endIndex...].hasPrefix(":") ? name + ":" : ""
    }

    private static func removingDotSegments(_ path: String) -> String {
        var segments: [Substring] = []
        for segment in path.split(separator: "/", omittingEmptySubsequences: false)
        where segment != "." {
            if segment != ".." {
                segments.append(segment)
            } else if segments.last?.isEmpty == false {
                segments.removeLast()
            }
        }
        return segments.joined(separator: "/")
    }
}

/// The escaping of member names in a JSON pointer (RFC 6901).
enum JSONPointer {
    static func escape(_ name: String) -> String {
        name.unicodeScalars.map { $0 == "~" ? "~0" : $0 == "/" ? "~1" : String($0) }.joined()
    }

    static func segments(of pointer: String) -> [String] {
        pointer.unicodeScalars.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
            .map {
                String($0).replacing("~1", with: "/").replacing("~0", with: "~")
            }
    }
}
