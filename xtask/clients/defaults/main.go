// Producers of franz-go and sarama with their default settings, for `cargo xtask bench relay`:
//
//	defaults CLIENT BROKERS TOPIC RECORDS PER_SECOND AGE_MS
//
// The program offers records with keys at a fixed rate. It prints the time until the last answer,
// and the number of failed records.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

const valueBytes = 1000

// Hands a record to the client, which reports its result to a callback.
type send func(key, value []byte, timestamp time.Time)

func main() {
	client, brokers, topic := os.Args[1], strings.Split(os.Args[2], ","), os.Args[3]
	records, perSecond := number(os.Args[4]), number(os.Args[5])
	age := time.Duration(number(os.Args[6])) * time.Millisecond

	var answered sync.WaitGroup
	var failed atomic.Int64
	done := func(err error) {
		if err != nil {
			failed.Add(1)
		}
		answered.Done()
	}
	open := map[string]func([]string, string, func(error)) send{"franz-go": franz, "sarama": ibm}
	send := open[client](brokers, topic, done)

	answered.Add(records)
	began := time.Now()
	for index := range records {
		time.Sleep(time.Duration(index)*time.Second/time.Duration(perSecond) - time.Since(began))
		value := make([]byte, valueBytes)
		rand.Read(value)
		send([]byte(strconv.Itoa(index)), value, time.Now().Add(-age))
	}
	answered.Wait()
	fmt.Printf(`{"seconds": %f, "failed": %d}`+"\n", time.Since(began).Seconds(), failed.Load())
}

func franz(brokers []string, topic string, done func(error)) send {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		log.Fatal(err)
	}
	return func(key, value []byte, timestamp time.Time) {
		record := &kgo.Record{Topic: topic, Key: key, Value: value, Timestamp: timestamp}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { done(err) })
	}
}

// By default sarama waits only for the leader, so the relay would never delay it.
func ibm(brokers []string, topic string, done func(error)) send {
	config := sarama.NewConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(brokers, config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for {
			select {
			case <-producer.Successes():
				done(nil)
			case err := <-producer.Errors():
				done(err)
			}
		}
	}()
	return func(key, value []byte, timestamp time.Time) {
		producer.Input() <- &sarama.ProducerMessage{
			Topic:     topic,
			Key:       sarama.ByteEncoder(key),
			Value:     sarama.ByteEncoder(value),
			Timestamp: timestamp,
		}
	}
}

func number(text string) int {
	parsed, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return parsed
}
