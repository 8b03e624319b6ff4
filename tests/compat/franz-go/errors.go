package main

import (
	"bytes"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func expectError(got, want error) {
	expect(errors.Is(got, want), "got %v instead of %v", got, want)
}

func errorUnknownTopic(r *Run) {
	topic := r.prefix + "-nowhere"
	described := ask(r, r.admin.ListTopics, topic)
	expectError(described[topic].Err, kerr.UnknownTopicOrPartition)

	producer := r.client(kgo.UnknownTopicRetries(2), kgo.MetadataMinAge(10*time.Millisecond))
	err := producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr()
	expectError(err, kerr.UnknownTopicOrPartition)
}

func errorTooLargeRecord(r *Run) {
	topic := r.topic("too-large", 1)
	producer := r.client(
		kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	large := &kgo.Record{Topic: topic, Value: bytes.Repeat([]byte("x"), 2<<20)}
	expectError(producer.ProduceSync(r.ctx, large).FirstErr(), kerr.MessageTooLarge)

	// The same client goes on.
	small := &kgo.Record{Topic: topic, Value: []byte("small")}
	check(producer.ProduceSync(r.ctx, small).FirstErr())
	expect(string(r.readAll(topic, 1, 1)[0].Value) == "small", "wrong record")
}

func (r *Run) create(topic string, partitions int32) error {
	return r.retry(func() error {
		_, err := r.admin.CreateTopic(r.ctx, partitions, 1, nil, topic)
		return err
	})
}

func errorInvalidTopicName(r *Run) {
	expectError(r.create(r.prefix+"-no spaces!", 1), kerr.InvalidTopicException)
}

func errorDuplicateTopic(r *Run) {
	topic := r.topic("twice", 1)
	expectError(r.create(topic, 1), kerr.TopicAlreadyExists)
}

func errorBadPartitionCount(r *Run) {
	expectError(r.create(r.prefix+"-no-partitions", 0), kerr.InvalidPartitions)

	topic := r.topic("shrink", 3)
	expectError(r.resize(topic, 2), kerr.InvalidPartitions)
}

func errorUnknownGroup(r *Run) {
	group := r.prefix + "-nobody"
	described := ask(r, r.admin.DescribeGroups, group)
	expect(described[group].State == "Dead", "state %q", described[group].State)
	expectError(described[group].Err, kerr.GroupIDNotFound)

	deleted := ask(r, r.admin.DeleteGroups, group)
	expectError(deleted[group].Err, kerr.GroupIDNotFound)
}
