// Checks share groups through Kafka's Admin: ShareAdministration BOOTSTRAP TOPIC GROUP. The topic must have three
// partitions. Exits with 1 and the reason if a check fails.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ShareAdministration {
    private static final int RECORDS = 10;

    private final Admin admin;
    private final String bootstrap;
    private final String topic;
    private final String group;

    private ShareAdministration(Admin admin, String... names) {
        this.admin = admin;
        bootstrap = names[0];
        topic = names[1];
        group = names[2];
    }

    public static void main(String[] arguments) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            var all = new ShareAdministration(admin, arguments);
            all.write();
            all.members();
            all.offsets();
            all.deletion();
        }
    }

    private void write() throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < 3 * RECORDS; n++) producer.send(new ProducerRecord<>(topic, n % 3, null, "" + n));
        }
    }

    private ShareGroupDescription described() throws Exception {
        return admin.describeShareGroups(List.of(group)).describedGroups().get(group).get();
    }

    private Set<TopicPartition> assigned() throws Exception {
        return described().members().stream().flatMap(it -> it.assignment().topicPartitions().stream())
            .collect(Collectors.toSet());
    }

    private Optional<GroupListing> listed(ListGroupsOptions options) throws Exception {
        return admin.listGroups(options).all().get().stream().filter(it -> it.groupId().equals(group)).findFirst();
    }

    private void members() throws Exception {
        Administration.refused(GroupIdNotFoundException.class, this::described);
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap, "group.id", group, "client.id", "sharing", "client.rack", "a");
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            Administration.eventually(() -> {
                consumer.poll(Duration.ofMillis(100));
                return listed(ListGroupsOptions.forShareGroups()).isPresent() && assigned().size() == 3;
            });
            var found = described();
            Main.expect(found.groupState() == GroupState.STABLE, found);
            Main.expect(found.groupEpoch() == found.targetAssignmentEpoch(), found);
            var member = found.members().iterator().next();
            Main.expect(member.clientId().equals("sharing"), member);
            Main.expect(member.rackId().equals(Optional.of("a")), member);
            Administration.refused(GroupNotEmptyException.class, () -> alter(0, 3));
            Administration.refused(
                GroupNotEmptyException.class, () -> admin.deleteShareGroups(List.of(group)).all().get());
        }
        Main.expect(described().groupState() == GroupState.EMPTY, "its last member has left");
        var listing = listed(new ListGroupsOptions()).orElseThrow();
        Main.expect(listing.type().equals(Optional.of(GroupType.SHARE)), listing);
        Main.expect(listing.groupState().equals(Optional.of(GroupState.EMPTY)), listing);
        Main.expect(listed(ListGroupsOptions.forConsumerGroups()).isEmpty(), "it is no consumer group");
    }

    private Object alter(int partition, long offset) throws Exception {
        return admin.alterShareGroupOffsets(group, Map.of(new TopicPartition(topic, partition), offset)).all().get();
    }

    private Map<TopicPartition, SharePartitionOffsetInfo> known() throws Exception {
        return admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
            .partitionsToOffsetInfo(group).get();
    }

    private void offsets() throws Exception {
        // Moves the offsets forward and back again.
        alter(0, 8);
        alter(0, 3);
        alter(1, RECORDS);
        Administration.refused(UnknownTopicOrPartitionException.class, () -> alter(3, 0));
        var found = known();
        var begun = found.get(new TopicPartition(topic, 0));
        Main.expect(begun.startOffset() == 3, found);
        Main.expect(begun.lag().equals(Optional.of(RECORDS - 3L)), found);
        Main.expect(found.get(new TopicPartition(topic, 1)).lag().equals(Optional.of(0L)), found);
        admin.deleteShareGroupOffsets(group, Set.of(topic)).all().get();
        Main.expect(known().values().stream().allMatch(it -> it == null), known());
        Administration.refused(
            UnknownTopicOrPartitionException.class, () -> admin.deleteShareGroupOffsets(group, Set.of(topic)).all().get());
    }

    private void deletion() throws Exception {
        alter(0, 3);
        admin.deleteShareGroups(List.of(group)).all().get();
        Administration.refused(GroupIdNotFoundException.class, this::described);
        Main.expect(listed(new ListGroupsOptions()).isEmpty(), "it is gone");
        Administration.refused(
            GroupIdNotFoundException.class, () -> admin.deleteShareGroups(List.of(group)).all().get());
        // A new group with the same name inherits no state.
        alter(1, 4);
        Main.expect(known().size() == 1, known());
    }
}
