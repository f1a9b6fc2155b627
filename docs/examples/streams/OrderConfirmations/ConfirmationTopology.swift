import MartletStreams

/// Returns a topology that rejects an order unless all services accept it within the timeout after its first status.
func confirmationTopology(timeoutSeconds: Int64) throws -> Topology {
    var topology = Topology()
    let statuses = try OrderJoin.topics.map { topic in
        try topology.addSource(
            topic, topics: .names([topic]), key: .string, value: Serde<Status>.json())
    }
    try topology.copartition(sources: OrderJoin.topics)
    let confirmations = try topology.addProcessor(
        "join", parents: statuses, stores: [OrderJoin.orders, OrderJoin.timers]
    ) { context in
        try OrderJoin(context: context, timeoutSeconds: timeoutSeconds)
    }
    try topology.addSink(
        "confirmations", topic: "order-confirmations", parents: [confirmations], key: .string,
        value: .json())
    return topology
}

/// Returns the options that the service and its tests share.
func confirmationOptions() -> ProcessingOptions {
    var options = ProcessingOptions(applicationID: "order-confirmations")
    // Stream time follows the wall clock after one second without input, so the last order also times out.
    options.quietInputTimeout = .seconds(1)
    // A status that is not valid JSON goes to the dead-letter topic, and the service continues.
    options.deserializationErrorHandler = .resume
    options.deadLetterTopic = "invalid-statuses"
    return options
}
