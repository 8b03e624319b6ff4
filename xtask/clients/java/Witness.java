// Java's clients for `cargo xtask soak`, with their default settings. The arguments and the lines
// are described in xtask/load/src/witness/child.rs.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

final class Witness {
    private static final PrintStream ANSWERS = System.out;
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] arguments) {
        // The clients log to standard output.
        System.setOut(System.err);
        try {
            run(arguments);
        } catch (Exception error) {
            error.printStackTrace();
        }
        // A producer's thread would keep the process.
        Runtime.getRuntime().halt(0);
    }

    private static void run(String[] arguments) throws Exception {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0],
            "security.protocol", "SSL", "ssl.truststore.type", "PEM",
            "ssl.truststore.location", arguments[1]));
        var role = arguments[2];
        var name = arguments[3];
        var topics = List.of(arguments).subList(4, arguments.length);
        var text = new StringDeserializer();
        switch (role) {
            case "consumer" -> {
                settings.putAll(Map.of("group.id", name, "group.protocol", "consumer",
                    "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
                try (var consumer = new KafkaConsumer<>(settings, text, text)) {
                    consumer.subscribe(topics);
                    print(consumer::poll);
                }
            }
            case "share" -> {
                settings.put("group.id", name);
                try (var consumer = new KafkaShareConsumer<>(settings, text, text)) {
                    consumer.subscribe(topics);
                    print(consumer::poll);
                }
            }
            case "streams" -> {
                settings.put("state.dir", name);
                var streams = WordCount.create(settings);
                streams.setUncaughtExceptionHandler(error -> StreamThreadExceptionResponse.REPLACE_THREAD);
                streams.start();
                INPUT.read();
            }
            default -> produce(settings, role, name);
        }
    }

    private static void print(Function<Duration, ConsumerRecords<String, String>> poll) {
        var end = CompletableFuture.supplyAsync(() -> INPUT.lines().count());
        while (!end.isDone()) {
            var lines = new StringBuilder();
            for (var it : poll.apply(Duration.ofMillis(200))) {
                lines.append(it.topic() + " " + it.partition() + " " + it.offset() + " " + it.value() + "\n");
            }
            ANSWERS.print(lines);
        }
    }

    private static void produce(Map<String, Object> settings, String role, String name) throws Exception {
        boolean hasTransactions = role.equals("transact");
        settings.put(hasTransactions ? "transactional.id" : "client.id", name);
        if (role.equals("produce-singly")) {
            settings.put("batch.size", 0);
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        if (hasTransactions) {
            producer.initTransactions();
        }
        for (var line = INPUT.readLine(); line != null; line = INPUT.readLine()) {
            var words = List.of(line.split(" "));
            var results = new ArrayList<Future<RecordMetadata>>();
            if (line.equals("commit")) {
                producer.commitTransaction();
            } else if (line.equals("abort")) {
                producer.abortTransaction();
            } else if (hasTransactions) {
                producer.beginTransaction();
            }
            for (var word : words.subList(1, words.size())) {
                var fields = word.split(",");
                results.add(producer.send(new ProducerRecord<>(fields[0], Integer.valueOf(fields[1]),
                    Long.valueOf(fields[3]), fields[2], fields[4])));
            }
            var offsets = new StringJoiner(" ");
            for (var result : results) {
                offsets.add(Long.toString(result.get().offset()));
            }
            ANSWERS.println(offsets);
        }
    }
}
