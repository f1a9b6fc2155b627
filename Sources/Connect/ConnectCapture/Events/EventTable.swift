package import ConnectAPI
package import ConnectDatabase
internal import ConnectorKit

/// The topic and the schemas of the events of one version of a table.
package final class EventTable {
    package let name: TableName
    package private(set) var keyFields: [EventField]
    package private(set) var valueFields: [EventField] = []
    let topic: String
    private(set) var keySchema: Schema?
    private(set) var rowSchema = Schema.string
    private(set) var envelopeSchema = Schema.string

    private let sourceSchema: Schema
    private let settings: CaptureSettings
    private let warnings: TaskWarnings
    /// The columns for which an unrepresentable value has been reported. Each entry holds `warnings.removalCount` at
    /// the time of the report, so that the warning is set again after the warnings were cleared.
    private var reportedColumns: [Int: Int] = [:]

    /// Creates the schemas, and applies the column filters, masks and other column settings to `fields`.
    ///
    /// - Parameter key: The names of the columns that form the record key, in order.
    /// - Parameter sourceSchema: The schema of the events' field `source`.
    package init(
        _ name: TableName, fields: [EventField], key: [String], sourceSchema: Schema,
        environment: (settings: CaptureSettings, warnings: TaskWarnings)
    ) throws {
        (settings, warnings) = environment
        (self.name, self.sourceSchema) = (name, sourceSchema)
        topic = settings.topic(of: name)
        keyFields = key.compactMap { name in fields.first { $0.name == name } }
        for field in fields
        where try settings.includesColumn(field.name, of: name, formerPaths: field.formerPaths) {
            if let field = try applyingColumnSettings(to: field) { valueFields.append(field) }
        }
        if settings.copiesTables { try withholdHiddenValues(of: fields) }
        try buildSchemas()
        for field in valueFields
        where settings.widenedColumns.contains(field.name, ofType: field.type.name, in: name) {
            warnings.set(
                "columnWidened", about: "\(name).\(field.name)",
                "The column \(name).\(field.name) is stored as \(field.schema.kind == .string ? "text" : "a number"), "
                    + "because Iceberg's type for \(field.type.name) cannot hold all its values, or cannot be a key.",
                listsSubjects: true
            )
        }
        if settings.copiesTables, topic.utf8.count > SourceTopicName.lengthMax {
            warnings.onTableFailure?(name.description, SourceTopicName.lengthReason)
        }
    }

    /// Removes the fields that would reveal values which the settings hide. A migration can cause such fields at any
    /// time. The table stops if its copy would be wrong without the fields.
    private func withholdHiddenValues(of fields: [EventField]) throws {
        guard settings.hidesColumns, try settings.captures(name) else { return }
        let cause: String
        if let path = try fields.flatMap(\.formerPaths).first(
            where: settings.isColumnOfExcludedTable)
        {
            let table = path.split(separator: ".").dropLast().joined(separator: ".")
            cause =
                "The rows of \(name) come from the excluded table \(table). Exclude the new name too."
        } else if let hidden = keyFields.first(where: { key in
            !valueFields.contains { $0.name == key.name && $0.redaction == nil }
        }) {
            cause =
                "The column \(name).\(hidden.name) identifies the rows, but it is excluded or masked. "
                + "Exclude the table, or give it a primary key without that column."
        } else {
            return
        }
        (keyFields, valueFields) = ([], [])
        guard let stop = warnings.onTableFailure else { throw ConnectError(.failed, cause) }
        stop(name.description, cause)
    }

    /// With `verification.mode=copy`, widens a column that cannot hold its current value, and throws a retriable error.
    /// The task then connects again, converts the row again, and copies the table. Otherwise this method does nothing.
    package func widenIfPossible(_ field: EventField) throws(ConnectError) {
        guard settings.copiesTables, warnings.onTableFailure != nil,
            settings.widenedColumns.insert(field.name, ofType: field.type.name, in: name)
        else { return }
        settings.widenedColumns.tablesToCopy.insert(name.description)
        throw ConnectError(
            .retriable,
            "A value of \(name).\(field.name) does not fit the column's type, so the table is copied again."
        )
    }

    /// Stops the table, because its next event would be wrong. `EventWriter` then drops it and all later events.
    /// Returns false and does nothing if the user has set `event.converting.failure.handling.mode`.
    ///
    /// - Throws: if the table is being read for a verification, so that no repair writes the wrong event.
    package func stopUnlessTolerated(
        because cause: @autoclosure () -> String, remedy: @autoclosure () -> String
    ) throws -> Bool {
        guard settings.stopsTables else { return false }
        guard let stop = warnings.onTableFailure else {
            throw ConnectError(.failed, cause(), remedy: remedy())
        }
        stop(name.description, "\(cause()) \(remedy())")
        return true
    }

    /// Handles a value that a field's schema cannot represent, as `event.converting.failure.handling.mode` specifies.
    /// If this method returns, the caller replaces the value with null.
    package func reportUnrepresentable(_ field: EventField, _ cause: String, remedy: String) throws
    {
        if try stopUnlessTolerated(because: "\(cause) in \(name).\(field.name).", remedy: remedy) {
            return
        }
        let text = {
            "\(cause) in \(self.name).\(field.name), so the event contains null for that column. \(remedy)"
        }
        reportLostValue(text)
        switch settings[CaptureKeys.conversionFailures] {
        case .fail:
            throw ConnectError(.fatal, "\(cause) in \(name).\(field.name).", remedy: remedy)
        case .skip, nil: return
        case .warn:
            guard reportedColumns[field.index] != warnings.removalCount else { return }
            reportedColumns[field.index] = warnings.removalCount
            warnings.set("valueReplacedByNull", about: "\(name).\(field.name)", text())
        }
    }

    /// Reports that a change event lacks the real value of a column.
    ///
    /// - During normal capture, the report usually schedules a verification, which compares the table with its Kafka
    ///   topic.
    /// - A verification also converts rows to change events. For such an event, the report records that some of the
    ///   table's values could not be compared.
    package func reportLostValue(_ cause: () -> String) {
        warnings.onLostValue?(name.description, cause)
    }

    /// Makes the fields of a required column optional, so that an event can contain null for the column.
    package func makeColumnOptional(_ index: Int) throws {
        for position in keyFields.indices where keyFields[position].index == index {
            keyFields[position].schema = keyFields[position].schema.optional()
        }
        for position in valueFields.indices where valueFields[position].index == index {
            valueFields[position].schema = valueFields[position].schema.optional()
        }
        try buildSchemas()
    }

    /// A row with arbitrary values, which stands in for a real row if the table is empty.
    ///
    /// The Connect worker needs one row before it can compare a table with the table's Kafka topic. It passes the row
    /// through the connector's transforms to learn which field of a Kafka record holds which column.
    package var sampleRow: EventRow {
        EventRow(
            key: keyFields.map { Self.sampleValue(of: $0.schema) },
            values: valueFields.map { Self.sampleValue(of: $0.schema) })
    }

    private static func sampleValue(of schema: Schema) -> Value {
        switch schema.logicalType {
        case .decimal(let scale): return .decimal(BigDecimal(unscaled: 0, scale: scale))
        case .date: return .date(0)
        case .time: return .time(0)
        case .timestamp: return .timestamp(0)
        case nil: break
        }
        let isTime = schema.name?.hasPrefix("io.debezium.time.") == true
        return switch schema.kind {
        case .boolean: .boolean(false)
        case .int8: .int8(0)
        case .int16: .int16(0)
        case .int32: .int32(0)
        case .int64: .int64(0)
        case .float32: .float32(0)
        case .float64: .float64(0)
        case .string: .string(isTime ? "1970-01-01T00:00:00Z" : "1")
        case .bytes: .bytes([0])
        case .array: .array([])
        case .map: .map([])
        case .struct:
            .struct(Struct(schema, values: schema.fields.map { sampleValue(of: $0.schema) }))
        }
    }

    private func buildSchemas() throws {
        let prefix = [settings[CaptureKeys.topicPrefix], name.description].joined(separator: ".")
        func schemaName(_ suffix: String) -> String {
            settings[CaptureKeys.schemaNames].adjust("\(prefix).\(suffix)", allowsDots: true)
        }
        func structSchema(_ suffix: String, _ columns: [EventField]) throws -> Schema {
            var builder = SchemaBuilder(
                .struct, name: schemaName(suffix), isOptional: suffix == "Value")
            let adjustment = settings[CaptureKeys.fieldNames]
            for column in columns {
                builder.addField(adjustment.adjust(column.name, allowsDots: false), column.schema)
            }
            guard Set(builder.fields.map(\.name)).count == columns.count else {
                throw ConnectError(
                    .fatal, "Two columns of \(name) have the same field name.",
                    remedy: "Set field.name.adjustment.mode=avro_unicode, or exclude a column.")
            }
            return builder.build()
        }
        keySchema = keyFields.isEmpty ? nil : try structSchema("Key", keyFields)
        rowSchema = try structSchema("Value", valueFields)
        envelopeSchema = EventSchemas.envelope(
            name: schemaName("Envelope"), row: rowSchema, source: sourceSchema)
    }

    /// Returns nil if a copy must omit the field, because its mask does not apply to its type.
    private func applyingColumnSettings(to field: EventField) throws -> EventField? {
        var field = field
        let path = "\(name).\(field.name)"
        let paths = [path] + field.formerPaths
        let rule = try settings.redactions.first { rule in
            try paths.contains { try rule.columns.matches($0) }
        }
        if let rule {
            field.apply(rule.redaction)
            if settings.copiesTables {
                let warning =
                    "The copy omits the masked column \(path), because its type \(field.type.name) is not text."
                warnings.set(
                    "columnNotRedacted", about: path, field.redaction == nil ? warning : nil)
                guard field.redaction != nil else { return nil }
            } else if keyFields.contains(where: { $0.name == field.name }) {
                warnings.set(
                    "keyNotRedacted", about: path,
                    "The record keys have the original values of \(path), because a mask applies only to an event's "
                        + "value. To hide the values, choose other columns with message.key.columns."
                )
            } else if field.redaction == nil {
                warnings.set(
                    "columnNotRedacted", about: path,
                    "The column \(path) is not masked or truncated, because its type \(field.type.name) is not text. "
                        + "To hide the values, add the column to column.exclude.list.")
            }
        }
        if try settings[CaptureKeys.columnsWithType].matches(path)
            || settings[CaptureKeys.typesWithType].matches("\(name).\(field.type.name)")
        {
            field.addSourceTypeParameters()
        }
        return field
    }
}
