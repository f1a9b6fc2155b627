extension Properties {
    /// The properties as a file has them, one line each, in the order of their first appearance.
    public var text: String {
        keys.map { key in
            "\(Self.escaped(key, isKey: true))=\(Self.escaped(self[key] ?? "", isKey: false))\n"
        }.joined()
    }

    private static func escaped(_ text: String, isKey: Bool) -> String {
        var out = ""
        var isLeading = true
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": out += "\\\\"
            case "\n": out += "\\n"
            case "\r": out += "\\r"
            case "\t": out += "\\t"
            case " " where isKey || isLeading: out += "\\ "
            case "=", ":", "#", "!": out += isKey ? "\\\(scalar)" : String(scalar)
            default: out.unicodeScalars.append(scalar)
            }
            isLeading = isLeading && scalar == " "
        }
        return out
    }
}
