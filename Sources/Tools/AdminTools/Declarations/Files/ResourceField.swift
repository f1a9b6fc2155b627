internal import YAML

/// An invalid field of a resource. The message never contains the field's value, which could be a password.
struct FieldError: Error {
    let message: String
    let location: FileLocation
}

/// A value in a resource file, with its path in the resource, such as `spec.config`. A null value counts as missing.
struct ResourceField {
    private let value: YAMLNode.Value
    private let path: String
    let location: FileLocation

    init(document: YAMLNode, in file: String) {
        self.init(document.value, path: "", at: FileLocation(path: file, line: document.line))
    }

    private init(_ value: YAMLNode.Value, path: String, at location: FileLocation) {
        (self.value, self.path, self.location) = (value, path, location)
    }

    var isPresent: Bool { value != .null }
    /// This field, or nil if it is missing.
    var ifPresent: ResourceField? { isPresent ? self : nil }
    /// The name by which error and warning messages refer to this field.
    var name: String { path.isEmpty ? "The document" : path }

    func error(_ problem: String) -> FieldError {
        FieldError(message: "\(name) \(problem)", location: location)
    }

    /// Returns the field `key` of this YAML mapping. If the key is missing, the result is an absent field whose errors
    /// refer to the mapping's line.
    subscript(key: String) -> ResourceField {
        guard case .mapping(let entries) = value,
            let entry = entries.first(where: { $0.key == key })
        else { return child(key, .null, line: location.line) }
        return child(key, entry.node.value, line: entry.line)
    }

    private func child(_ key: String, _ value: YAMLNode.Value, line: Int) -> ResourceField {
        ResourceField(
            value, path: path.isEmpty ? key : "\(path).\(key)",
            at: FileLocation(path: location.path, line: line))
    }

    /// Returns the entries of this field's YAML mapping, or no entries if the field is absent.
    func entries() throws(FieldError) -> [(key: String, field: ResourceField)] {
        guard isPresent else { return [] }
        guard case .mapping(let entries) = value else { throw error("must be a mapping.") }
        return entries.map { ($0.key, child($0.key, $0.node.value, line: $0.line)) }
    }

    /// Checks that this YAML mapping has only the keys in `known`, and returns the mapping. Throws for any other key.
    @discardableResult
    func allowing(_ known: [String]) throws(FieldError) -> ResourceField {
        for (key, field) in try entries() where !known.contains(key) {
            throw field.error(
                "is not a known field. The fields are: \(known.joined(separator: ", ")).")
        }
        return self
    }

    /// Returns the elements of this YAML list, or no elements if the field is absent. Each element has the same field
    /// path as the list, so an error message about an element names the list.
    func elements() throws(FieldError) -> [ResourceField] {
        guard isPresent else { return [] }
        guard case .sequence(let nodes) = value else { throw error("must be a list.") }
        return nodes.map {
            ResourceField(
                $0.value, path: path, at: FileLocation(path: location.path, line: $0.line))
        }
    }

    /// Returns the text of a scalar, which must not be empty.
    func text() throws(FieldError) -> String {
        guard isPresent else { throw error("is missing.") }
        guard case .scalar(let text, _) = value else { throw error("must be text.") }
        guard (1...Int(Int16.max / 2)).contains(text.utf8.count) else {
            throw error("must have 1 to \(Int16.max / 2) bytes.")
        }
        return text
    }

    /// Looks up this field's text in `choices`, and returns the matching value. Throws if the text is not a key of
    /// `choices`.
    func choice<Value>(among choices: [String: Value]) throws(FieldError) -> Value {
        guard let choice = choices[try text()] else {
            throw error("must be one of: \(choices.keys.sorted().joined(separator: ", ")).")
        }
        return choice
    }

    /// Returns this field as the text of a topic config value. As in Kubernetes, an unquoted `6.048e+08` or `1_000` is
    /// an integer. The elements of a list are joined with commas.
    func configValue() throws(FieldError) -> String {
        switch value {
        case .null: throw error("has no value.")
        case .mapping: throw error("must be text, a number or a list.")
        case .sequence:
            var texts: [String] = []
            for element in try elements() { texts.append(try element.text()) }
            return texts.joined(separator: ",")
        case .scalar(let text, let isPlain):
            guard isPlain else { return text }
            let digits = text.filter { $0 != "_" }
            let whole = Int64(digits) ?? Double(digits).flatMap { Int64(exactly: $0) }
            return whole.map { String($0) } ?? text
        }
    }

    /// Returns a whole number from 1 to `limit`, or nil if the field is missing.
    func count(atMost limit: Int) throws(FieldError) -> Declared<Int>? {
        guard isPresent else { return nil }
        guard let number = Int(try configValue()), (1...limit).contains(number) else {
            throw error("must be a whole number from 1 to \(limit).")
        }
        return Declared(value: number, location: location)
    }
}
