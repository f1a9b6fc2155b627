public import Model

/// The topics that a consumer subscribes to.
public enum Subscription: Hashable, Sendable {
    case topics([Identifier])
    /// All topics whose whole name matches the regular expression, including topics created later. With the `consumer`
    /// group protocol, the coordinator evaluates the pattern using RE2 syntax.
    case pattern(Identifier)
}
