// One transaction after the other with Java's producer, for `cargo xtask bench`:
//
//     Transactions BROKER TOPIC WARM_UP_SECONDS SECONDS RECORDS...
//
// The first line on standard input starts the warm-up; the answer is its number of transactions.
// Each further line starts a measurement of SECONDS with the next RECORDS: so many records of 1 KB
// in each transaction, spread over the partitions. The answer is one line of JSON. Latency is the
// time from the beginning of a transaction to the acknowledgement of its commit.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

final class Transactions {
    private static final int WARM_UP_PRODUCERS = 16;
    private static final byte[] VALUE = new byte[1000];

    public static void main(String[] arguments) throws Exception {
        // A producer that has failed is not closed: close() has no time limit.
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        String broker = arguments[0];
        String topic = arguments[1];
        int seconds = Integer.parseInt(arguments[3]);
        var input = new BufferedReader(new InputStreamReader(System.in));
        var producer = connect(broker, "bench");
        transact(producer, topic, 1);
        input.readLine();
        System.out.println(warmUp(broker, topic, Integer.parseInt(arguments[2])));
        for (int next = 4; input.readLine() != null; next++) {
            measure(producer, topic, Integer.parseInt(arguments[next]), seconds);
        }
    }

    private static KafkaProducer<byte[], byte[]> connect(String broker, String id) {
        Map<String, Object> settings = Map.of("bootstrap.servers", broker, "transactional.id", id);
        var bytes = new ByteArraySerializer();
        var producer = new KafkaProducer<byte[], byte[]>(settings, bytes, bytes);
        producer.initTransactions();
        return producer;
    }

    private static void transact(
            KafkaProducer<byte[], byte[]> producer, String topic, int records) {
        int partitions = producer.partitionsFor(topic).size();
        producer.beginTransaction();
        for (int i = 0; i < records; i++) {
            producer.send(new ProducerRecord<>(topic, i % partitions, null, VALUE));
        }
        // Otherwise Java's client can send the commit before the records (docs/compatibility.md).
        producer.flush();
        producer.commitTransaction();
    }

    private static long warmUp(String broker, String topic, int seconds) throws Exception {
        var count = new AtomicLong();
        long start = System.nanoTime();
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < WARM_UP_PRODUCERS; i++) {
            String id = "warm-up-" + i;
            var thread = new Thread(() -> {
                var producer = connect(broker, id);
                while (System.nanoTime() - start < seconds * 1e9) {
                    long number = count.incrementAndGet();
                    int records = number % 200 == 0 ? 1000 : number % 20 == 0 ? 100 : 1;
                    transact(producer, topic, records);
                }
                producer.close(Duration.ofSeconds(5));
            });
            thread.start();
            threads.add(thread);
        }
        for (Thread thread : threads) {
            thread.join();
        }
        return count.get();
    }

    private static void measure(
            KafkaProducer<byte[], byte[]> producer, String topic, int records, int seconds) {
        List<Double> latenciesMs = new ArrayList<>();
        double cpuBefore = cpuSeconds();
        long start = System.nanoTime();
        for (long begin = start; begin - start < seconds * 1e9; begin = System.nanoTime()) {
            transact(producer, topic, records);
            latenciesMs.add((System.nanoTime() - begin) / 1e6);
        }
        double took = (System.nanoTime() - start) / 1e9;
        latenciesMs.sort(null);
        int count = latenciesMs.size();
        System.out.printf(Locale.ROOT,
            "{\"transactions\": %d, \"seconds\": %f, \"p50_ms\": %f, \"p99_ms\": %f, "
                + "\"client_cpu_seconds\": %f}%n",
            count, took, latenciesMs.get(count / 2), latenciesMs.get(count * 99 / 100),
            cpuSeconds() - cpuBefore);
    }

    private static double cpuSeconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis() / 1e3;
    }
}
