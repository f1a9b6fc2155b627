// Checks a streams group through Kafka's Admin: StreamsAdministration members|empty BOOTSTRAP GROUP INPUT TABLE. The
// members are StreamsMember processes. Exits with 1 and the reason if a check fails.

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;

public class StreamsAdministration {
    private final Admin admin;
    private final String group;
    private final String input;
    private final String table;

    private StreamsAdministration(Admin admin, String... names) {
        this.admin = admin;
        group = names[2];
        input = names[3];
        table = names[4];
    }

    public static void main(String[] arguments) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", arguments[1]))) {
            var all = new StreamsAdministration(admin, arguments);
            if (arguments[0].equals("members")) {
                all.topology();
                all.members();
            } else {
                all.offsets();
                all.deletion();
            }
        }
    }

    private StreamsGroupDescription described() throws Exception {
        return admin.describeStreamsGroups(List.of(group)).describedGroups().get(group).get();
    }

    private Optional<GroupListing> listed() throws Exception {
        return admin.listGroups(ListGroupsOptions.forStreamsGroups()).all().get().stream()
            .filter(it -> it.groupId().equals(group)).findFirst();
    }

    private void topology() throws Exception {
        var found = described();
        var parts = found.subtopologies().stream()
            .collect(Collectors.toMap(StreamsGroupSubtopologyDescription::subtopologyId, Function.identity()));
        Main.expect(parts.keySet().equals(Set.of("0", "1")), found);
        String words = group + "-words-repartition", counts = group + "-counts-changelog";
        Main.expect(parts.get("0").sourceTopics().equals(List.of(input)), found);
        Main.expect(parts.get("0").repartitionSinkTopics().equals(List.of(words)), found);
        Main.expect(parts.get("1").sourceTopics().equals(List.of(table)), found);
        Main.expect(parts.get("1").repartitionSourceTopics().keySet().equals(Set.of(words)), found);
        Main.expect(parts.get("1").stateChangelogTopics().keySet().equals(Set.of(counts)), found);
        // The broker has created both topics, co-partitioned with the table that the words are joined with.
        int wanted = admin.describeTopics(List.of(table)).allTopicNames().get().get(table).partitions().size();
        for (var topic : admin.describeTopics(List.of(words, counts)).allTopicNames().get().values())
            Main.expect(topic.partitions().size() == wanted, topic);
    }

    private static Set<String> tasks(Collection<StreamsGroupMemberAssignment.TaskIds> tasks) {
        return tasks.stream().flatMap(it -> it.partitions().stream().map(n -> it.subtopologyId() + "_" + n))
            .collect(Collectors.toSet());
    }

    private void members() throws Exception {
        Administration.eventually(() -> described().groupState() == GroupState.STABLE);
        var found = described();
        Main.expect(found.groupEpoch() == found.targetAssignmentEpoch(), found);
        Main.expect(listed().orElseThrow().type().equals(Optional.of(GroupType.STREAMS)), listed());
        int active = 0;
        for (var member : found.members()) {
            Main.expect(member.memberEpoch() == found.groupEpoch() && !member.isClassic(), member);
            Main.expect(member.clientTags().equals(Map.of("zone", member.clientId())), member);
            Main.expect(member.assignment().equals(member.targetAssignment()), member);
            var mine = tasks(member.assignment().activeTasks());
            active += mine.size();
            mine.retainAll(tasks(member.assignment().standbyTasks()));
            Main.expect(mine.isEmpty(), "no member has a standby of its own active task: " + member);
        }
        int wanted = 0;
        for (var topic : admin.describeTopics(List.of(input, table)).allTopicNames().get().values())
            wanted += topic.partitions().size();
        Main.expect(active == wanted, found);
        Administration.refused(
            GroupNotEmptyException.class, () -> admin.deleteStreamsGroups(List.of(group)).all().get());
        Administration.refused(UnknownMemberIdException.class, () -> alter(0));
    }

    private Object alter(long offset) throws Exception {
        return admin.alterStreamsGroupOffsets(
            group, Map.of(new TopicPartition(input, 0), new OffsetAndMetadata(offset))).all().get();
    }

    private Map<TopicPartition, OffsetAndMetadata> committed() throws Exception {
        return admin.listStreamsGroupOffsets(Map.of(group, new ListStreamsGroupOffsetsSpec()))
            .partitionsToOffsetAndMetadata(group).get();
    }

    private void offsets() throws Exception {
        Main.expect(described().groupState() == GroupState.EMPTY, described());
        Main.expect(described().subtopologies().size() == 2, "what it processed is known yet");
        var first = new TopicPartition(input, 0);
        long end = admin.listOffsets(Map.of(first, OffsetSpec.latest())).all().get().get(first).offset();
        Main.expect(committed().get(first).offset() == end, committed());
        alter(1);
        Main.expect(committed().get(first).offset() == 1, committed());
        admin.deleteStreamsGroupOffsets(group, Set.of(first)).all().get();
        Main.expect(committed().get(first) == null, committed());
    }

    private void deletion() throws Exception {
        admin.deleteStreamsGroups(List.of(group)).all().get();
        Administration.refused(GroupIdNotFoundException.class, this::described);
        Main.expect(listed().isEmpty(), "it is gone");
    }
}
