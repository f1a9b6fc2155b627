// Consumes a topic as a member of a group: consumer BOOTSTRAP GROUP TOPIC [COUNT]. Exits after COUNT records, or on
// Ctrl-C or SIGTERM. It leaves the group first, so its partitions are reassigned immediately.
package main

import (
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/confluentinc/confluent-kafka-go/kafka"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: consumer BOOTSTRAP GROUP TOPIC [COUNT]")
	}
	left := -1
	if len(os.Args) > 4 {
		count, err := strconv.Atoi(os.Args[4])
		if err != nil {
			log.Fatal(err)
		}
		left = count
	}
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": os.Args[1],
		"group.id":          os.Args[2],
		"auto.offset.reset": "earliest",
		// Stored offsets are committed every 5 s and on close. An offset is stored after its record is processed.
		"enable.auto.offset.store": false,
		// The coordinator removes a member that sends no heartbeat for this long.
		"session.timeout.ms": 6000,
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := consumer.Subscribe(os.Args[3], nil); err != nil {
		log.Fatal(err)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)

	for left != 0 {
		select {
		case <-stop:
			left = 0
			continue
		default:
		}
		switch event := consumer.Poll(200).(type) {
		case *kafka.Message:
			where := event.TopicPartition
			// Process the record here.
			fmt.Printf("%d\t%v\t%s\t%s\n", where.Partition, where.Offset, event.Key, event.Value)
			where.Offset++
			if _, err := consumer.StoreOffsets([]kafka.TopicPartition{where}); err != nil {
				log.Println(err) // the partition was reassigned, and its new owner reads the record again
			}
			left--
		case kafka.Error:
			log.Println(event) // for example, an unavailable broker; the client recovers automatically
		}
	}
	// Commits the stored offsets and leaves the group.
	if err := consumer.Close(); err != nil {
		log.Fatal(err)
	}
}
