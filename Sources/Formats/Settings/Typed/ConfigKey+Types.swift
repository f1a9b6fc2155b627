extension ConfigKey<String> {
    public static func string(_ name: String, default value: String? = nil, _ documentation: String)
        -> Self
    {
        Self(name, kind: .string, defaultText: value, documentation) { $0 }
    }

    /// Returns a setting that holds a Java class name.
    public static func className(
        _ name: String, default value: String? = nil, _ documentation: String
    ) -> Self {
        Self(name, kind: .className, defaultText: value, documentation) { $0 }
    }

    /// Returns a setting that rejects the empty string.
    public func nonEmpty() -> Self { require("The value must not be empty.") { !$0.isEmpty } }
}

extension ConfigKey<Password> {
    public static func password(
        _ name: String, default value: String? = nil, _ documentation: String
    ) -> Self {
        Self(name, kind: .password, defaultText: value, documentation) { Password($0) }
    }
}

extension ConfigKey<Bool> {
    public static func boolean(_ name: String, default value: Bool? = nil, _ documentation: String)
        -> Self
    {
        Self(name, kind: .boolean, defaultText: value?.description, documentation) {
            text throws(InvalidValue) in
            guard let flag = Bool(text.lowercased()) else {
                throw InvalidValue("The value must be true or false.")
            }
            return flag
        }
    }
}

extension ConfigKey<Int> {
    /// Returns a setting of Kafka's type INT.
    public static func int(
        _ name: String, default value: Int? = nil,
        in range: ClosedRange<Int> = Int(Int32.min)...Int(Int32.max),
        _ documentation: String
    ) -> Self {
        long(name, default: value, in: range, documentation).with { $0.kind = .int }
    }

    /// Returns a setting of Kafka's type LONG.
    public static func long(
        _ name: String, default value: Int? = nil, in range: ClosedRange<Int> = Int.min...Int.max,
        _ documentation: String
    ) -> Self {
        Self(name, kind: .long, defaultText: value?.description, documentation) {
            text throws(InvalidValue) in
            guard let number = Int(text), range.contains(number) else {
                throw InvalidValue(
                    "The value must be an integer from \(range.lowerBound) to \(range.upperBound).")
            }
            return number
        }
    }
}

extension ConfigKey<Double> {
    public static func double(_ name: String, default value: Double? = nil, _ documentation: String)
        -> Self
    {
        Self(name, kind: .double, defaultText: value?.description, documentation) {
            text throws(InvalidValue) in
            guard let number = Double(text), number.isFinite else {
                throw InvalidValue("The value must be a number.")
            }
            return number
        }
    }
}

extension ConfigKey<Duration> {
    /// Returns a setting that holds a number of milliseconds, which must be at least `minimum`.
    public static func milliseconds(
        _ name: String, default value: Int? = nil, minimum: Int = 0, _ documentation: String
    ) -> Self {
        ConfigKey<Int>.long(name, default: value, in: minimum...Int.max, documentation).map {
            .milliseconds($0)
        }
    }
}

extension ConfigKey<[String]> {
    /// Returns a setting that holds a comma-separated list.
    public static func list(_ name: String, default value: [String]? = nil, _ documentation: String)
        -> Self
    {
        Self(name, kind: .list, defaultText: value?.joined(separator: ","), documentation) { text in
            text.isEmpty
                ? []
                : text.split(separator: ",", omittingEmptySubsequences: false).map(
                    \.trimmedAsInJava)
        }
    }

    /// Returns a setting that rejects the empty list.
    public func nonEmpty() -> Self { require("The list must not be empty.") { !$0.isEmpty } }
}

extension ConfigKey where Parsed: RawRepresentable<String> & CaseIterable & Sendable {
    /// Returns a setting that holds the raw value of one of an enum's cases, in upper or lower case.
    public static func choice(_ name: String, default value: Parsed? = nil, _ documentation: String)
        -> Self
    {
        let cases = Array(Parsed.allCases)
        let names = cases.map(\.rawValue)
        return Self(name, kind: .string, defaultText: value?.rawValue, documentation) {
            text throws(InvalidValue) in
            guard let index = names.firstIndex(where: { $0.lowercased() == text.lowercased() })
            else {
                throw InvalidValue("The value must be one of: \(names.joined(separator: ", ")).")
            }
            return cases[index]
        }.with { $0.recommendedValues = names }
    }
}
