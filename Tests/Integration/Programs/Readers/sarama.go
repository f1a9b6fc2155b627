// The reader of Sarama. From version 1.40 on, the import path is github.com/IBM/sarama.
package main

import (
	"log"
	"time"

	"github.com/Shopify/sarama"
)

func read(brokers []string, topic string, isCommitted bool, start int64) {
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	config.Consumer.Return.Errors = true
	config.Consumer.MaxWaitTime = 10 * time.Millisecond
	if isCommitted {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer, err := sarama.NewConsumer(brokers, config)
	must(err)
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, start)
	must(err)
	defer partition.Close()
	for {
		select {
		case record := <-partition.Messages():
			if show(start, record.Offset, record.Key, record.Value) {
				return
			}
		case err := <-partition.Errors():
			log.Fatal(err)
		case <-time.After(timeout):
			log.Fatal("no record arrived")
		}
	}
}
