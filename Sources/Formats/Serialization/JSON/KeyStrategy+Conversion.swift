extension JSONOptions.KeyStrategy {
    /// Returns the name of the JSON member for a coding key.
    func memberName(forKey key: String) -> String {
        switch self {
        case .useDefaultKeys: key
        case .snakeCase: Self.snakeCased(key)
        case .custom(let encode, _): encode(key)
        }
    }

    /// Returns the coding key for the name of a JSON member.
    func key(forMemberName name: String) -> String {
        switch self {
        case .useDefaultKeys: name
        case .snakeCase: Self.camelCased(name)
        case .custom(_, let decode): decode(name)
        }
    }

    /// Starts a word at each uppercase letter. An acronym is one word, so `myURLValue` becomes `my_url_value`.
    private static func snakeCased(_ key: String) -> String {
        let characters = Array(key)
        var result = ""
        var isInAcronym = false
        for (index, character) in characters.enumerated() {
            if character.isLowercase {
                isInAcronym = false
            } else if isInAcronym {
                if characters.dropFirst(index + 1).first?.isLowercase == true { result += "_" }
            } else if character.isUppercase, index > 0 {
                result += "_"
                isInAcronym = true
            }
            result += character.lowercased()
        }
        return result
    }

    /// Joins the words between underscores. Leading and trailing underscores remain.
    private static func camelCased(_ name: String) -> String {
        let words = name.split(separator: "_")
        guard words.count > 1, let first = words.first, let last = words.last else { return name }
        let capitalized = words.dropFirst().map {
            $0.prefix(1).uppercased() + $0.dropFirst().lowercased()
        }
        let joined: String = first.lowercased() + capitalized.joined()
        return "\(name[..<first.startIndex])\(joined)\(name[last.endIndex...])"
    }
}
