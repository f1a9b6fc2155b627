internal import Platform
internal import Ports

/// A time zone from the system's IANA database, or a fixed offset from UTC. All times are in milliseconds.
public struct TimeZone: Sendable {
    public static let utc = TimeZone(id: "UTC", rules: ZoneRules(fixedOffset: 0))

    private static let directory = "/usr/share/zoneinfo"

    public let id: String
    private let rules: ZoneRules

    /// Loads a zone such as `Europe/Paris`, `UTC`, `+02:00` or `GMT-5`.
    ///
    /// Returns nil if the name is unknown, or if it is a region and the package `tzdata` is not installed.
    public init?(id: String) {
        let prefix = ["UTC", "GMT", "UT", "Z"].first(where: id.hasPrefix) ?? ""
        var rest = Array(id.utf8.dropFirst(prefix.utf8.count))[...]
        if let offset = rest.isEmpty && !prefix.isEmpty ? 0 : rest.takeZoneOffset(), rest.isEmpty {
            self.init(id: id, rules: ZoneRules(fixedOffset: offset / 1_000))
            return
        }
        // A zone name must not contain a dot, so that it cannot refer to a file outside the zone directory.
        let isName = id.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "/_+-".contains($0))
        }
        guard isName else { return nil }
        let file: [UInt8]
        do { file = try LinuxFileSystem().bytes(of: "\(Self.directory)/\(id)") } catch {
            return nil
        }
        guard let rules = ZoneRules(tzif: file) else { return nil }
        self.init(id: id, rules: rules)
    }

    private init(id: String, rules: ZoneRules) {
        self.id = id
        self.rules = rules
    }

    /// Returns the amount to add to an instant to obtain the local time.
    public func offset(atMillis instant: Int64) -> Int64 {
        rules.offset(at: instant.floorDivided(by: 1_000)) * 1_000
    }

    /// Returns the instant of a local time. As in `java.time`, a time that occurs twice is its first occurrence, and a
    /// skipped time moves forward by the length of the gap. The result wraps around at the limits of `Int64`.
    public func millis(fromLocal local: Int64) -> Int64 {
        let before = offset(atMillis: local &- Int64.millisPerDay)
        let after = offset(atMillis: local &+ Int64.millisPerDay)
        let isAfter =
            offset(atMillis: local &- before) != before && offset(atMillis: local &- after) == after
        return local &- (isAfter ? after : before)
    }
}

extension Int64 {
    package static let millisPerDay: Int64 = 86_400_000

    /// Divides by a positive number and rounds down.
    package func floorDivided(by divisor: Int64) -> Int64 {
        self / divisor - (self % divisor < 0 ? 1 : 0)
    }

    /// Returns the remainder of `floorDivided`, which is never negative.
    package func floorModulo(_ divisor: Int64) -> Int64 {
        self % divisor + (self % divisor < 0 ? divisor : 0)
    }
}
