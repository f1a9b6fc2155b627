/// A parser that builds the documents of a YAML file from libyaml's events, within fixed limits.
package struct YAMLParser {
    package static let fileBytesMax = 16 << 20
    package static let depthMax = 64
    /// The limit on the size of all documents with their aliases expanded. Each node counts as `nodeBytes` plus the
    /// length of its text.
    private static let expandedBytesMax = 32 << 20
    private static let nodeBytes = 16
    /// The maximum number of `%TAG` directives. The limit is needed because libyaml's parsing time grows quadratically
    /// with the number of these directives.
    private static let tagDirectivesMax = 64
    private static let standardTags = [
        "str", "int", "float", "bool", "null", "seq", "map", "merge",
    ]
    .map { "tag:yaml.org,2002:\($0)" }

    private let events: YAMLEventReader
    /// Maps the name of each YAML anchor (`&name`) to the node that the anchor marks. `bytes` is the node's size with
    /// all aliases expanded, and `height` is the number of nesting levels inside the node.
    private var anchors: [String: (node: YAMLNode, bytes: Int, height: Int)] = [:]
    private var expandedBytes = 0
    /// The greatest nesting depth reached so far inside the node that is being built.
    private var deepest = 0

    /// Returns the documents of a UTF-8 file. An empty document is a null node.
    package static func documents(in bytes: [UInt8]) throws(YAMLError) -> [YAMLNode] {
        try check(bytes)
        let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
        let text = bytes.starts(with: byteOrderMark) ? Array(bytes.dropFirst(3)) : bytes
        var parser = YAMLParser(events: try YAMLEventReader(text))
        return try parser.nodes(depth: 0)
    }

    /// The error message for a file of more than `fileBytesMax` bytes.
    package static let fileTooLarge =
        "The file is larger than \(fileBytesMax >> 20) MiB. Split it into several files."

    private static func check(_ bytes: [UInt8]) throws(YAMLError) {
        guard bytes.count <= fileBytesMax else { throw .invalid(line: 1, fileTooLarge) }
        var (index, line, directives) = (0, 1, 0)
        while index < bytes.count {
            if bytes[index] == 0x0A { line += 1 }
            if bytes[index] == 0x25, bytes[index...].starts(with: "%TAG".utf8) { directives += 1 }
            guard directives <= tagDirectivesMax else {
                throw .invalid(line: line, "The file has more than \(tagDirectivesMax) %TAG lines.")
            }
            index += 1
        }
    }

    /// Returns the nodes up to the end of the current collection, or up to the end of the input.
    private mutating func nodes(depth: Int) throws(YAMLError) -> [YAMLNode] {
        var nodes: [YAMLNode] = []
        while let node = try nextNode(depth: depth) { nodes.append(node) }
        return nodes
    }

    private mutating func nextNode(depth: Int) throws(YAMLError) -> YAMLNode? {
        let event = try events.next()
        if let tag = event.tag, !Self.standardTags.contains(tag) {
            throw .invalid(
                line: event.line, "Tags are not supported. Quote a value that starts with '!'.")
        }
        let (bytesBefore, deepestBefore) = (expandedBytes, deepest)
        let value: YAMLNode.Value
        switch event.kind {
        case .end: return nil
        case .alias: return try expand(event, depth: depth)
        case .scalar(let text, let isUnquoted):
            try admit(bytes: Self.nodeBytes + text.utf8.count, depth: depth, line: event.line)
            let isPlain = isUnquoted && event.tag?.hasSuffix(":str") != true
            let isNull = isPlain && ["", "~", "null", "Null", "NULL"].contains(text)
            value = isNull ? .null : .scalar(text, isPlain: isPlain)
        case .sequenceStart:
            try admit(bytes: Self.nodeBytes, depth: depth, line: event.line)
            value = .sequence(try nodes(depth: depth + 1))
        case .mappingStart:
            try admit(bytes: Self.nodeBytes, depth: depth, line: event.line)
            value = .mapping(try Self.entries(pairing: try nodes(depth: depth + 1)))
        }
        let node = YAMLNode(value: value, line: event.line)
        // An anchor is defined only after its node has ended, so an alias cannot form a cycle.
        if let name = event.anchor {
            anchors[name] = (node, expandedBytes - bytesBefore, deepest - depth)
        }
        deepest = max(deepest, deepestBefore)
        return node
    }

    private mutating func expand(_ alias: YAMLEventReader.Event, depth: Int) throws(YAMLError)
        -> YAMLNode
    {
        guard let target = alias.anchor.flatMap({ anchors[$0] }) else {
            throw .invalid(
                line: alias.line, "The alias has no anchor. Quote a value that starts with '*'.")
        }
        let deepestBefore = deepest
        try admit(bytes: target.bytes, depth: depth + target.height, line: alias.line)
        deepest = max(deepest, deepestBefore)
        return YAMLNode(value: target.node.value, line: alias.line)
    }

    /// Counts a new node towards the limits on the expanded size and the nesting depth, and throws if a limit is
    /// exceeded. Also resets `deepest` to the node's depth.
    private mutating func admit(bytes: Int, depth: Int, line: Int) throws(YAMLError) {
        expandedBytes += bytes
        deepest = depth
        guard depth <= Self.depthMax else {
            throw .invalid(line: line, "The nesting is deeper than \(Self.depthMax) levels.")
        }
        guard expandedBytes <= Self.expandedBytesMax else {
            throw .invalid(
                line: line,
                "The file has too many values, counting each use of an alias. Split it into several files."
            )
        }
    }

    /// Returns the entries of a mapping. `nodes` has the mapping's keys and values in alternating order. If the merge
    /// key `<<` imports a key that the mapping also defines itself, the mapping's own value is used.
    private static func entries(pairing nodes: [YAMLNode]) throws(YAMLError) -> [YAMLNode.Entry] {
        var (entries, merged) = ([YAMLNode.Entry](), [YAMLNode.Entry]())
        var lines: [String: Int] = [:]
        for index in stride(from: 0, to: nodes.count - 1, by: 2) {
            let (line, node) = (nodes[index].line, nodes[index + 1])
            guard case .scalar(let key, let isPlain) = nodes[index].value else {
                throw .invalid(
                    line: line, "A key must be text. If the file is a template, render it first.")
            }
            if let first = lines.updateValue(line, forKey: key) {
                throw .invalid(line: line, "The key is a duplicate of the key on line \(first).")
            }
            guard key == "<<", isPlain else {
                entries.append(YAMLNode.Entry(key: key, line: line, node: node))
                continue
            }
            let sources = if case .sequence(let items) = node.value { items } else { [node] }
            for source in sources {
                guard case .mapping(let more) = source.value else {
                    throw .invalid(line: line, "The merge key '<<' requires mappings.")
                }
                merged += more
            }
        }
        return entries + merged.filter { lines.updateValue($0.line, forKey: $0.key) == nil }
    }
}
