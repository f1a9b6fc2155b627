/// The remedies that are suggested when a cluster does not meet a requirement of the `ProductionChecklist`.
extension Remedy {
    static let encryptListeners = keepingData(
        "give each node a key store, and replace each plaintext listener with an SSL or SASL_SSL listener; "
            + "first request a certificate for the node",
        run: "openssl req -newkey rsa:2048 -nodes -subj /CN=HOST -addext subjectAltName=DNS:HOST "
            + "-keyout node.key -out node.csr")

    static let authenticateListeners = keepingData(
        "use SASL_SSL, or SSL with ssl.client.auth=required, on every listener; for SASL, first create a user "
            + "for the nodes and for each application",
        run: "martlet configs --alter --entity-type users --entity-name USER "
            + "--add-config 'SCRAM-SHA-512=[password=PASSWORD]'")

    static let enableAuthorizer = keepingData(
        "once all clients authenticate, enable the authorizer on every node; after the restart, every user "
            + "except the super users needs ACLs",
        run:
            "printf '\\n%s' authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer "
            + "allow.everyone.if.no.acl.found=false 'super.users=User:NODE_USER;User:ADMIN' '' >> FILE"
    )

    static let assignRacks = keepingData(
        "place the brokers in at least three zones, set the zone of each broker, and restart the brokers one "
            + "at a time",
        run: "printf '\\n%s' broker.rack=ZONE '' >> FILE")

    static let raiseReplicationDefaults = keepingData(
        "once the cluster has three brokers, set these defaults for new topics on every node, and restart the "
            + "nodes one at a time",
        run: "printf '\\n%s' default.replication.factor=3 offsets.topic.replication.factor=3 "
            + "transaction.state.log.replication.factor=3 transaction.state.log.min.isr=2 "
            + "share.coordinator.state.topic.replication.factor=3 share.coordinator.state.topic.min.isr=2 "
            + "'' >> FILE")

    static let requireTwoInSyncReplicas = keepingData(
        "once every topic has three replicas, require two replicas for each write",
        run: "martlet configs --alter --entity-type brokers --entity-default "
            + "--add-config min.insync.replicas=2,unclean.leader.election.enable=false")

    static let runBackup = keepingData(
        "set console.backup.url=http://HOST:9700 on the brokers, and run a backup as a service on that host",
        run: "martlet backup run --to URL --retention P7D --http-listener HOST:9700")

    static let monitorNodes = keepingData(
        "let Prometheus scrape /metrics on every node; to open a port for Prometheus, add this setting and "
            + "restart the node",
        run: "printf '\\n%s' metrics.listener=HOST:9404 '' >> FILE")
}
