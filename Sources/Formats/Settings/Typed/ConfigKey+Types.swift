package import Model

extension ConfigKey<String> {
    /// Returns the key of a setting that accepts any text.
    public static func string(
        _ name: String, default value: String? = nil, _ documentation: String = ""
    )
        -> Self
    {
        Self(name, kind: .string, defaultText: value, documentation) { $0 }
    }

    /// Returns a setting that holds a Java class name.
    public static func className(
        _ name: String, default value: String? = nil, _ documentation: String = ""
    ) -> Self {
        Self(name, kind: .className, defaultText: value, documentation) { $0 }
    }

    /// Returns a setting that rejects the empty string.
    public func nonEmpty() -> Self { require("The value must not be empty.") { !$0.isEmpty } }
}

extension ConfigKey<Password> {
    /// Returns the key of a secret setting, whose value is never displayed.
    public static func password(
        _ name: String, default value: String? = nil, _ documentation: String = ""
    ) -> Self {
        Self(name, kind: .password, defaultText: value, documentation) { Password($0) }
    }
}

extension ConfigKey<Bool> {
    /// Returns the key of a setting that is `true` or `false`.
    public static func boolean(
        _ name: String, default value: Bool? = nil, _ documentation: String = ""
    )
        -> Self
    {
        Self(
            name, kind: .boolean, defaultText: value?.description, documentation,
            allowed: "true or false"
        ) { Bool($0) }
    }
}

extension ConfigKey<Int> {
    /// Returns a setting of Kafka's type INT.
    public static func int(
        _ name: String, default value: Int? = nil,
        in range: ClosedRange<Int> = Int(Int32.min)...Int(Int32.max),
        _ documentation: String = ""
    ) -> Self {
        long(name, default: value, in: range, documentation).with { $0.kind = .int }
    }

    /// Returns a setting of Kafka's type INT that has a lower bound.
    package static func int(_ name: String, minimum: Int) -> Self {
        int(name, in: minimum...Int(Int32.max))
    }

    /// Returns a setting of Kafka's type LONG.
    public static func long(
        _ name: String, default value: Int? = nil, in range: ClosedRange<Int> = Int.min...Int.max,
        _ documentation: String = ""
    ) -> Self {
        Self(
            name, kind: .long, valid: .within(Int64(range.lowerBound)...Int64(range.upperBound)),
            defaultText: value?.description, documentation,
            allowed: "an integer from \(range.lowerBound) to \(range.upperBound)"
        ) { Int($0) }
    }
}

extension ConfigKey<Double> {
    /// Returns the key of a floating-point setting.
    public static func double(
        _ name: String, default value: Double? = nil, _ documentation: String = ""
    )
        -> Self
    {
        Self(
            name, kind: .double, defaultText: value?.description, documentation, allowed: "a number"
        ) {
            Double($0).flatMap { $0.isFinite ? $0 : nil }
        }
    }
}

extension ConfigKey<Duration> {
    /// Returns a setting that holds a number of milliseconds, from `minimum` to `maximum`.
    public static func milliseconds(
        _ name: String, default value: Int? = nil, minimum: Int = 0, maximum: Int = .max,
        _ documentation: String = ""
    ) -> Self {
        ConfigKey<Int>.long(name, default: value, in: minimum...maximum, documentation).map {
            .milliseconds($0)
        }
    }
}

extension ConfigKey<Duration> {
    /// Returns a setting for a timeout of any length. It is limited to 35 years, so that arithmetic cannot overflow.
    package static func timeout(_ name: String) -> Self {
        milliseconds(name).map { min($0, .milliseconds(1 << 40)) }
    }

    /// Returns a setting for a number of milliseconds that fits the protocol's 32-bit fields.
    package static func protocolTimeout(_ name: String, minimum: Int = 0) -> Self {
        milliseconds(name, minimum: minimum, maximum: Int(Int32.max))
    }
}

extension ConfigKey<[String]> {
    /// Returns a setting that holds a comma-separated list.
    public static func list(
        _ name: String, default value: [String]? = nil, _ documentation: String = ""
    )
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

extension ConfigKey where Parsed: Sendable {
    /// Returns a setting that holds the name of one of `choices`, in upper or lower case.
    public static func choice(
        _ name: String, of choices: [(name: String, value: Parsed)],
        default defaultName: String? = nil,
        _ documentation: String = ""
    ) -> Self {
        let names = choices.map(\.name)
        let allowed = "one of: \(names.joined(separator: ", "))"
        return Self(name, defaultText: defaultName, documentation, allowed: allowed) { text in
            choices.first { $0.name.lowercased() == text.lowercased() }?.value
        }.with { $0.recommendedValues = names }
    }

    /// Returns a setting that holds the raw value of one of an enum's cases, in upper or lower case.
    public static func choice(
        _ name: String, default value: Parsed? = nil, _ documentation: String = ""
    ) -> Self
    where Parsed: RawRepresentable<String> & CaseIterable {
        choice(
            name, of: Parsed.allCases.map { ($0.rawValue, $0) }, default: value?.rawValue,
            documentation)
    }
}

extension ConfigKey<Identifier> {
    /// Returns a setting whose value is sent in requests, which limit a string to 32,767 bytes.
    package static func identifier(_ name: String, mayBeEmpty: Bool = true) -> ConfigKey<Identifier>
    {
        let lengths = (mayBeEmpty ? 0 : 1)...Int(Int16.max)
        return Self(name, allowed: "\(lengths.lowerBound) to \(lengths.upperBound) bytes long") {
            lengths.contains($0.utf8.count) ? Identifier($0) : nil
        }
    }
}
