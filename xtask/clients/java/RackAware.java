// Checks `partitioner.rack.aware` of Java's producer, for `cargo xtask compat racks`:
//
//     RackAware BROKERS
//
// The brokers 1 to 3 must be in the racks rack-1 to rack-3.

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

final class RackAware {
    private static final String TOPIC = "racks";
    private static final Set<String> ALL = Set.of("rack-1", "rack-2", "rack-3");
    // The partitioner chooses about a hundred times, so it misses no rack by chance.
    private static final int RECORDS = 1000;
    private static final String VALUE = "v".repeat(100);

    public static void main(String[] arguments) throws Exception {
        var brokers = arguments[0];
        var replicas = Map.of(0, List.of(1, 2, 3), 1, List.of(2, 3, 1), 2, List.of(3, 1, 2));
        try (var admin = Admin.create(Map.of("bootstrap.servers", brokers))) {
            admin.createTopics(List.of(new NewTopic(TOPIC, replicas))).all().get();
        }
        check(brokers, "rack-1", true, true, ALL);
        check(brokers, "rack-1", false, false, ALL);
        check(brokers, "elsewhere", true, false, ALL);
        for (var rack : ALL) {
            check(brokers, rack, true, false, Set.of(rack));
        }
    }

    // Fails unless the leaders that got records are in exactly the expected racks.
    private static void check(String brokers, String rack, boolean isAware, boolean hasKeys,
            Set<String> expected) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "client.rack", rack,
            "partitioner.rack.aware", isAware, "batch.size", 1024);
        var text = new StringSerializer();
        var byRack = new TreeMap<String, Integer>();
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            var racks = new TreeMap<Integer, String>();
            var results = new ArrayList<Future<RecordMetadata>>();
            for (int number = 0; number < RECORDS; number++) {
                var key = hasKeys ? "" + number : null;
                results.add(producer.send(new ProducerRecord<>(TOPIC, key, VALUE)));
            }
            producer.flush();
            for (var partition : producer.partitionsFor(TOPIC)) {
                racks.put(partition.partition(), partition.leader().rack());
            }
            for (var result : results) {
                byRack.merge(racks.get(result.get().partition()), 1, Integer::sum);
            }
        }
        System.out.printf("client.rack=%s, partitioner.rack.aware=%b, %s keys: %s%n",
            rack, isAware, hasKeys ? "with" : "without", byRack);
        if (!byRack.keySet().equals(expected)) {
            throw new AssertionError("expected records in " + expected);
        }
    }
}
