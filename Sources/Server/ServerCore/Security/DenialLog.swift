internal import Model
internal import Ports
internal import Synchronization
internal import Telemetry
internal import Wire

/// A request that the authorizer has denied.
struct Denial: Hashable, Sendable {
    let principal: Identifier
    let host: Identifier
    let operation: String
    let resource: Identifier
    /// The name of the API.
    let request: String
}

/// The limits on the lines of a `DenialLog` in one interval. It performs no I/O.
///
/// Each principal has limits of its own, so a principal that floods the log cannot hide the denials of other
/// principals. A denial that a client repeats in a loop does not hide that client's other denials.
struct DenialCounter {
    /// The number of lines for identical denials. Further repetitions are counted.
    static let repetitionsMax = 20
    /// The number of different denials of one principal. Further denials are counted without their details.
    static let denialsPerPrincipalMax = 2_000
    /// The limit on the denials in memory. Beyond this limit, each principal keeps `reservedDenials` entries.
    static let denialsMax = 10_000
    static let reservedDenials = 10

    private var counts: [Denial: Int] = [:]
    /// The keys of `counts`, in the order of their first occurrence.
    private var order: [Denial] = []
    private var denialsByPrincipal: [Identifier: Int] = [:]
    private var omittedByPrincipal: [Identifier: Int] = [:]

    var isEmpty: Bool { order.isEmpty }

    /// Counts a denial, and returns true if the denial gets a line of its own.
    mutating func admit(_ denial: Denial) -> Bool {
        if let count = counts[denial] {
            counts[denial] = count + 1
            return count < Self.repetitionsMax
        }
        let limit =
            order.count < Self.denialsMax ? Self.denialsPerPrincipalMax : Self.reservedDenials
        guard denialsByPrincipal[denial.principal, default: 0] < limit else {
            omittedByPrincipal[denial.principal, default: 0] += 1
            return false
        }
        denialsByPrincipal[denial.principal, default: 0] += 1
        counts[denial] = 1
        order.append(denial)
        return true
    }

    /// The denials that were repeated beyond the limit, with the number of repetitions that have no line.
    var repeated: [(denial: Denial, count: Int)] {
        order.map { ($0, counts[$0, default: 0] - Self.repetitionsMax) }.filter { $0.1 > 0 }
    }

    /// The principals that have exceeded their limit, with the number of denials whose details are lost.
    var omitted: [(principal: Identifier, count: Int)] {
        omittedByPrincipal.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}

/// The log of denied operations, which corresponds to Kafka's `kafka.authorizer.logger`. Any thread may use it.
///
/// Every denial is either logged at once, or counted in a summary line at the end of a ten-second interval
/// (docs/design/security.md).
public final class DenialLog: Sendable {
    private static let interval = Duration.seconds(10)
    /// The length in bytes at which a resource name is truncated, which bounds the memory of the counter.
    private static let resourceBytesMax = 512

    private let log: Log
    private let loop: any EventLoop
    private let counter = Mutex(DenialCounter())

    /// - Parameter loop: The loop whose timer ends the intervals.
    init(_ logging: Logging, on loop: any EventLoop) {
        (log, self.loop) = (logging.log("kafka.authorizer.logger"), loop)
    }

    /// Records that `access` has denied an operation.
    func record(
        _ operation: AclOperation, _ kind: AclResourceType, _ name: Identifier,
        for access: RequestAuthorizer
    ) {
        guard log.isEnabled(.info) else { return }
        let shortName = String(decoding: name.utf8.prefix(Self.resourceBytesMax), as: UTF8.self)
        let denial = Denial(
            principal: access.principal, host: access.host, operation: "\(operation)",
            resource: Identifier("\(kind) \(shortName)"), request: "\(access.apiKey)")
        let (startsInterval, isAdmitted) = counter.withLock { counter in
            let wasEmpty = counter.isEmpty
            return (wasEmpty, counter.admit(denial))
        }
        if isAdmitted { log.info("accessDenied", Self.fields(of: denial)) }
        guard startsInterval else { return }
        loop.post { [self] in
            loop.scheduleTimer(at: loop.now + Self.interval) { self.endInterval() }
        }
    }

    /// Writes the counts of the denials that have no line of their own, and resets the limits.
    public func endInterval() {
        let ended = counter.withLock { exchange(&$0, with: DenialCounter()) }
        for (denial, count) in ended.repeated {
            var fields = Self.fields(of: denial)
            fields.append("repeated", count)
            log.info("accessDenied", fields)
        }
        for (principal, count) in ended.omitted {
            log.warn("accessDenialsOmitted", ["principal": principal, "count": count])
        }
    }

    private static func fields(of denial: Denial) -> LogFields {
        [
            "principal": denial.principal, "host": denial.host, "operation": denial.operation,
            "resource": denial.resource, "request": denial.request,
        ]
    }
}
