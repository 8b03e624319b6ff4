package main

import (
	"errors"

	"github.com/IBM/sarama"
)

func (r *Run) transactional() sarama.SyncProducer {
	config := config()
	config.Producer.Transaction.ID = r.prefix
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	return must(sarama.NewSyncProducer(r.addresses(), config))
}

func beginWith(producer sarama.SyncProducer, topic, value string) sarama.SyncProducer {
	check(producer.BeginTxn())
	record := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)}
	check(producer.SendMessages([]*sarama.ProducerMessage{record}))
	return producer
}

func (r *Run) expectReadCommitted(topic string, values ...string) {
	config := config()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer := must(sarama.NewConsumer(r.addresses(), config))
	messages := get(r, func() (sarama.PartitionConsumer, error) {
		return consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	}).Messages()
	for _, value := range values {
		found := string((<-messages).Value)
		expect(found == value, "read %q instead of %q", found, value)
	}
}

func transactionAbort(r *Run) {
	topic := r.topic("abort", 1)
	producer := r.transactional()
	check(beginWith(producer, topic, "first").CommitTxn())
	check(beginWith(producer, topic, "second").AbortTxn())
	check(beginWith(producer, topic, "third").CommitTxn())
	r.expectReadCommitted(topic, "first", "third")
}

func transactionOffsets(r *Run) {
	topic := r.topic("offsets", 1)
	producer := r.transactional()
	for i, end := range []func() error{producer.CommitTxn, producer.AbortTxn} {
		offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: int64(i + 1)}}}
		check(beginWith(producer, topic, "copy").AddOffsetsToTxn(offsets, r.prefix))
		check(end())
	}
	listed := get(r, func() (*sarama.OffsetFetchResponse, error) {
		return r.admin.ListConsumerGroupOffsets(r.prefix, map[string][]int32{topic: {0}})
	})
	found := listed.GetBlock(topic, 0).Offset
	expect(found == 1, "the group is at %d", found)
}

func transactionFencing(r *Run) {
	topic := r.topic("fencing", 1)
	zombie := beginWith(r.transactional(), topic, "zombie")
	successor := beginWith(r.transactional(), topic, "successor")
	err := zombie.CommitTxn()
	expect(errors.Is(err, sarama.ErrProducerFenced), "told as %v", err)
	check(successor.CommitTxn())
	r.expectReadCommitted(topic, "successor")
}
