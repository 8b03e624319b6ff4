// The loads of the benchmark's row `commits`, whose clients wait for a coordinator:
//
//     Commits BROKERS SECONDS
//
// Each line on standard input names a load, and is answered with its rate as JSON. The first third
// of each load is a warm-up. A load fails unless all that it has committed can be read back.

import static org.apache.kafka.clients.admin.AlterConfigOp.OpType.SET;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.UUID;
import java.util.function.IntSupplier;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

record Commits(String brokers, double seconds, Admin admin) {
    private static final int PARTITIONS = 6;
    private static final int RECORDS_FOR_EACH_SECOND = 100_000;
    private static final String VALUE = "v".repeat(100);
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration READ_LIMIT = Duration.ofMinutes(3);

    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        // The clients log to standard output.
        System.setOut(System.err);
        var input = new BufferedReader(new InputStreamReader(System.in));
        try (var admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            var loads = new Commits(arguments[0], Double.parseDouble(arguments[1]), admin);
            for (String load; (load = input.readLine()) != null; ) {
                double rate = switch (load) {
                    case "transactions" -> loads.transactions();
                    case "offsets" -> loads.offsets();
                    case "share" -> loads.share();
                    case "streams" -> loads.streams();
                    default -> throw new IllegalArgumentException(load);
                };
                answers.println("{\"rate\": " + rate + "}");
            }
        }
    }

    /** One producer commits transactions that have a record in each partition. */
    private double transactions() throws Exception {
        var topic = createTopic();
        int[] commits = {0};
        double rate;
        try (var producer = producer(Map.of("transactional.id", topic, "linger.ms", 0))) {
            producer.initTransactions();
            rate = repeat(() -> {
                producer.beginTransaction();
                for (int partition = 0; partition < PARTITIONS; partition++) {
                    producer.send(new ProducerRecord<>(topic, partition, null, VALUE));
                }
                producer.commitTransaction();
                commits[0]++;
            });
        }
        readCommitted(topic, commits[0] * PARTITIONS);
        return rate;
    }

    /** One consumer commits an offset, and waits for the answer. */
    private double offsets() throws Exception {
        var partition = new TopicPartition(createTopic(), 0);
        long[] offset = {0};
        try (var consumer = consumer(Map.of("group.id", partition.topic()))) {
            consumer.assign(List.of(partition));
            double rate = repeat(() ->
                consumer.commitSync(Map.of(partition, new OffsetAndMetadata(++offset[0]))));
            var stored = consumer.committed(Set.of(partition)).get(partition);
            check(stored.offset() == offset[0], "the last commit is lost");
            return rate;
        }
    }

    /** One share consumer waits for its acknowledgements after each poll. */
    private double share() throws Exception {
        var topic = createTopic();
        int records = fill(topic);
        var fromStart = new ConfigEntry("share.auto.offset.reset", "earliest");
        var group = new ConfigResource(ConfigResource.Type.GROUP, topic);
        admin.incrementalAlterConfigs(Map.of(group, List.of(new AlterConfigOp(fromStart, SET))))
            .all().get();
        var text = new StringDeserializer();
        var settings = with(Map.of("group.id", topic));
        try (var consumer = new KafkaShareConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(topic));
            return drain(records, () -> {
                int count = consumer.poll(POLL).count();
                consumer.commitSync().values().forEach(it -> check(it.isEmpty(), "refused: " + it));
                return count;
            });
        }
    }

    /** Kafka Streams counts by key with `exactly_once_v2`, and writes every count. */
    private double streams() throws Exception {
        var input = createTopic();
        var output = createTopic();
        int records = fill(input);
        var settings = new Properties();
        settings.putAll(with(Map.of(
            "application.id", input,
            "processing.guarantee", "exactly_once_v2",
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class,
            "dsl.store.suppliers.class",
            "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers",
            "statestore.cache.max.bytes", 0,
            "replication.factor", 3)));
        var builder = new StreamsBuilder();
        builder.stream(input).groupByKey().count().toStream()
            .mapValues(count -> count.toString()).to(output);
        var streams = new KafkaStreams(builder.build(), settings);
        try (streams) {
            streams.start();
            return readCommitted(output, records);
        } finally {
            streams.cleanUp();
        }
    }

    private double repeat(Runnable commit) {
        for (long start = System.nanoTime(); secondsSince(start) < seconds / 2; ) {
            commit.run();
        }
        long start = System.nanoTime();
        int count = 0;
        for (; secondsSince(start) < seconds; count++) {
            commit.run();
        }
        return count / secondsSince(start);
    }

    private double readCommitted(String topic, int records) {
        try (var consumer = consumer(Map.of("isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "max.poll.records", 100_000))) {
            consumer.assign(
                IntStream.range(0, PARTITIONS).mapToObj(it -> new TopicPartition(topic, it)).toList());
            return drain(records, () -> consumer.poll(POLL).count());
        }
    }

    /** Polls until exactly this many records have come, and returns their rate. */
    private static double drain(int records, IntSupplier poll) {
        long first = System.nanoTime();
        long start = first;
        int warmUp = 0;
        int count = 0;
        while (count < records) {
            check(secondsSince(first) < READ_LIMIT.toSeconds(), count + " records of " + records);
            count += poll.getAsInt();
            if (count <= records / 3) {
                warmUp = count;
                start = System.nanoTime();
            }
        }
        check(count == records, count + " records in place of " + records);
        return (records - warmUp) / secondsSince(start);
    }

    private int fill(String topic) {
        int records = (int) (seconds * RECORDS_FOR_EACH_SECOND);
        try (var producer = producer(Map.of())) {
            for (int record = 0; record < records; record++) {
                producer.send(new ProducerRecord<>(topic, "key " + record % 1000, VALUE));
            }
        }
        return records;
    }

    private String createTopic() throws Exception {
        var name = "commits-" + UUID.randomUUID();
        admin.createTopics(List.of(new NewTopic(name, PARTITIONS, (short) 3))).all().get();
        return name;
    }

    private KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(with(settings), new StringSerializer(), new StringSerializer());
    }

    private KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
        var all = with(settings);
        all.put("enable.auto.commit", false);
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    private Map<String, Object> with(Map<String, Object> settings) {
        var all = new HashMap<>(settings);
        all.put("bootstrap.servers", brokers);
        return all;
    }

    private static double secondsSince(long start) {
        return (System.nanoTime() - start) / 1e9;
    }

    private static void check(boolean holds, String otherwise) {
        if (!holds) {
            throw new AssertionError(otherwise);
        }
    }
}
