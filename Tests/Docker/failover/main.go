// A producer and a group consumer that run until standard input closes: main sarama|confluent BOOTSTRAP TOPIC PARTITIONS.
//
// The program prints "acked PARTITION VALUE MILLISECONDS" for each acknowledged record, and the same with "read" for each
// consumed record and "failed" for each delivery error. The producer stops at the first line of standard input. Apart from
// acks=all, the clients use their default timeouts and retries.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Shopify/sarama"
	"github.com/confluentinc/confluent-kafka-go/kafka"
)

// sendFunc writes one record and returns when it is acknowledged or has failed.
type sendFunc func(partition int32, value []byte) error

var start = time.Now()

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func report(event string, partition int32, value []byte) {
	fmt.Println(event, partition, string(value), time.Since(start).Milliseconds())
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		report("read", record.Partition, record.Value)
		session.MarkMessage(record, "")
	}
	return nil
}

func startSarama(bootstrap string, topic string) sendFunc {
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
	must(err)
	group, err := sarama.NewConsumerGroup([]string{bootstrap}, topic, config)
	must(err)
	go func() {
		for {
			if err := group.Consume(context.Background(), []string{topic}, handler{}); err != nil {
				log.Println("consumer:", err)
				time.Sleep(100 * time.Millisecond)
			}
		}
	}()
	return func(partition int32, value []byte) error {
		_, _, err := producer.SendMessage(
			&sarama.ProducerMessage{Topic: topic, Partition: partition, Value: sarama.ByteEncoder(value)})
		return err
	}
}

func startConfluent(bootstrap string, topic string) sendFunc {
	producer, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": bootstrap, "acks": "all"})
	must(err)
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": bootstrap, "group.id": topic, "auto.offset.reset": "earliest"})
	must(err)
	must(consumer.Subscribe(topic, nil))
	go func() {
		for {
			if record, err := consumer.ReadMessage(-1); err != nil {
				log.Println("consumer:", err)
			} else {
				report("read", record.TopicPartition.Partition, record.Value)
			}
		}
	}()
	return func(partition int32, value []byte) error {
		delivery := make(chan kafka.Event, 1)
		record := &kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic, Partition: partition}, Value: value}
		if err := producer.Produce(record, delivery); err != nil {
			return err
		}
		return (<-delivery).(*kafka.Message).TopicPartition.Error
	}
}

func main() {
	clients := map[string]func(string, string) sendFunc{"sarama": startSarama, "confluent": startConfluent}
	send := clients[os.Args[1]](os.Args[2], os.Args[3])
	partitions, err := strconv.Atoi(os.Args[4])
	must(err)

	var stopped atomic.Bool
	var producers sync.WaitGroup
	for partition := 0; partition < partitions; partition++ {
		producers.Add(1)
		go func(partition int32) {
			defer producers.Done()
			for n := 0; !stopped.Load(); n++ {
				value := []byte(strconv.Itoa(n))
				if err := send(partition, value); err != nil {
					log.Println("producer:", err)
					report("failed", partition, value)
				} else {
					report("acked", partition, value)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}(int32(partition))
	}

	input := bufio.NewReader(os.Stdin)
	_, err = input.ReadString('\n')
	must(err)
	stopped.Store(true)
	producers.Wait()
	report("stopped", 0, []byte("-"))
	_, err = io.Copy(io.Discard, input)
	must(err)
}
