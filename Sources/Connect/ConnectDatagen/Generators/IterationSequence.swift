internal import ConnectAPI
internal import TextFormats

/// The arithmetic sequence of the annotation `iteration`. The sequence wraps around to `start` when it would reach or
/// pass `restart`.
struct IterationSequence<Number: SignedNumeric & Comparable> {
    let start: Number
    let restart: Number
    let step: Number
    /// The first number that is generated, which may differ from `start`.
    let initial: Number

    /// - Parameters:
    ///   - limits: The values of the Avro type. The limit in the direction of `step` is the default of `restart`.
    ///   - convert: Returns the value of a JSON number, or nil if the number is not of the Avro type.
    init(_ json: JSONValue, limits: ClosedRange<Number>, convert: (JSONNumber) -> Number?)
        throws(InvalidValue)
    {
        let members = try json.parseNumberMembers(
            named: ["start", "restart", "step", "initial"], of: "iteration", in: limits,
            convert: convert)
        guard let start = members["start"] else {
            throw InvalidValue("The annotation iteration needs the member start.")
        }
        self.start = start
        step = members["step"] ?? (members["restart"] ?? start < start ? -1 : 1)
        restart = members["restart"] ?? (step < 0 ? limits.lowerBound : limits.upperBound)
        initial = members["initial"] ?? start
        let isAscending = step > 0 && start <= initial && initial < restart
        let isDescending = step < 0 && start >= initial && initial > restart
        guard isAscending || isDescending else {
            throw InvalidValue(
                "In the annotation iteration, step must lead from start to restart, and initial must be between them."
            )
        }
    }
}

extension IterationSequence<Int64> {
    /// Returns the number that the sequence generates at the zero-based `position`, which must not be negative.
    func element(at position: Int64) -> Int64 {
        let distance = Int128(initial) - Int128(start) + Int128(position) * Int128(step)
        return Int64(Int128(start) + distance % (Int128(restart) - Int128(start)))
    }
}

extension IterationSequence<Double> {
    /// Returns the number that the sequence generates at the zero-based `position`, which must not be negative.
    func element(at position: Int64) -> Double {
        let distance = initial - start + Double(position) * step
        return start + distance.truncatingRemainder(dividingBy: restart - start)
    }
}

extension JSONValue {
    /// Returns the members of an annotation that is an object of numbers, such as `range`.
    func parseNumberMembers<Number: Comparable>(
        named names: [String], of annotation: String, in limits: ClosedRange<Number>,
        convert: (JSONNumber) -> Number?
    ) throws(InvalidValue) -> [String: Number] {
        guard let members, !members.isEmpty, members.allSatisfy({ names.contains($0.name) }) else {
            throw InvalidValue(
                "The annotation \(annotation) must be an object with some of the members "
                    + "\(names.joined(separator: ", ")).")
        }
        var numbers: [String: Number] = [:]
        for member in members {
            guard let number = member.value.number.flatMap(convert), limits.contains(number) else {
                throw InvalidValue(
                    "The member \(member.name) of the annotation \(annotation) must be a number of the field's type "
                        + "from \(limits.lowerBound) to \(limits.upperBound).")
            }
            numbers[member.name] = number
        }
        return numbers
    }
}
