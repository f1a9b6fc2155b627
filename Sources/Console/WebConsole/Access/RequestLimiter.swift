internal import Model

/// A limit on the number of API requests that run at the same time. The limiter performs no I/O.
///
/// Each kind of request has its own limit. A user who has logged in may use half of each limit, so that one user cannot
/// keep the others out.
struct RequestLimiter {
    /// The categories of API requests, which differ in the amount of memory that a request needs.
    enum Kind {
        case ordinary, scan, export

        var concurrencyMax: Int {
            switch self {
            case .ordinary: 64
            case .scan: 8
            case .export: 2
            }
        }
    }

    /// The user of each running request. The user is nil if the cluster has no authentication.
    private var running: [Kind: [Identifier?]] = [:]

    private let scansMax: Int

    /// Creates a limiter. `scansMax` is the maximum number of record scans that may run at the same time.
    init(scansMax: Int = Kind.scan.concurrencyMax) { self.scansMax = scansMax }

    /// Admits a request, or returns false if a limit has been reached. The caller must `end` each admitted request.
    mutating func begin(_ kind: Kind, by user: Identifier?) -> Bool {
        let users = running[kind] ?? []
        let limit = kind == .scan ? scansMax : kind.concurrencyMax
        guard users.count < limit,
            user == nil || users.count(where: { $0 == user }) < limit / 2
        else { return false }
        running[kind, default: []].append(user)
        return true
    }

    mutating func end(_ kind: Kind, by user: Identifier?) {
        if let index = running[kind]?.firstIndex(of: user) { running[kind]?.remove(at: index) }
    }
}
