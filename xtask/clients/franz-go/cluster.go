// Jobs for three brokers:
//
//	load -brokers LIST -topic TOPIC -job create|batches|steady|stream|pause [FLAGS]
//
// disk.go has the jobs sustained, history and set-quota. groups.go has jobs for one broker.
//
// A load has three steps: prepare, write, and check that no record is lost. Each step waits for a
// line of input or for the end of the input, and prints a line of JSON. So the caller can read the
// counters of the brokers exactly before and after a step.

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type job struct {
	connection []kgo.Opt
	topic      string
	duration   time.Duration
	heartbeat  time.Duration
	bytesMax   int
	batchBytes int
	rate       int
	pace       int
	partitions int
	replicas   int
	quota      int
	patience   time.Duration
	timeout    time.Duration
	lz4        bool
	spread     bool
	controller bool
	input      *bufio.Scanner
}

type figures map[string]float64

func run(arguments []string) error {
	j := job{input: bufio.NewScanner(os.Stdin)}
	flags := flag.NewFlagSet("load", flag.ExitOnError)
	brokers := flags.String("brokers", "", "addresses, separated by commas")
	name := flags.String("job", "", "one of the jobs at the top of cluster.go")
	flags.StringVar(&j.topic, "topic", "", "the topic")
	flags.DurationVar(&j.duration, "for", time.Second, "how long to write")
	flags.DurationVar(&j.heartbeat, "heartbeat", time.Second, "rebalance: the heartbeat interval")
	flags.IntVar(&j.bytesMax, "bytes", 1e9, "batches: stop early after so many bytes of values")
	flags.IntVar(&j.batchBytes, "batch-bytes", 1e6, "the largest batch")
	flags.IntVar(&j.rate, "rate", 1000, "steady: records a second")
	flags.IntVar(&j.pace, "pace", 0, "stream, sustained: bytes a second; sustained: 0 is no limit")
	flags.BoolVar(&j.lz4, "lz4", false, "write compressed text instead of random bytes")
	authority := flags.String("ca", "", "connect with TLS, and trust this PEM file")
	flags.IntVar(&j.partitions, "partitions", 6, "the partitions of the topic")
	flags.IntVar(&j.replicas, "replicas", 3, "the replication factor of the topic")
	flags.BoolVar(&j.spread, "spread", false, "send each record to the next partition")
	flags.IntVar(&j.quota, "quota", 0, "set-quota, history: bytes a second from each broker")
	flags.BoolVar(&j.controller, "controller", false, "pause: the victim is the controller")
	flags.DurationVar(&j.timeout, "timeout", 0, "pause: give a produce request up after this time")
	flags.DurationVar(&j.patience, "patience", 90*time.Second, "fail after so much overtime")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	jobs := map[string]func() error{
		"create": j.create, "batches": j.batches, "steady": j.steady, "pause": j.pause,
		"sustained": j.sustained, "history": j.history, "set-quota": j.setQuota, "stream": j.stream,
		"create-wide": j.createWide, "rebalance": j.rebalance,
		"create-queue": j.createQueue, "queue": j.queue, "minimal-queue": j.minimalQueue,
	}
	if jobs[*name] == nil || *brokers == "" || j.topic == "" || j.rate < 1 {
		return fmt.Errorf("name -brokers, -topic and a -job; -rate must be positive")
	}
	j.connection = []kgo.Opt{kgo.SeedBrokers(strings.Split(*brokers, ",")...)}
	if *authority != "" {
		if err := j.trust(*authority); err != nil {
			return err
		}
	}
	result := make(chan error, 1)
	go func() { result <- jobs[*name]() }()
	select {
	case err := <-result:
		return err
	case <-time.After(j.duration + j.patience):
		return fmt.Errorf("the job %s did not end within %v", *name, j.duration+j.patience)
	}
}

func (j *job) trust(file string) error {
	pem, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s has no certificate", file)
	}
	j.connection = append(j.connection, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	return nil
}

func (j *job) client(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, j.connection...)...)
}

// Runs each step when the caller asks for it, and adds its duration and cost to its figures.
func (j *job) steps(steps ...func() (figures, error)) error {
	for _, step := range steps {
		j.input.Scan()
		begin, cpu := time.Now(), cpuSeconds()
		report, err := step()
		if err != nil {
			return err
		}
		report["seconds"] = time.Since(begin).Seconds()
		report["client_cpu_seconds"] = cpuSeconds() - cpu
		if err := json.NewEncoder(os.Stdout).Encode(report); err != nil {
			return err
		}
	}
	return nil
}

// An idempotent producer with acks=all and without linger time.
func (j *job) producer(more ...kgo.Opt) (*kgo.Client, error) {
	codec := kgo.NoCompression()
	if j.lz4 {
		codec = kgo.Lz4Compression()
	}
	// The default for records without a key. Our keys only number the records.
	partitioner := kgo.UniformBytesPartitioner(64<<10, true, false, nil)
	if j.spread {
		partitioner = kgo.RoundRobinPartitioner()
	}
	// Enough to fill all requests in flight. More would only prolong the load of a slow broker.
	batches := max(256, 8*j.partitions)
	return j.client(append([]kgo.Opt{
		kgo.DefaultProduceTopic(j.topic),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(int32(j.batchBytes)),
		kgo.ProducerBatchCompression(codec),
		kgo.MaxBufferedRecords(min(64<<20, batches*j.batchBytes) / valueBytes),
		kgo.RecordPartitioner(partitioner),
	}, more...)...)
}

// Writes as fast as the brokers acknowledge.
func (j *job) batches() error {
	ledger, err := j.openLedger()
	if err != nil {
		return err
	}
	producer, err := j.producer()
	if err != nil {
		return err
	}
	defer producer.Close()
	prepare := func() (figures, error) { return figures{}, ledger.connect(producer) }
	write := func() (figures, error) {
		records, promise := 0, ledger.noteResult
		for begin := time.Now(); time.Since(begin) < j.duration; records++ {
			if records*valueBytes >= j.bytesMax {
				break
			}
			producer.Produce(context.Background(), ledger.next(), promise)
		}
		return amount(records), ledger.flush(producer)
	}
	return j.steps(prepare, write, ledger.readBack)
}

func amount(records int) figures {
	return figures{"records": float64(records), "bytes": float64(records * valueBytes)}
}
