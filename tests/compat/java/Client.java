import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Every case with Apache Kafka's own Java client.
 *
 * <p>usage: Client BOOTSTRAP PREFIX CASE; exit 0: passed, 77: the client cannot do it.
 */
final class Client {
    static final long DEADLINE = System.nanoTime() + Duration.ofSeconds(150).toNanos();
    static final Duration SHORT = Duration.ofMillis(50);
    static final boolean IS_NEW_PROTOCOL =
        "consumer".equals(System.getenv("COMPAT_GROUP_PROTOCOL"));

    static final Map<String, Object> connection = new HashMap<>();
    static String bootstrap;
    static String topic;
    static String group;
    static Admin admin;

    private Client() {}

    /** What a case may throw: anything, which is then why it failed. */
    interface Case {
        void run() throws Exception;
    }

    /** The client has no means for the case. */
    static final class CannotException extends Exception {
        private static final long serialVersionUID = 1;

        CannotException(String reason) {
            super(reason);
        }
    }

    /** Adds TLS and SASL to the connection, as the variables of ../README.md describe them. */
    private static void readSecurity() throws IOException {
        String file = System.getenv("COMPAT_JAVA_CONFIG");
        if (file == null) {
            return;
        }
        String tokenUrl = System.getenv("COMPAT_TOKEN_URL");
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);
        for (String line : Files.readAllLines(Path.of(file))) {
            String[] setting = line.split("=", 2);
            connection.put(setting[0], setting[1]);
        }
    }

    public static void main(String[] arguments) throws IOException {
        bootstrap = arguments[0];
        topic = arguments[1];
        group = arguments[1];
        connection.put("bootstrap.servers", bootstrap);
        readSecurity();
        admin = Admin.create(connection);
        int code = 0;
        try {
            find(arguments[2]).run();
        } catch (CannotException cannot) {
            System.out.println(cannot.getMessage());
            code = 77;
        } catch (Throwable failure) {
            failure.printStackTrace();
            // The last line is what the table shows.
            System.err.println(failure);
            code = 1;
        }
        // Members that a case leaves behind are not waited for.
        Runtime.getRuntime().halt(code);
    }

    private static Case find(String name) {
        return switch (name) {
            case "produce-none" -> () -> Records.roundTrip(Map.of("acks", "all"));
            case "produce-gzip" -> () -> Records.roundTrip(Map.of("compression.type", "gzip"));
            case "produce-snappy" -> () -> Records.roundTrip(Map.of("compression.type", "snappy"));
            case "produce-lz4" -> () -> Records.roundTrip(Map.of("compression.type", "lz4"));
            case "produce-zstd" -> () -> Records.roundTrip(Map.of("compression.type", "zstd"));
            case "acks-0" -> () -> Records.roundTrip(Map.of("acks", "0"));
            case "acks-1" -> () -> Records.roundTrip(Map.of("acks", "1"));
            case "idempotent" -> () -> Records.roundTrip(Map.of("enable.idempotence", true));
            case "consume-from-beginning" -> Records::consumeFromBeginning;
            case "consume-from-timestamp" -> Records::consumeFromTimestamp;
            case "seek" -> Records::seek;
            case "large-message" -> Records::largeMessage;
            case "group-one-member" -> Groups::oneMember;
            case "group-join-leave" -> Groups::joinLeave;
            case "group-member-death" -> Groups::memberDeath;
            case "group-cooperative" -> Groups::cooperative;
            case "group-static-member" -> Groups::staticMember;
            case "group-spare-member" -> Groups::spareMember;
            case "group-regex" -> Groups::regex;
            case "group-range" -> Groups::range;
            case "commit-and-resume" -> Groups::commitAndResume;
            case "commit-metadata" -> Groups::commitMetadata;
            case "reset-earliest" -> Groups::resetEarliest;
            case "reset-latest" -> Groups::resetLatest;
            case "transaction-abort" -> Transactions::abort;
            case "transaction-offsets" -> Transactions::offsets;
            case "transaction-fencing" -> Transactions::fencing;
            case "offsets-admin" -> Administration::offsets;
            case "create-topic" -> Administration::createTopic;
            case "create-partitions" -> Administration::createPartitions;
            case "delete-topic" -> Administration::deleteTopic;
            case "delete-records" -> Administration::deleteRecords;
            case "describe-configs" -> Administration::describeConfigs;
            case "alter-configs" -> () -> {
                throw new CannotException("Admin.alterConfigs is gone since version 4.0");
            };
            case "incremental-alter-configs" -> Administration::incrementalAlterConfigs;
            case "list-offsets" -> Administration::listOffsets;
            case "describe-cluster" -> Administration::describeCluster;
            case "error-unknown-topic" -> Administration::unknownTopic;
            case "error-too-large-record" -> Administration::tooLargeRecord;
            case "error-invalid-topic-name" -> Administration::invalidTopicName;
            case "error-duplicate-topic" -> Administration::duplicateTopic;
            case "error-bad-partition-count" -> Administration::badPartitionCount;
            case "error-unknown-group" -> Administration::unknownGroup;
            // Not a case: the other member of group-member-death.
            case "member" -> Groups::member;
            case "table" -> Records::table;
            // Nor these: members of the group of different clients.
            case "mixed-range" -> () -> Groups.mixed("RangeAssignor");
            case "mixed-roundrobin" -> () -> Groups.mixed("RoundRobinAssignor");
            case "mixed-cooperative-sticky" -> () -> Groups.mixed("CooperativeStickyAssignor");
            case "mixed-describe" -> Groups::describe;
            // This is not a case. build.sh records which classes the clients load. It needs no broker.
            case "load-classes" -> () -> {
                producer(Map.of());
                var reader = consumer(Map.of());
                reader.subscribe(List.of(topic));
                reader.poll(SHORT);
            };
            default -> Queues.find(name);
        };
    }

    /** Creates the topic of the case and waits until each partition has a leader who answers. */
    static void create(int partitions, Map<String, String> settings) throws Exception {
        create(topic, partitions, settings);
    }

    static void create(String name, int partitions, Map<String, String> settings) throws Exception {
        short replicas = (short) bootstrap.split(",").length;
        NewTopic wanted = new NewTopic(name, partitions, replicas).configs(settings);
        admin.createTopics(List.of(wanted)).all().get();
        eventually(true, () -> areLed(name, partitions));
    }

    private static boolean areLed(String name, int partitions) throws Exception {
        Map<TopicPartition, OffsetSpec> asked = new HashMap<>();
        for (int number = 0; number < partitions; number++) {
            asked.put(new TopicPartition(name, number), OffsetSpec.latest());
        }
        try {
            admin.listOffsets(asked).all().get();
            return true;
        } catch (ExecutionException unknown) {
            return false;
        }
    }

    static void create(int partitions) throws Exception {
        create(partitions, Map.of());
    }

    static int partitionCount() throws Exception {
        var described = retry(() -> admin.describeTopics(List.of(topic)).allTopicNames().get());
        return described.get(topic).partitions().size();
    }

    static TopicPartition partition(int number) {
        return new TopicPartition(topic, number);
    }

    static KafkaProducer<byte[], byte[]> producer(Map<String, ?> settings) {
        Map<String, Object> all = new HashMap<>(settings);
        all.putAll(connection);
        all.put("linger.ms", 5);
        all.put("request.timeout.ms", 10_000);
        all.put("delivery.timeout.ms", 90_000);
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    static KafkaConsumer<byte[], byte[]> consumer(Map<String, ?> settings) {
        Map<String, Object> all = new HashMap<>();
        all.putAll(connection);
        all.put("group.id", group);
        all.put("enable.auto.commit", false);
        all.put("auto.offset.reset", "earliest");
        all.put("session.timeout.ms", 6000);
        all.put("heartbeat.interval.ms", 500);
        all.putAll(settings);
        if (IS_NEW_PROTOCOL) {
            all.put("group.protocol", "consumer");
            // The broker decides these, and the client refuses them.
            all.keySet().removeAll(List.of(
                "session.timeout.ms", "heartbeat.interval.ms", "partition.assignment.strategy"));
        }
        return new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) {
            throw new AssertionError(otherwise);
        }
    }

    static void equal(Object expected, Object found) {
        check(Objects.equals(expected, found), "expected " + expected + ", found " + found);
    }

    static void checkDeadline(String what) {
        check(System.nanoTime() < DEADLINE, what);
    }

    /** Repeats a read while a broker is away, or does not know the new topic yet. */
    static <T> T retry(Callable<T> read) throws Exception {
        while (true) {
            try {
                return read.call();
            } catch (ExecutionException failure) {
                if (!(failure.getCause() instanceof RetriableException)) {
                    throw failure;
                }
                checkDeadline(failure.getMessage());
                Thread.sleep(200);
            }
        }
    }

    /** Changes are answered when they are decided; the broker that is asked follows. */
    static <T> void eventually(T expected, Callable<T> find) throws Exception {
        for (T found = find.call(); !found.equals(expected); found = find.call()) {
            checkDeadline("expected " + expected + ", found " + found);
            Thread.sleep(50);
        }
    }

    /** The call has to fail with this error. */
    static void refused(Class<? extends Exception> expected, Case call) {
        try {
            call.run();
        } catch (Exception thrown) {
            Throwable told = thrown instanceof ExecutionException ? thrown.getCause() : thrown;
            check(expected.isInstance(told), "told as " + told);
            return;
        }
        throw new AssertionError("no error");
    }
}
