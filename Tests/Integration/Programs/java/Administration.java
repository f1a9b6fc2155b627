// Calls every method of Kafka's Admin: Administration served|unserved BOOTSTRAP TOPIC. Exits with 1 and the reason if a
// supported call has no effect, or if an unsupported call does not fail immediately.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Administration {
    private final Admin admin;
    private final String bootstrap;
    private final String topic;
    private final TopicPartition first;

    private Administration(Admin admin, String bootstrap, String topic) {
        this.admin = admin;
        this.bootstrap = bootstrap;
        this.topic = topic;
        first = new TopicPartition(topic, 0);
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[1]);
        try (var admin = Admin.create(settings)) {
            var all = new Administration(admin, arguments[1], arguments[2]);
            if (arguments[0].equals("unserved")) {
                all.unserved();
                return;
            }
            all.topics();
            all.settings();
            all.records();
            all.replicas();
            all.groups();
            all.cluster();
            all.quotas();
            all.credentials();
            admin.deleteTopics(TopicCollection.ofTopicNames(List.of(arguments[2]))).all().get();
            refused(UnknownTopicOrPartitionException.class,
                () -> admin.deleteTopics(List.of(arguments[2])).all().get());
        }
    }

    static void refused(Class<? extends Exception> by, Callable<?> call) throws Exception {
        Object answer;
        try {
            answer = call.call();
        } catch (ExecutionException error) {
            if (by.isInstance(error.getCause())) return;
            throw error;
        }
        Main.expect(false, by.getSimpleName() + " instead of " + answer);
    }

    /** Metadata changes reach the other brokers shortly after the broker that handled the request. */
    static void eventually(Callable<Boolean> condition) throws Exception {
        long limit = System.nanoTime() + Duration.ofSeconds(15).toNanos();
        while (true) {
            try {
                if (condition.call()) return;
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof InvalidMetadataException)) throw error;
            }
            Main.expect(System.nanoTime() < limit, "all brokers know after 15 s");
            Thread.sleep(10);
        }
    }

    private void topics() throws Exception {
        var wanted = new NewTopic(topic, 2, (short) 3).configs(Map.of("retention.ms", "100000"));
        var made = admin.createTopics(List.of(wanted));
        var id = made.topicId(topic).get();
        var retention = made.config(topic).get().get("retention.ms").value();
        Main.expect(retention.equals("100000"), "the settings of what was made are told");
        refused(TopicExistsException.class, () -> admin.createTopics(List.of(wanted)).all().get());
        refused(InvalidReplicationFactorException.class,
            () -> admin.createTopics(List.of(new NewTopic("x", 1, (short) 4))).all().get());
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
        refused(InvalidPartitionsException.class,
            () -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(1))).all().get());
        var one = new DescribeTopicsOptions().partitionSizeLimitPerResponse(1);
        eventually(() -> {
            var described = admin.describeTopics(List.of(topic), one).allTopicNames().get().get(topic);
            return described.topicId().equals(id) && described.partitions().size() == 3;
        });
        var ids = TopicCollection.ofTopicIds(List.of(id));
        eventually(() -> admin.describeTopics(ids).allTopicIds().get().get(id).name().equals(topic));
        refused(UnknownTopicIdException.class,
            () -> admin.describeTopics(
                TopicCollection.ofTopicIds(List.of(Uuid.randomUuid()))).allTopicIds().get());
        eventually(() -> admin.listTopics().names().get().contains(topic));
    }

    private void settings() throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        var shorter = new AlterConfigOp(new ConfigEntry("retention.ms", "50000"), AlterConfigOp.OpType.SET);
        var compact = new AlterConfigOp(new ConfigEntry("cleanup.policy", "compact"), AlterConfigOp.OpType.APPEND);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(shorter, compact))).all().get();
        eventually(() -> {
            var found = admin.describeConfigs(List.of(resource)).all().get().get(resource);
            return found.get("retention.ms").value().equals("50000")
                && found.get("cleanup.policy").value().equals("delete,compact");
        });
        var back = new AlterConfigOp(new ConfigEntry("cleanup.policy", null), AlterConfigOp.OpType.DELETE);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(back))).all().get();
        var group = new ConfigResource(ConfigResource.Type.GROUP, topic);
        var longer = new AlterConfigOp(
            new ConfigEntry("consumer.session.timeout.ms", "50000"), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(group, List.of(longer))).all().get();
        eventually(() -> admin.listConfigResources().all().get().contains(group));
        var broker = new ConfigResource(ConfigResource.Type.BROKER, "2");
        var id = admin.describeConfigs(List.of(broker)).all().get().get(broker).get("node.id");
        Main.expect(id.value().equals("2"), "each broker tells its own settings");
    }

    private void records() throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (long time : new long[] {1000, 9000, 5000})
                producer.send(new ProducerRecord<>(topic, 0, time, "key", "value")).get();
        }
        Map<OffsetSpec, Long> positions = Map.of(
            OffsetSpec.earliest(), 0L, OffsetSpec.latest(), 3L, OffsetSpec.maxTimestamp(), 1L,
            OffsetSpec.forTimestamp(1001), 1L, OffsetSpec.forTimestamp(9001), -1L,
            OffsetSpec.earliestLocal(), 0L, OffsetSpec.latestTiered(), -1L);
        for (var position : positions.entrySet()) {
            long offset = admin.listOffsets(Map.of(first, position.getKey())).all().get().get(first).offset();
            Main.expect(offset == position.getValue(), position + ", not " + offset);
        }
        var producers = admin.describeProducers(List.of(first)).all().get().get(first).activeProducers();
        Main.expect(producers.size() == 1 && producers.get(0).lastSequence() == 2, producers);
        var deleted = admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).lowWatermarks();
        Main.expect(deleted.get(first).get().lowWatermark() == 2, "two are deleted");
        refused(OffsetOutOfRangeException.class,
            () -> admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(9))).all().get());
    }

    private void replicas() throws Exception {
        var here = new TopicPartitionReplica(topic, 0, 1);
        var place = admin.describeReplicaLogDirs(List.of(here)).all().get().get(here);
        String directory = place.getCurrentReplicaLogDir();
        var directories = admin.describeLogDirs(List.of(1)).allDescriptions().get().get(1);
        Main.expect(directories.containsKey(directory), directory);
        admin.alterReplicaLogDirs(Map.of(here, directory)).all().get();
        refused(LogDirNotFoundException.class,
            () -> admin.alterReplicaLogDirs(Map.of(here, "/nowhere")).all().get());
        var two = Optional.of(new NewPartitionReassignment(List.of(3, 2)));
        admin.alterPartitionReassignments(Map.of(first, two)).all().get();
        eventually(() -> admin.listPartitionReassignments(Set.of(first)).reassignments().get().isEmpty());
        refused(NoReassignmentInProgressException.class,
            () -> admin.alterPartitionReassignments(Map.of(first, Optional.empty())).all().get());
        var elected = admin.electLeaders(ElectionType.PREFERRED, Set.of(first)).partitions().get().get(first);
        Main.expect(elected.isEmpty() || elected.get() instanceof ElectionNotNeededException, elected);
    }

    private void groups() throws Exception {
        admin.alterConsumerGroupOffsets(topic, Map.of(first, new OffsetAndMetadata(2, "why"))).all().get();
        var offsets = admin.listConsumerGroupOffsets(topic).partitionsToOffsetAndMetadata().get();
        Main.expect(offsets.equals(Map.of(first, new OffsetAndMetadata(2, "why"))), offsets);
        var groups = admin.listGroups().all().get();
        Main.expect(groups.stream().anyMatch(it -> it.groupId().equals(topic)), groups);
        var group = admin.describeConsumerGroups(List.of(topic)).all().get().get(topic);
        Main.expect(group.members().isEmpty(), group);
        admin.deleteConsumerGroupOffsets(topic, Set.of(first)).all().get();
        refused(GroupIdNotFoundException.class, () -> admin.describeClassicGroups(List.of("none")).all().get());
        refused(GroupIdNotFoundException.class, () -> admin.deleteConsumerGroups(List.of("none")).all().get());
    }

    private void cluster() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeFencedBrokers(true));
        Main.expect(cluster.nodes().get().size() == 3, "there are three brokers");
        var quorum = admin.describeMetadataQuorum().quorumInfo().get();
        Main.expect(quorum.voters().size() == 3, quorum);
        refused(ApiException.class, () -> admin.removeRaftVoter(9, Uuid.randomUuid()).all().get());
        refused(BrokerIdNotRegisteredException.class, () -> admin.unregisterBroker(9).all().get());
        var features = admin.describeFeatures().featureMetadata().get().supportedFeatures();
        short level = features.get("metadata.version").maxVersion();
        refused(InvalidUpdateVersionException.class, () -> admin.updateFeatures(Map.of("metadata.version",
            new FeatureUpdate((short) (level + 1), FeatureUpdate.UpgradeType.UPGRADE))).all().get());
    }

    private void quotas() throws Exception {
        var ann = new ClientQuotaEntity(Map.of("user", "ann " + topic));
        admin.alterClientQuotas(List.of(new ClientQuotaAlteration(
            ann, List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1e6))))).all().get();
        var filter = ClientQuotaFilter.containsOnly(
            List.of(ClientQuotaFilterComponent.ofEntity("user", "ann " + topic)));
        Map<String, Double> limits = Map.of();
        // The change reaches each broker at a different time.
        for (int n = 0; n < 100 && limits.isEmpty(); n++) {
            limits = admin.describeClientQuotas(filter).entities().get().getOrDefault(ann, Map.of());
            Thread.sleep(limits.isEmpty() ? 50 : 0);
        }
        Main.expect(limits.equals(Map.of("producer_byte_rate", 1e6)), limits);
        refused(InvalidRequestException.class, () -> admin.alterClientQuotas(List.of(new ClientQuotaAlteration(
            ann, List.of(new ClientQuotaAlteration.Op("nonsense", 1.0))))).all().get());
        admin.alterClientQuotas(List.of(new ClientQuotaAlteration(
            ann, List.of(new ClientQuotaAlteration.Op("producer_byte_rate", null))))).all().get();
    }

    private void credentials() throws Exception {
        var user = "cy " + topic;
        var info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192);
        admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(user, info, "secret"))).all().get();
        UserScramCredentialsDescription found = null;
        for (int n = 0; n < 100 && found == null; n++) {
            found = admin.describeUserScramCredentials().all().get().get(user);
            Thread.sleep(found == null ? 50 : 0);
        }
        Main.expect(found != null && found.credentialInfos().equals(List.of(info)), found);
        var deletion = new UserScramCredentialDeletion(user, ScramMechanism.SCRAM_SHA_512);
        admin.alterUserScramCredentials(List.of(deletion)).all().get();
        refused(ResourceNotFoundException.class,
            () -> admin.alterUserScramCredentials(List.of(deletion)).all().get());
    }

    /** Calls that are unsupported or need authentication must fail, in the client if ApiVersions rules them out. */
    private void unserved() throws Exception {
        var rule = new AclBinding(
            new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL),
            new AccessControlEntry("User:ann", "*", AclOperation.READ, AclPermissionType.ALLOW));
        List<Callable<?>> aclCalls = List.of(
            () -> admin.describeAcls(AclBindingFilter.ANY).values().get(),
            () -> admin.createAcls(List.of(rule)).all().get(),
            () -> admin.deleteAcls(List.of(AclBindingFilter.ANY)).all().get());
        List<Callable<?>> tokenCalls = List.of(
            () -> admin.createDelegationToken().delegationToken().get(),
            () -> admin.renewDelegationToken(new byte[1]).expiryTimestamp().get(),
            () -> admin.expireDelegationToken(new byte[1]).expiryTimestamp().get(),
            () -> admin.describeDelegationToken().delegationTokens().get());
        // The client does not retry after these errors.
        for (var call : aclCalls) refused(SecurityDisabledException.class, call);
        for (var call : tokenCalls) refused(UnsupportedByAuthenticationException.class, call);
    }
}
