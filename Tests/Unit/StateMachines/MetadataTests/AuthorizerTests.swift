import Metadata
import Model
import Testing

@Suite("Authorizer")
struct AuthorizerTests {
    private let ann: Identifier = "User:ann"
    private let bob: Identifier = "User:bob"
    private let here: Identifier = "10.0.0.1"

    private func authorizer(_ rules: [AclBinding], isOpen: Bool = false) -> Authorizer {
        Authorizer(
            Authorizer.Settings(superUsers: ["User:root"], allowsEveryoneIfNoAclFound: isOpen),
            rules)
    }

    @Test func `super users may do everything and other users only what an ACL allows`() {
        let rules = authorizer([AclBinding(.allow, ann, .read, on: .topic, "t")])
        #expect(rules.allows("User:root", from: here, to: .delete, .topic, "t"))
        #expect(rules.allows(ann, from: here, to: .read, .topic, "t"))
        #expect(!rules.allows(ann, from: here, to: .write, .topic, "t"))
        #expect(!rules.allows(ann, from: here, to: .read, .topic, "other"))
        #expect(!rules.allows(ann, from: here, to: .read, .group, "t"))
        #expect(!rules.allows(bob, from: here, to: .read, .topic, "t"))
    }

    @Test func `only super users are authorized before the ACLs are loaded`() {
        for isOpen in [true, false] {
            let early = Authorizer(
                beforeAclsLoaded: .init(
                    superUsers: ["User:root"], allowsEveryoneIfNoAclFound: isOpen))
            #expect(early.allows("User:root", from: here, to: .delete, .topic, "t"))
            for operation in AclOperation.allCases {
                #expect(!early.allows(ann, from: here, to: operation, .cluster, "kafka-cluster"))
            }
            #expect(!early.allowsAnyResource(ann, from: here, to: .write, .topic))
        }
    }

    @Test func `a DENY ACL takes precedence over an ALLOW ACL regardless of its resource pattern`()
    {
        for denied in [
            AclBinding(.deny, ann, .write, on: .topic, "orders"),
            AclBinding(
                .deny, AclBinding.wildcardPrincipal, .write, on: .topic, AclBinding.wildcard),
            AclBinding(.deny, ann, .all, on: .topic, "ord", pattern: .prefixed),
            AclBinding(.deny, ann, from: here, .write, on: .topic, "orders"),
        ] {
            let rules = authorizer([
                AclBinding(.allow, ann, .all, on: .topic, "orders"), denied,
                AclBinding(.allow, ann, .all, on: .topic, "o", pattern: .prefixed),
            ])
            #expect(!rules.allows(ann, from: here, to: .write, .topic, "orders"), "\(denied)")
        }
    }

    @Test func `ACLs match by host, name prefix and wildcard`() {
        let rules = authorizer([
            AclBinding(.allow, ann, from: here, .read, on: .topic, AclBinding.wildcard),
            AclBinding(.allow, bob, .read, on: .topic, "ö", pattern: .prefixed),
        ])
        #expect(rules.allows(ann, from: here, to: .read, .topic, "anything"))
        #expect(!rules.allows(ann, from: "10.0.0.2", to: .read, .topic, "anything"))
        #expect(rules.allows(bob, from: here, to: .read, .topic, "örtlich"))
        #expect(!rules.allows(bob, from: here, to: .read, .topic, "o"))
    }

    @Test func `an ALLOW ACL implies the matching describe operation but a DENY ACL does not`() {
        for operation in [AclOperation.read, .write, .delete, .alter, .describe, .all] {
            let rules = authorizer([AclBinding(.allow, ann, operation, on: .topic, "t")])
            #expect(rules.allows(ann, from: here, to: .describe, .topic, "t"), "\(operation)")
        }
        let settings = authorizer([AclBinding(.allow, ann, .alterConfigs, on: .topic, "t")])
        #expect(settings.allows(ann, from: here, to: .describeConfigs, .topic, "t"))
        #expect(!settings.allows(ann, from: here, to: .describe, .topic, "t"))
        let denied = authorizer([
            AclBinding(.allow, ann, .describe, on: .topic, "t"),
            AclBinding(.deny, ann, .read, on: .topic, "t"),
        ])
        #expect(denied.allows(ann, from: here, to: .describe, .topic, "t"))
    }

    @Test func `allow.everyone.if.no.acl.found applies only to resources that have no ACL`() {
        let rules = authorizer([AclBinding(.allow, ann, .read, on: .topic, "t")], isOpen: true)
        #expect(rules.allows(bob, from: here, to: .write, .topic, "free"))
        #expect(!rules.allows(bob, from: here, to: .read, .topic, "t"))
        #expect(!rules.allows(ann, from: here, to: .write, .topic, "t"))
    }

    @Test
    func
        `allow.everyone.if.no.acl.found grants CLUSTER_ACTION only while the cluster has no ACL`()
    {
        func may(_ operation: AclOperation, _ rules: AclBinding...) -> Bool {
            authorizer(rules, isOpen: true).allows(
                AclBinding.anonymous, from: here, to: operation, .cluster, "kafka-cluster")
        }
        let administrator = AclBinding(.allow, ann, .all, on: .cluster, "kafka-cluster")
        #expect(may(.clusterAction))
        #expect(!may(.clusterAction, administrator) && !may(.alter, administrator))
        #expect(
            !may(
                .clusterAction,
                AclBinding(.allow, ann, .clusterAction, on: .cluster, "kafka-cluster")))
        let denial = AclBinding(
            .deny, AclBinding.wildcardPrincipal, from: here, .all, on: .cluster, "kafka-cluster")
        #expect(!may(.clusterAction, denial))
    }

    @Test func `the authorizer reports whether a principal may write to at least one topic`() {
        let one = authorizer([AclBinding(.allow, ann, .write, on: .topic, "t")])
        #expect(one.allowsAnyResource(ann, from: here, to: .write, .topic))
        #expect(!one.allowsAnyResource(bob, from: here, to: .write, .topic))
        #expect(authorizer([], isOpen: true).allowsAnyResource(bob, from: here, to: .write, .topic))
        #expect(!authorizer([]).allowsAnyResource(bob, from: here, to: .write, .topic))
        let denied = authorizer([
            AclBinding(.allow, ann, .write, on: .topic, "t"),
            AclBinding(.deny, ann, .write, on: .topic, AclBinding.wildcard),
        ])
        #expect(!denied.allowsAnyResource(ann, from: here, to: .write, .topic))
    }

    @Test func `an ACL host in CIDR notation matches IPv4 and IPv6 addresses in its range`() {
        let rules = authorizer([
            AclBinding(.allow, ann, from: "10.1.0.0/12", .read, on: .topic, "t"),
            AclBinding(.deny, ann, from: "10.2.3.4/32", .read, on: .topic, "t"),
            AclBinding(.allow, ann, from: "2001:db8::/33", .read, on: .topic, "t"),
            AclBinding(.allow, bob, from: "0.0.0.0/0", .read, on: .topic, "t"),
            AclBinding(.allow, bob, from: "no/network", .write, on: .topic, "t"),
        ])
        func may(_ principal: Identifier, _ host: Identifier) -> Bool {
            rules.allows(principal, from: host, to: .read, .topic, "t")
        }
        #expect(may(ann, "10.0.0.1") && may(ann, "10.15.255.255"))
        #expect(!may(ann, "10.16.0.0") && !may(ann, "11.1.0.0") && !may(ann, "10.2.3.4"))
        #expect(may(ann, "2001:db8:0:0:0:0:0:1") && may(ann, "2001:db8:7fff:0:0:0:0:1"))
        #expect(!may(ann, "2001:db8:8000:0:0:0:0:1") && !may(ann, "unknown"))
        #expect(may(bob, "192.168.1.1") && !may(bob, "0:0:0:0:0:0:0:1"))
        #expect(!rules.allows(bob, from: "no", to: .write, .topic, "t"))
        #expect(rules.allowsAnyResource(ann, from: "10.0.0.1", to: .read, .topic))
    }
}
