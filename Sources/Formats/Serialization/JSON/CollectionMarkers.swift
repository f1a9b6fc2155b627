/// A marker for sets, whose encoded element order can differ between processes unless the encoder sorts the elements.
protocol AnySetType {}

/// A marker for dictionaries, which `Codable` represents as an object or as an array, depending on the key type.
protocol AnyDictionaryType {}

extension Set: AnySetType {}

extension Dictionary: AnyDictionaryType {}
