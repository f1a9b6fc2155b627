internal import Configuration
package import Model
internal import Ports
internal import ServerCore
internal import WireMessages

/// The allocator of producer IDs (KIP-98), like Kafka's `RPCProducerIdManager`. It obtains blocks of 1,000 IDs from the
/// controller and prefetches the next block before the current one runs out. Confined to the metadata loop.
package final class ProducerIDManager {
    /// The maximum number of requests that can wait for a block of producer IDs.
    static let waitingMax = 10_000
    /// The allocator prefetches the next block when fewer IDs than this remain.
    static let prefetchThreshold = 100

    private let node: Node
    private let channel: ControllerChannel
    var brokerEpoch = BrokerEpoch.none
    private var block: Range<Int64> = 0..<0
    private var next: Range<Int64>?
    private var waiting: [(ErrorCode, ProducerID) -> Void] = []
    private var isInFlight = false

    init(node: Node, channel: ControllerChannel) {
        self.node = node
        self.channel = channel
    }

    /// Calls `completion` with a cluster-wide unique ID, or with a retriable error.
    package func allocate(_ completion: @escaping (ErrorCode, ProducerID) -> Void) {
        if block.isEmpty, let following = next {
            block = following
            next = nil
        }
        if block.isEmpty {
            guard waiting.count < Self.waitingMax else {
                completion(.coordinatorLoadInProgress, .none)
                return
            }
            waiting.append(completion)
        } else {
            let id = block.lowerBound
            block = id + 1..<block.upperBound
            completion(.none, ProducerID(id))
        }
        if next == nil, block.count < Self.prefetchThreshold { fetch() }
    }

    private func fetch() {
        guard !isInFlight else { return }
        isInFlight = true
        let request = AllocateProducerIdsRequest(
            brokerID: node.configuration.nodeID.rawValue, brokerEpoch: brokerEpoch.rawValue)
        channel.send(request, versions: 0...0, timeout: .seconds(5)) { [weak self] in
            self?.handleResponse($0)
        }
    }

    private func handleResponse(_ result: Result<AllocateProducerIdsResponse, PeerError>) {
        isInFlight = false
        guard case .success(let response) = result, response.errorCode == .none,
            response.producerIDLen > 0
        else {
            // Return a retriable error, so that each client retries within its own timeout.
            let failed = waiting
            waiting = []
            for completion in failed { completion(.coordinatorLoadInProgress, .none) }
            return
        }
        next = response.producerIDStart..<response.producerIDStart + Int64(response.producerIDLen)
        let served = waiting
        waiting = []
        for completion in served { allocate(completion) }
    }
}
