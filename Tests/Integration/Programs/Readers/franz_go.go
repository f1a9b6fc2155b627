// The reader of franz-go.
package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

func read(brokers []string, topic string, isCommitted bool, start int64) {
	isolation := kgo.ReadUncommitted()
	if isCommitted {
		isolation = kgo.ReadCommitted()
	}
	offsets := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(start)}}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...), kgo.ConsumePartitions(offsets), kgo.FetchIsolationLevel(isolation))
	must(err)
	defer client.Close()
	deadline, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for {
		fetches := client.PollFetches(deadline)
		must(fetches.Err())
		for _, record := range fetches.Records() {
			if show(start, record.Offset, record.Key, record.Value) {
				return
			}
		}
	}
}
