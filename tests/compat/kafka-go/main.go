// Prints a compacted topic with kafka-go, as ../README.md describes.
//
//	usage: compat BOOTSTRAP TOPIC table
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:  strings.Split(os.Args[1], ","),
		Topic:    os.Args[2],
		GroupID:  "table-kafka-go",
		MaxBytes: 1024,
		MaxWait:  500 * time.Millisecond,
	})
	ctx, cancel := context.WithTimeout(context.Background(), 150*time.Second)
	defer cancel()
	hasTransactions := false
	for marks := 0; marks < 64; {
		record, err := reader.FetchMessage(ctx)
		if err != nil {
			log.Fatal(err)
		}
		// The key of a marker begins with its version, 0.
		hasTransactions = hasTransactions || bytes.HasPrefix(record.Key, []byte{0, 0})
		fmt.Printf("%s %d\n", record.Key, len(record.Value))
		if bytes.HasPrefix(record.Key, []byte("end-")) {
			marks++
		}
	}
	if hasTransactions {
		fmt.Println("kafka-go has reached the end, but returns markers and aborted records")
		os.Exit(77)
	}
}
