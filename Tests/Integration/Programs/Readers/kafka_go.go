// The reader of segmentio's kafka-go.
package main

import (
	"context"
	"time"

	"github.com/segmentio/kafka-go"
)

func read(brokers []string, topic string, isCommitted bool, start int64) {
	config := kafka.ReaderConfig{Brokers: brokers, Topic: topic, MaxWait: 100 * time.Millisecond}
	if isCommitted {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	defer reader.Close()
	must(reader.SetOffset(start))
	deadline, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		record, err := reader.ReadMessage(deadline)
		must(err)
		if show(start, record.Offset, record.Key, record.Value) {
			return
		}
	}
}
