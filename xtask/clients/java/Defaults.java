// Java's producer with its default settings, or with those at the end of the arguments.
// ../defaults/main.go has the other arguments:
//
//     Defaults CLIENT BROKERS TOPIC RECORDS PER_SECOND AGE_MS [KEY=VALUE]...

import java.util.Locale;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

final class Defaults {
    private static final int VALUE_BYTES = 1000;

    public static void main(String[] arguments) {
        var topic = arguments[2];
        var records = Long.parseLong(arguments[3]);
        var perSecond = Long.parseLong(arguments[4]);
        var ageMs = Long.parseLong(arguments[5]);
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments[1]);
        for (var index = 6; index < arguments.length; index++) {
            var pair = arguments[index].split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        var failed = new AtomicLong();
        var random = new Random(1);
        var serializer = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(settings, serializer, serializer)) {
            producer.partitionsFor(topic);
            var began = System.nanoTime();
            for (var index = 0L; index < records; index++) {
                LockSupport.parkNanos(began + index * 1_000_000_000 / perSecond - System.nanoTime());
                var value = new byte[VALUE_BYTES];
                random.nextBytes(value);
                var key = Long.toString(index).getBytes();
                var timestamp = System.currentTimeMillis() - ageMs;
                producer.send(
                        new ProducerRecord<>(topic, null, timestamp, key, value),
                        (metadata, error) -> failed.addAndGet(error == null ? 0 : 1));
            }
            producer.flush();
            var seconds = (System.nanoTime() - began) / 1e9;
            System.out.printf(Locale.ROOT, "{\"seconds\": %f, \"failed\": %d}%n", seconds, failed.get());
        }
    }
}
