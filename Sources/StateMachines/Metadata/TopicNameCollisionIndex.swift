public import Model

/// An index of the topic names that could collide in metric names, where `.` is written as `_`.
struct TopicNameCollisionIndex: Equatable, Sendable {
    /// The topic names by metric name. Only a cluster with old topics has more than one name in a set.
    private var byMetricName = PersistentMap<Identifier, PersistentSet<Identifier>>()

    /// Returns the name with `.` replaced by `_`, or nil if the name contains neither character.
    private static func metricName(of name: Identifier) -> Identifier? {
        let (dot, underscore) = (UInt8(ascii: "."), UInt8(ascii: "_"))
        guard name.utf8.contains(where: { $0 == dot || $0 == underscore }) else { return nil }
        let bytes = name.utf8.map { $0 == dot ? underscore : $0 }
        return Identifier(String(decoding: bytes, as: UTF8.self))
    }

    func collision(of name: Identifier) -> Identifier? {
        Self.metricName(of: name).flatMap { byMetricName[$0]?.elements.last }
    }

    mutating func set(_ name: Identifier, exists: Bool) {
        guard let key = Self.metricName(of: name) else { return }
        var names = byMetricName[key] ?? PersistentSet()
        if exists { names.insert(name) } else { names.remove(name) }
        byMetricName[key] = names.isEmpty ? nil : names
    }
}

extension MetadataImage {
    /// Returns an existing topic whose name collides with `name` in metric names, where `.` is written as `_`.
    public func topicName(collidingWith name: Identifier) -> Identifier? {
        collidableNames.collision(of: name)
    }
}
