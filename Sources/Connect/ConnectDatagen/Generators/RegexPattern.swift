internal import Model

/// A regular expression from which random matching strings are generated. Lengths count Unicode scalars.
struct RegexPattern {
    enum Kind {
        /// One character from one of the ranges of code points.
        case characters([ClosedRange<UInt32>])
        case sequence([RegexPattern])
        case alternatives([RegexPattern])
        indirect case repetition(RegexPattern, counts: ClosedRange<Int>)
    }

    /// The limit on `cost`. The parser rejects a more expensive pattern, so that the lengths cannot overflow.
    static let costMax = 1_000_000

    let kind: Kind
    let lengths: ClosedRange<Int>
    /// An upper bound on the number of steps that generating one string takes.
    let cost: Int

    init(_ kind: Kind) {
        self.kind = kind
        switch kind {
        case .characters: (lengths, cost) = (1...1, 1)
        case .sequence(let parts):
            let shortest = parts.reduce(0) { $0 + $1.lengths.lowerBound }
            lengths = shortest...parts.reduce(0) { $0 + $1.lengths.upperBound }
            cost = parts.reduce(1) { $0 + $1.cost }
        case .alternatives(let branches):
            let shortest = branches.map(\.lengths.lowerBound).min() ?? 0
            lengths = shortest...(branches.map(\.lengths.upperBound).max() ?? 0)
            cost = branches.count + (branches.map(\.cost).max() ?? 0)
        case .repetition(let part, let counts):
            let shortest = part.lengths.lowerBound * counts.lowerBound
            lengths = shortest...(part.lengths.upperBound * counts.upperBound)
            cost = 1 + part.cost * counts.upperBound
        }
    }

    /// Returns a matching string. The string's length is in `wanted` where the pattern allows such a length.
    func generate(lengths wanted: ClosedRange<Int>, using random: inout PRNG) -> String {
        var text = String.UnicodeScalarView()
        _ = appendMatch(to: &text, lengths: wanted, using: &random)
        return String(text)
    }

    private func appendMatch(
        to text: inout String.UnicodeScalarView, lengths requested: ClosedRange<Int>,
        using random: inout PRNG
    ) -> Int {
        let wanted = requested.clamped(to: lengths)
        switch kind {
        case .characters(let ranges):
            text.append(Self.randomCharacter(from: ranges, using: &random))
            return 1
        case .sequence(let parts):
            return Self.appendMatch(parts, to: &text, lengths: wanted, using: &random)
        case .alternatives(let branches):
            let fitting = branches.filter { $0.lengths.overlaps(wanted) }
            let candidates = fitting.isEmpty ? branches : fitting
            return candidates[random.nextInt(candidates.count)].appendMatch(
                to: &text, lengths: wanted, using: &random)
        case .repetition(let part, let counts):
            let (shortest, longest) = (part.lengths.lowerBound, max(part.lengths.upperBound, 1))
            let fewest = (wanted.lowerBound + longest - 1) / longest
            let most = shortest == 0 ? counts.upperBound : wanted.upperBound / shortest
            let count = Int.random(
                in: (min(fewest, most)...most).clamped(to: counts), using: &random)
            return Self.appendMatch(
                repeatElement(part, count: count), to: &text, lengths: wanted, using: &random)
        }
    }

    /// Appends a matching string for each part. Each string's length is chosen so that the remaining parts can still
    /// bring the total length into `wanted`.
    private static func appendMatch(
        _ parts: some Collection<RegexPattern>, to text: inout String.UnicodeScalarView,
        lengths wanted: ClosedRange<Int>, using random: inout PRNG
    ) -> Int {
        var shortestRest = parts.reduce(0) { $0 + $1.lengths.lowerBound }
        var longestRest = parts.reduce(0) { $0 + $1.lengths.upperBound }
        var length = 0
        for part in parts {
            shortestRest -= part.lengths.lowerBound
            longestRest -= part.lengths.upperBound
            let lowest = wanted.lowerBound - length - longestRest
            let highest = wanted.upperBound - length - shortestRest
            length += part.appendMatch(to: &text, lengths: lowest...highest, using: &random)
        }
        return length
    }

    private static func randomCharacter(
        from ranges: [ClosedRange<UInt32>], using random: inout PRNG
    )
        -> Unicode.Scalar
    {
        var position = random.nextInt(ranges.reduce(0) { $0 + $1.count })
        for range in ranges {
            if position < range.count {
                // A surrogate code point is not a valid character, so fall back to the range's first character.
                return Unicode.Scalar(range.lowerBound + UInt32(position))
                    ?? Unicode.Scalar(range.lowerBound) ?? "?"
            }
            position -= range.count
        }
        preconditionFailure("The position is outside the ranges from which it was drawn.")
    }
}
