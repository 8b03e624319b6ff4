// One transaction after the other with Java's producer, for `cargo xtask bench`:
//
//     Transactions BROKER TOPIC RECORDS SECONDS
//
// Each transaction has RECORDS records of 1 KB, spread over the partitions. Each line on standard
// input starts a measurement of SECONDS. The answer is one line of JSON. Latency is the time from
// the beginning of a transaction to the acknowledgement of its commit.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

final class Transactions {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", arguments[0], "transactional.id", "bench");
        var bytes = new ByteArraySerializer();
        int records = Integer.parseInt(arguments[2]);
        int seconds = Integer.parseInt(arguments[3]);
        try (var producer = new KafkaProducer<>(settings, bytes, bytes)) {
            producer.initTransactions();
            var input = new BufferedReader(new InputStreamReader(System.in));
            while (input.readLine() != null) {
                measure(producer, arguments[1], records, seconds);
            }
        }
    }

    private static void measure(
            KafkaProducer<byte[], byte[]> producer, String topic, int records, int seconds) {
        int partitions = producer.partitionsFor(topic).size();
        byte[] value = new byte[1000];
        List<Double> latenciesMs = new ArrayList<>();
        double cpuBefore = cpuSeconds();
        long start = System.nanoTime();
        for (long begin = start; begin - start < seconds * 1e9; begin = System.nanoTime()) {
            producer.beginTransaction();
            for (int i = 0; i < records; i++) {
                producer.send(new ProducerRecord<>(topic, i % partitions, null, value));
            }
            producer.commitTransaction();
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
