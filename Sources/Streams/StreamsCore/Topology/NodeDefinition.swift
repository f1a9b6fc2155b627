/// The typed handle of a source or a processor that emits records with keys of type `Key` and values of type `Value`.
public struct TopologyNode<Key, Value>: Hashable, Sendable {
    /// The unique name of the node in its topology.
    public let name: String

    /// Creates a handle for the node called `name`. The topology checks its types when the handle is used as a parent.
    public init(named name: String) { self.name = name }
}

/// The topics that a source reads.
public enum SourceTopics: Hashable, Sendable, ExpressibleByArrayLiteral, ExpressibleByStringLiteral
{
    /// The topics with exactly these names.
    case names([String])
    /// All topics whose whole name matches a regular expression in the syntax of Swift's `Regex`.
    case pattern(String)

    /// Creates a subscription to the listed topics.
    public init(arrayLiteral names: String...) { self = .names(names) }
    /// Creates a subscription to one topic.
    public init(stringLiteral name: String) { self = .names([name]) }

    var names: [String] {
        if case .names(let names) = self { names } else { [] }
    }

    var pattern: String? {
        if case .pattern(let pattern) = self { pattern } else { nil }
    }
}

/// The position at which a source starts in a partition that has no committed offset.
public enum SourceOffsetReset: Hashable, Sendable {
    /// The source starts at the oldest record that the partition still has.
    case earliest
    /// The source starts at the end of the partition, and reads only new records.
    case latest
    /// The source starts at the first record that is no older than this duration (KIP-1106).
    case byDuration(Duration)
    /// The application stops with an error.
    case fail
}

/// An error in the definition of a topology.
public struct TopologyError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A message that describes the mistake in the topology and how to correct it.
    public let description: String

    package init(_ description: String) { self.description = description }
}

/// The description of a node, from which each task creates an instance.
struct NodeDefinition: Sendable {
    /// The instance of a source in one task. `makeReader` creates the reader for one of the source's topics.
    typealias Source = (
        context: ProcessingContext, makeReader: (_ topic: String) -> SourceReader
    )
    typealias Step = (context: ProcessingContext, node: any AnyProcessorNode)

    enum Role: Sendable {
        case source(SourceTopics, SourceOffsetReset?, make: @Sendable (TaskContext) -> Source)
        case processor(make: @Sendable (TaskContext, (any ProcessorWrapper)?) throws -> Step)
        /// A sink node. The topic is nil if the sink chooses a topic for each record.
        case sink(
            topic: String?, make: @Sendable (TaskContext, _ topic: String?) -> any AnyProcessorNode)
    }

    let name: String
    var role: Role
    var parents: [String] = []
    var stores: [String] = []
    /// The `StreamRecord` type that the node emits, or nil for a sink.
    var outputType: ObjectIdentifier?

    var sourceTopics: SourceTopics? {
        if case .source(let topics, _, _) = role { topics } else { nil }
    }

    var sinkTopic: String? {
        if case .sink(let topic, _) = role { topic } else { nil }
    }
}
