internal import Glibc
internal import Platform
internal import Ports
internal import Synchronization

/// A host name resolver that uses `getaddrinfo`, and therefore the system's hosts file and DNS configuration.
final class Resolver: Sendable {
    /// The maximum number of concurrent lookups. An unreachable name server blocks each lookup for many seconds.
    private static let threadsMax = 8

    private let pool = WorkerPool(name: "resolver", threadsMax: Resolver.threadsMax)

    /// The maximum number of callers that wait for one DNS lookup. Beyond it, the oldest caller, which has usually
    /// given up, receives an error.
    static let waitersMax = 1_000

    typealias Outcome = Result<[SocketAddress], NetworkError>
    private typealias Waiter = (port: UInt16, completion: @Sendable (Outcome) -> Void)

    /// The callers that wait for each in-flight DNS lookup, keyed by host name.
    private let waiters = Mutex<[[UInt8]: [Waiter]]>([:])
    private let lookUp: @Sendable (_ host: String, _ port: UInt16) -> Outcome

    /// Creates a resolver. `lookUp` resolves a name and may block; by default it calls `getaddrinfo`.
    init(lookUp: @escaping @Sendable (String, UInt16) -> Outcome = Resolver.lookUpName) {
        self.lookUp = lookUp
    }

    @Sendable static func lookUpName(_ host: String, _ port: UInt16) -> Outcome {
        do throws(NetworkError) {
            return .success(try addresses(of: host, port: port, .names, operation: "connect"))
        } catch {
            return .failure(error)
        }
    }

    enum Mode {
        /// Accepts only IP address literals and never blocks.
        case numeric
        /// Also accepts host names and may block on DNS.
        case names
    }

    /// Resolves `host` and returns its addresses in the order in which to try them.
    static func addresses(
        of host: String, port: UInt16, _ mode: Mode, operation: String
    ) throws(NetworkError) -> [SocketAddress] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        unsafe hints.ai_flags = AI_NUMERICSERV | (mode == .numeric ? AI_NUMERICHOST : 0)
        var found: UnsafeMutablePointer<addrinfo>?
        let code = unsafe getaddrinfo(host, String(port), &hints, &found)
        guard code == 0, let first = unsafe found else {
            throw NetworkError(
                .unresolvable, operation: operation, address: "\(host):\(port)",
                reason: unsafe String(cString: gai_strerror(code)))
        }
        defer { unsafe freeaddrinfo(first) }
        var addresses: [SocketAddress] = []
        var next: UnsafeMutablePointer<addrinfo>? = unsafe first
        while let entry = unsafe next {
            // SAFETY: the list and its addresses are valid until `freeaddrinfo`, and each entry carries its address
            // length.
            let length = unsafe entry.pointee.ai_addrlen
            if let source = unsafe entry.pointee.ai_addr,
                Int(length) <= MemoryLayout<sockaddr_storage>.size
            {
                var address = SocketAddress()
                unsafe withUnsafeMutableBytes(of: &address.storage) {
                    unsafe $0.copyMemory(
                        from: UnsafeRawBufferPointer(start: source, count: Int(length)))
                }
                address.length = length
                addresses.append(address)
            }
            unsafe next = entry.pointee.ai_next
        }
        return addresses
    }

    /// Resolves a name on a worker thread and calls `completion` there.
    ///
    /// Concurrent calls for one host share a lookup. Otherwise retries against a slow name server would queue up
    /// faster than the threads complete them.
    func resolve(
        _ host: String, port: UInt16, _ completion: @escaping @Sendable (Outcome) -> Void
    ) {
        let key = Array(host.utf8)
        let (isFirst, evicted) = waiters.withLock { waiters -> (Bool, Waiter?) in
            waiters[key, default: []].append((port, completion))
            let count = waiters[key]?.count ?? 0
            return (count == 1, count > Self.waitersMax ? waiters[key]?.removeFirst() : nil)
        }
        evicted?.completion(
            .failure(
                NetworkError(
                    .timedOut, operation: "connect", address: host,
                    reason: "Too many connections are waiting for DNS resolution")))
        guard isFirst else { return }
        pool.run { [self] in
            let outcome = lookUp(host, port)
            for waiter in waiters.withLock({ $0.removeValue(forKey: key) }) ?? [] {
                waiter.completion(
                    outcome.map { found in
                        var addresses = found
                        for index in addresses.indices { addresses[index].port = waiter.port }
                        return addresses
                    })
            }
        }
    }
}
