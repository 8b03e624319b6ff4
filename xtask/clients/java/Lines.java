// Writes the input of `cargo xtask exactly-once`, and checks the output with `read_committed`:
//
//     Lines BROKER
//
// `copies` must have the records of `lines` in their order. In `counts`, each word must have the
// counts 1, 2, 3 and so on. Each line on standard input is answered with the progress as JSON. At
// the end of the input it stops writing, waits for the complete output, and answers once more.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

final class Lines {
    private static final Duration END_LIMIT = Duration.ofMinutes(5);

    private final KafkaConsumer<String, String> consumer;
    private final Map<String, Integer> expectedCounts = new HashMap<>();
    private final Map<String, Integer> counts = new HashMap<>();
    private volatile boolean isWriting = true;
    private volatile int lines;
    private int copies;

    private Lines(String broker) {
        var text = new StringDeserializer();
        consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", broker,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest",
            "max.poll.records", 100_000), text, text);
        consumer.assign(List.of(new TopicPartition("copies", 0), new TopicPartition("counts", 0)));
    }

    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        // The clients log to standard output.
        System.setOut(System.err);
        var run = new Lines(arguments[0]);
        var writer = new Thread(() -> run.write(arguments[0]));
        writer.setDaemon(true);
        writer.start();
        var input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            run.read();
            run.report(answers);
        }
        run.isWriting = false;
        writer.join();
        long deadline = System.nanoTime() + END_LIMIT.toNanos();
        while (run.copies != run.lines || !run.counts.equals(run.expectedCounts)) {
            check(System.nanoTime() < deadline, run.copies + " copies of " + run.lines
                + " lines, counts " + run.counts + " instead of " + run.expectedCounts);
            run.read();
        }
        run.report(answers);
    }

    private void write(String broker) {
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", broker), text, text)) {
            for (; isWriting; lines++) {
                var words = List.of("a" + lines % 7, "b" + lines % 11, "c" + lines % 13);
                words.forEach(word -> expectedCounts.merge(word, 1, Integer::sum));
                producer.send(new ProducerRecord<>("lines", "" + lines, String.join(" ", words)));
                Thread.sleep(20);
            }
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        }
    }

    private void read() {
        for (var record : consumer.poll(Duration.ofMillis(200))) {
            if (record.topic().equals("copies")) {
                check(record.key().equals("" + copies), "expected line " + copies + ": " + record);
                copies++;
            } else {
                int count = counts.merge(record.key(), 1, Integer::sum);
                check(record.value().equals("" + count), "expected count " + count + ": " + record);
            }
        }
    }

    private void report(PrintStream answers) {
        int words = counts.values().stream().reduce(0, Integer::sum);
        answers.printf("{\"lines\": %d, \"copies\": %d, \"words\": %d}%n", lines, copies, words);
    }

    private static void check(boolean holds, String otherwise) {
        if (!holds) {
            throw new AssertionError(otherwise);
        }
    }
}
