internal import Model

/// An active subscription with its compiled pattern.
struct SubscribedTopics {
    let subscription: Subscription
    private let regex: Regex<AnyRegexOutput>?

    /// Compiles the subscription's pattern, if it has one. Throws `invalidPattern` if the pattern is not a valid
    /// regular expression.
    init(_ subscription: Subscription) throws(ClientError) {
        switch subscription {
        case .topics(let names):
            self.subscription = .topics(Set(names).sorted())
            regex = nil
        case .pattern(let pattern):
            self.subscription = subscription
            do { regex = try Regex(pattern.text) } catch { throw .invalidPattern(pattern.text) }
        }
    }

    /// Returns the sorted names of the subscribed topics. Explicitly named topics are included even if the metadata
    /// does not contain them yet. A pattern never matches internal topics.
    func names(_ metadata: MetadataCache) -> [Identifier] {
        guard let regex else {
            guard case .topics(let names) = subscription else { return [] }
            return names
        }
        return metadata.topics.values.filter { topic in
            guard !topic.isInternal else { return false }
            // A pattern whose evaluation fails matches nothing.
            do { return try regex.wholeMatch(in: topic.name.text) != nil } catch { return false }
        }.map(\.name).sorted()
    }
}
