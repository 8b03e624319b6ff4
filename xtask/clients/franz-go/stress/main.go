// The clients of `cargo xtask stress`.
//
// Each line of input gets a line of JSON with the status, at once. A line that is not empty also
// starts a job: `NAME [NUMBER]`. Jobs retry without end, because the caller has all deadlines. The
// program ends with its input.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The fields are described in xtask/rigs/src/soak/crowd.rs.
type status struct {
	progress
	Audit          audit  `json:"audit"`
	IsBusy         bool   `json:"is_busy"`
	ReplacedTopics int64  `json:"replaced_topics"`
	FloodBytes     int64  `json:"flood_bytes"`
	LastError      string `json:"last_error"`
}

func main() {
	var size size
	brokers := flag.String("brokers", "", "the addresses of brokers 1 to 3, separated by commas")
	authority := flag.String("ca", "", "the file with the certificate of the CA")
	flag.IntVar(&size.clients, "clients", 4, "producers and consumers together")
	flag.IntVar(&size.topics, "topics", 2, "topics")
	flag.IntVar(&size.partitions, "partitions", 6, "partitions of all topics together")
	flag.Parse()

	cluster := newCluster(strings.Split(*brokers, ","), *authority)
	steady := &steadyLoad{cluster: cluster, size: size}
	extra := &extraLoad{steadyLoad: steady}
	auditor := &auditor{cluster: cluster}
	go auditor.run()
	jobs := map[string]func(int){
		"start":         func(int) { steady.start() },
		"finish":        func(int) { steady.finish() },
		"prepare":       extra.prepare,
		"burst":         func(int) { extra.burst() },
		"slow-senders":  func(int) { extra.startSlowSenders() },
		"slow-readers":  func(int) { extra.startSlowReaders() },
		"clean-up":      func(int) { extra.cleanUp() },
		"prepare-flood": func(int) { extra.prepareFlood() },
		"flood":         func(rate int) { extra.floodRate.Store(int64(rate)) },
	}
	var isBusy atomic.Bool
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if words := strings.Fields(input.Text()); len(words) > 0 {
			job, number := jobs[words[0]], must(strconv.Atoi(append(words, "0")[1]))
			if job == nil || isBusy.Swap(true) {
				exitOn(fmt.Errorf("the job %q is unknown, or another job runs", words[0]))
			}
			go func() {
				job(number)
				isBusy.Store(false)
			}()
		}
		// This field is read first, so the status of a finished job has all its violations.
		answer := status{IsBusy: isBusy.Load()}
		answer.progress = cluster.ledger.progress(time.Now())
		answer.Audit = auditor.latest()
		answer.ReplacedTopics = steady.replacedTopics.Load()
		answer.FloodBytes = extra.floodBytes.Load()
		answer.LastError, _ = cluster.lastError.Load().(string)
		exitOn(json.NewEncoder(os.Stdout).Encode(answer))
	}
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	exitOn(err)
	return value
}

// Calls `work` for all items, with at most `width` calls at a time.
func inParallel[T any](items []T, width int, work func(int, T)) {
	var calls sync.WaitGroup
	slots := make(chan struct{}, width)
	for index, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			work(index, item)
			<-slots
		})
	}
	calls.Wait()
}
