public import Model

extension SchemaStore {
    /// The version number that selects the latest version.
    static let latest: Int32 = -1

    /// Calls `visit` once for each schema ID and each subject that uses the ID, in no particular order. Soft-deleted
    /// versions are included. The subject name is passed without its context.
    public func forEachRegistration(_ visit: (_ id: Int32, _ guid: UUID?, Identifier) -> Void) {
        for (id, uses) in registrations.entries {
            for use in uses {
                for subject in use.versions.keys { visit(id, use.schema.guid, subject) }
            }
        }
    }

    func registration(of id: Int32, in context: Identifier) -> Registration? {
        registrations[id]?.first { $0.context == context }
    }

    /// Returns the index of a version in its subject's version list, or the index at which it would be inserted.
    func position(of place: SubjectVersion) -> Int {
        let versions = subjects[place.subject] ?? []
        var (low, high) = (0, versions.count)
        while low < high {
            let middle = (low + high) / 2
            if versions[middle].version < place.version { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Returns a version, even if it is soft-deleted.
    func version(at place: SubjectVersion) -> StoredVersion? {
        let found = subjects[place.subject]?.dropFirst(position(of: place)).first
        return found?.version == place.version ? found : nil
    }

    /// Returns the version with this number, which may be `latest`.
    func version(_ number: Int32, of subject: Subject, includingDeleted: Bool = false)
        -> StoredVersion?
    {
        guard number != Self.latest else {
            return subjects[subject]?.last { includingDeleted || !$0.isDeleted }
        }
        let found = version(at: SubjectVersion(subject: subject, version: number))
        return includingDeleted || found?.isDeleted == false ? found : nil
    }

    /// Returns the versions of a subject that are not soft-deleted, in ascending order.
    func liveVersions(of subject: Subject) -> [StoredVersion] {
        subjects[subject]?.filter { !$0.isDeleted } ?? []
    }

    /// Returns all versions of a subject or of a context, in ascending order.
    func versions(in scope: Subject) -> [StoredVersion] {
        guard scope.name.isEmpty else { return subjects[scope] ?? [] }
        return subjects.entries.filter { $0.key.context == scope.context }.sorted {
            $0.key < $1.key
        }.flatMap(\.value)
    }

    /// Returns the subject versions that use a schema ID, in ascending order.
    func versions(of registration: Registration) -> [StoredVersion] {
        let places = registration.versions.flatMap { name, numbers in
            numbers.map {
                SubjectVersion(
                    subject: Subject(context: registration.context, name: name), version: $0)
            }
        }
        return places.sorted().compactMap(version(at:))
    }

    /// Returns the versions that refer to a version and are not soft-deleted, in ascending order.
    func liveReferrers(of place: SubjectVersion) -> [StoredVersion] {
        (referrers[place] ?? []).sorted().compactMap(version(at:)).filter { !$0.isDeleted }
    }

    /// Returns the configuration that applies to a subject or a context.
    func effectiveConfig(of scope: Subject, defaults: SubjectConfig) -> SubjectConfig {
        Self.enclosingScopes(around: scope).reversed().reduce(defaults) {
            (configs[$1] ?? SubjectConfig()).inheritingUnsetValues($0)
        }
    }

    /// Returns the mode that applies to a subject or a context.
    func effectiveMode(of scope: Subject) -> SubjectMode {
        let layers = Self.enclosingScopes(around: scope).compactMap { modes[$0] }
        if layers.contains(.readOnlyOverride) || modes[.root] == .readOnlyOverride {
            return .readOnlyOverride
        }
        return layers.first ?? .readWrite
    }

    /// Returns `scope` and the scopes that enclose it, from the narrowest to the widest.
    private static func enclosingScopes(around scope: Subject) -> [Subject] {
        [scope, scope.contextScope, Subject(context: Subject.globalContext, name: "")]
    }
}
