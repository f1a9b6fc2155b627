package import ConnectAPI
package import IcebergFormat
package import TextFormats

/// The newest tag that all included tables of a sink have, as the sink publishes it (docs/connectors/iceberg.md).
package struct PublishedCut: Hashable, Sendable {
    /// A position in the log of one capture connector's database.
    package struct Source: Hashable, Sendable {
        package let connector: String
        package let position: String
        /// The value of `SourceCut.time`.
        package let time: Int64
        package let isRequested: Bool
    }

    package struct Table: Hashable, Sendable {
        package let identifier: TableIdentifier
        /// The qualified name of the database table, or nil if the records do not name exactly one.
        package let source: String?
        package let snapshotID: Int64
        package let location: String
    }

    /// A table that lacks the tag.
    package struct Omission: Hashable, Sendable {
        /// The Iceberg table, or nil if the sink has no table for `source`.
        package let identifier: TableIdentifier?
        package let source: String?
        /// The value is `following` for an unobserved table (`SourceCut.unobservedReason`), which no tag includes.
        package let state: SinkTableStatus.State
        package let reason: String
    }

    package internal(set) var number: Int64 = 0
    /// The positions at which the databases had the rows of the tag.
    package internal(set) var sources: [Source]
    /// The newest positions that the branches of all following tables have reached.
    package internal(set) var committed: [Source]
    package internal(set) var tables: [Table] = []
    package internal(set) var omitted: [Omission] = []

    package var tag: String { CutTag.name(number) }

    init(cuts: [SourceCut]) {
        sources = cuts.map {
            Source(
                connector: $0.connector, position: $0.position, time: $0.time,
                isRequested: $0.isRequested)
        }
        committed = sources
    }

    /// The contents of the file. A snapshot ID is a string, because JavaScript rounds large integers.
    package var json: JSONValue {
        let included = tables.map {
            Self.json(of: $0.identifier, source: $0.source).merging([
                "snapshot-id": String($0.snapshotID), "location": $0.location,
            ])
        }
        let others = omitted.map {
            Self.json(of: $0.identifier, source: $0.source)
                .merging(["state": $0.state.rawValue, "reason": $0.reason])
        }
        return JSONValue(fields: [
            "number": .integer(number), "tag": .string(tag),
            "sources": .array(sources.map(\.json)), "committed": .array(committed.map(\.json)),
            "tables": .array(included), "omitted": .array(others),
        ])
    }

    /// Returns nil if the value is malformed.
    package init?(json: JSONValue) {
        func list<Element>(_ name: String, _ parse: (JSONValue) -> Element?) -> [Element]? {
            guard let elements = json[name]?.array else { return nil }
            let parsed = elements.compactMap(parse)
            return parsed.count == elements.count ? parsed : nil
        }
        guard let number = json["number"]?.counter, CutTag.numbers.contains(number),
            let sources = list("sources", Source.init(json:)),
            let committed = list("committed", Source.init(json:)),
            let tables = list("tables", Self.table), let omitted = list("omitted", Self.omission)
        else { return nil }
        (self.number, self.sources, self.committed) = (number, sources, committed)
        (self.tables, self.omitted) = (tables, omitted)
    }

    private static func json(of table: TableIdentifier?, source: String?) -> JSONValue {
        JSONValue(fields: [
            "table": table.map { .string($0.description) }, "source": source.map(JSONValue.string),
        ]).merging(table?.json ?? .object([]))
    }

    private static func identifier(in json: JSONValue) -> TableIdentifier? {
        json["name"]?.string.map {
            TableIdentifier(
                namespace: json["namespace"]?.array?.compactMap(\.string) ?? [], name: $0)
        }
    }

    private static func table(_ json: JSONValue) -> Table? {
        guard let identifier = identifier(in: json), let location = json["location"]?.string,
            let id = json["snapshot-id"]?.string.flatMap({ Int64($0) })
        else { return nil }
        return Table(
            identifier: identifier, source: json["source"]?.string, snapshotID: id,
            location: location)
    }

    private static func omission(_ json: JSONValue) -> Omission? {
        json["state"]?.string.flatMap(SinkTableStatus.State.init(rawValue:)).map {
            Omission(
                identifier: identifier(in: json), source: json["source"]?.string, state: $0,
                reason: json["reason"]?.string ?? "")
        }
    }
}

extension PublishedCut.Source {
    fileprivate init?(json: JSONValue) {
        guard let connector = json["connector"]?.string, let position = json["position"]?.string,
            let time = json["time-ms"]?.counter
        else { return nil }
        self.init(
            connector: connector, position: position, time: time,
            isRequested: json["requested"]?.bool ?? false)
    }

    fileprivate var json: JSONValue {
        JSONValue(fields: [
            "connector": .string(connector), "position": .string(position),
            "time-ms": .integer(time), "requested": isRequested ? .bool(true) : nil,
        ])
    }
}

extension PublishedCut {
    /// The DuckDB script that defines a view of each table at the tag, and drops the views of the omitted tables.
    ///
    /// A view has the last part of its table's name, or the whole name if another table has the same last part.
    package var duckDBViews: String {
        func quoted(_ text: String, by mark: Unicode.Scalar) -> String {
            let doubled = text.unicodeScalars.flatMap { $0 == mark ? [mark, mark] : [$0] }
            return String(String.UnicodeScalarView([mark] + doubled + [mark]))
        }
        func lastPart(_ table: TableIdentifier) -> String {
            table.name.split(separator: ".").last.map(String.init) ?? table.name
        }
        let dropped = omitted.compactMap(\.identifier)
        // DuckDB ignores the case of names, even of quoted names.
        let all = tables.map(\.identifier) + dropped
        let byPart = Dictionary(grouping: all) { lastPart($0).lowercased() }
        let byName = Dictionary(grouping: all) { $0.description.lowercased() }
        func view(_ table: TableIdentifier) -> String {
            guard byPart[lastPart(table).lowercased()]?.count != 1 else {
                return quoted(lastPart(table), by: "\"")
            }
            let rivals = (byName[table.description.lowercased()] ?? []).map(\.description)
            let rank = rivals.count { $0 < table.description }
            return quoted(table.description + (rank > 0 ? " (\(rank + 1))" : ""), by: "\"")
        }
        let definitions = tables.map {
            "CREATE OR REPLACE VIEW \(view($0.identifier)) AS SELECT * FROM "
                + "iceberg_scan(\(quoted($0.location, by: "'")), snapshot_from_id => \($0.snapshotID));"
        }
        let lines =
            ["-- The tables at the tag \(tag). Run this file again for a newer tag."] + definitions
            + dropped.map {
                "DROP VIEW IF EXISTS \(view($0)); -- The JSON file beside this one has the reason."
            }
        return lines.joined(separator: "\n") + "\n"
    }
}
