// The Sarama producer of client_failover.py, which describes the arguments and the output.
// The only setting that it accepts is Net.ReadTimeout, such as Net.ReadTimeout=3s.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/Shopify/sarama"
)

const interval = 20 * time.Millisecond

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	partitions, err := strconv.Atoi(os.Args[3])
	must(err)
	config := sarama.NewConfig()
	// The default version of Sarama 1.22 is 0.8.2, whose requests Kafka 4 no longer supports.
	config.Version = sarama.V2_1_0_0
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	for _, setting := range os.Args[4:] {
		config.Net.ReadTimeout, err = time.ParseDuration(strings.TrimPrefix(setting, "Net.ReadTimeout="))
		must(err)
	}
	producer, err := sarama.NewAsyncProducer(strings.Split(os.Args[1], ","), config)
	must(err)
	go func() {
		for range time.Tick(interval) {
			for partition := 0; partition < partitions; partition++ {
				producer.Input() <- &sarama.ProducerMessage{
					Topic: os.Args[2], Partition: int32(partition), Value: sarama.StringEncoder("x")}
			}
		}
	}()
	for {
		select {
		case message := <-producer.Successes():
			fmt.Println(message.Partition, "ok")
		case failure := <-producer.Errors():
			fmt.Println(failure.Msg.Partition, failure.Err)
		}
	}
}
