import Serialization
import StreamsCore

/// The names and stores of a stream-stream join (Kafka's `KStreamImplJoin`).
struct StreamJoinPlan<Key, Left, Right> {
    /// The names of the two processors and of the window store that belong to one side of the join.
    struct JoinSide {
        let window: String
        let join: String
        let store: String
    }

    let left: JoinSide
    let right: JoinSide
    let merge: String
    let unmatchedStore: String
    private let window: JoinWindow
    private let changelog: Changelog
    private let storeType: StoreType

    /// Generates the names of the join's processors and stores. The counter for generated names advances five times.
    init(
        type: JoinType, window: JoinWindow, settings: StreamJoined<Key, Left, Right>,
        graph: LogicalGraph
    ) {
        func makeJoinSide(window: String, generated: String, suffix: String) -> JoinSide {
            JoinSide(
                window: window, join: settings.name.map { $0 + suffix } ?? generated,
                store: (settings.storeName.map { $0 + suffix } ?? generated) + "-store")
        }
        let leftWindow = graph.name(
            "KSTREAM-WINDOWED-", given: settings.name, suffix: "-this-windowed")
        let rightWindow = graph.name(
            "KSTREAM-WINDOWED-", given: settings.name, suffix: "-other-windowed")
        let leftJoin = graph.name(type == .outer ? "KSTREAM-OUTERTHIS-" : "KSTREAM-JOINTHIS-")
        let rightJoin = graph.name(type == .inner ? "KSTREAM-JOINOTHER-" : "KSTREAM-OUTEROTHER-")
        left = makeJoinSide(
            window: leftWindow, generated: leftJoin,
            suffix: type == .outer ? "-outer-this-join" : "-this-join")
        right = makeJoinSide(
            window: rightWindow, generated: rightJoin,
            suffix: type == .inner ? "-other-join" : "-outer-other-join")
        merge = graph.name("KSTREAM-MERGE-", given: settings.name, suffix: "-merge")
        let sharedSuffix = type == .outer ? "-outer-shared-join" : "-left-shared-join"
        unmatchedStore =
            (settings.storeName.map { $0 + sharedSuffix }
                ?? graph.registerGeneratedName("KSTREAM-OUTERSHARED-\(leftJoin.suffix(10))"))
            + "-store"
        self.window = window
        changelog = settings.changelog
        storeType = settings.storeType ?? graph.options.storeType
        graph.require(
            window.size >= 0 && window.grace >= 0,
            "The window of \(merge) is not valid. Neither its size nor its grace period may be negative."
        )
    }

    func addWindowProcessor<Value>(
        _ side: JoinSide, _ serdes: SerdePair<Key, Value>, parents: [String],
        to topology: inout Topology
    ) throws {
        let (key, value) = try serdes.requireSerde(by: "Store \(side.store)")
        var changelog = changelog
        if case .enabled(var configs) = changelog {
            // Every key of the changelog is unique, so compaction would have no effect.
            configs["cleanup.policy"] = "delete"
            changelog = .enabled(topicConfigs: configs)
        }
        let store = Stores.window(
            side.store, key: key, value: value, windowSize: .milliseconds(window.size),
            retention: .milliseconds(window.retention), retainsDuplicates: true
        ).with(storeType).withHeaders().with(changelog)
        try topology.addOperator(side.window, parents: parents, stores: [store]) {
            (context: ProcessorContext<Key, Value>) in
            try StreamStreamJoin<Key, Left, Right, Never>.makeWindowStoreHandler(
                storeName: store.name, context: context)
        }
    }

    func write<Result>(
        _ join: StreamStreamJoin<Key, Left, Right, Result>, isSelfJoin: Bool,
        to topology: inout Topology
    ) throws {
        if isSelfJoin {
            return try topology.addOperator(
                merge, parents: [left.window], reading: [left.store], join.makeSelfJoinHandler)
        }
        var shared: [String] = []
        if join.type != .inner {
            let store = Stores.keyValue(unmatchedStore, key: .bytes, value: .list(.bytes))
            try topology.addStore(store.with(storeType).with(changelog))
            shared = [unmatchedStore]
        }
        try topology.addOperator(
            left.join, parents: [left.window], reading: [right.store] + shared, join.makeLeftHandler
        )
        try topology.addOperator(
            right.join, parents: [right.window], reading: [left.store] + shared,
            join.makeRightHandler)
        try topology.addPassThrough(
            merge, parents: [left.join, right.join], of: StreamRecord<Key, Result>.self)
    }
}
