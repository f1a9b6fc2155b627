import Model
public import StreamsCore

extension KTable {
    /// Limits the rate of updates per key (KIP-328). The first update of a key starts a timer of `delay` in stream
    /// time. When the timer expires, the operator emits the key's latest value. The table must not be versioned.
    public func suppress(
        for delay: Duration, buffer: SuppressionBuffer = SuppressionBuffer(), named: String? = nil
    ) -> KTable {
        graph.require(delay >= .zero, "The suppression of \(node.name) has a negative delay.")
        return suppress(delay: delay.inMilliseconds, windowEnd: nil, buffer: buffer, named: named)
    }

    /// Emits only the final result of each window, when the window closes (KIP-328). The buffer holds all open
    /// windows in memory. ``EmitStrategy/onWindowClose`` has the same effect without a buffer.
    public func suppressUntilWindowCloses<InnerKey>(
        buffer: SuppressionBuffer = SuppressionBuffer(), named: String? = nil
    ) -> KTable where Key == Windowed<InnerKey> {
        let grace = node.inheritedGrace
        graph.require(
            grace != nil,
            "The windows of \(node.name) have no closing time. Suppress the result of a windowed aggregation."
        )
        graph.require(
            buffer.whenFull == .fail,
            "The final results of \(node.name) cannot be emitted early. Use a buffer that fails when it is full."
        )
        return suppress(
            delay: grace ?? 0, windowEnd: { $0.window.end }, buffer: buffer, named: named)
    }

    private func suppress(
        delay: Int64, windowEnd: (@Sendable (Key) -> Int64)?, buffer: SuppressionBuffer,
        named: String?
    ) -> KTable {
        let name = named ?? graph.name("KTABLE-SUPPRESS-")
        let isLogged = if case .enabled = buffer.changelog { true } else { false }
        let suppression = Suppression(
            storeName: named.map { $0 + "-store" }
                ?? graph.storeName("KTABLE-SUPPRESS-", needsExplicitName: isLogged),
            buffer: buffer, delay: delay, windowEnd: windowEnd, serdes: serdes)
        graph.require(!node.isVersioned, "\(name) cannot suppress a versioned table.")
        graph.require(
            buffer.maxRecords >= 0 && buffer.maxBytes >= 0,
            "The buffer of \(name) has a negative limit.")
        enableOldValues()
        let next = graph.add(name, after: [node]) { topology, node in
            _ = try suppression.serdes.requireSerde(by: "Store \(suppression.storeName)")
            let store = SuppressionState.storeDefinition(
                suppression.storeName, changelog: buffer.changelog)
            try topology.addOperator(
                name, parents: node.parentNames, stores: [store], suppression.makeRecordHandler)
        }
        next.isOutputVersioned = false
        return KTable(
            graph: graph, node: next, serdes: serdes, sources: sources, storeName: nil,
            output: TableOutput(), view: { suppression.makeTableView(over: view()) },
            provideOldValues: { _ in true })
    }
}
