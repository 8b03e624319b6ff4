// Heavy loads on top of the steady load. Each has a topic of its own, which is deleted afterwards
// or has a short retention, so that a long run does not fill the disk.

package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// A fetch of a large record from each partition is more than a socket's buffers hold.
	extraPartitions = 9
	burstBytes      = 150_000_000
	slowSenders     = 40
	floodBytes      = 32 << 10
	// A producer with so many unacknowledged records drops new ones, as if its buffer were full.
	floodPendingMax = 4

	// In bytes per second. The producers of a burst share 1 Gbit/s.
	burstRate      = 125_000_000
	slowSenderRate = 200_000
	slowReaderRate = 50_000
)

type extraLoad struct {
	*steadyLoad
	topic       *topic
	serial      int
	slowLink    *link
	slowClients []*kgo.Client
	sending     sync.WaitGroup
	// The offered bytes per second, and the sum of the acknowledged bytes.
	floodRate, floodBytes atomic.Int64
}

func (e *extraLoad) partition(client int) *partition {
	return e.topic.partitions[client%extraPartitions]
}

// Creates a topic with one leader for all partitions, and connects all producers to this leader.
func (e *extraLoad) prepare(leader int) {
	e.serial++
	e.slowLink = &link{}
	e.topic = newTopic(fmt.Sprint("extra", e.serial), extraPartitions)
	specification := e.topic.specification()
	specification.NumPartitions, specification.ReplicationFactor = -1, -1
	replicas := []int32{int32(leader), int32(leader%3 + 1), int32((leader+1)%3 + 1)}
	for _, p := range e.topic.partitions {
		specification.ReplicaAssignment = append(specification.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p.index, Replicas: replicas})
	}
	e.create(specification)
	e.fill(e.topic)
	e.writeFromAll(smallBytes)
}

// Fewer producers send larger records, so that a small run exhausts the brokers' memory too.
func (e *extraLoad) burst() {
	e.producerLink.bytesPerSecond.Store(burstRate / int64(len(e.producers)))
	e.writeFromAll(min(burstBytes/len(e.producers), valueBytesMax))
	e.producerLink.bytesPerSecond.Store(0)
}

func (e *extraLoad) writeFromAll(size int) {
	var pending sync.WaitGroup
	for index, producer := range e.producers {
		e.send(producer, e.partition(index), size, &pending)
	}
	pending.Wait()
}

func (e *extraLoad) startSlowSenders() {
	e.startSlowClients(slowSenders, slowSenderRate, func(index int, client *kgo.Client) {
		e.sending.Go(func() {
			for e.slowLink.bytesPerSecond.Load() > 0 {
				e.write(client, valueBytesMax, e.partition(index))
			}
		})
	})
}

func (e *extraLoad) startSlowReaders() {
	e.write(e.producers[0], valueBytesMax, e.topic.partitions...)
	e.startSlowClients(e.size.clients/4, slowReaderRate, func(_ int, client *kgo.Client) {
		// The library sends its first fetch without a poll.
		client.AddConsumeTopics(e.topic.name)
	})
}

// Returns when a large transfer has begun.
func (e *extraLoad) startSlowClients(count int, rate int64, begin func(int, *kgo.Client)) {
	e.slowLink.bytesPerSecond.Store(rate)
	dialer := e.dialer(e.slowLink.wrap)
	for index := range count {
		client := e.client(fmt.Sprint("slow-", index), dialer, kgo.RequestTimeoutOverhead(time.Minute))
		e.slowClients = append(e.slowClients, client)
		begin(index, client)
	}
	for !e.slowLink.hasTransfer.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

// Ends the slow clients, and verifies and deletes the topic, if there is one.
func (e *extraLoad) cleanUp() {
	if e.topic == nil {
		return
	}
	e.slowLink.bytesPerSecond.Store(0)
	e.sending.Wait()
	inParallel(e.slowClients, len(e.slowClients), func(_ int, client *kgo.Client) { client.Close() })
	inParallel(e.producers, rampWidth, func(_ int, producer *kgo.Client) {
		producer.PurgeTopicsFromClient(e.topic.name)
	})
	e.verify(e.topic)
	e.delete(e.topic)
	e.topic, e.slowClients = nil, nil
}

// The records of a flood are not in the ledger, because retention deletes them within seconds.
func (e *extraLoad) prepareFlood() {
	specification := newTopic("flood", extraPartitions).specification()
	specification.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "segment.bytes", Value: new("32000000")},
		{Name: "retention.bytes", Value: new("32000000")},
		{Name: "file.delete.delay.ms", Value: new("1000")},
	}
	e.create(specification)
	record := func(producer, size int) *kgo.Record {
		index := int32(producer % extraPartitions)
		return &kgo.Record{Topic: specification.Topic, Partition: index, Value: noise[:size]}
	}
	inParallel(e.producers, rampWidth, func(index int, producer *kgo.Client) {
		exitOn(producer.ProduceSync(context.Background(), record(index, smallBytes)).FirstErr())
	})
	go e.flood(record)
}

// Offers `floodRate` by the clock, however slowly the brokers answer.
func (e *extraLoad) flood(record func(producer, size int) *kgo.Record) {
	pending := make([]atomic.Int32, len(e.producers))
	last, dueBytes, index := time.Now(), 0.0, 0
	for now := range time.Tick(5 * time.Millisecond) {
		dueBytes += now.Sub(last).Seconds() * float64(e.floodRate.Load())
		for last = now; dueBytes >= floodBytes; dueBytes -= floodBytes {
			index = (index + 1) % len(e.producers)
			count := &pending[index]
			if count.Load() >= floodPendingMax {
				continue
			}
			count.Add(1)
			answered := func(_ *kgo.Record, err error) {
				count.Add(-1)
				if err != nil {
					e.ledger.violation("refused record: flood: %v", err)
					return
				}
				e.floodBytes.Add(floodBytes)
			}
			e.producers[index].Produce(context.Background(), record(index, floodBytes), answered)
		}
	}
}
