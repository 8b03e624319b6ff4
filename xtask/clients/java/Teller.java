// Java's transactional producer for `cargo xtask chaos --transactions`:
//
//     Teller BROKER TRANSACTIONAL_ID
//
// Each line on standard input is one transaction: `commit` or `abort`, then topic, key and value of
// each record, separated by commas. The answer is `committed`, `aborted` or `doubtful`.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

final class Teller {
    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        // The client logs to standard output.
        System.setOut(System.err);
        Map<String, Object> settings =
            Map.of("bootstrap.servers", arguments[0], "transactional.id", arguments[1]);
        var producer = start(settings);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                answers.println(transfer(producer, line.split(",")));
            } catch (KafkaException error) {
                System.err.println("Java restarts: " + error + ", " + error.getCause());
                producer.close(Duration.ZERO);
                producer = start(settings);
                answers.println("doubtful");
            }
        }
    }

    private static KafkaProducer<String, String> start(Map<String, Object> settings) {
        var text = new StringSerializer();
        var producer = new KafkaProducer<>(settings, text, text);
        producer.initTransactions();
        return producer;
    }

    private static String transfer(KafkaProducer<String, String> producer, String[] fields) {
        producer.beginTransaction();
        for (int i = 1; i < fields.length; i += 3) {
            producer.send(new ProducerRecord<>(fields[i], fields[i + 1], fields[i + 2]));
        }
        if (fields[0].equals("commit")) {
            // Otherwise the commit can overtake the records (docs/compatibility.md).
            producer.flush();
            producer.commitTransaction();
            return "committed";
        }
        producer.flush();
        producer.abortTransaction();
        return "aborted";
    }
}
