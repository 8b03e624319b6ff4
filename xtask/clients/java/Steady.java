// Java's producer and a consumer group, with their defaults, for `cargo xtask e2e`:
//
//     Steady BROKER TOPIC [KEY=VALUE of the producer]...
//
// The producer sends 200 numbered records a second to the partitions in turn. The consumer checks
// that each record arrives once and in order. Every second one line has the longest time from a
// send to its acknowledgement. A record "stop" in the topic ends the run; the last line is the report.

import java.time.Duration;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

final class Steady {
    /** Records per second; `-Drate=NUMBER` changes it. */
    private static final int RATE = Integer.getInteger("rate", 200);
    /** The waits of these first records do not count: they include the start of the JVM. */
    private static final int WARM_UP = 3 * RATE;
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration LAST_RECORDS_MAX = Duration.ofMinutes(1);

    private final Map<String, Object> producerConfig = new HashMap<>();
    private final BitSet acknowledged = new BitSet();
    private int failed;
    private long longestMs;
    private long longestOfSecondMs;
    private volatile boolean isStopped;

    public static void main(String[] arguments) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        var steady = new Steady();
        for (String setting : List.of(arguments).subList(2, arguments.length)) {
            String[] parts = setting.split("=", 2);
            steady.producerConfig.put(parts[0], parts[1]);
        }
        steady.consume(arguments[0], arguments[1]);
    }

    private void consume(String broker, String topic) {
        Map<String, Object> config = Map.of("bootstrap.servers", broker, "group.id", "steady-" + UUID.randomUUID());
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(POLL);
            }
            consumer.assignment().forEach(consumer::position);
            int[] next = new int[consumer.assignment().size()];
            var producing = new Thread(() -> produce(broker, topic, next.length));
            producing.start();
            var read = new BitSet();
            int disordered = 0;
            long deadline = System.nanoTime();
            while (producing.isAlive() || 0 < missing(read) && System.nanoTime() < deadline) {
                if (producing.isAlive()) {
                    deadline = System.nanoTime() + LAST_RECORDS_MAX.toNanos();
                }
                for (var record : consumer.poll(POLL)) {
                    if (record.value().equals("stop")) {
                        isStopped = true;
                        continue;
                    }
                    int number = Integer.parseInt(record.value());
                    disordered += number < next[record.partition()] ? 1 : 0;
                    next[record.partition()] = number + 1;
                    read.set(number);
                }
            }
            System.out.printf(
                "{\"acknowledged\":%d,\"failed\":%d,\"lost\":%d,\"repeated_or_reordered\":%d,\"longest_gap_ms\":%d}%n",
                acknowledged.cardinality(), failed, missing(read), disordered, longestMs);
        }
    }

    private void produce(String broker, String topic, int partitions) {
        producerConfig.put("bootstrap.servers", broker);
        try (var producer = new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer())) {
            for (int next = 0; !isStopped; next++) {
                int number = next;
                long sent = System.nanoTime();
                var record = new ProducerRecord<String, String>(topic, number % partitions, null, "" + number);
                producer.send(record, (metadata, error) -> count(number, sent, error));
                if (WARM_UP <= number && number % RATE == 0) {
                    printSecond();
                }
                Thread.sleep(1000 / RATE);
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    private synchronized void count(int number, long sent, Exception error) {
        if (error != null) {
            failed++;
            System.err.println(error);
            return;
        }
        acknowledged.set(number);
        if (WARM_UP <= number) {
            longestOfSecondMs = Math.max(longestOfSecondMs, (System.nanoTime() - sent) / 1_000_000);
            longestMs = Math.max(longestMs, longestOfSecondMs);
        }
    }

    private synchronized void printSecond() {
        System.out.println("wait " + longestOfSecondMs);
        longestOfSecondMs = 0;
    }

    private synchronized int missing(BitSet read) {
        var missing = (BitSet) acknowledged.clone();
        missing.andNot(read);
        return missing.cardinality();
    }
}
