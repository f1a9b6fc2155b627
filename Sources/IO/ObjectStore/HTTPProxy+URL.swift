internal import HTTP
package import HTTPClient

extension HTTPProxy {
    /// Parses a proxy of the form `http[s]://[user[:password]@]host[:port]`. Returns nil for any other text.
    ///
    /// `user` and `password` replace the percent-encoded values in the URL, unless they are empty.
    package init?(url: String, user: String = "", password: String = "") {
        let defaultPorts = ["http://": 80, "https://": 443]
        guard
            let (scheme, defaultPort) = defaultPorts.first(where: {
                url.lowercased().hasPrefix($0.key)
            })
        else { return nil }
        var address = url.dropFirst(scheme.count).dropLast(url.hasSuffix("/") ? 1 : 0)
        var login = ["", ""]
        if let separator = address.lastIndex(of: "@") {
            let parts = address[..<separator].split(
                separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            for (index, part) in parts.enumerated() {
                guard let decoded = PercentEncoding.decode(part.utf8) else { return nil }
                login[index] = decoded
            }
            address = address[separator...].dropFirst()
        }
        // An IPv6 address is in brackets, and contains colons.
        let colon = address.hasSuffix("]") ? nil : address.lastIndex(of: ":")
        let host = address[..<(colon ?? address.endIndex)]
        let port = colon.map { Int(address[$0...].dropFirst()) ?? 0 } ?? defaultPort
        guard !host.isEmpty, (1...65_535).contains(port),
            host.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._:[]".contains($0)) })
        else { return nil }
        self = .server(
            url: "\(scheme)\(host):\(port)", user: user.isEmpty ? login[0] : user,
            password: password.isEmpty ? login[1] : password)
    }
}
