// Load by franz-go, for `cargo xtask bench`. cluster.go has the jobs and their flags.
package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	valueBytes = 1024
	lingerTime = 5 * time.Millisecond
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

// Sends so many records, and waits until all are acknowledged.
func send(client *kgo.Client, value []byte, records int) error {
	var mutex sync.Mutex
	var failure error
	for range records {
		client.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				mutex.Lock()
				failure = err
				mutex.Unlock()
			}
		})
	}
	if err := client.Flush(context.Background()); err != nil {
		return err
	}
	mutex.Lock()
	defer mutex.Unlock()
	return failure
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	seconds := func(time syscall.Timeval) float64 { return float64(time.Sec) + float64(time.Usec)/1e6 }
	return seconds(usage.Utime) + seconds(usage.Stime)
}

// Bytes without a pattern, the same in every run (an xorshift generator).
func incompressible(size int) []byte {
	state := uint64(0x9e3779b97f4a7c15)
	value := make([]byte, size)
	for index := range value {
		state ^= state << 13
		state ^= state >> 7
		state ^= state << 17
		value[index] = byte(state)
	}
	return value
}
